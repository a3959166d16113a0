import { expect, it } from 'vitest';
import { preferNewerCount } from '../../../../node/status/deletion-status.js';

it('reports the newer of the last sweep and the last complete count', () => {
  const none = { objects: 0, bytes: 0 };
  const waiting = { objects: 6, bytes: 600 };
  const swept = { waiting, heldUp: { ...none, by: [] }, deleted: none, lookedAt: 10, problem: null };
  const count = { causes: [], countedAt: 20, problem: null };
  expect(preferNewerCount(swept, count)).toMatchObject({ waiting: none, countedAt: 20 });
  expect(preferNewerCount(swept, { ...count, countedAt: 5 })).toBe(swept);
  expect(preferNewerCount(swept, { ...count, problem: 'no coordinator' })).toBe(swept);
});
