/** Tests what a repository that has lost data requests from members, and when its rebuild finishes. */

import { beforeEach, describe, expect, it } from 'vitest';
import {
  CoordinatorStorageRebuilder,
  type CoordinatorStorageRebuilderDeps,
  type CoordinatorStorageRebuildSources,
} from '../../../coordinator/repository/rebuild.js';
import { accountLogExchangeErrors } from '../../../protocol/log/exchange-calls.js';
import type { DomainError } from '../../../protocol/runtime/errors.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { wireErrors } from '../../../protocol/wire/errors.js';
import { eventually, ManualClock, MemoryStore } from '../../fixtures/coordinator/support.js';

const SIZE = 1000;

let clock: ManualClock;
let disk: MemoryStore;
let storeId: string;
/** Blobs that the repository currently stores. */
let storedBlobs: Set<string>;
let damaged: string[];
let needed: Map<string, string[]>;
let homes: Map<string, string>;
let members: Map<
  string,
  { alive: boolean; logs: string[]; files: string[]; error?: DomainError; pullError?: DomainError }
>;
let comparison: { isUnderWay: boolean; missing: number };
/** Number of scans over all needed blobs. */
let scans: number;
let read: string[];
let requests: string[];

beforeEach(() => {
  clock = new ManualClock();
  disk = new MemoryStore();
  storeId = 'first';
  [comparison, scans, read] = [{ isUnderWay: false, missing: 0 }, 0, []];
  [storedBlobs, damaged, needed, homes, members, requests] = [new Set(), [], new Map(), new Map(), new Map(), []];
});

async function start(overrides: Partial<CoordinatorStorageRebuildSources> = {}): Promise<CoordinatorStorageRebuilder> {
  const member = (peer: string) => members.get(peer) ?? { alive: false, logs: [], files: [] };
  const sources: CoordinatorStorageRebuildSources = {
    async *accounts(peer) {
      requests.push(peer);
      const { error, logs } = member(peer);
      if (error) throw error;
      yield* logs;
    },
    pull: async (peer, account) => {
      requests.push(`${account} of ${peer}`);
      const error = members.get(peer)?.pullError;
      if (error) throw error;
      return 1;
    },
    held: async (peer, blobs) => new Set(blobs.filter((blob) => member(peer).files.includes(blob))),
    fetch: async (blob) => {
      storedBlobs.add(blob);
      damaged = damaged.filter((one) => one !== blob);
      return SIZE;
    },
    ...overrides,
  };
  const peers = () =>
    [...members].map(([peerId, { alive }]) => ({
      record: { peerId, state: 'serving' },
      presence: alive ? 'alive' : 'dead',
    }));
  const deps = {
    store: disk,
    repository: {
      blobs: {
        has: (blob: string) => storedBlobs.has(blob),
        remove: async (blob: string) => {
          damaged = damaged.filter((one) => one !== blob);
          return true;
        },
        comparison: () => comparison,
        damaged: () => damaged.map((id) => ({ id, size: 1, reason: '' })),
      },
      accounts: {
        needs: {
          of: async (blob: string) => ({
            neededBy: new Set(needed.get(blob)),
            endedAt: blob === 'purged' ? 1 : undefined,
          }),
          all: async function* () {
            scans += 1;
            for (const [blob, accounts] of needed) yield { blob, neededBy: new Set(accounts) };
          },
        },
      },
    },
    terms: {
      get storeId() {
        return storeId;
      },
      notice: () => undefined,
      renewStore: async () => {
        storeId += ' again';
      },
    },
    directory: { homeOf: (account: string) => homes.get(account) },
    registry: {
      startedAtMs: 0,
      list: peers,
      get: (peer: string) => peers().find(({ record }) => record.peerId === peer),
    },
    reminders: {
      fromLog: async (account: string) => {
        read.push(account);
        homes.set(account, 'gone');
      },
    },
    sources,
    onRenewed: () => {},
    clock,
    log: silentLogger,
  } as unknown as CoordinatorStorageRebuilderDeps;
  const rebuild = new CoordinatorStorageRebuilder(deps, { startGraceMs: 15_000, bytesPerSecond: 1e9 });
  await rebuild.start();
  return rebuild;
}

/** Advances the clock until the condition is true. */
const until = (condition: () => boolean) =>
  eventually(() => {
    clock.advance(2000);
    return condition();
  });

async function pass(seconds: number): Promise<void> {
  for (let second = 0; second < seconds; second += 2) {
    clock.advance(2000);
    await new Promise((resolve) => setImmediate(resolve));
  }
}

