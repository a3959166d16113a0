import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  formatHybridTime,
  HYBRID_TIME_UNIX_MS_MAX,
  HybridClock,
  parseHybridTime,
} from '../../../../protocol/log/hybrid-clock.js';

const wall = fc.integer({ min: 0, max: 2 ** 43 });
const time = fc.tuple(fc.oneof(wall, fc.integer({ min: 0, max: HYBRID_TIME_UNIX_MS_MAX - 10 })), fc.nat(0xffff));

describe('the hybrid clock', () => {
  it('increases with each tick and exceeds every observed timestamp, regardless of the wall clock', async () => {
    const step = fc.oneof(fc.record({ wall }), fc.record({ seen: time })) as fc.Arbitrary<{
      wall?: number;
      seen?: [number, number];
    }>;
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 50 }), (steps) => {
        let now = 0;
        const clock = new HybridClock({ clock: { now: () => now } });
        let highest = '';
        for (const { wall: moved, seen } of steps) {
          if (moved !== undefined) now = moved;
          if (seen) {
            const text = formatHybridTime(...seen);
            expect(clock.observe(text)).toBe(Math.max(0, seen[0] - now));
            if (text > highest) highest = text;
          }
          const ticked = clock.tick();
          expect(ticked > highest).toBe(true);
          expect(parseHybridTime(ticked)?.ms).toBeGreaterThanOrEqual(now);
          highest = ticked;
        }
      }),
    );
  });

  it('continues after the last timestamp of an earlier clock', async () => {
    await fc.assert(
      fc.property(time, wall, (last, now) => {
        const text = formatHybridTime(...last);
        expect(new HybridClock({ clock: { now: () => now } }, text).tick() > text).toBe(true);
      }),
    );
  });

  it('carries a counter overflow into the milliseconds', () => {
    const clock = new HybridClock({ clock: { now: () => 5 } }, formatHybridTime(7, 0xffff));
    expect(clock.tick()).toBe(formatHybridTime(8, 0));
    expect(clock.tick()).toBe(formatHybridTime(8, 1));
  });

  it('still issues valid timestamps after pacing near the maximum', () => {
    const last = formatHybridTime(HYBRID_TIME_UNIX_MS_MAX - 10, 0xffff);
    const next = new HybridClock({ clock: { now: () => 1000 } }, last, 0).tick();
    expect(next > last).toBe(true);
    expect(parseHybridTime(next)).toBeDefined();
  });

  it('throws instead of issuing a timestamp past the maximum', () => {
    const clock = new HybridClock({ clock: { now: () => 5 } }, formatHybridTime(HYBRID_TIME_UNIX_MS_MAX, 0xffff));
    expect(() => clock.tick()).toThrow('maximum');
  });

  it('has timestamps that sort the same as text and as numbers', async () => {
    await fc.assert(
      fc.property(time, time, (a, b) => {
        const order = a[0] - b[0] || a[1] - b[1];
        const [textA, textB] = [formatHybridTime(...a), formatHybridTime(...b)];
        expect(textA < textB ? -1 : textA > textB ? 1 : 0).toBe(Math.sign(order));
        expect(parseHybridTime(textA)).toEqual({ ms: a[0], counter: a[1] });
      }),
    );
  });

  it('rejects timestamps that are malformed or too close to the maximum', () => {
    expect(parseHybridTime(formatHybridTime(HYBRID_TIME_UNIX_MS_MAX, 0xffff))).toBeDefined();
    for (const text of [
      formatHybridTime(HYBRID_TIME_UNIX_MS_MAX + 1, 0),
      'ffffffffffffffff',
      '',
      'xyz',
      `${formatHybridTime(1, 1)}0`,
    ]) {
      expect(parseHybridTime(text)).toBeUndefined();
    }
    expect(() => new HybridClock({ clock: { now: () => 0 } }, 'xyz')).toThrow('invalid hybrid timestamp');
  });
});
