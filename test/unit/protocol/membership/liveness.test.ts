import { describe, expect, it } from 'vitest';
import { createEventLoopLagScore, updateEventLoopLagScore } from '../../../../protocol/membership/liveness.js';

const TICK = 500;

describe("an observer's lag score", () => {
  it('rises when its timers are late, up to a limit, and falls when they are on time', () => {
    let observer = createEventLoopLagScore(0);
    observer = updateEventLoopLagScore(observer, 500, TICK);
    expect(observer.score).toBe(0);
    observer = updateEventLoopLagScore(observer, 4000, TICK);
    expect(observer).toEqual({ score: 7, tickAt: 4000, lateAt: 4000 });
    for (let i = 1; i <= 7; i++) observer = updateEventLoopLagScore(observer, 4000 + i * TICK, TICK);
    expect(observer.score).toBe(0);
    expect(updateEventLoopLagScore(createEventLoopLagScore(0), 10 ** 7, TICK).score).toBe(8);
  });
});
