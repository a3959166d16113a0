/** A dataset whose bytes are only at other nodes is read while they come. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { DatasetFiles } from '../../../../../node/data/datasets/dataset-files.js';
import { FETCH_LINGER_MS, REFETCH_DELAY_MS } from '../../../../../protocol/blobs/read-through.js';
import { yieldToEventLoop } from '../../../../../protocol/runtime/clock.js';
import { content, MiB, put, someBytes } from '../../../../fixtures/protocol/blobs/fixture.js';
import { TransferFixture, type TransferNode } from '../../../../fixtures/protocol/blobs/transfer-fixture.js';
import { ManualClock } from '../../../../support/manual-clock.js';

const WAIT_MS = 30_000;
const bytes = someBytes(20 * MiB + 5);
let clock: ManualClock;
let net: TransferFixture;
let here: TransferNode;
let id: string;
let holders: string[];
let fetches: Promise<unknown>[];

beforeEach(async () => {
  clock = new ManualClock();
  net = new TransferFixture(clock);
  here = await net.node('here');
  holders = [];
  fetches = [];
  await addHolder('a');
});

afterEach(() => net.remove());

async function addHolder(name: string): Promise<void> {
  id = (await put((await net.node(name)).blobs, bytes, MiB)).blob;
  holders.push(name);
}

function open() {
  const files = new DatasetFiles({
    clock,
    blobs: here.blobs,
    bringBlob: async (_account, blob, signal, onComing) => {
      fetches.push(here.fetcher.fetch({ id: blob, sources: holders.map((peer) => ({ peer })), onComing }, signal));
      await fetches.at(-1);
    },
  });
  return files.open({ id, size: bytes.length }, { account: 'ada', name: 'reads', ms: WAIT_MS });
}

function hangsAfter(peer: string, chunks: number): void {
  net.network.onTheWire(peer, 'here', (sent, at) => (at < (chunks + 0.5) * MiB ? sent : new Promise(() => {})));
}

async function expectRange(read: Awaited<ReturnType<typeof open>>, start: number, end: number): Promise<void> {
  expect(Buffer.compare(await content(read({ start, end })), bytes.subarray(start, end))).toBe(0);
}

describe('a dataset that is only elsewhere', () => {
  it('gives its end and its beginning before the rest has come, by one fetch', async () => {
    hangsAfter('a', 12);
    const read = await open();
    await expectRange(read, 20 * MiB - 7, bytes.length);
    await expectRange(read, 3, MiB + 9);
    expect(here.blobs.has(id)).toBe(false);
    expect(fetches).toHaveLength(1);
  });

  it('gives no byte of a holder that lies, and is in the store when it was read whole', async () => {
    await addHolder('b');
    net.network.onTheWire('a', 'here', (sent) => (sent.length < 10_000 ? sent : new Uint8Array(sent.length)));
    await expectRange(await open(), 0, bytes.length);
    expect(here.wrong).toMatchObject([{ peer: 'a' }]);
    expect(here.blobs.has(id)).toBe(true);
  });

  it('goes on from a holder that is found after the only one has died midway', async () => {
    hangsAfter('a', 3);
    const read = await open();
    const whole = expectRange(read, 3 * MiB, bytes.length);
    await expectRange(read, 0, 3 * MiB);
    net.network.cutOff('a');
    for (const stream of net.network.streams) stream.abort(new Error('the holder has died'));
    await expect(fetches[0]).rejects.toMatchObject({ code: 'blobs/unavailable' });
    await addHolder('b');
    await untilReleased();
    clock.advance(REFETCH_DELAY_MS);
    await whole;
  });

  it('is asked of the next holder when the first says nothing', async () => {
    await addHolder('b');
    hangsAfter('a', -1);
    const opened = open();
    clock.advance(500);
    await expectRange(await opened, 0, 10);
  });

  it('says that it cannot be had: at once without a holder, after the wait with one that hangs', async () => {
    const all = holders.splice(0);
    await expect(open()).rejects.toMatchObject({ code: 'datasets/elsewhere' });
    holders = all;
    hangsAfter('a', 0);
    const whole = content((await open())());
    clock.advance(WAIT_MS);
    await expect(whole).rejects.toMatchObject({ code: 'datasets/elsewhere' });
  });

  it('is not fetched further when nobody reads it any more', async () => {
    hangsAfter('a', 3);
    await expectRange(await open(), 0, 10);
    clock.advance(FETCH_LINGER_MS);
    await expect(fetches[0]).rejects.toThrow('nobody reads it');
  });

  it('gives no chunk that the disk has changed, and fetches that one again', async () => {
    hangsAfter('a', 3);
    const read = await open();
    await expectRange(read, 0, 10);
    await writeFile(join(here.fixture.folder, 'partial', `${id}.data`), 'rotten', { flag: 'r+' });
    await expect(content(read())).rejects.toMatchObject({ cause: { code: 'blobs/damaged' } });
    await untilReleased();
    await expectRange(read, 0, 10);
  });
});

/** The fetches that ended have closed their files, so that the next one does not wait for the clock. */
async function untilReleased(): Promise<void> {
  await here.fetcher.stop();
  await here.serve();
  await yieldToEventLoop();
}
