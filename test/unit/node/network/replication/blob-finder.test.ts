import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { MissingBlobHolderFinder } from '../../../../../node/network/replication/blob-finder.js';
import { ReplicationRateLimiter } from '../../../../../node/network/replication/rate-limiter.js';
import { BackgroundTasks } from '../../../../../protocol/runtime/lifecycle.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { constantRandom } from '../../../../fixtures/node/network/drain/fixture.js';
import { ManualClock } from '../../../../support/manual-clock.js';
import { FakeHolder, FakeHolders, FakeReplicationTransport } from './fake-transport.js';

describe('the blobs of an adopted account', () => {
  let clock: ManualClock;
  let holders: FakeHolders;
  let lanes: FakeReplicationTransport;
  let stored: Set<string>;
  let unwanted: Set<string>;
  let confirmed: string[];
  let found: string[];
  let background: BackgroundTasks;
  let finder: MissingBlobHolderFinder;

  const turns = async () => {
    for (let n = 0; n < 20; n++) await new Promise((resolve) => setImmediate(resolve));
  };
  /** Runs one step of the finder, as the replicator does after every change. */
  const step = async () => {
    const waitMs = finder.step();
    await turns();
    return waitMs;
  };

  beforeEach(() => {
    clock = new ManualClock();
    holders = new FakeHolders([
      new FakeHolder('a'),
      new FakeHolder('repo', 'repository', 'repository'),
      new FakeHolder('sister', 'own'),
      new FakeHolder('off'),
      new FakeHolder('leaving'),
    ]);
    holders.of('off').connected = false;
    holders.of('leaving').serving = false;
    lanes = new FakeReplicationTransport(holders);
    stored = new Set();
    unwanted = new Set();
    confirmed = [];
    found = [];
    background = new BackgroundTasks({ log: silentLogger });
    finder = new MissingBlobHolderFinder(
      {
        blobs: { has: (blob) => stored.has(blob) },
        ledger: {
          confirmBlobs: async (peer, _storeId, blobs) => {
            for (const blob of blobs) confirmed.push(`${blob} at ${peer}`);
          },
        },
        lane: lanes,
        holders,
        clock,
        random: constantRandom,
        logger: silentLogger,
        background,
        allowance: new ReplicationRateLimiter(clock, {}),
        isWanted: (blob) => !unwanted.has(blob),
        onFound: (blobs) => found.push(...blobs),
      },
      { fetchDeadlineMs: 60_000 },
    );
  });
  afterEach(() => background.stop());

  it('are looked up at eligible holders, the repository first, and the copies found are confirmed', async () => {
    holders.of('repo').blobs.add('x');
    for (const blob of ['x', 'y']) holders.of('a').blobs.add(blob);
    finder.ask(['x', 'y', 'z']);
    expect(finder.isAsking('x')).toBe(true);
    await step();
    expect(lanes.asked.map(({ peer }) => peer)).toEqual(['repo', 'a']);
    expect(confirmed.sort()).toEqual(['x at a', 'x at repo', 'y at a']);
    expect([finder.isAsking('x'), found]).toEqual([false, ['x', 'y', 'z']]);
  });

  it('are all looked up, in batches of a few thousand', async () => {
    const many = Array.from({ length: 10_000 }, (_, n) => `b${n}`);
    finder.ask(many);
    await step();
    expect(lanes.asked.filter(({ peer }) => peer === 'a').map(({ blobs }) => blobs.length)).toEqual([4096, 4096, 1808]);
    expect(found).toHaveLength(10_000);
  });

  it('are looked up at other holders when one fails, and are not fetched before the lookup', async () => {
    holders.of('repo').failing = true;
    holders.of('a').blobs.add('x');
    finder.find('x');
    await step();
    expect(confirmed).toEqual(['x at a']);
    expect(lanes.fetched).toEqual([]);
    finder.find('x');
    await step();
    expect(lanes.fetched).toEqual(['x']);
  });

  it('are fetched a few at a time, unless they are already stored or no longer needed', async () => {
    const names = ['a', 'b', 'c', 'd', 'e', 'f', 'g'].map((name) => `blob ${name}`);
    let open: () => void = () => {};
    const opened = new Promise<void>((resolve) => {
      open = resolve;
    });
    lanes.onFetch = async (blob) => {
      await opened;
      stored.add(blob);
    };
    finder.ask(names);
    await step();
    for (const blob of names) finder.find(blob);
    stored.add('blob f');
    unwanted.add('blob g');
    await step();
    expect(lanes.fetched).toHaveLength(4);
    open();
    await turns();
    await step();
    expect(lanes.fetched).toEqual(names.slice(0, 5));
    expect(found.filter((blob) => blob === 'blob f')).toHaveLength(2);
  });

  it('are retried with backoff after a failed fetch, and looked up again when the holders change', async () => {
    lanes.onFetch = async () => {
      throw new Error('nobody has it');
    };
    finder.ask(['x']);
    await step();
    finder.find('x');
    await step();
    const first = finder.step() as number;
    expect(first).toBeGreaterThan(0);
    finder.find('x');
    await step();
    expect(lanes.fetched).toHaveLength(1);
    clock.advance(first);
    await step();
    expect(lanes.fetched).toHaveLength(2);
    expect(finder.step() as number).toBeGreaterThan(first);
    finder.forgetAsked();
    expect(finder.step()).toBeUndefined();
    finder.find('x');
    await step();
    expect(lanes.asked.filter(({ peer }) => peer === 'a')).toHaveLength(2);
  });

  it('do not wait indefinitely for an unresponsive holder', async () => {
    holders.of('repo').hold = new Promise(() => {});
    holders.of('a').blobs.add('x');
    finder.ask(['x']);
    await step();
    expect(found).toEqual([]);
    clock.advance(20_000);
    await turns();
    expect([found, confirmed]).toEqual([['x'], ['x at a']]);
  });
});
