import { describe, expect, it } from 'vitest';
import {
  DATASET_COPY_AFTER_PURGE_MS_MAX,
  DAY_MS,
  decideBlobDeletion,
  sortByWritesKnownUntil,
} from '../../../../protocol/deletion/decision.js';

const NOW = 1_800_000_000_000;
const standalone = { now: NOW, graceMs: 30 * DAY_MS, busySince: undefined, reports: [] };
const ended = { isNeeded: false, endedAt: NOW - 40 * DAY_MS, keptAt: NOW - 90 * DAY_MS };

describe('the decision to delete a blob', () => {
  it('allows deletion of an unreferenced blob after the grace period', () => {
    expect(decideBlobDeletion(ended, standalone)).toEqual({ may: 'go' });
    expect(decideBlobDeletion({ ...ended, isNeeded: true }, standalone)).toEqual({ may: 'stay', because: 'needed' });
  });

  it('counts the grace period from the latest reference, arrival or retention request', () => {
    const recent = NOW - DAY_MS;
    const until = recent + standalone.graceMs;
    for (const blob of [
      { ...ended, endedAt: recent },
      { ...ended, keptAt: recent },
      { ...ended, endedAt: undefined, keptAt: recent },
    ])
      expect(decideBlobDeletion(blob, standalone)).toEqual({ may: 'stay', because: 'grace', until });
    expect(decideBlobDeletion({ ...ended, endedAt: undefined }, standalone)).toEqual({ may: 'go' });
  });

  it('enforces a grace period of at least one day', () => {
    const blob = { ...ended, endedAt: NOW - DAY_MS / 2 };
    expect(decideBlobDeletion(blob, { ...standalone, graceMs: 0 })).toMatchObject({ because: 'grace' });
  });

  it('waits for a job that may be reading or have created the blob', () => {
    const busySince = ended.endedAt - 1;
    expect(decideBlobDeletion(ended, { ...standalone, busySince })).toEqual({ may: 'stay', because: 'work' });
    expect(decideBlobDeletion(ended, { ...standalone, busySince: NOW - DAY_MS })).toEqual({ may: 'go' });
  });

  it('waits for, and names, members that have not reported their changes past the copy window', () => {
    const reports = sortByWritesKnownUntil([
      { name: 'Uppsala', until: NOW },
      { name: 'Freiburg', until: ended.endedAt + DATASET_COPY_AFTER_PURGE_MS_MAX },
      { name: 'Oslo', until: undefined },
    ]);
    expect(decideBlobDeletion(ended, { ...standalone, reports })).toEqual({
      may: 'stay',
      because: 'reports',
      of: ['Oslo', 'Freiburg'],
    });
    const later = reports.map(({ name }) => ({ name, until: ended.endedAt + DATASET_COPY_AFTER_PURGE_MS_MAX + 1 }));
    expect(decideBlobDeletion(ended, { ...standalone, reports: later })).toEqual({ may: 'go' });
  });
});
