import { chmod, readFile, writeFile } from 'node:fs/promises';
import { afterAll, describe, expect, it, vi } from 'vitest';
import { openBlobStore } from '../../../../protocol/blobs/blob-store.js';
import { BlobScrubber, type BlobScrubPacingInput, getScrubPauseMs } from '../../../../protocol/blobs/scrub.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { advanceClockUntil, constantRandom } from '../../../fixtures/node/network/drain/fixture.js';
import { ManualClock } from '../../../support/manual-clock.js';
import { MemoryStore } from '../../../support/memory-store.js';
import { scratchFolder } from '../../../support/processes.js';

const DAY_MS = 86_400_000;
const WITHIN_MS = 30 * DAY_MS;

const scratch = scratchFolder();
afterAll(() => scratch.remove());
let folders = 0;

async function setUp() {
  const clock = new ManualClock();
  const store = new MemoryStore();
  let names = 0;
  const random = { ...constantRandom, bytes: (length: number) => new Uint8Array(length).fill(names++) };
  const folder = `${scratch.path}/${folders++}`;
  const open = () =>
    openBlobStore({ store, clock, log: silentLogger, random }, { folder, minFreeBytes: 0, capacityBytes: null });
  let blobs = await open();
  const texts = ['one', 'two', '', 'x'.repeat(3 * 2 ** 20 + 5)];
  const ids = new Map<string, string>();
  const put = async (text: string) => {
    const { blob } = await blobs.put(
      (async function* () {
        yield Buffer.from(text);
      })(),
    );
    ids.set(text, blob);
    return blob;
  };
  for (const text of texts) await put(text);
  // After a restart the database no longer holds small blobs, so the files are the only local copies.
  await blobs.stop?.();
  blobs = await open();
  const state = { isBusy: false, peersHave: true };
  const asked: string[] = [];
  const make = () =>
    new BlobScrubber(
      {
        blobs,
        store,
        clock,
        log: silentLogger,
        isBusy: () => state.isBusy,
        isElsewhere: async () => state.peersHave,
        heal: async (blob) => {
          asked.push(blob);
          if (!state.peersHave) throw new Error('nobody has it');
          for (const [text, id] of ids) if (id === blob) await put(text);
        },
      },
      { withinMs: WITHIN_MS },
    );
  /** Simulates silent corruption by flipping one bit of a blob's file. */
  const flip = async (text: string) => {
    const path = blobs.path(ids.get(text) as string);
    const bytes = await readFile(path);
    bytes[bytes.length - 1] = (bytes.at(-1) ?? 0) ^ 1;
    await chmod(path, 0o644);
    await writeFile(path, bytes);
  };
  return { clock, blobs, ids, state, asked, make, flip };
}

describe('a scrub', () => {
  it('finds corrupt files and fetches them from peers', async () => {
    const { clock, blobs, ids, asked, make, flip } = await setUp();
    const long = 'x'.repeat(3 * 2 ** 20 + 5);
    for (const text of ['two', long]) await flip(text);
    const scrub = make();
    await scrub.start();
    await advanceClockUntil(
      clock,
      () => scrub.status().checkedAgoMs !== null && scrub.status().healed === 2,
      3_600_000,
    );
    expect(asked.sort()).toEqual([ids.get('two'), ids.get(long)].sort());
    expect(scrub.status().damaged).toEqual({ objects: 0, bytes: 0 });
    expect((await readFile(blobs.path(ids.get('two') as string))).toString()).toBe('two');
    await scrub.stop();
    await blobs.stop?.();
  });

  it('reports a damaged blob, stops serving it, and retries until a peer has it', async () => {
    const { clock, blobs, ids, state, asked, make, flip } = await setUp();
    state.peersHave = false;
    await flip('one');
    const scrub = make();
    await scrub.start();
    await advanceClockUntil(clock, () => asked.length >= 3, 3_600_000);
    expect(blobs.has(ids.get('one') as string)).toBe(false);
    expect(scrub.status()).toMatchObject({ damaged: { objects: 1, bytes: 3 }, healed: 0 });
    state.peersHave = true;
    await advanceClockUntil(clock, () => scrub.status().healed === 1, 3_600_000);
    expect(blobs.has(ids.get('one') as string)).toBe(true);
    await scrub.stop();
    await blobs.stop?.();
  });
});

