import fc from 'fast-check';
import { beforeAll, describe, expect, it } from 'vitest';
import type { GossipHeartbeat } from '../../../../protocol/membership/heartbeat.js';
import {
  assessLiveness,
  createEventLoopLagScore,
  getLivenessTimeouts,
  type Liveness,
  updateEventLoopLagScore,
} from '../../../../protocol/membership/liveness.js';
import { type PeerLivenessChange, PeerLivenessTable } from '../../../../protocol/membership/peer-table.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { NodeKey } from '../../../../protocol/trust/identity.js';
import { SteppedTestClock } from '../../../fixtures/protocol/wire/fixture.js';

const TICK = 500;
const healthy = createEventLoopLagScore(0);
let peers: string[];

beforeAll(async () => {
  peers = await Promise.all(Array.from({ length: 6 }, async () => (await NodeKey.generate()).peerId));
});

const digest = (peerId: string, sequence: number, change: Partial<GossipHeartbeat> = {}): GossipHeartbeat => ({
  peerId,
  boot: 1,
  sequence,
  state: 'serving',
  publicUrl: null,
  location: null,
  slots: 1,
  queued: 0,
  running: 0,
  freeBytes: 0,
  replicationLag: { bytes: 0, ageMs: 0 },
  version: '0.1.0',
  hearsCoordinator: true,
  sentAt: 0,
  ...change,
});

describe('the failure detector', () => {
  it('moves a silent peer from alive to suspect to dead, and reports the duration', () => {
    const parameters = { timeoutMs: 8000, suspicionMs: 8000 };
    const at = (ms: number) => assessLiveness(0, ms, parameters, healthy);
    expect(at(7999).liveness).toBe('alive');
    expect(at(8000)).toEqual({ liveness: 'suspect', silentMs: 8000, reason: 'silent for 8.0 s, past 8.0 s' });
    expect(at(15_999).liveness).toBe('suspect');
    expect(at(16_000)).toEqual({ liveness: 'dead', silentMs: 16_000, reason: 'silent for 16.0 s' });
  });

  it('waits at least 5 s and at least four intervals', () => {
    expect([2, 50, 100].map((n) => getLivenessTimeouts(n).timeoutMs)).toEqual([8000, 8000, 16_000]);
  });

  it('is never more lenient after a longer silence, and never stricter when it lags more itself', () => {
    const order: Liveness[] = ['alive', 'suspect', 'dead'];
    const times = fc.nat({ max: 200_000 });
    fc.assert(
      fc.property(times, times, fc.nat({ max: 8 }), times, (silence, more, score, lateAt) => {
        const parameters = getLivenessTimeouts(3);
        const observer = { score, tickAt: 0, lateAt };
        const rank = (ms: number, by = observer) => order.indexOf(assessLiveness(0, ms, parameters, by).liveness);
        expect(rank(silence + more)).toBeGreaterThanOrEqual(rank(silence));
        expect(rank(silence, { ...observer, score: score + 1 })).toBeLessThanOrEqual(rank(silence));
        expect(rank(silence, { ...observer, lateAt: lateAt + more })).toBeLessThanOrEqual(rank(silence));
      }),
    );
  });

  it('extends its timeouts when its own timers are late, and restores them when they are on time', () => {
    let observer = createEventLoopLagScore(0);
    observer = updateEventLoopLagScore(observer, 500, TICK);
    expect(observer.score).toBe(0);
    observer = updateEventLoopLagScore(observer, 4000, TICK);
    expect(observer).toEqual({ score: 7, tickAt: 4000, lateAt: 4000 });
    for (let i = 1; i <= 7; i++) observer = updateEventLoopLagScore(observer, 4000 + i * TICK, TICK);
    expect(observer.score).toBe(0);
    expect(updateEventLoopLagScore(createEventLoopLagScore(0), 10 ** 7, TICK).score).toBe(8);
  });

  it('suspects no peer after its own process was suspended for an hour', () => {
    const observer = updateEventLoopLagScore(createEventLoopLagScore(0), 3_600_000, TICK);
    expect(assessLiveness(0, 3_600_000, getLivenessTimeouts(3), observer)).toMatchObject({
      liveness: 'alive',
      reason: expect.stringContaining('itself lagging'),
    });
  });
});

