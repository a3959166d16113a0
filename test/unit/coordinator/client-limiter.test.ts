import { expect, it } from 'vitest';
import {
  GATEWAY_REQUEST_QUEUE_TIMEOUT_MS,
  PerClientConcurrencyLimiter,
} from '../../../coordinator/http/client-limiter.js';
import { ManualClock } from '../../support/manual-clock.js';

it('a request leaves the queue on timeout or disconnect, and a raised limit applies at the next release', async () => {
  const clock = new ManualClock();
  const options = { streamsPerClientMax: 1 };
  const limiter = new PerClientConcurrencyLimiter({ clock }, options);
  const release = await limiter.take('a');
  const late = limiter.take('a');
  clock.advance(GATEWAY_REQUEST_QUEUE_TIMEOUT_MS);
  await expect(late).rejects.toMatchObject({ code: 'gateway/too-many-streams' });
  const gone = new AbortController();
  const abandoned = limiter.take('a', gone.signal);
  const next = [limiter.take('a'), limiter.take('a')];
  gone.abort(new Error('gone'));
  await expect(abandoned).rejects.toThrow('gone');
  options.streamsPerClientMax = 2;
  release();
  await Promise.all(next);
  expect(clock.timersLeft).toBe(0);
});

it('reports a burst of submissions from many addresses, but not from one', async () => {
  const limiter = new PerClientConcurrencyLimiter({ clock: new ManualClock() }, { streamsPerClientMax: 2 });
  await limiter.take('reader');
  const first = limiter.takeForSubmission('script');
  for (let count = 0; count < 100; count++) void limiter.takeForSubmission('script');
  await first;
  expect(limiter.hasSubmissionBurst).toBe(false);
  const others = Array.from({ length: 63 }, (_, index) => limiter.takeForSubmission(`user ${index}`));
  const release = await others[0];
  expect(limiter.hasSubmissionBurst).toBe(true);
  release?.();
  expect(limiter.hasSubmissionBurst).toBe(false);
});
