import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { CoordinatorPeerView } from '../../../coordinator/members/peer.js';
import { IndirectNodeProber } from '../../../coordinator/members/witnesses.js';
import { yieldToEventLoop } from '../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { raceWithAbortSignal } from '../../../protocol/runtime/waiting/deadline.js';
import { ManualClock } from '../../support/manual-clock.js';

describe('indirect probing of a lost node', () => {
  const clock = new ManualClock();
  const peers = new Map<string, CoordinatorPeerView>();
  const listeners = new Set<(peer: CoordinatorPeerView) => void>();
  let queried: string[];
  let responses: Record<string, boolean | 'nothing' | undefined>;
  let witnesses: IndirectNodeProber;

  const put = (peerId: string, change: Partial<CoordinatorPeerView> = {}) => {
    const record = { peerId, name: peerId.toUpperCase(), state: 'serving' } as CoordinatorPeerView['record'];
    const peer = {
      record,
      presence: 'alive',
      routable: true,
      logPartners: [],
      ...change,
    } as unknown as CoordinatorPeerView;
    peers.set(peerId, peer);
    for (const listener of listeners) listener(peer);
  };
  const lose = (peerId: string, lostAtMs = clock.monotonic()) =>
    put(peerId, { presence: 'unroutable', routable: false, lostAtMs, logPartners: ['e'] });
  const settled = async () => {
    for (let turn = 0; turn < 10; turn++) await yieldToEventLoop();
  };

  beforeEach(async () => {
    peers.clear();
    queried = [];
    responses = {};
    witnesses = new IndirectNodeProber({
      ask: async (witness, _, signal) => {
        queried.push(witness);
        const response = responses[witness];
        if (response === undefined) throw new Error('it does not know this question');
        return response === 'nothing' ? raceWithAbortSignal(new Promise<boolean>(() => {}), signal) : response;
      },
      registry: {
        get: (peerId) => peers.get(peerId),
        list: () => [...peers.values()],
        onChange: (listener) => {
          listeners.add(listener);
          return () => listeners.delete(listener);
        },
      },
      clock,
      log: silentLogger,
    });
    await witnesses.start();
    for (const peerId of ['a', 'b', 'c', 'd', 'e']) put(peerId);
  });
  afterEach(() => witnesses.stop());

  it('queries two witnesses immediately, preferring its log partners', async () => {
    responses = { b: false, e: true };
    lose('a');
    expect(queried).toEqual(['e', 'b']);
    await settled();
    expect(witnesses.about('a')).toEqual({ reach: ['E'], lack: ['B'], isAsking: false });
    expect(queried).toHaveLength(2);
  });

  it('replaces a witness that cannot probe, and finishes even if none can', async () => {
    responses = { c: false };
    lose('a');
    expect(witnesses.about('a').isAsking).toBe(true);
    await settled();
    expect(witnesses.about('a')).toEqual({ reach: [], lack: ['C'], isAsking: false });
    responses = {};
    lose('b');
    await settled();
    expect(witnesses.about('b')).toEqual({ reach: [], lack: [], isAsking: false });
  });

  it('repeats the probes periodically, and starts over when the node is lost again', async () => {
    responses = { b: true, e: true };
    lose('a');
    await settled();
    responses = { b: false, e: false };
    clock.advance(5000);
    // The previous results apply until the new ones arrive.
    expect(witnesses.about('a')).toMatchObject({ reach: ['E', 'B'], isAsking: false });
    await settled();
    expect(witnesses.about('a').lack).toEqual(['E', 'B']);
    put('a');
    lose('a', clock.monotonic() + 1);
    expect(witnesses.about('a').isAsking).toBe(true);
  });

  it('counts two nodes of one institution as two witnesses', async () => {
    put('b', { record: { peerId: 'b', name: 'E', state: 'serving' } as CoordinatorPeerView['record'] });
    responses = { e: true, b: false };
    lose('a');
    await settled();
    expect(witnesses.about('a')).toMatchObject({ reach: ['E'], lack: ['E'] });
  });

  it('waits for serving witnesses that do not respond, until they are lost themselves', async () => {
    responses = { b: 'nothing', c: 'nothing', d: 'nothing', e: 'nothing' };
    lose('a');
    for (let round = 0; round < 2; round++) {
      clock.advance(2500);
      witnesses.about('a');
      await settled();
    }
    expect(witnesses.about('a')).toEqual({ reach: [], lack: [], isAsking: false, awaited: ['E', 'B', 'C', 'D'] });
    for (const peerId of ['b', 'c', 'd', 'e']) lose(peerId);
    expect(witnesses.about('a').awaited).toBeUndefined();
  });

  it('refreshes its results without waiting for a user request', async () => {
    responses = { b: false, e: false };
    lose('a');
    await settled();
    responses = { b: true, e: true };
    clock.advance(5000);
    await settled();
    expect(witnesses.about('a').reach).toEqual(['E', 'B']);
  });

  it('spreads the probes for simultaneous losses over the serving nodes', () => {
    responses = { a: false, b: false, c: false, d: false };
    for (const peerId of ['x', 'y']) put(peerId, { presence: 'unroutable', routable: false, lostAtMs: 1 });
    expect(queried).toEqual(['a', 'b', 'c', 'd']);
  });
});
