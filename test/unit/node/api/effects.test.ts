import { AsyncLocalStorage } from 'node:async_hooks';
import { EventEmitter } from 'node:events';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { HttpRequestSideEffectTracker } from '../../../../node/api/http/effects.js';

/** Starts tracking a fake request that has one effect, which happens when the returned `change` is called. */
function begin(effects: HttpRequestSideEffectTracker, method: string) {
  const request = { method, headers: {} } as FastifyRequest;
  const raw = new EventEmitter();
  let resume = () => {};
  let changed = Promise.resolve();
  effects.follow(request, { raw } as FastifyReply, () => {
    changed = new Promise<void>((resolve) => (resume = resolve)).then(() => effects.note());
  });
  return {
    change: () => {
      resume();
      return changed;
    },
    end: () => raw.emit('close'),
    hasNone: () => effects.hasNone(request),
  };
}

describe('the effects of a request', () => {
  afterEach(() => vi.restoreAllMocks());

  it('are tracked separately for concurrent requests, and tracking stops when the last one finishes', async () => {
    const disable = vi.spyOn(AsyncLocalStorage.prototype, 'disable');
    const effects = new HttpRequestSideEffectTracker();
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

  it('are not tracked when unneeded, and an untracked request is never reported as having none', () => {
    const run = vi.spyOn(AsyncLocalStorage.prototype, 'run');
    const requests = [
      begin(new HttpRequestSideEffectTracker(), 'GET'),
      begin(new HttpRequestSideEffectTracker(() => false), 'POST'),
    ];
    expect(requests.map(({ hasNone }) => hasNone())).toEqual([false, false]);
    expect(run).not.toHaveBeenCalled();
  });
});
