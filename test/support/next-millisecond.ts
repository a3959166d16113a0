import { systemClock, yieldToEventLoop } from '../../protocol/runtime/clock.js';

/** Waits until the system clock has advanced, so that records which a test sorts by time have different times. */
export async function untilNextMillisecond(): Promise<void> {
  for (const start = systemClock.now(); systemClock.now() === start;) await yieldToEventLoop();
}
