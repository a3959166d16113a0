import { expect, it } from 'vitest';
import { CLIENT_QUEUE_TIMEOUT_MS, ClientRequestLimiter } from '../../../coordinator/http/client-limiter.js';
import { ManualClock } from '../../support/manual-clock.js';

it('a request leaves the line when its time is over or its client has gone, and a raised limit counts at the next turn', async () => {
  const clock = new ManualClock();
  const options = { streamsPerClientMax: 1 };
  const turns = new ClientRequestLimiter({ clock }, options);
  const leave = await turns.take('a');
  const late = turns.take('a');
  clock.advance(CLIENT_QUEUE_TIMEOUT_MS);
  await expect(late).rejects.toMatchObject({ code: 'gateway/too-many-streams' });
  const gone = new AbortController();
  const abandoned = turns.take('a', gone.signal);
  const next = [turns.take('a'), turns.take('a')];
  gone.abort(new Error('gone'));
  await expect(abandoned).rejects.toThrow('gone');
  options.streamsPerClientMax = 2;
  leave();
  await Promise.all(next);
  expect(clock.timersLeft).toBe(0);
});
