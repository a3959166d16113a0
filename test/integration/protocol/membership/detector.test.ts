import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { PeerFailureAccusation } from '../../../../protocol/membership/announcement.js';
import {
  DETECTOR_TICK_MS,
  FailureDetector,
  type FailureDetectorAction,
  LIVENESS_PROBE_TIMEOUT_MS,
  type MemberLivenessClaim,
} from '../../../../protocol/membership/detector.js';
import type { Liveness } from '../../../../protocol/membership/liveness.js';
import { NetworkSim, peerName } from '../../../support/network-sim.js';

const word = (change: Partial<MemberLivenessClaim> = {}): MemberLivenessClaim => ({
  peer: 'b',
  boot: 1,
  refutation: 0,
  sequence: 1,
  ...change,
});
const accusation = (change: Partial<PeerFailureAccusation> = {}): PeerFailureAccusation => ({
  ...{ peer: 'b', boot: 1, refutation: 0, cause: 'silent', isDead: false },
  ...change,
});
const does = (effects: readonly FailureDetectorAction[]) =>
  effects.filter((effect) => effect.do !== 'tell').map((effect) => effect.do);

/** A node that knows b, c, d and e, and is connected to all of them. */
class Observer {
  now = 0;
  readonly detector = new FailureDetector({ self: 'a', random: () => 0 }, 0);
  silent = new Set<string>();
  readonly done: FailureDetectorAction[] = [];

  constructor(peers = ['b', 'c', 'd', 'e']) {
    for (const peer of peers) {
      this.detector.announced(word({ peer }));
      this.detector.connected(peer);
    }
    this.detector.watch(peers);
  }

  /** On time, with answers from everybody who is not silent. */
  run(ms: number): void {
    for (const end = this.now + ms; this.now < end; ) {
      this.now += DETECTOR_TICK_MS;
      const effects = this.detector.tick(this.now);
      this.done.push(...effects);
      for (const effect of effects) {
        if (effect.do === 'probe' && !this.silent.has(effect.peer)) this.detector.answered(effect.peer);
      }
    }
  }

  liveness(peer = 'b'): Liveness | undefined {
    return this.detector.get(peer)?.liveness;
  }
}

