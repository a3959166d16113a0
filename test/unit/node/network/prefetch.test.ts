import { expect, it } from 'vitest';
import {
  NEW_HOME_PREFETCH_FILE_BYTES_MAX,
  PREFETCH_FREE_DISK_BYTES_MIN,
  PREFETCH_HISTORY_AGE_MS_MAX,
  RecentFilePrefetcher,
} from '../../../../node/network/homes/prefetch.js';
import { ReplicationRateLimiter } from '../../../../node/network/replication/rate-limiter.js';
import type { AccountView } from '../../../../protocol/account/records.js';
import { yieldToEventLoop } from '../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { Listeners } from '../../../../protocol/runtime/waiting/listeners.js';
import { ManualClock } from '../../../support/manual-clock.js';

const DEFAULTS = { bytesMax: 2 ** 30, spare: 2 ** 30, ageMs: 0, isPaused: false, leaves: false, rate: 0 };
const SIZES = { old: 10, huge: NEW_HOME_PREFETCH_FILE_BYTES_MAX + 1, deleted: 10, middle: 10, new: 10 };

function setUp(given: Partial<typeof DEFAULTS>) {
  const { bytesMax, spare, ageMs, isPaused, rate } = { ...DEFAULTS, ...given };
  const clock = new ManualClock();
  const writtenAt = clock.now() - ageMs;
  const datasets = Object.entries(SIZES).map(([id, size], hid) => ({
    id,
    hid,
    writtenAt,
    deleted: id === 'deleted',
    content: { files: [{ blob: id, size }] },
  }));
  const view = {
    list: () => [{ id: 'history', writtenAt }],
    itemIds: () => Object.keys(SIZES),
    get: (kind: string, id: string) => (kind === 'history' ? {} : datasets.find((one) => one.id === id)),
  } as unknown as AccountView;
  const fetched: string[] = [];
  const allowance = new ReplicationRateLimiter(clock, { repairBytesPerSecond: rate });
  const erased = new Set<string>();
  const erasures = new Listeners();
  const erase = (account: string) => {
    erased.add(account);
    erasures.tell();
  };
  const pass = async (...steps: number[]) => {
    for (const ms of steps) {
      clock.advance(ms);
      for (let turn = 0; turn < 5; turn++) await yieldToEventLoop();
    }
  };
  const prefetch = new RecentFilePrefetcher(
    {
      log: { view: async () => view },
      blobs: {
        has: () => false,
        usage: () => ({ blobs: 0, bytes: 0, freeBytes: PREFETCH_FREE_DISK_BYTES_MIN + spare }),
      },
      fetch: async ({ blob }) => void fetched.push(blob),
      allowance,
      tombstones: { has: (account) => erased.has(account), onChange: (listener) => erasures.add(listener) },
      isPaused: () => isPaused,
      clock,
      logger: silentLogger,
    },
    { bytesMax },
  );
  return { prefetch, fetched, datasets, allowance, erase, pass };
}

it.each<[string, Partial<typeof DEFAULTS>, string[]]>([
  ['fetches the newest files first, and none that is huge or deleted', {}, ['new', 'middle', 'old']],
  ['stays within its budget', { bytesMax: 25 }, ['new', 'middle']],
  ['leaves the reserve of the disk free', { spare: 15 }, ['new']],
  ['obeys the repair rate limit', { rate: 1 }, ['new']],
  ['skips a history without recent changes', { ageMs: PREFETCH_HISTORY_AGE_MS_MAX + 1 }, []],
  ['does nothing while replication is paused', { isPaused: true }, []],
  ['stops when the account leaves', { leaves: true }, []],
])('prefetching %s', async (_title, given, expected) => {
  const { prefetch, fetched, pass } = setUp(given);
  await prefetch.adopted('ada');
  if (given.leaves) await prefetch.released('ada');
  await pass(0);
  await prefetch.stop();
  expect(fetched).toEqual(expected);
});

it.each<[string, (fixture: ReturnType<typeof setUp>) => unknown, string[]]>([
  ['stops when the account is erased', ({ erase }) => erase('ada'), ['new']],
  ['continues when another account is erased', ({ erase }) => erase('bob'), ['new', 'middle', 'old']],
  [
    'skips a dataset that is purged',
    ({ datasets }) => Object.assign(datasets[0] ?? {}, { purged: true }),
    ['new', 'middle'],
  ],
])('a prefetch in progress %s', async (_title, change, expected) => {
  const fixture = setUp({ rate: 10 });
  await fixture.prefetch.adopted('ada');
  await fixture.pass(0);
  change(fixture);
  await fixture.pass(2000, 2000);
  await fixture.prefetch.stop();
  expect(fixture.fetched).toEqual(expected);
});

it('prefetching yields to a repair that waits for the same rate limiter', async () => {
  const { prefetch, allowance, pass } = setUp({ rate: 10 });
  await prefetch.adopted('ada');
  await pass(0);
  expect(allowance.fetchInMs()).toBe(1000);
  await pass(1000);
  expect(allowance.fetchInMs()).toBe(0);
  await prefetch.stop();
});
