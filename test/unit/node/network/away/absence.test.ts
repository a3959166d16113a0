import { beforeEach, describe, expect, it } from 'vitest';
import {
  TEMPORARY_SHUTDOWN_TIMEOUT_MS,
  TemporaryNodeShutdown,
  type TemporaryNodeShutdownDeps,
  type TemporaryShutdownProgress,
} from '../../../../../node/network/away/absence.js';
import { ActiveUserTracker } from '../../../../../node/network/away/active-users.js';
import {
  createTemporaryShutdownCommand,
  formatTemporaryShutdownResult,
} from '../../../../../node/network/away/command.js';
import { sleep } from '../../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { advanceUntilSettled, FakeTransfers } from '../../../../fixtures/node/network/drain/fixture.js';
import { ManualClock } from '../../../../support/manual-clock.js';

const NOTHING = { changes: 0, objects: 0, bytes: 0 };
const FOR_MS = 20 * 60_000;

interface Run {
  account: string;
  job: string;
  isUpload: boolean;
}

describe('a temporary shutdown', () => {
  let clock: ManualClock;
  let epochs: Map<string, number>;
  let activeAccounts: string[];
  let runs: Run[];
  let left: typeof NOTHING;
  let calls: string[];
  let rejection: Error | undefined;
  let stuck: Set<string>;
  let absence: TemporaryNodeShutdown;
  let deps: TemporaryNodeShutdownDeps;

  beforeEach(() => {
    clock = new ManualClock();
    epochs = new Map([
      ['ada', 1],
      ['bob', 1],
      ['local', 0],
    ]);
    activeAccounts = ['ada', 'local'];
    runs = [];
    left = NOTHING;
    calls = [];
    rejection = undefined;
    stuck = new Set();
    deps = {
      leases: {
        current: (account) => {
          const epoch = epochs.get(account);
          return epoch === undefined ? undefined : { account, epoch, token: '' };
        },
      },
      guests: { current: (account) => deps.leases.current(account === 'guest' ? 'local' : account) },
      homes: {
        seal: async (account) => void calls.push(`seal ${account}`),
        isChanging: () => false,
        unseal: (account) => void calls.push(`unseal ${account}`),
        leave: async (account) => void epochs.delete(account),
      },
      uploads: { leave: async () => {}, stay: () => {}, unused: 0 },
      coordinator: {
        away: async (forMs) => {
          if (rejection !== undefined) throw rejection;
          calls.push('tell');
          return clock.now() + forMs;
        },
        rehome: async (account) => {
          if (stuck.has(account)) throw new Error('no other node serves');
          return { home: 'f', name: 'Freiburg', epoch: 2, url: null, reasons: [] };
        },
      },
      atWork: () => activeAccounts,
      gate: { close: () => void calls.push('close') },
      jobs: {
        stopTaking: () => {},
        running: () => runs,
        transfers: new FakeTransfers(),
        uploadsLeft: 0,
        undelivered: 0,
      },
      onlyHere: () => left,
      endPause: () => void calls.push('end pause'),
      bringAway: async (waitMs, onLeft, signal) => {
        if (left.objects === 0) return;
        onLeft(left);
        await sleep(clock, waitMs, signal).catch(() => {});
      },
      clock,
      logger: silentLogger,
    };
    absence = new TemporaryNodeShutdown(deps);
  });

  const go = (reports: TemporaryShutdownProgress[] = []) =>
    advanceUntilSettled(
      clock,
      absence.go(FOR_MS, (progress) => reports.push(progress)),
    );

  it('hands over only the accounts of active users', async () => {
    const began = clock.now();
    const result = await go();
    expect(result).toMatchObject({ moved: 1, stayed: 0, problem: undefined, waiting: NOTHING });
    expect(result.until).toBeGreaterThanOrEqual(began + FOR_MS);
    expect(calls).toEqual(['close', 'end pause', 'tell', 'seal ada']);
    expect([...epochs.keys()]).toEqual(['bob', 'local']);
    // A repeated call returns the same result and does no further work.
    expect(await absence.go(1, () => {})).toBe(result);
  });

  it("hands over a user who becomes active meanwhile, and counts that user's running jobs", async () => {
    runs = [{ account: 'bob', job: 'his', isUpload: false }];
    clock.after(2000, () => activeAccounts.push('bob'));
    expect(await go()).toMatchObject({ moved: 2, runs: { elsewhere: 1, here: 0 } });
  });

  it('unseals an account that could not be moved', async () => {
    stuck.add('ada');
    const result = await go();
    expect(result).toMatchObject({ moved: 0, stayed: 1 });
    const localOnly = { blobs: 0, bytes: 0, accounts: 1, nodes: 1 };
    expect(formatTemporaryShutdownResult({ ...result, localOnly })[0]).toContain('have no other home node');
    expect(calls.slice(-2)).toEqual(['seal ada', 'unseal ada']);
  });

  it('leaves jobs of moved and other accounts running, and reports them', async () => {
    runs = [
      { account: 'ada', job: 'hers', isUpload: false },
      { account: 'bob', job: 'his', isUpload: false },
    ];
    const result = await go();
    expect(result).toMatchObject({ runs: { elsewhere: 1, here: 1 } });
    expect(formatTemporaryShutdownResult(result).join(' ')).toContain(
      '2 jobs will keep running while the node is stopped.',
    );
  });

  it('leaves the jobs of a failed-over account for the next start', async () => {
    activeAccounts = ['guest'];
    runs = [{ account: 'guest', job: 'hers', isUpload: false }];
    expect(await go()).toMatchObject({ moved: 0, stayed: 0, runs: { elsewhere: 0, here: 1 } });
  });

  it('moves no account if the coordinator cannot be notified, and reports why', async () => {
    rejection = new Error('it is an older one');
    const result = await go();
    expect([...epochs.keys()]).toEqual(['ada', 'bob', 'local']);
    expect(formatTemporaryShutdownResult(result).at(-1)).toMatch(/it is an older one/);
  });

  it('finishes in time and reports the data that could not be replicated', async () => {
    left = { changes: 0, objects: 3, bytes: 5_000_000 };
    const [began, reports] = [clock.monotonic(), [] as TemporaryShutdownProgress[]];
    const result = await go(reports);
    expect(clock.monotonic() - began).toBeLessThanOrEqual(TEMPORARY_SHUTDOWN_TIMEOUT_MS + 1000);
    expect(reports.at(-1)).toMatchObject({ step: 'data', objectsLeft: 3, bytesLeft: 5_000_000 });
    expect(formatTemporaryShutdownResult(result).join(' ')).toMatch(
      /Stored only on this node until it is back: 3 files, 5\.0 MB/,
    );
  });

  it('finishes in time when a new home node never accepts the last entries and a job never finishes', async () => {
    const never = new Promise<void>(() => {});
    runs = [{ account: 'ada', job: 'hers', isUpload: false }];
    deps.homes.leave = (account) => {
      epochs.delete(account);
      return never;
    };
    const began = clock.monotonic();
    expect(await go()).toMatchObject({ moved: 1, stayed: 0 });
    expect(clock.monotonic() - began).toBeLessThanOrEqual(TEMPORARY_SHUTDOWN_TIMEOUT_MS + 1000);
  });

  it('is aborted immediately by a stop', async () => {
    left = { changes: 0, objects: 3, bytes: 5_000_000 };
    const began = clock.monotonic();
    clock.after(1000, () => void absence.stop());
    await expect(go()).rejects.toThrow('the node is stopping');
    expect(clock.monotonic() - began).toBeLessThan(5000);
  });

  it('reports uploads and job results that exist only on this node', async () => {
    const jobs = { ...deps.jobs, uploadsLeft: 1, undelivered: 3 };
    absence = new TemporaryNodeShutdown({ ...deps, jobs, uploads: { ...deps.uploads, unused: 2 } });
    expect(formatTemporaryShutdownResult(await go()).join(' ')).toMatch(
      /back: 1 upload being processed, 2 uploads not finished .*, 3 job results/,
    );
  });

  it('moves an idle account with its download, and does not wait for one that includes uploaded files', async () => {
    const transfers = new FakeTransfers();
    const [account = ''] = activeAccounts.splice(0);
    transfers.all = [{ job: 'mixed', account, hasLocalBytes: true, isOnlyCopy: true }];
    absence = new TemporaryNodeShutdown({ ...deps, jobs: { ...deps.jobs, transfers, uploadsLeft: 1 } });
    const began = clock.monotonic();
    expect(await go()).toMatchObject({ moved: 1, transfers: 1, waiting: { uploads: 1 } });
    expect(transfers.carried).toEqual([account]);
    expect(clock.monotonic() - began).toBeLessThan(10_000);
  });

  it('is rejected during a drain, and with an invalid duration', async () => {
    const command = (state: 'draining' | 'serving') =>
      createTemporaryShutdownCommand({
        absence: () => absence,
        drainState: () => state,
        usualMs: FOR_MS,
        end: () => calls.push('end'),
      });
    const signal = new AbortController().signal;
    await expect(command('draining')({}, () => {}, signal)).rejects.toMatchObject({ code: 'away/draining' });
    await expect(command('serving')({ forMs: -1 }, () => {}, signal)).rejects.toMatchObject({
      code: 'away/bad-arguments',
    });
    expect(calls).toEqual([]);
    await advanceUntilSettled(clock, command('serving')({}, () => {}, signal) as Promise<unknown>);
    expect(calls.at(-1)).toBe('end');
  });
});

it('a user is active for a minute after the last request', () => {
  const clock = new ManualClock();
  const tracker = new ActiveUserTracker({ clock });
  tracker.asked('ada');
  clock.advance(40_000);
  tracker.asked('bob');
  tracker.asked('ada');
  tracker.asked('bob');
  expect(tracker.accounts()).toEqual(['bob', 'ada']);
  clock.advance(30_000);
  tracker.asked('ada');
  clock.advance(31_000);
  expect(tracker.accounts()).toEqual(['ada']);
});

it('a user is active while a request is in progress', () => {
  const clock = new ManualClock();
  const tracker = new ActiveUserTracker({ clock });
  const [first, second] = [tracker.begin('ada'), tracker.begin('ada')];
  first();
  clock.advance(600_000);
  expect(tracker.accounts()).toEqual(['ada']);
  second();
  expect([tracker.isAsking('ada'), tracker.accounts()]).toEqual([false, ['ada']]);
});
