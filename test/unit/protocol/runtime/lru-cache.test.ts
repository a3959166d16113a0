import { expect, it } from 'vitest';
import { LruCache } from '../../../../protocol/runtime/lru-cache.js';
import { seededRandom } from '../../../fixtures/protocol/wire/fixture.js';

it.each([0, 1, 20])('keeps the %i most recently used keys through any mix of changes', (max) => {
  const random = seededRandom();
  const cache = new LruCache<number, number>(max);
  let newestFirst: number[] = [];
  for (let step = 0; step < 5000; step++) {
    const key = Math.floor(random.float() * 200);
    const others = newestFirst.filter((one) => one !== key);
    const choice = random.float();
    if (choice < 0.6) {
      cache.set(key, key);
      newestFirst = [key, ...others].slice(0, max);
    } else if (choice < 0.9) {
      const isCached = newestFirst.includes(key);
      expect(cache.get(key)).toBe(isCached ? key : undefined);
      if (isCached) newestFirst = [key, ...others];
    } else {
      cache.delete(key);
      newestFirst = others;
    }
    expect(cache.size).toBe(newestFirst.length);
  }
});

it('evicts by weight, also when an entry is replaced or is too heavy itself', () => {
  const cache = new LruCache<string, number>(10, (weight) => weight);
  for (const [key, weight] of [
    ['a', 4],
    ['b', 4],
    ['a', 2],
    ['c', 5],
  ] as const)
    cache.set(key, weight);
  expect(['a', 'b', 'c'].map((key) => cache.get(key))).toEqual([2, undefined, 5]);
  cache.set('d', 11);
  expect(cache.size).toBe(0);
});

it('has its whole capacity again after it is cleared, and evicts in the new order', () => {
  const cache = new LruCache<number, number>(2);
  for (const key of [1, 2, 3]) cache.set(key, key);
  cache.clear();
  expect(cache.size).toBe(0);
  for (const key of [4, 5, 6]) cache.set(key, key);
  expect([3, 4, 5, 6].map((key) => cache.get(key))).toEqual([undefined, undefined, 5, 6]);
});
