/** Tests reading a dataset while its content is still being fetched from other nodes. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { DatasetContentReader } from '../../../../../node/data/datasets/dataset-files.js';
import { BLOB_REFETCH_DELAY_MS, IDLE_BLOB_FETCH_LINGER_MS } from '../../../../../protocol/blobs/read-through.js';
import { yieldToEventLoop } from '../../../../../protocol/runtime/clock.js';
import {
  generateTestBytes,
  MiB,
  putTestBlob,
  readStreamToBuffer,
} from '../../../../fixtures/protocol/blobs/fixture.js';
import { TransferFixture, type TransferNode } from '../../../../fixtures/protocol/blobs/transfer-fixture.js';
import { ManualClock } from '../../../../support/manual-clock.js';

const WAIT_MS = 30_000;
const bytes = generateTestBytes(20 * MiB + 5);
let clock: ManualClock;
let net: TransferFixture;
let local: TransferNode;
let id: string;
let holders: string[];
let fetches: Promise<unknown>[];

beforeEach(async () => {
  clock = new ManualClock();
  net = new TransferFixture(clock);
  local = await net.node('here');
  holders = [];
  fetches = [];
  await addHolder('a');
});

afterEach(() => net.remove());

async function addHolder(name: string): Promise<void> {
  id = (await putTestBlob((await net.node(name)).blobs, bytes, MiB)).blob;
  holders.push(name);
}

function open() {
  const files = new DatasetContentReader({
    clock,
    blobs: local.blobs,
    bringBlob: async (_account, blob, signal, onComing) => {
      fetches.push(local.fetcher.fetch({ id: blob, sources: holders.map((peer) => ({ peer })), onComing }, signal));
      await fetches.at(-1);
    },
  });
  return files.open({ id, size: bytes.length }, { account: 'ada', name: 'reads', ms: WAIT_MS });
}

function hangsAfter(peer: string, chunks: number): void {
  net.network.onTheWire(peer, 'here', (sent, at) => (at < (chunks + 0.5) * MiB ? sent : new Promise(() => {})));
}

async function expectRange(read: Awaited<ReturnType<typeof open>>, start: number, end: number): Promise<void> {
  expect(Buffer.compare(await readStreamToBuffer(read({ start, end })), bytes.subarray(start, end))).toBe(0);
}

describe('a dataset stored only on other nodes', () => {
  it('serves its last and first bytes from one fetch, before the rest has arrived', async () => {
    hangsAfter('a', 12);
    const read = await open();
    await expectRange(read, 20 * MiB - 7, bytes.length);
    await expectRange(read, 3, MiB + 9);
    expect(local.blobs.has(id)).toBe(false);
    expect(fetches).toHaveLength(1);
  });

  it('never serves corrupt data from a holder, and is stored after a full read', async () => {
    await addHolder('b');
    net.network.onTheWire('a', 'here', (sent) => (sent.length < 10_000 ? sent : new Uint8Array(sent.length)));
    await expectRange(await open(), 0, bytes.length);
    expect(local.wrong).toMatchObject([{ peer: 'a' }]);
    expect(local.blobs.has(id)).toBe(true);
  });

  it('resumes from a new holder after the only holder dies mid-transfer', async () => {
    hangsAfter('a', 3);
    const read = await open();
    const whole = expectRange(read, 3 * MiB, bytes.length);
    await expectRange(read, 0, 3 * MiB);
    net.network.cutOff('a');
    for (const stream of net.network.streams) stream.abort(new Error('the holder has died'));
    await expect(fetches[0]).rejects.toMatchObject({ code: 'blobs/unavailable' });
    await addHolder('b');
    await untilReleased();
    clock.advance(BLOB_REFETCH_DELAY_MS);
    await whole;
  });

  it('is requested from the next holder when the first does not respond', async () => {
    await addHolder('b');
    hangsAfter('a', -1);
    const opened = open();
    await expect.poll(() => fetches.length).toBe(1);
    clock.advance(500);
    await expectRange(await opened, 0, 10);
  });

  it('is reported unavailable: immediately without a holder, after the timeout if the holder hangs', async () => {
    const all = holders.splice(0);
    await expect(open()).rejects.toMatchObject({ code: 'datasets/elsewhere' });
    holders = all;
    hangsAfter('a', 0);
    const whole = readStreamToBuffer((await open())());
    clock.advance(WAIT_MS);
    await expect(whole).rejects.toMatchObject({ code: 'datasets/elsewhere' });
  });

  it('stops being fetched when no reader is left', async () => {
    hangsAfter('a', 3);
    await expectRange(await open(), 0, 10);
    clock.advance(IDLE_BLOB_FETCH_LINGER_MS);
    await expect(fetches[0]).rejects.toThrow('the fetch has no readers left');
  });

  it('does not serve a chunk that is corrupt on disk, and fetches it again', async () => {
    hangsAfter('a', 3);
    const read = await open();
    await expectRange(read, 0, 10);
    await writeFile(join(local.fixture.folder, 'partial', `${id}.data`), 'rotten', { flag: 'r+' });
    await expect(readStreamToBuffer(read())).rejects.toMatchObject({ cause: { code: 'blobs/damaged' } });
    await untilReleased();
    await expectRange(read, 0, 10);
  });
});

/** Waits until finished fetches have closed their files, so that the next fetch does not block on the manual clock. */
async function untilReleased(): Promise<void> {
  await local.fetcher.stop();
  await local.serve();
  await yieldToEventLoop();
}
