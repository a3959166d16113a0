/** What a repository that lost something asks members for, and when it has done. */
import { beforeEach, describe, expect, it } from 'vitest';
import {
  RepositoryRebuilder,
  type RepositoryRebuilderDeps,
  type RepositoryRebuildSources,
} from '../../../coordinator/repository/rebuild.js';
import type { DomainError } from '../../../protocol/runtime/errors.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { wireErrors } from '../../../protocol/wire/errors.js';
import { eventually, ManualClock, MemoryStore } from '../../fixtures/coordinator/support.js';

const SIZE = 1000;

let clock: ManualClock;
let disk: MemoryStore;
let storeId: string;
/** What the repository has, what it should have, and what each member can give. */
let here: Set<string>;
let damaged: string[];
let needed: Map<string, string[]>;
let homes: Map<string, string>;
let members: Map<
  string,
  { alive: boolean; logs: string[]; files: string[]; error?: DomainError; pullError?: DomainError }
>;
let comparison: { isUnderWay: boolean; missing: number };
/** How often all needs were walked, and accounts that were read from their logs. */
let walks: number;
let read: string[];
let asked: string[];

beforeEach(() => {
  clock = new ManualClock();
  disk = new MemoryStore();
  storeId = 'first';
  [comparison, walks, read] = [{ isUnderWay: false, missing: 0 }, 0, []];
  [here, damaged, needed, homes, members, asked] = [new Set(), [], new Map(), new Map(), new Map(), []];
});

async function start(own: Partial<RepositoryRebuildSources> = {}): Promise<RepositoryRebuilder> {
  const member = (peer: string) => members.get(peer) ?? { alive: false, logs: [], files: [] };
  const sources: RepositoryRebuildSources = {
    async *accounts(peer) {
      asked.push(peer);
      const { error, logs } = member(peer);
      if (error) throw error;
      yield* logs;
    },
    pull: async (peer, account) => {
      asked.push(`${account} of ${peer}`);
      const error = members.get(peer)?.pullError;
      if (error) throw error;
      return 1;
    },
    held: async (peer, blobs) => new Set(blobs.filter((blob) => member(peer).files.includes(blob))),
    fetch: async (blob) => {
      here.add(blob);
      damaged = damaged.filter((one) => one !== blob);
      return SIZE;
    },
    ...own,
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
        has: (blob: string) => here.has(blob),
        comparison: () => comparison,
        damaged: () => damaged.map((id) => ({ id, size: 1, reason: '' })),
      },
      accounts: {
        needs: {
          all: async function* () {
            walks += 1;
            for (const [blob, accounts] of needed) yield { blob, neededBy: new Set(accounts) };
          },
        },
      },
    },
    terms: {
      get storeId() {
        return storeId;
      },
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
    clock,
    log: silentLogger,
  } as unknown as RepositoryRebuilderDeps;
  const rebuild = new RepositoryRebuilder(deps, { startGraceMs: 15_000, bytesPerSecond: 1e9 });
  await rebuild.start();
  return rebuild;
}

/** Lets time pass until it is so. */
const until = (look: () => boolean) =>
  eventually(() => {
    clock.advance(2000);
    return look();
  });

async function pass(seconds: number): Promise<void> {
  for (let second = 0; second < seconds; second += 2) {
    clock.advance(2000);
    await new Promise((resolve) => setImmediate(resolve));
  }
}

