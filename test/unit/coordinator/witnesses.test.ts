import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { Peer } from '../../../coordinator/members/peer.js';
import { IndirectProber } from '../../../coordinator/members/witnesses.js';
import { yieldToEventLoop } from '../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { raceWithAbortSignal } from '../../../protocol/runtime/waiting/deadline.js';
import { ManualClock } from '../../support/manual-clock.js';

describe('who else reaches a node that is lost', () => {
  const clock = new ManualClock();
  const peers = new Map<string, Peer>();
  const listeners = new Set<(peer: Peer) => void>();
  let asked: string[];
  let says: Record<string, boolean | 'nothing' | undefined>;
  let witnesses: IndirectProber;

  const put = (peerId: string, change: Partial<Peer> = {}) => {
    const record = { peerId, name: peerId.toUpperCase(), state: 'serving' } as Peer['record'];
    const peer = { record, presence: 'alive', routable: true, logPartners: [], ...change } as unknown as Peer;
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
    asked = [];
    says = {};
    witnesses = new IndirectProber({
      ask: async (witness, _, signal) => {
        asked.push(witness);
        const word = says[witness];
        if (word === undefined) throw new Error('it does not know this question');
        return word === 'nothing' ? raceWithAbortSignal(new Promise<boolean>(() => {}), signal) : word;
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

  it('two are asked as soon as it is lost, those that follow its log first', async () => {
    says = { b: false, e: true };
    lose('a');
    expect(asked).toEqual(['e', 'b']);
    await settled();
    expect(witnesses.about('a')).toEqual({ reach: ['E'], lack: ['B'], isAsking: false });
    expect(asked).toHaveLength(2);
  });

  it('one that cannot say is replaced by another, and none is needed for an end', async () => {
    says = { c: false };
    lose('a');
    expect(witnesses.about('a').isAsking).toBe(true);
    await settled();
    expect(witnesses.about('a')).toEqual({ reach: [], lack: ['C'], isAsking: false });
    says = {};
    lose('b');
    await settled();
    expect(witnesses.about('b')).toEqual({ reach: [], lack: [], isAsking: false });
  });

  it('they are asked again after a while, and anew when it is lost again', async () => {
    says = { b: true, e: true };
    lose('a');
    await settled();
    says = { b: false, e: false };
    clock.advance(5000);
    // What was said before counts until the new words are there.
    expect(witnesses.about('a')).toMatchObject({ reach: ['E', 'B'], isAsking: false });
    await settled();
    expect(witnesses.about('a').lack).toEqual(['E', 'B']);
    put('a');
    lose('a', clock.monotonic() + 1);
    expect(witnesses.about('a').isAsking).toBe(true);
  });

  it('two machines of one institution are two witnesses', async () => {
    put('b', { record: { peerId: 'b', name: 'E', state: 'serving' } as Peer['record'] });
    says = { e: true, b: false };
    lose('a');
    await settled();
    expect(witnesses.about('a')).toMatchObject({ reach: ['E'], lack: ['E'] });
  });

  it('those that serve and do not answer are awaited, until they are lost themselves', async () => {
    says = { b: 'nothing', c: 'nothing', d: 'nothing', e: 'nothing' };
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

  it('a user who comes late finds fresh words', async () => {
    says = { b: false, e: false };
    lose('a');
    await settled();
    says = { b: true, e: true };
    clock.advance(5000);
    await settled();
    expect(witnesses.about('a').reach).toEqual(['E', 'B']);
  });

  it('many losses at once are spread over those that serve', () => {
    says = { a: false, b: false, c: false, d: false };
    for (const peerId of ['x', 'y']) put(peerId, { presence: 'unroutable', routable: false, lostAtMs: 1 });
    expect(asked).toEqual(['a', 'b', 'c', 'd']);
  });
});