describe('the members’ detector', () => {
  it.each<[string, (at: Observer) => void, Liveness]>([
    ['an accusation makes suspect', ({ detector }) => detector.accused('c', accusation()), 'suspect'],
    ['one of an older start is settled', ({ detector }) => detector.accused('c', accusation({ boot: 0 })), 'alive'],
    [
      'one that was refuted is settled',
      ({ detector }) => {
        detector.announced(word({ refutation: 1, sequence: 2 }));
        detector.accused('c', accusation());
      },
      'alive',
    ],
    [
      'a word that refutes nothing changes nothing',
      ({ detector }) => {
        detector.accused('c', accusation());
        detector.announced(word({ sequence: 2 }));
      },
      'suspect',
    ],
    [
      'a new start refutes all',
      ({ detector }) => {
        detector.accused('c', accusation());
        detector.announced(word({ boot: 2, sequence: 0 }));
      },
      'alive',
    ],
    [
      'who says that he stops is not accused any more',
      ({ detector }) => {
        detector.announced(word({ sequence: 2, leaves: true }));
        detector.accused('c', accusation({ isDead: true }));
      },
      'left',
    ],
    [
      'any word of an older version refutes: it knows no accusations',
      ({ detector }) => {
        detector.accused('c', accusation());
        detector.announced(word({ sequence: 2, silenceMs: 8000 }));
      },
      'alive',
    ],
  ])('%s', (_, happens, liveness) => {
    const at = new Observer();
    happens(at);
    expect(at.liveness()).toBe(liveness);
  });

  it('accuses who does not answer, and takes him for dead when nobody contradicts: the sooner, the more agree', () => {
    const deadAfter = (accusers: string[]) => {
      const at = new Observer();
      at.silent.add('b');
      while (at.liveness() === 'alive') at.run(DETECTOR_TICK_MS);
      expect(does(at.done)).toContain('accuse');
      const since = at.now;
      for (const by of accusers) at.detector.accused(by, accusation());
      while (at.liveness() === 'suspect') at.run(DETECTOR_TICK_MS);
      expect(at.liveness()).toBe('dead');
      return at.now - since;
    };
    const [alone, two, three] = [deadAfter([]), deadAfter(['c']), deadAfter(['c', 'd'])];
    expect(alone).toBeGreaterThan(two);
    expect(two).toBeGreaterThan(three);
    expect(three).toBeGreaterThanOrEqual(2 * LIVENESS_PROBE_TIMEOUT_MS);
  });

  it('waits longer for a member that has refuted lately, up to a bound, unless its port is closed or it has started anew', () => {
    const deadAfter = (before: (at: Observer) => void, cause: PeerFailureAccusation['cause'] = 'silent') => {
      const at = new Observer();
      before(at);
      at.silent.add('b');
      const since = at.now;
      const { boot = 0, refutation = 0 } = at.detector.get('b')?.word ?? {};
      for (const by of ['c', 'd', 'e']) at.detector.accused(by, accusation({ boot, refutation, cause }));
      while (at.liveness() === 'suspect') at.run(DETECTOR_TICK_MS);
      // In a tick in which it doubts itself it takes nobody for dead.
      return Math.floor((at.now - since) / LIVENESS_PROBE_TIMEOUT_MS) * LIVENESS_PROBE_TIMEOUT_MS;
    };
    const refutes = (times: number, then?: (at: Observer) => void) => (at: Observer) => {
      for (let n = 1; n <= times; n++) at.detector.announced(word({ refutation: n, sequence: 1 + n }));
      then?.(at);
    };
    expect([0, 1, 2, 3, 9, 20].map((times) => deadAfter(refutes(times)))).toEqual([
      3000, 3000, 4500, 6000, 15_000, 15_000,
    ]);
    expect(deadAfter(refutes(5, (at) => at.run(40_000)))).toBe(6000);
    expect(deadAfter(refutes(9, (at) => at.run(180_000)))).toBe(3000);
    expect(deadAfter(refutes(3, (at) => at.detector.announced(word({ boot: 2 }))))).toBe(3000);
    expect(deadAfter(refutes(3), 'refused')).toBe(1500);
  });

  it('gives a slow member longer to answer a probe', () => {
    const at = new Observer(['b']);
    for (let n = 1; n <= 9; n++) at.detector.announced(word({ refutation: n, sequence: 1 + n }));
    at.silent.add('b');
    while (!does(at.done).includes('probe')) at.run(DETECTOR_TICK_MS);
    at.run(5 * LIVENESS_PROBE_TIMEOUT_MS - DETECTOR_TICK_MS);
    expect(at.liveness()).toBe('alive');
    at.run(DETECTOR_TICK_MS);
    expect(at.liveness()).toBe('suspect');
  });

  it('warns the others when it is late again and again, no more often than they remember, and not after one pause', () => {
    const warnings = (gapsMs: number[]) => {
      const { detector } = new Observer();
      let now = 0;
      const effects = gapsMs.flatMap((gap) => {
        now += gap;
        return detector.tick(now);
      });
      return effects.filter((effect) => effect.do === 'warn').length;
    };
    const ticks = (count: number, gapMs: number) => Array.from({ length: count }, () => gapMs);
    expect(warnings([60_000, ...ticks(20, DETECTOR_TICK_MS), 2000])).toBe(0);
    expect(warnings(ticks(4, 500))).toBe(1);
    expect(warnings(ticks(40, 500))).toBe(9);
    expect(warnings(ticks(440, 500))).toBe(19);
  });

  it('a closed connection and a refused redial are at once an accusation, of contacts only', () => {
    const at = new Observer();
    at.detector.disconnected('b');
    expect(does(at.detector.lost('b', 'refused'))).toEqual(['accuse']);
    at.detector.watch(['b', 'd']);
    at.detector.disconnected('c');
    expect(at.detector.lost('c', 'refused')).toEqual([]);
  });

  it('a contact that connects is probed in the round under way', () => {
    const at = new Observer();
    at.detector.disconnected('b');
    at.run(1000);
    at.detector.connected('b');
    at.run(1000);
    expect(at.done).toContainEqual({ do: 'probe', peer: 'b' });
  });

  it('a contact that answers and whose announcement was missed is asked for it', () => {
    const { detector } = new Observer();
    detector.connected('f');
    detector.announced(word({ sequence: 2, leaves: true }));
    for (const peer of ['b', 'f']) expect(detector.answered(peer)).toEqual([{ do: 'compare', peer }]);
  });

  it('does not wait for accusers that have left', () => {
    const at = new Observer(['b', 'c']);
    at.detector.announced(word({ peer: 'c', sequence: 2, leaves: true }));
    at.detector.disconnected('b');
    at.detector.lost('b', 'refused');
    at.run(1500);
    expect(at.liveness()).toBe('dead');
  });

  it('who is accused refutes with a higher number', () => {
    const at = new Observer();
    expect(at.detector.accused('c', accusation({ peer: 'a', refutation: 4 }))).toEqual([{ do: 'refute', above: 4 }]);
  });

  it('its own eyes count for more than what is said: who answers is not dead, and is told of the accusation', () => {
    const at = new Observer();
    for (const by of ['c', 'd', 'e']) at.detector.accused(by, accusation());
    at.run(30_000);
    expect(at.liveness()).toBe('suspect');
    expect(at.done).toContainEqual({ do: 'compare', peer: 'b' });
  });

  it('after a stop of any length it accuses nobody: what was not lived through was not waited for', () => {
    const at = new Observer();
    at.detector.accused('c', accusation());
    at.silent = new Set(['b', 'c', 'd', 'e']);
    at.run(1000);
    at.now += 3_600_000;
    at.run(DETECTOR_TICK_MS);
    expect(['b', 'c', 'd', 'e'].map((peer) => at.liveness(peer))).toEqual(['suspect', 'alive', 'alive', 'alive']);
    expect(does(at.done)).not.toContain('accuse');
  });

  it('who reaches nobody takes himself for cut off', () => {
    const at = new Observer();
    at.run(10_000);
    at.silent = new Set(['b', 'c', 'd', 'e']);
    at.run(20_000);
    expect(does(at.done)).not.toContain('accuse');
    expect(at.liveness()).toBe('alive');
  });

  it('comes to the same whatever the order in which words arrive, and however often', () => {
    const words = fc.array(
      fc.record({
        peer: fc.constantFrom('b', 'c'),
        boot: fc.integer({ min: 1, max: 3 }),
        sequence: fc.integer({ min: 1, max: 4 }),
        leaves: fc.boolean(),
      }),
      { maxLength: 12 },
    );
    // What a member says under one number it says to everybody.
    const said = (one: { boot: number; sequence: number; peer: string; leaves: boolean }): MemberLivenessClaim => ({
      ...one,
      refutation: one.sequence >> 1,
      leaves: one.sequence === 4,
    });
    fc.assert(
      fc.property(words, fc.infiniteStream(fc.nat()), (some, picks) => {
        const see = (order: readonly MemberLivenessClaim[]) => {
          const detector = new FailureDetector({ self: 'a', random: () => 0 }, 0);
          for (const one of order) detector.announced(one);
          return ['b', 'c'].map((peer) => [detector.get(peer)?.liveness, detector.get(peer)?.word]);
        };
        const order = some.map(said);
        const shuffled = [...order, ...order].sort(() => ((picks.next().value ?? 0) % 2 === 0 ? 1 : -1));
        expect(see(shuffled)).toEqual(see(order));
      }),
    );
  });
});