describe('the repository', () => {
  it('asks nobody for anything as long as it has lost nothing', async () => {
    members.set('a', { alive: true, logs: ['x'], files: [] });
    const rebuild = await start();
    await pass(200);
    expect(rebuild.awaitsLogsOf('a')).toBe(false);
    expect([asked, rebuild.status(), storeId]).toEqual([[], null, 'first']);
    await rebuild.stop();
  });

  it('gets what no home that serves brings: logs, accounts that nobody knows, and their files', async () => {
    members.set('a', { alive: true, logs: ['athome', 'orphan', 'unknown'], files: ['f1', 'f2', 'f3'] });
    members.set('old', { alive: true, logs: [], files: [], error: wireErrors('unknown-method', {}) as DomainError });
    members.set('gone', { alive: false, logs: [], files: ['f4'] });
    homes.set('athome', 'a').set('orphan', 'gone');
    needed.set('f1', ['athome']).set('f2', ['orphan']).set('f3', ['unknown', 'orphan']).set('f4', ['orphan']);
    const first = await start();
    storeId = 'second';
    await until(() => first.status()?.filesNowhere === 1);
    expect(asked).toEqual(['a', 'orphan of a', 'unknown of a', 'old']);
    expect([...here]).toEqual(['f2', 'f3']);
    expect(first.status()).toMatchObject({ logs: 2, files: 2, bytes: 2 * SIZE, filesLeft: 1 });
    await first.stop();

    // It goes on after a restart, and is over when the last one that has something has come.
    const second = await start();
    expect(second.status()).not.toBeNull();
    members.set('gone', { alive: true, logs: [], files: ['f4'] });
    await until(() => second.status() === null);
    expect(here.has('f4')).toBe(false);
    await second.stop();
    expect((await start()).status()).toBeNull();
  });

  it('is another store as soon as files are missing, once for each loss, and fetches them whoever needs them', async () => {
    members.set('a', { alive: true, logs: [], files: ['f1'] });
    members.set('b', { alive: false, logs: [], files: ['f2'] });
    homes.set('athome', 'a');
    await (await start()).stop();
    damaged = ['f1', 'f2'];
    await (await start()).stop();
    const rebuild = await start();
    expect(storeId).toBe('first again');
    await until(() => here.has('f1'));
    await until(() => rebuild.status()?.filesNowhere === 1);
    members.set('b', { alive: true, logs: [], files: ['f2'] });
    await until(() => rebuild.status() === null);
    await pass(2);
    await rebuild.stop();
    here.delete('f1');
    damaged = ['f1'];
    await (await start()).stop();
    expect(storeId).toBe('first again again');
  });

  it('asks all members at once who has a file, and fetches it from all who do, the slowest last', async () => {
    for (const peer of ['slow', 'b', 'c']) members.set(peer, { alive: true, logs: [], files: [] });
    const fetched: (readonly string[])[] = [];
    const rebuild = await start({
      held: async (peer, blobs) => {
        if (peer === 'slow') await eventually(() => asked.includes('c'));
        asked.push(peer);
        return new Set(blobs);
      },
      fetch: async (_blob, peers) => fetched.push(peers),
    });
    await rebuild.bring('f1', new AbortController().signal);
    expect(fetched).toEqual([['b', 'c', 'slow']]);
    await rebuild.stop();
  });

  it('is not done before somebody was asked, and asks who comes after the end', async () => {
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
    expect([[...here], read, restarted.status()]).toEqual([['f1'], ['x', 'x'], null]);
    await restarted.stop();
  });

  it('asks a member again whose line failed, and the others meanwhile', async () => {
    members.set('a', { alive: true, logs: ['x'], files: [], pullError: wireErrors('closed', {}) as DomainError });
    members.set('b', { alive: true, logs: [], files: [] });
    const rebuild = await start();
    storeId = 'second';
    await pass(30);
    expect(asked).toEqual(['a', 'x of a', 'b']);
    expect(rebuild.status()).not.toBeNull();
    members.set('a', { alive: true, logs: ['x'], files: [] });
    await pass(70);
    expect([read, rebuild.status()]).toEqual([['x'], null]);
    await rebuild.stop();
  });

  it('is another store after a smaller loss that follows one that was nearly healed', async () => {
    members.set('a', { alive: true, logs: [], files: ['f1', 'f2'] });
    damaged = ['f1', 'f2', 'f3'];
    const rebuild = await start();
    await pass(30);
    await rebuild.stop();
    here.delete('f1');
    damaged = ['f1', 'f3'];
    await (await start()).stop();
    expect(storeId).toBe('first again again');
  });

  it('looks for a file that nobody has only when somebody comes back, and ends when nobody is left to wait for', async () => {
    members.set('a', { alive: true, logs: [], files: [] }).set('b', { alive: false, logs: [], files: [] });
    damaged = ['f1'];
    const rebuild = await start();
    await pass(300);
    expect([walks, rebuild.isBusy, rebuild.status()?.filesNowhere]).toEqual([1, false, 1]);
    members.set('b', { alive: true, logs: [], files: [] });
    await pass(300);
    expect([walks, rebuild.status()]).toEqual([2, null]);
    await rebuild.stop();
  });

  it('is another store when the comparison with its bucket finds a loss, and not again at each start', async () => {
    for (const _start of [1, 2]) {
      [here, damaged, comparison] = [new Set(['f1']), [], { isUnderWay: true, missing: 0 }];
      const rebuild = await start();
      await pass(4);
      [here, damaged, comparison] = [new Set(), ['f1'], { isUnderWay: false, missing: 1 }];
      await pass(4);
      expect(storeId).toBe('first again');
      await rebuild.stop();
    }
  });
});
