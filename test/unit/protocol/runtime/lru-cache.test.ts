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