describe('the repository', () => {
  it('forgets a lost file that was purged, and fetches the others', async () => {
    damaged = ['purged', 'kept'];
    members.set('a', { alive: true, logs: [], files: ['purged', 'kept'] });
    const rebuild = await start();
    await until(() => rebuild.status() === null);
    expect([[...storedBlobs], damaged]).toEqual([['kept'], []]);
    await rebuild.stop();
  });

  it('requests nothing while it has lost nothing', async () => {
    members.set('a', { alive: true, logs: ['x'], files: [] });
    const rebuild = await start();
    await pass(200);
    expect(rebuild.awaitsLogsOf('a')).toBe(false);
    expect([requests, rebuild.status(), storeId]).toEqual([[], null, 'first']);
    await rebuild.stop();
  });

  it('recovers the logs, unknown accounts and files that no serving home node will send', async () => {
    members.set('a', { alive: true, logs: ['athome', 'orphan', 'unknown'], files: ['f1', 'f2', 'f3'] });
    members.set('refusing', {
      alive: true,
      logs: [],
      files: [],
      error: accountLogExchangeErrors('not-allowed', { reason: 'no' }) as DomainError,
    });
    members.set('gone', { alive: false, logs: [], files: ['f4'] });
    homes.set('athome', 'a').set('orphan', 'gone');
    needed.set('f1', ['athome']).set('f2', ['orphan']).set('f3', ['unknown', 'orphan']).set('f4', ['orphan']);
    const first = await start();
    storeId = 'second';
    await until(() => first.status()?.filesNowhere === 1);
    expect(requests).toEqual(['a', 'orphan of a', 'unknown of a', 'refusing']);
    expect([...storedBlobs]).toEqual(['f2', 'f3']);
    expect(first.status()).toMatchObject({ logs: 2, files: 2, bytes: 2 * SIZE, filesLeft: 1 });
    await first.stop();

    // The rebuild resumes after a restart, and finishes when the last member with data has returned.
    const second = await start();
    expect(second.status()).not.toBeNull();
    members.set('gone', { alive: true, logs: [], files: ['f4'] });
    await until(() => second.status() === null);
    expect(storedBlobs.has('f4')).toBe(false);
    await second.stop();
    expect((await start()).status()).toBeNull();
  });

  it('changes its store id once per loss, and fetches missing files whichever account needs them', async () => {
    members.set('a', { alive: true, logs: [], files: ['f1'] });
    members.set('b', { alive: false, logs: [], files: ['f2'] });
    homes.set('athome', 'a');
    await (await start()).stop();
    damaged = ['f1', 'f2'];
    await (await start()).stop();
    const rebuild = await start();
    expect(storeId).toBe('first again');
    await until(() => storedBlobs.has('f1'));
    await until(() => rebuild.status()?.filesNowhere === 1);
    members.set('b', { alive: true, logs: [], files: ['f2'] });
    await until(() => rebuild.status() === null);
    await pass(2);
    await rebuild.stop();
    storedBlobs.delete('f1');
    damaged = ['f1'];
    await (await start()).stop();
    expect(storeId).toBe('first again again');
  });

  it('queries all members for a file concurrently, and fetches from all holders, the slowest last', async () => {
    for (const peer of ['slow', 'b', 'c']) members.set(peer, { alive: true, logs: [], files: [] });
    const fetched: (readonly string[])[] = [];
    const rebuild = await start({
      held: async (peer, blobs) => {
        if (peer === 'slow') await eventually(() => requests.includes('c'));
        requests.push(peer);
        return new Set(blobs);
      },
      fetch: async (_blob, peers) => fetched.push(peers),
    });
    await rebuild.bring('f1', new AbortController().signal);
    expect(fetched).toEqual([['b', 'c', 'slow']]);
    await rebuild.stop();
  });

  it('does not finish before querying a member, and also queries members that register afterwards', async () => {
    const rebuild = await start();
    storeId = 'second';
    expect(rebuild.awaitsLogsOf('a')).toBe(true);
    await pass(100);
    expect(rebuild.status()).not.toBeNull();
    members.set('a', { alive: true, logs: ['x'], files: [] });
    await until(() => rebuild.status() === null);
    expect([rebuild.awaitsLogsOf('a'), rebuild.awaitsLogsOf('late')]).toEqual([false, true]);
    await rebuild.stop();

    const restarted = await start();
    members.set('late', { alive: true, logs: ['x'], files: ['f1'] });
    needed.set('f1', ['x']);
    await pass(10);
    expect([[...storedBlobs], read, restarted.status()]).toEqual([['f1'], ['x', 'x'], null]);
    await restarted.stop();
  });

  it('retries a member whose connection failed, and queries the others meanwhile', async () => {
    members.set('a', { alive: true, logs: ['x'], files: [], pullError: wireErrors('closed', {}) as DomainError });
    members.set('b', { alive: true, logs: [], files: [] });
    const rebuild = await start();
    storeId = 'second';
    await pass(30);
    expect(requests).toEqual(['a', 'x of a', 'b']);
    expect(rebuild.status()).not.toBeNull();
    members.set('a', { alive: true, logs: ['x'], files: [] });
    await pass(70);
    expect([read, rebuild.status()]).toEqual([['x'], null]);
    await rebuild.stop();
  });

  it('changes its store id again after a smaller loss that follows a nearly repaired one', async () => {
    members.set('a', { alive: true, logs: [], files: ['f1', 'f2'] });
    damaged = ['f1', 'f2', 'f3'];
    const rebuild = await start();
    await pass(30);
    await rebuild.stop();
    storedBlobs.delete('f1');
    damaged = ['f1', 'f3'];
    await (await start()).stop();
    expect(storeId).toBe('first again again');
  });

  it('searches again for an unavailable file only when a member returns, and finishes when all have returned', async () => {
    members.set('a', { alive: true, logs: [], files: [] }).set('b', { alive: false, logs: [], files: [] });
    damaged = ['f1'];
    const rebuild = await start();
    await pass(300);
    expect([scans, rebuild.isBusy, rebuild.status()?.filesNowhere]).toEqual([1, false, 1]);
    members.set('b', { alive: true, logs: [], files: [] });
    await pass(300);
    expect([scans, rebuild.status()]).toEqual([2, null]);
    await rebuild.stop();
  });

  it('changes its store id when the comparison with its bucket finds a loss, but not again at each start', async () => {
    for (const _start of [1, 2]) {
      [storedBlobs, damaged, comparison] = [new Set(['f1']), [], { isUnderWay: true, missing: 0 }];
      const rebuild = await start();
      await pass(4);
      [storedBlobs, damaged, comparison] = [new Set(), ['f1'], { isUnderWay: false, missing: 1 }];
      await pass(4);
      expect(storeId).toBe('first again');
      await rebuild.stop();
    }
  });
});