describe.each([12, 100, 1000])('a network of %i', (members) => {
  it('sees a crash, a return and a leave within seconds, for a cost that does not grow', () => {
    const sim = new NetworkSim({ members, loss: 0.01, missed: 0.01 });
    const [crashing, leaving, joining] = [peerName(5), peerName(6), peerName(members)];
    const seenWithin = (peer: string, to: Liveness, ms: number) => {
      const since = sim.now;
      sim.run(ms);
      expect(sim.allSaw(peer, to), `${peer} ${to} ${ms} ms after ${since}`).toBeGreaterThanOrEqual(since);
    };
    sim.run(3000);
    sim.crash(crashing);
    seenWithin(crashing, 'dead', 4000);
    sim.start(crashing);
    seenWithin(crashing, 'alive', 500);
    sim.start(joining);
    seenWithin(joining, 'alive', 500);
    sim.leave(leaving);
    seenWithin(leaving, 'left', 500);
    expect(sim.told.filter(({ to }) => to === 'dead').every(({ peer }) => peer === crashing)).toBe(true);
    const seconds = sim.now / 1000;
    // Probes, one a second, and a few words for each change.
    for (const { load } of sim.nodes.values()) expect(load / seconds).toBeLessThan(5);
  });
});

describe('a network of 12 or 100', () => {
  it.each([12, 100])('with %i sees a dead line, and takes nobody for dead who comes back', (members) => {
    const sim = new NetworkSim({ members, loss: 0.01, missed: 0.01, seed: 3 });
    const cut = peerName(7);
    sim.run(3000);
    sim.cut(cut);
    sim.run(10_000);
    expect(sim.allSaw(cut, 'dead')).toBeDefined();
    sim.cut(cut, false);
    sim.run(10_000);
    expect(sim.allSaw(cut, 'alive')).toBeDefined();
  });

  it.each([12, 100])('with %i nobody is dead because he is starved, or stopped for two seconds', (members) => {
    const sim = new NetworkSim({ members, loss: 0.01, missed: 0.01, seed: 5 });
    sim.node(peerName(3)).isStarved = true;
    for (let round = 0; round < 30; round++) {
      sim.stop(peerName(4 + (round % (members - 4))), 2000);
      sim.run(4000);
    }
    expect(sim.told.filter(({ to }) => to === 'dead')).toEqual([]);
    expect(sim.told.some(({ to }) => to === 'suspect')).toBe(true);
  });
});
