import { beforeEach, describe, expect, it } from 'vitest';
import {
  TEMPORARY_SHUTDOWN_MS_MAX,
  TemporaryShutdown,
  type TemporaryShutdownDeps,
  type TemporaryShutdownProgress,
} from '../../../../../node/network/away/absence.js';
import { ActiveUserTracker } from '../../../../../node/network/away/active-users.js';
import { awayCommand, formatTemporaryShutdownResult } from '../../../../../node/network/away/command.js';
import { sleep } from '../../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { drive } from '../../../../fixtures/node/network/drain/world.js';
import { ManualClock } from '../../../../support/manual-clock.js';

const NOTHING = { changes: 0, objects: 0, bytes: 0 };
const FOR_MS = 20 * 60_000;

interface Run {
  account: string;
  job: string;
  isUpload: boolean;
}

describe('a node that goes away for a while', () => {
  let clock: ManualClock;
  let here: Map<string, number>;
  let working: string[];
  let runs: Run[];
  let left: typeof NOTHING;
  let did: string[];
  let refusal: Error | undefined;
  let stuck: Set<string>;
  let absence: TemporaryShutdown;
  let deps: TemporaryShutdownDeps;

  beforeEach(() => {
    clock = new ManualClock();
    here = new Map([
      ['ada', 1],
      ['bob', 1],
      ['local', 0],
    ]);
    working = ['ada', 'local'];
    runs = [];
    left = NOTHING;
    did = [];
    refusal = undefined;
    stuck = new Set();
    deps = {
      leases: {
        current: (account) => {
          const epoch = here.get(account);
          return epoch === undefined ? undefined : { account, epoch, token: '' };
        },
      },
      guests: { current: (account) => deps.leases.current(account === 'guest' ? 'local' : account) },
      homes: {
        seal: async (account) => void did.push(`seal ${account}`),
        unseal: (account) => void did.push(`unseal ${account}`),
        leave: async (account) => void here.delete(account),
      },
      uploads: { leave: async () => {}, stay: () => {}, unused: 0 },
      coordinator: {
        away: async (forMs) => {
          if (refusal !== undefined) throw refusal;
          did.push('tell');
          return clock.now() + forMs;
        },
        rehome: async (account) => {
          if (stuck.has(account)) throw new Error('no other node serves');
          return { home: 'f', name: 'Freiburg', epoch: 2, url: null, reasons: [] };
        },
      },
      atWork: () => working,
      gate: { close: () => void did.push('close') },
      jobs: {
        stopTaking: () => {},
        running: () => runs,
        uploadsLeft: 0,
        undelivered: 0,
      },
      onlyHere: () => left,
      endPause: () => void did.push('end pause'),
      bringAway: async (waitMs, onLeft, signal) => {
        if (left.objects === 0) return;
        onLeft(left);
        await sleep(clock, waitMs, signal).catch(() => {});
      },
      clock,
      logger: silentLogger,
    };
    absence = new TemporaryShutdown(deps);
  });

  const go = (said: TemporaryShutdownProgress[] = []) =>
    drive(
      clock,
      absence.go(FOR_MS, (progress) => said.push(progress)),
    );

  it('hands over who is at work, and nobody else', async () => {
    const began = clock.now();
    const end = await go();
    expect(end).toMatchObject({ moved: 1, stayed: 0, problem: undefined, waiting: NOTHING });
    expect(end.until).toBeGreaterThanOrEqual(began + FOR_MS);
    expect(did).toEqual(['close', 'end pause', 'tell', 'seal ada']);
    expect([...here.keys()]).toEqual(['bob', 'local']);
    // Whoever asks again is told the same, and nothing is done twice.
    expect(await absence.go(1, () => {})).toBe(end);
  });

  it('hands over who begins to work meanwhile, and counts what runs for her', async () => {
    runs = [{ account: 'bob', job: 'his', isUpload: false }];
    clock.after(2000, () => working.push('bob'));
    expect(await go()).toMatchObject({ moved: 2, runs: { elsewhere: 1, here: 0 } });
  });

  it('opens an account again that could not go', async () => {
    stuck.add('ada');
    expect(await go()).toMatchObject({ moved: 0, stayed: 1 });
    expect(did.slice(-2)).toEqual(['seal ada', 'unseal ada']);
  });

  it('lets runs go on, for those who went and for others, and says so', async () => {
    runs = [
      { account: 'ada', job: 'hers', isUpload: false },
      { account: 'bob', job: 'his', isUpload: false },
    ];
    const end = await go();
    expect(end).toMatchObject({ runs: { elsewhere: 1, here: 1 } });
    expect(formatTemporaryShutdownResult(end).join(' ')).toContain('Running on while the node is off: 2 jobs.');
  });

  it('leaves what runs for a guest to its next start', async () => {
    working = ['guest'];
    runs = [{ account: 'guest', job: 'hers', isUpload: false }];
    expect(await go()).toMatchObject({ moved: 0, stayed: 0, runs: { elsewhere: 0, here: 1 } });
  });

  it('moves nobody when the coordinator cannot be told, and says why', async () => {
    refusal = new Error('it is an older one');
    const end = await go();
    expect([...here.keys()]).toEqual(['ada', 'bob', 'local']);
    expect(formatTemporaryShutdownResult(end).at(-1)).toMatch(/it is an older one/);
  });

  it('ends in time with what nobody could take, and names it', async () => {
    left = { changes: 0, objects: 3, bytes: 5_000_000 };
    const [began, said] = [clock.monotonic(), [] as TemporaryShutdownProgress[]];
    const end = await go(said);
    expect(clock.monotonic() - began).toBeLessThanOrEqual(TEMPORARY_SHUTDOWN_MS_MAX + 1000);
    expect(said.at(-1)).toMatchObject({ step: 'data', objectsLeft: 3, bytesLeft: 5_000_000 });
    expect(formatTemporaryShutdownResult(end).join(' ')).toMatch(
      /Here alone until this node is back: 3 files, 5\.0 MB/,
    );
  });

  it('ends in time when a new home takes no tail and a run does not end', async () => {
    const never = new Promise<void>(() => {});
    runs = [{ account: 'ada', job: 'hers', isUpload: false }];
    deps.homes.leave = (account) => {
      here.delete(account);
      return never;
    };
    const began = clock.monotonic();
    expect(await go()).toMatchObject({ moved: 1, stayed: 0 });
    expect(clock.monotonic() - began).toBeLessThanOrEqual(TEMPORARY_SHUTDOWN_MS_MAX + 1000);
  });

  it('is broken off at once by a stop', async () => {
    left = { changes: 0, objects: 3, bytes: 5_000_000 };
    const began = clock.monotonic();
    clock.after(1000, () => void absence.stop());
    await expect(go()).rejects.toThrow('the node stops');
    expect(clock.monotonic() - began).toBeLessThan(5000);
  });

  it('names uploads and outcomes that are only here', async () => {
    const jobs = { ...deps.jobs, uploadsLeft: 1, undelivered: 3 };
    absence = new TemporaryShutdown({ ...deps, jobs, uploads: { ...deps.uploads, unused: 2 } });
    expect(formatTemporaryShutdownResult(await go()).join(' ')).toMatch(
      /back: 1 upload on the way in, 2 uploads not finished .*, 3 ends/,
    );
  });

  it('is refused while it leaves for good, and with a time that is none', async () => {
    const command = (state: 'draining' | 'serving') =>
      awayCommand({ absence: () => absence, drainState: () => state, usualMs: FOR_MS, end: () => did.push('end') });
    const signal = new AbortController().signal;
    await expect(command('draining')({}, () => {}, signal)).rejects.toMatchObject({ code: 'away/draining' });
    await expect(command('serving')({ forMs: -1 }, () => {}, signal)).rejects.toMatchObject({
      code: 'away/bad-arguments',
    });
    expect(did).toEqual([]);
    await drive(clock, command('serving')({}, () => {}, signal) as Promise<unknown>);
    expect(did.at(-1)).toBe('end');
  });
});

it('somebody is at work for a minute after her last request', () => {
  const clock = new ManualClock();
  const atWork = new ActiveUserTracker({ clock });
  atWork.asked('ada');
  clock.advance(40_000);
  atWork.asked('bob');
  atWork.asked('ada');
  atWork.asked('bob');
  expect(atWork.accounts()).toEqual(['bob', 'ada']);
  clock.advance(30_000);
  atWork.asked('ada');
  clock.advance(31_000);
  expect(atWork.accounts()).toEqual(['ada']);
});

it('somebody is at work for as long as a request of hers takes', () => {
  const clock = new ManualClock();
  const atWork = new ActiveUserTracker({ clock });
  const [first, second] = [atWork.begin('ada'), atWork.begin('ada')];
  first();
  clock.advance(600_000);
  expect(atWork.accounts()).toEqual(['ada']);
  second();
  expect([atWork.isAsking('ada'), atWork.accounts()]).toEqual([false, ['ada']]);
});
