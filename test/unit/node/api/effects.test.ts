import { AsyncLocalStorage } from 'node:async_hooks';
import { EventEmitter } from 'node:events';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { RequestEffectTracker } from '../../../../node/api/http/effects.js';

/** The request's work is one change, which it makes at `change`. */
function begin(effects: RequestEffectTracker, method: string) {
  const request = { method, headers: {} } as FastifyRequest;
  const raw = new EventEmitter();
  let goOn = () => {};
  let changed = Promise.resolve();
  effects.follow(request, { raw } as FastifyReply, () => {
    changed = new Promise<void>((resolve) => (goOn = resolve)).then(() => effects.note());
  });
  return {
    change: () => {
      goOn();
      return changed;
    },
    end: () => raw.emit('close'),
    hasNone: () => effects.hasNone(request),
  };
}

describe('the effects of a request', () => {
  afterEach(() => vi.restoreAllMocks());

  it('are told from those of others, whichever ends first, and cost nothing when the last has ended', async () => {
    const disable = vi.spyOn(AsyncLocalStorage.prototype, 'disable');
    const effects = new RequestEffectTracker();
    for (let round = 0; round < 2; round++) {
      const requests = [begin(effects, 'POST'), begin(effects, 'PUT'), begin(effects, 'DELETE')] as const;
      requests[0].end();
      await requests[1].change();
      expect([requests[1].hasNone(), requests[2].hasNone()]).toEqual([false, true]);
      requests[1].end();
      expect(disable).toHaveBeenCalledTimes(round);
      requests[2].end();
      expect(disable).toHaveBeenCalledTimes(round + 1);
    }
  });

  it('are not followed where nobody asks, and then it is never said that there were none', () => {
    const run = vi.spyOn(AsyncLocalStorage.prototype, 'run');
    const requests = [begin(new RequestEffectTracker(), 'GET'), begin(new RequestEffectTracker(() => false), 'POST')];
    expect(requests.map(({ hasNone }) => hasNone())).toEqual([false, false]);
    expect(run).not.toHaveBeenCalled();
  });
});
