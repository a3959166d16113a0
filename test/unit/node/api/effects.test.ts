import { AsyncLocalStorage } from 'node:async_hooks';
import type { FastifyRequest } from 'fastify';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { HttpRequestSideEffectTracker } from '../../../../node/api/http/effects.js';

/** Starts tracking a fake request that has one effect, which happens when the returned `change` is called. */
function begin(effects: HttpRequestSideEffectTracker, method: string) {
  const request = { method, headers: {} } as FastifyRequest;
  let resume = () => {};
  let changed = Promise.resolve();
  effects.follow(request, () => {
    changed = new Promise<void>((resolve) => (resume = resolve)).then(() => effects.note());
  });
  return {
    change: () => {
      resume();
      return changed;
    },
    hasNone: () => effects.hasNone(request),
  };
}

describe('the effects of a request', () => {
  afterEach(() => vi.restoreAllMocks());

  it('are tracked separately for concurrent requests', async () => {
    const effects = new HttpRequestSideEffectTracker();
    const requests = [begin(effects, 'POST'), begin(effects, 'PUT'), begin(effects, 'DELETE')] as const;
    await requests[1].change();
    expect(requests.map(({ hasNone }) => hasNone())).toEqual([true, false, true]);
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
