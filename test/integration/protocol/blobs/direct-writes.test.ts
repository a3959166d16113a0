import { constants, readdirSync, readFileSync, readlinkSync } from 'node:fs';
import type { FileHandle } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { supportsDirectWrites } from '../../../../protocol/blobs/direct-writes.js';
import { enospc, generateTestBytes, MiB, putTestBlob } from '../../../fixtures/protocol/blobs/fixture.js';
import { TransferFixture, type TransferNode } from '../../../fixtures/protocol/blobs/transfer-fixture.js';

const CHUNKS = 20;
/** Content whose length is not a multiple of any disk block size. */
const LARGE = generateTestBytes(CHUNKS * MiB + 777);

let net: TransferFixture;
let home: TransferNode;
let holder: TransferNode;
let writes: { direct: number; cached: number };
/** Makes the direct write number `at` (1-based) throw `error`. */
let failing: { at: number; error: Error } | undefined;

function isDirect({ fd }: FileHandle): boolean {
  const [, flags = ''] = /^flags:\s+(\d+)$/m.exec(readFileSync(`/proc/self/fdinfo/${fd}`, 'utf8')) ?? [];
  return (Number.parseInt(flags, 8) & constants.O_DIRECT) !== 0;
}

function listOpenFiles(folder: string): string[] {
  return readdirSync('/proc/self/fd').flatMap((fd) => {
    try {
      return [readlinkSync(`/proc/self/fd/${fd}`)].filter((path) => path.startsWith(folder));
    } catch {
      // The descriptor belonged to the folder listing itself and is already closed.
      return [];
    }
  });
}

const expectIntact = (id: string, bytes = LARGE) =>
  expect(Buffer.compare(readFileSync(holder.blobs.path(id)), bytes)).toBe(0);

beforeEach(async () => {
  net = new TransferFixture();
  home = await net.node('home');
  holder = await net.node('holder');
  writes = { direct: 0, cached: 0 };
  failing = undefined;
  holder.fixture.beforeWrite = async (length, file) => {
    if (length !== MiB || file === undefined) return;
    if (!isDirect(file)) writes.cached += 1;
    else if (++writes.direct === failing?.at) throw failing.error;
  };
});

afterEach(() => net.remove());

it('does not use direct writes for a folder that is not on a local disk', () => {
  expect(supportsDirectWrites('/dev')).toBe(false);
});

describe.skipIf(!supportsDirectWrites(tmpdir()))('the page cache', () => {
  it('is bypassed for the full chunks of a large replica, which arrives intact and leaves no file open', async () => {
    const { blob } = await putTestBlob(home.blobs, LARGE, MiB);
    expect(await home.push('holder', [blob])).toMatchObject([{ held: true }]);
    expect(writes).toEqual({ direct: CHUNKS, cached: 0 });
    expect(listOpenFiles(holder.fixture.folder)).toEqual([]);
    expectIntact(blob);
  });

  it('is used for a blob fetched for a reader, and for a small replica', async () => {
    const { blob } = await putTestBlob(home.blobs, LARGE, MiB);
    await holder.fetcher.fetch({ id: blob, sources: [{ peer: 'home' }] });
    await home.push('holder', [(await putTestBlob(home.blobs, generateTestBytes(3 * MiB, 2), MiB)).blob]);
    expect(writes).toEqual({ direct: 0, cached: CHUNKS + 3 });
  });

  it('is used for all writes once the file system has rejected a direct write', async () => {
    failing = { at: 3, error: Object.assign(new Error('EINVAL: invalid argument, write'), { code: 'EINVAL' }) };
    const { blob } = await putTestBlob(home.blobs, LARGE, MiB);
    expect(await home.push('holder', [blob])).toMatchObject([{ held: true }]);
    expectIntact(blob);
    const other = generateTestBytes(CHUNKS * MiB, 2);
    const next = await putTestBlob(home.blobs, other, MiB);
    writes = { direct: 0, cached: 0 };
    await home.push('holder', [next.blob]);
    expect(writes).toEqual({ direct: 0, cached: CHUNKS });
    expectIntact(next.blob, other);
  });

  it('is still bypassed when a transfer resumes after the disk was full', async () => {
    failing = { at: 5, error: enospc() };
    const { blob } = await putTestBlob(home.blobs, LARGE, MiB);
    expect(await home.push('holder', [blob])).toMatchObject([{ held: false, code: 'blobs/no-space' }]);
    expect(await home.push('holder', [blob])).toMatchObject([{ held: true }]);
    expect(writes).toEqual({ direct: CHUNKS + 1, cached: 0 });
    expectIntact(blob);
  });
});
