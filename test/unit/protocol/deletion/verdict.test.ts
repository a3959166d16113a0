import { describe, expect, it } from 'vitest';
import {
  DATASET_COPY_WINDOW_MS,
  DAY_MS,
  decideBlobDeletion,
  sortReportsOldestFirst,
} from '../../../../protocol/deletion/decision.js';

const NOW = 1_800_000_000_000;
const alone = { now: NOW, graceMs: 30 * DAY_MS, busySince: undefined, reports: [] };
const ended = { isNeeded: false, endedAt: NOW - 40 * DAY_MS, keptAt: NOW - 90 * DAY_MS };

describe('whether a blob may be deleted', () => {
  it('it may when nothing needs it, and the last use is a grace period ago', () => {
    expect(decideBlobDeletion(ended, alone)).toEqual({ may: 'go' });
    expect(decideBlobDeletion({ ...ended, isNeeded: true }, alone)).toEqual({ may: 'stay', because: 'needed' });
  });

  it('the grace period begins with the last need, the last arrival and the last promise, whichever is latest', () => {
    const recent = NOW - DAY_MS;
    const until = recent + alone.graceMs;
    for (const facts of [
      { ...ended, endedAt: recent },
      { ...ended, keptAt: recent },
      { ...ended, endedAt: undefined, keptAt: recent },
    ])
      expect(decideBlobDeletion(facts, alone)).toEqual({ may: 'stay', because: 'grace', until });
    expect(decideBlobDeletion({ ...ended, endedAt: undefined }, alone)).toEqual({ may: 'go' });
  });

  it('is never shorter than a day, whoever asks', () => {
    const facts = { ...ended, endedAt: NOW - DAY_MS / 2 };
    expect(decideBlobDeletion(facts, { ...alone, graceMs: 0 })).toMatchObject({ because: 'grace' });
  });

  it('a run that may read it, or have made it, is waited for', () => {
    const busySince = ended.endedAt - 1;
    expect(decideBlobDeletion(ended, { ...alone, busySince })).toEqual({ may: 'stay', because: 'work' });
    expect(decideBlobDeletion(ended, { ...alone, busySince: NOW - DAY_MS })).toEqual({ may: 'go' });
  });

  it('every member must have reported what it wrote until a while after the last use; the others are named', () => {
    const reports = sortReportsOldestFirst([
      { name: 'Uppsala', until: NOW },
      { name: 'Freiburg', until: ended.endedAt + DATASET_COPY_WINDOW_MS },
      { name: 'Oslo', until: undefined },
    ]);
    expect(decideBlobDeletion(ended, { ...alone, reports })).toEqual({
      may: 'stay',
      because: 'reports',
      of: ['Oslo', 'Freiburg'],
    });
    const later = reports.map(({ name }) => ({ name, until: ended.endedAt + DATASET_COPY_WINDOW_MS + 1 }));
    expect(decideBlobDeletion(ended, { ...alone, reports: later })).toEqual({ may: 'go' });
  });
});