describe('the peer table', () => {
  function table(options: { peersMax?: number } = {}) {
    const clock = new SteppedTestClock();
    const peerTable = new PeerLivenessTable({ log: silentLogger }, { tickMs: TICK, ...options }, clock.monotonic());
    const changes: PeerLivenessChange[] = [];
    peerTable.onChange((change) => changes.push(change));
    const cancel = clock.every(TICK, () => peerTable.tick(clock.monotonic()));
    return { clock, peerTable, changes, cancel };
  }

  const brief = (changes: PeerLivenessChange[]) => changes.map(({ peer, from, to }) => [peers.indexOf(peer), from, to]);

  it('distinguishes a drained peer from a dead one', () => {
    const { clock, peerTable, changes } = table();
    const [left, died] = peers as [string, string];
    peerTable.hear({ ...digest(left, 1), state: 'drained' }, clock.monotonic());
    peerTable.hear(digest(died, 1), clock.monotonic());
    clock.pass(60_000);
    expect([peerTable.get(left)?.liveness, peerTable.get(died)?.liveness]).toEqual(['left', 'dead']);
    expect(changes.filter(({ peer }) => peer === left).map(({ to }) => to)).toEqual(['alive', 'left']);
    expect(peerTable.counts()).toEqual({ known: 2, silent: 1 });
    peerTable.hear({ ...digest(left, 1), boot: 9 }, clock.monotonic());
    expect(peerTable.isAlive(left)).toBe(true);
  });

  it('detects that one of three nodes dies and returns, in virtual time', () => {
    const { clock, peerTable, changes } = table();
    let sequence = 0;
    const beat = (...who: number[]) => {
      for (const i of who) peerTable.hear(digest(peers[i] as string, sequence), clock.monotonic());
      sequence++;
    };
    for (let t = 0; t < 10; t++) {
      beat(0, 1);
      clock.pass(2000);
    }
    expect(brief(changes)).toEqual([
      [0, undefined, 'alive'],
      [1, undefined, 'alive'],
    ]);
    for (let t = 0; t < 10; t++) {
      beat(0);
      clock.pass(2000);
    }
    expect(brief(changes).slice(2)).toEqual([
      [1, 'alive', 'suspect'],
      [1, 'suspect', 'dead'],
    ]);
    expect(peerTable.counts()).toEqual({ known: 2, silent: 1 });
    expect(peerTable.serving().map((one) => one.peerId)).toEqual([peers[0]]);
    beat(1);
    expect(brief(changes).at(-1)).toEqual([1, 'dead', 'alive']);
  });

  it('clears a suspicion only on a newer heartbeat', () => {
    const { clock, peerTable } = table();
    const peer = peers[0] as string;
    expect(peerTable.hear(digest(peer, 5), 0)).toBe('new');
    clock.pass(9000);
    expect(peerTable.get(peer)?.liveness).toBe('suspect');
    expect(peerTable.hear(digest(peer, 5), clock.monotonic())).toBe('stale');
    expect(peerTable.hear(digest(peer, 4), clock.monotonic())).toBe('stale');
    expect(peerTable.isAlive(peer)).toBe(false);
    expect(peerTable.hear(digest(peer, 6), clock.monotonic())).toBe('newer');
    expect(peerTable.isAlive(peer)).toBe(true);
    expect(peerTable.hear(digest(peer, 0, { boot: 2 }), clock.monotonic())).toBe('restarted');
    expect(peerTable.last(peer)).toMatchObject({ boot: 2, sequence: 0 });
  });

  it('suspects no peer after its own process stalled, until it has listened for long enough', () => {
    const { clock, peerTable, changes, cancel } = table();
    for (const peer of peers) peerTable.hear(digest(peer, 0), 0);
    // Simulate a stall of one minute: no timer fires, and then one fires late.
    cancel();
    clock.pass(60_000);
    peerTable.tick(clock.monotonic());
    clock.every(TICK, () => peerTable.tick(clock.monotonic()));
    clock.pass(7500);
    expect(changes.every((change) => change.to === 'alive')).toBe(true);
    expect(peerTable.health.score).toBe(0);
    clock.pass(20_000);
    expect(peerTable.counts()).toEqual({ known: 6, silent: 6 });
  });

  it('stays within its size limit by evicting the least recently seen peer', () => {
    const { peerTable, changes } = table({ peersMax: 3 });
    for (const [i, peer] of peers.entries()) peerTable.hear(digest(peer, 0), i);
    expect(peerTable.size).toBe(3);
    expect(peerTable.snapshot(10).map((view) => view.peer)).toEqual([...peers.slice(3)].sort());
    expect(changes.filter((change) => change.to === undefined).map((change) => change.peer)).toEqual(peers.slice(0, 3));
  });

  it('removes a peer on demand, and does not count a drained peer as silent', () => {
    const { clock, peerTable, changes } = table();
    peerTable.hear(digest(peers[0] as string, 0, { state: 'drained' }), 0);
    peerTable.hear(digest(peers[1] as string, 0), 0);
    clock.pass(60_000);
    expect(peerTable.counts()).toEqual({ known: 2, silent: 1 });
    peerTable.forget(peers[1] as string, 'revoked');
    peerTable.forget(peers[1] as string, 'revoked');
    expect(changes.at(-1)).toMatchObject({ from: 'dead', to: undefined, reason: 'revoked' });
    expect(peerTable.size).toBe(1);
  });
});
