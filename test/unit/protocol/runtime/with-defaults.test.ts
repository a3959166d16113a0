import { expect, it } from 'vitest';
import { withDefaults } from '../../../../protocol/runtime/with-defaults.js';

it('returns complete arguments themselves', () => {
  const supplied: { limit: number | null } = { limit: null };
  expect(withDefaults(supplied, { limit: 1 })).toBe(supplied);
});

it('supplies omitted and undefined values, also to a spread, without changing the argument', () => {
  const supplied: Record<string, number | null | undefined> = Object.freeze({ unset: undefined, off: null });
  expect({ ...withDefaults(supplied, { omitted: 1, unset: 2, off: 3 }) }).toEqual({ omitted: 1, unset: 2, off: null });
});

it('follows options that change later', () => {
  const options: { copies: number; waitMs?: number } = { copies: 2 };
  const view = withDefaults(options, { waitMs: 10 });
  Object.assign(options, { copies: 3, waitMs: 20 });
  expect([view.copies, view.waitMs]).toEqual([3, 20]);
});

it("runs methods on the caller's own state", () => {
  class Counter {
    #count = 0;
    add = function (this: Counter) {
      this.total += 1;
    };
    total = 0;
    limit?: number;
    next(): number {
      return ++this.#count;
    }
  }
  const counter = new Counter();
  const view = withDefaults(counter, { limit: 5 });
  view.add();
  expect([view.next(), counter.next(), counter.total]).toEqual([1, 2, 1]);
});
