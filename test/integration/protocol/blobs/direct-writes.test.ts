import { constants, readdirSync, readFileSync, readlinkSync } from 'node:fs';
import type { FileHandle } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { supportsDirectWrites } from '../../../../protocol/blobs/direct-writes.js';
import { enospc, MiB, put, someBytes } from '../../../fixtures/protocol/blobs/fixture.js';
import { TransferFixture, type TransferNode } from '../../../fixtures/protocol/blobs/transfer-fixture.js';

const CHUNKS = 20;
/** Its end fits no block of a disk. */
const LARGE = someBytes(CHUNKS * MiB + 777);

let net: TransferFixture;
let home: TransferNode;
let holder: TransferNode;
let writes: { direct: number; cached: number };
/** Thrown by the direct write with this number, counted from 1. */
let failing: { at: number; error: Error } | undefined;

function isDirect({ fd }: FileHandle): boolean {
  const [, flags = ''] = /^flags:\s+(\d+)$/m.exec(readFileSync(`/proc/self/fdinfo/${fd}`, 'utf8')) ?? [];
  return (Number.parseInt(flags, 8) & constants.O_DIRECT) !== 0;
}

function openIn(folder: string): string[] {
  return readdirSync('/proc/self/fd').flatMap((fd) => {
    try {
      return [readlinkSync(`/proc/self/fd/${fd}`)].filter((path) => path.startsWith(folder));
    } catch {
      // It was that of the listing itself.
      return [];
    }
  });
}

const expectWhole = (id: string, bytes = LARGE) =>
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

it('a folder that is on no local disk is written through the cache', () => {
  expect(supportsDirectWrites('/dev')).toBe(false);
});

describe.skipIf(!supportsDirectWrites(tmpdir()))('the page cache', () => {
  it('is passed by the whole chunks of a large copy, which is whole and leaves no file open', async () => {
    const { blob } = await put(home.blobs, LARGE, MiB);
    expect(await home.push('holder', [blob])).toMatchObject([{ held: true }]);
    expect(writes).toEqual({ direct: CHUNKS, cached: 0 });
    expect(openIn(holder.fixture.folder)).toEqual([]);
    expectWhole(blob);
  });

  it('takes a blob that was fetched for a reader, and a copy that is not large', async () => {
    const { blob } = await put(home.blobs, LARGE, MiB);
    await holder.fetcher.fetch({ id: blob, sources: [{ peer: 'home' }] });
    await home.push('holder', [(await put(home.blobs, someBytes(3 * MiB, 2), MiB)).blob]);
    expect(writes).toEqual({ direct: 0, cached: CHUNKS + 3 });
  });

  it('takes everything once the file system has refused a direct write', async () => {
    failing = { at: 3, error: Object.assign(new Error('EINVAL: invalid argument, write'), { code: 'EINVAL' }) };
    const { blob } = await put(home.blobs, LARGE, MiB);
    expect(await home.push('holder', [blob])).toMatchObject([{ held: true }]);
    expectWhole(blob);
    const other = someBytes(CHUNKS * MiB, 2);
    const next = await put(home.blobs, other, MiB);
    writes = { direct: 0, cached: 0 };
    await home.push('holder', [next.blob]);
    expect(writes).toEqual({ direct: 0, cached: CHUNKS });
    expectWhole(next.blob, other);
  });

  it('is passed again by a copy that goes on after the disk was full', async () => {
    failing = { at: 5, error: enospc() };
    const { blob } = await put(home.blobs, LARGE, MiB);
    expect(await home.push('holder', [blob])).toMatchObject([{ held: false, code: 'blobs/no-space' }]);
    expect(await home.push('holder', [blob])).toMatchObject([{ held: true }]);
    expect(writes).toEqual({ direct: CHUNKS + 1, cached: 0 });
    expectWhole(blob);
  });
});
