import { expect, it } from 'vitest';
import {
  PREFETCH_AGE_MS,
  PREFETCH_FILE_BYTES_MAX,
  PREFETCH_RESERVE_BYTES,
  Prefetch,
} from '../../../../node/network/homes/prefetch.js';
import { Allowance } from '../../../../node/network/replication/allowance.js';
import type { AccountView } from '../../../../protocol/account/records.js';
import { nextTurn } from '../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { ManualClock } from '../../../support/manual-clock.js';

const USUAL = { bytesMax: 2 ** 30, spare: 2 ** 30, ageMs: 0, isPaused: false, leaves: false, rate: 0 };
const SIZES = { old: 10, huge: PREFETCH_FILE_BYTES_MAX + 1, deleted: 10, middle: 10, new: 10 };

it.each<[string, Partial<typeof USUAL>, string[]]>([
  ['takes the newest files first, and none that is huge or deleted', {}, ['new', 'middle', 'old']],
  ['keeps to its budget', { bytesMax: 25 }, ['new', 'middle']],
  ['leaves the reserve of the disk free', { spare: 15 }, ['new']],
  ['keeps to the rate of repairs', { rate: 1 }, ['new']],
  ['skips a history without recent changes', { ageMs: PREFETCH_AGE_MS + 1 }, []],
  ['does nothing while replication is paused', { isPaused: true }, []],
  ['ends when the account leaves', { leaves: true }, []],
])('prefetching %s', async (_title, given, expected) => {
  const { bytesMax, spare, ageMs, isPaused, leaves, rate } = { ...USUAL, ...given };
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
    get: (_kind: string, id: string) => datasets.find((one) => one.id === id),
  } as unknown as AccountView;
  const fetched: string[] = [];
  const prefetch = new Prefetch(
    {
      log: { view: async () => view },
      blobs: { has: () => false, usage: () => ({ blobs: 0, bytes: 0, freeBytes: PREFETCH_RESERVE_BYTES + spare }) },
      fetch: async ({ blob }) => void fetched.push(blob),
      allowance: new Allowance(clock, { repairBytesPerSecond: rate }),
      isPaused: () => isPaused,
      clock,
      logger: silentLogger,
    },
    { bytesMax },
  );
  await prefetch.adopted('ada');
  if (leaves) await prefetch.released('ada');
  for (let turn = 0; turn < 5; turn++) await nextTurn();
  await prefetch.stop();
  expect(fetched).toEqual(expected);
});
