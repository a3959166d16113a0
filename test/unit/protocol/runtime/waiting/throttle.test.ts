import { expect, it } from 'vitest';
import { ThroughputLimiter } from '../../../../../protocol/runtime/waiting/throttle.js';
import { ManualClock } from '../../../../support/manual-clock.js';

it('limits the combined rate of all callers, and serves them in order of arrival', async () => {
  const clock = new ManualClock();
  const throttle = new ThroughputLimiter(clock, 100);
  const gone: string[] = [];
  const take = (name: string, amount: number) => throttle.take(amount).then(() => gone.push(name));
  const all = [take('a', 50), take('b', 200), take('c', 1)];
  await all[0];
  expect(gone).toEqual(['a']);
  clock.advance(500);
  await all[1];
  clock.advance(1999);
  await new Promise((resolve) => setImmediate(resolve));
  expect(gone).toEqual(['a', 'b']);
  clock.advance(1);
  await all[2];
  // Unused allowance does not accumulate.
  clock.advance(100_000);
  await throttle.take(100);
  const ended = new AbortController();
  const waits = throttle.take(1, ended.signal);
  ended.abort(new Error('stopped'));
  await expect(waits).rejects.toThrow('stopped');
});