describe('the last good copy', () => {
  /** Runs a scrub in which reading the blob "one" fails in the way that `fault` returns, if any. */
  async function scrubWithReadFault(fault: () => string | undefined) {
    const fixture = await setUp();
    const id = fixture.ids.get('one') as string;
    const read = fixture.blobs.read.bind(fixture.blobs);
    vi.spyOn(fixture.blobs, 'read').mockImplementation(async function* (blob) {
      const code = blob === id ? fault() : undefined;
      if (code === undefined) yield* read(blob);
      else if (code === 'wrong bytes') yield Buffer.from('onf');
      else throw Object.assign(new Error(code), { code, errno: Number(/-\d+$/.exec(code)) });
    });
    fixture.state.peersHave = false;
    const moved = vi.spyOn(fixture.blobs, 'quarantine');
    const scrub = fixture.make();
    await scrub.start();
    await advanceClockUntil(fixture.clock, () => scrub.status().checkedAgoMs !== null, 3_600_000);
    return { ...fixture, id, scrub, moved };
  }

  it.each(['EIO', 'EACCES'])('stays in place while reading it fails with %s, and the scrub continues', async (code) => {
    let fault: string | undefined = code;
    const { clock, blobs, scrub, moved, make } = await scrubWithReadFault(() => fault);
    await scrub.stop();
    const next = make();
    await next.start();
    expect(next.status()).toMatchObject({ unreadable: 1, damaged: { objects: 0 } });
    fault = undefined;
    await advanceClockUntil(clock, () => next.status().unreadable === 0, 60_000);
    expect(moved).not.toHaveBeenCalled();
    await next.stop();
    await blobs.stop?.();
  });

  it('is not quarantined after a single bad read', async () => {
    const faults = ['wrong bytes'];
    const { blobs, scrub, moved } = await scrubWithReadFault(() => faults.pop());
    expect(moved).not.toHaveBeenCalled();
    await scrub.stop();
    await blobs.stop?.();
  });

  it.each(['EIO', 'Unknown system error -117'])(
    'is replaced after %s only once another holder has the blob',
    async (code) => {
      const { clock, blobs, scrub, state, moved } = await scrubWithReadFault(() => code);
      expect(moved).not.toHaveBeenCalled();
      state.peersHave = true;
      await advanceClockUntil(clock, () => scrub.status().healed > 0, 60_000);
      await scrub.stop();
      await blobs.stop?.();
    },
  );

  it('is restored from quarantine when it is intact and no peer provides it', async () => {
    const { clock, blobs, id, scrub } = await scrubWithReadFault(() => undefined);
    await blobs.quarantine(id, 'the disk cannot read it');
    await advanceClockUntil(clock, () => blobs.has(id), 60_000);
    expect(await readFile(blobs.path(id), 'utf8')).toBe('one');
    await scrub.stop();
    await blobs.stop?.();
  });
});

it('spreads a scrub over its interval, and pauses while the node is busy unless it is behind schedule', () => {
  const at = (change: Partial<BlobScrubPacingInput>) =>
    getScrubPauseMs({ now: 0, begunAt: 0, withinMs: 1000, done: 50, total: 100, isBusy: false, ...change });
  expect(at({})).toBe(400);
  expect(at({ now: 400 })).toBe(0);
  expect(at({ now: 400, isBusy: true })).toBe(10_000);
  expect(at({ now: 451, isBusy: true })).toBe(0);
  expect(at({ now: 501, isBusy: true })).toBe(0);
});
