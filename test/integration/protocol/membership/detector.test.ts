import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { PeerFailureAccusation } from '../../../../protocol/membership/announcement.js';
import {
  FAILURE_DETECTOR_TICK_MS,
  FailureDetector,
  type FailureDetectorAction,
  LIVENESS_PROBE_TIMEOUT_MS,
  type NodeLivenessAnnouncement,
} from '../../../../protocol/membership/detector.js';
import type { Liveness } from '../../../../protocol/membership/liveness.js';
import { getSimulatedPeerName, MembershipSimulator } from '../../../support/network-sim.js';

const claim = (change: Partial<NodeLivenessAnnouncement> = {}): NodeLivenessAnnouncement => ({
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
const actionTypes = (effects: readonly FailureDetectorAction[]) =>
  effects.filter((effect) => effect.do !== 'tell').map((effect) => effect.do);

/** A node under test whose failure detector knows and is connected to the given peers (b, c, d and e by default). */
class Observer {
  now = 0;
  readonly detector = new FailureDetector({ self: 'a', random: () => 0 }, 0);
  silent = new Set<string>();
  lagMs = 0;
  readonly done: FailureDetectorAction[] = [];

  constructor(peers = ['b', 'c', 'd', 'e']) {
    for (const peer of peers) {
      this.detector.announced(claim({ peer }));
      this.detector.connected(peer);
    }
    this.detector.watch(peers);
  }

  /** Advances time in regular ticks. Every peer that is not in `silent` responds to probes. */
  run(ms: number): void {
    for (const end = this.now + ms; this.now < end;) {
      this.now += FAILURE_DETECTOR_TICK_MS;
      const effects = this.detector.tick(this.now, this.lagMs);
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

describe('the failure detector', () => {
  it.each<[string, (observer: Observer) => void, Liveness]>([
    ['suspects an accused member', ({ detector }) => detector.accused('c', accusation()), 'suspect'],
    [
      'ignores an accusation against an earlier boot',
      ({ detector }) => detector.accused('c', accusation({ boot: 0 })),
      'alive',
    ],
    [
      'ignores an accusation that was already refuted',
      ({ detector }) => {
        detector.announced(claim({ refutation: 1, sequence: 2 }));
        detector.accused('c', accusation());
      },
      'alive',
    ],
    [
      'still suspects a member whose announcement refutes nothing',
      ({ detector }) => {
        detector.accused('c', accusation());
        detector.announced(claim({ sequence: 2 }));
      },
      'suspect',
    ],
    [
      'a restart refutes all accusations',
      ({ detector }) => {
        detector.accused('c', accusation());
        detector.announced(claim({ boot: 2, sequence: 0 }));
      },
      'alive',
    ],
    [
      'ignores accusations against a member that has left',
      ({ detector }) => {
        detector.announced(claim({ sequence: 2, leaves: true }));
        detector.accused('c', accusation({ isDead: true }));
      },
      'left',
    ],
  ])('%s', (_, happens, liveness) => {
    const observer = new Observer();
    happens(observer);
    expect(observer.liveness()).toBe(liveness);
  });

  it('accuses an unresponsive member and declares it dead unless it refutes, sooner with more accusers', () => {
    const deadAfter = (accusers: string[]) => {
      const observer = new Observer();
      observer.silent.add('b');
      while (observer.liveness() === 'alive') observer.run(FAILURE_DETECTOR_TICK_MS);
      expect(actionTypes(observer.done)).toContain('accuse');
      const since = observer.now;
      for (const by of accusers) observer.detector.accused(by, accusation());
      while (observer.liveness() === 'suspect') observer.run(FAILURE_DETECTOR_TICK_MS);
      expect(observer.liveness()).toBe('dead');
      return observer.now - since;
    };
    const [alone, two, three] = [deadAfter([]), deadAfter(['c']), deadAfter(['c', 'd'])];
    expect(alone).toBeGreaterThan(two);
    expect(two).toBeGreaterThan(three);
    expect(three).toBeGreaterThanOrEqual(2 * LIVENESS_PROBE_TIMEOUT_MS);
  });

  it('waits longer, up to a limit, for a member that refuted recently, unless its port is closed or it has restarted', () => {
    const deadAfter = (before: (observer: Observer) => void, cause: PeerFailureAccusation['cause'] = 'silent') => {
      const observer = new Observer();
      before(observer);
      observer.silent.add('b');
      const since = observer.now;
      const { boot = 0, refutation = 0 } = observer.detector.get('b')?.word ?? {};
      for (const by of ['c', 'd', 'e']) observer.detector.accused(by, accusation({ boot, refutation, cause }));
      while (observer.liveness() === 'suspect') observer.run(FAILURE_DETECTOR_TICK_MS);
      // Round down, because the detector declares no member dead in a tick in which it suspects its own connectivity.
      return Math.floor((observer.now - since) / LIVENESS_PROBE_TIMEOUT_MS) * LIVENESS_PROBE_TIMEOUT_MS;
    };
    const refutes = (times: number, then?: (observer: Observer) => void) => (observer: Observer) => {
      for (let n = 1; n <= times; n++) observer.detector.announced(claim({ refutation: n, sequence: 1 + n }));
      then?.(observer);
    };
    expect([0, 1, 2, 3, 9, 20].map((times) => deadAfter(refutes(times)))).toEqual([
      3000, 3000, 4500, 6000, 15_000, 15_000,
    ]);
    expect(deadAfter(refutes(5, (observer) => observer.run(40_000)))).toBe(6000);
    expect(deadAfter(refutes(9, (observer) => observer.run(180_000)))).toBe(3000);
    expect(deadAfter(refutes(3, (observer) => observer.detector.announced(claim({ boot: 2 }))))).toBe(3000);
    expect(deadAfter(refutes(3), 'refused')).toBe(1500);
  });

  it('gives a slow member longer to answer a probe', () => {
    const observer = new Observer(['b']);
    for (let n = 1; n <= 9; n++) observer.detector.announced(claim({ refutation: n, sequence: 1 + n }));
    observer.silent.add('b');
    while (!actionTypes(observer.done).includes('probe')) observer.run(FAILURE_DETECTOR_TICK_MS);
    observer.run(5 * LIVENESS_PROBE_TIMEOUT_MS - FAILURE_DETECTOR_TICK_MS);
    expect(observer.liveness()).toBe('alive');
    observer.run(FAILURE_DETECTOR_TICK_MS);
    expect(observer.liveness()).toBe('suspect');
  });

  it('sends rate-limited warnings when its own ticks are repeatedly late, but not after a single pause', () => {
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
    expect(warnings([60_000, ...ticks(20, FAILURE_DETECTOR_TICK_MS), 2000])).toBe(0);
    expect(warnings(ticks(4, 500))).toBe(1);
    expect(warnings(ticks(40, 500))).toBe(9);
    expect(warnings(ticks(440, 500))).toBe(19);
  });

  it('accuses a watched peer immediately when its connection closes and the redial is refused', () => {
    const observer = new Observer();
    observer.detector.disconnected('b');
    expect(actionTypes(observer.detector.lost('b', 'refused'))).toEqual(['accuse']);
    observer.detector.watch(['b', 'd']);
    observer.detector.disconnected('c');
    expect(observer.detector.lost('c', 'refused')).toEqual([]);
  });

  it('probes a reconnected peer in the current round', () => {
    const observer = new Observer();
    observer.detector.disconnected('b');
    observer.run(1000);
    observer.detector.connected('b');
    observer.run(1000);
    expect(observer.done).toContainEqual({ do: 'probe', peer: 'b' });
  });

  it('requests the missed announcement of a peer that responds to a probe', () => {
    const { detector } = new Observer();
    detector.connected('f');
    detector.announced(claim({ sequence: 2, leaves: true }));
    for (const peer of ['b', 'f']) expect(detector.answered(peer)).toEqual([{ do: 'compare', peer }]);
  });

  it('does not wait for accusers that have left', () => {
    const observer = new Observer(['b', 'c']);
    observer.detector.announced(claim({ peer: 'c', sequence: 2, leaves: true }));
    observer.detector.disconnected('b');
    observer.detector.lost('b', 'refused');
    observer.run(1500);
    expect(observer.liveness()).toBe('dead');
  });

  it('refutes an accusation against itself with a higher number', () => {
    const observer = new Observer();
    expect(observer.detector.accused('c', accusation({ peer: 'a', refutation: 4 }))).toEqual([
      { do: 'refute', above: 4 },
    ]);
  });

  it('never declares an accused member dead while it responds to probes, and notifies it of the accusation', () => {
    const observer = new Observer();
    for (const by of ['c', 'd', 'e']) observer.detector.accused(by, accusation());
    observer.run(30_000);
    expect(observer.liveness()).toBe('suspect');
    expect(observer.done).toContainEqual({ do: 'compare', peer: 'b' });
  });

  it('does not count the time that its own process was suspended against other members', () => {
    const observer = new Observer();
    observer.detector.accused('c', accusation());
    observer.silent = new Set(['b', 'c', 'd', 'e']);
    observer.run(1000);
    observer.now += 3_600_000;
    observer.run(FAILURE_DETECTOR_TICK_MS);
    expect(['b', 'c', 'd', 'e'].map((peer) => observer.liveness(peer))).toEqual(['suspect', 'alive', 'alive', 'alive']);
    expect(actionTypes(observer.done)).not.toContain('accuse');
  });

  it('assumes that it is isolated when it reaches no member', () => {
    const observer = new Observer();
    observer.run(10_000);
    observer.silent = new Set(['b', 'c', 'd', 'e']);
    observer.run(20_000);
    expect(actionTypes(observer.done)).not.toContain('accuse');
    expect(observer.liveness()).toBe('alive');
  });

  it('reaches the same state regardless of the order and repetition of announcements', async () => {
    const claims = fc.array(
      fc.record({
        peer: fc.constantFrom('b', 'c'),
        boot: fc.integer({ min: 1, max: 3 }),
        sequence: fc.integer({ min: 1, max: 4 }),
        leaves: fc.boolean(),
      }),
      { maxLength: 12 },
    );
    // Derive the content from the sequence number: a member sends all peers the same claim under one number.
    const toClaim = (one: {
      boot: number;
      sequence: number;
      peer: string;
      leaves: boolean;
    }): NodeLivenessAnnouncement => ({
      ...one,
      refutation: one.sequence >> 1,
      leaves: one.sequence === 4,
    });
    await fc.assert(
      fc.property(claims, fc.iterator(fc.nat(), { minLength: Infinity }), (some, picks) => {
        const see = (order: readonly NodeLivenessAnnouncement[]) => {
          const detector = new FailureDetector({ self: 'a', random: () => 0 }, 0);
          for (const one of order) detector.announced(one);
          return ['b', 'c'].map((peer) => [detector.get(peer)?.liveness, detector.get(peer)?.word]);
        };
        const order = some.map(toClaim);
        const shuffled = [...order, ...order].sort(() => ((picks.next().value ?? 0) % 2 === 0 ? 1 : -1));
        expect(see(shuffled)).toEqual(see(order));
      }),
    );
  });
});

describe.each([12, 100, 1000])('a network of %i', (members) => {
  it('detects a crash, a return and a departure within seconds, at a constant cost per node', () => {
    const sim = new MembershipSimulator({ members, loss: 0.01, missed: 0.01 });
    const [crashing, leaving, joining] = [
      getSimulatedPeerName(5),
      getSimulatedPeerName(6),
      getSimulatedPeerName(members),
    ];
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
    // The load is one probe per second plus a few messages per change.
    for (const { load } of sim.nodes.values()) expect(load / seconds).toBeLessThan(5);
  });
});

describe('a network of 12 or 100', () => {
  it.each([12, 100])(
    'with %i members detects a broken link, and sees the member as alive once it is restored',
    (members) => {
      const sim = new MembershipSimulator({ members, loss: 0.01, missed: 0.01, seed: 3 });
      const cut = getSimulatedPeerName(7);
      sim.run(3000);
      sim.cut(cut);
      sim.run(10_000);
      expect(sim.allSaw(cut, 'dead')).toBeDefined();
      sim.cut(cut, false);
      sim.run(10_000);
      expect(sim.allSaw(cut, 'alive')).toBeDefined();
    },
  );

  it.each([12, 100])(
    'with %i members declares none dead for being starved of CPU or paused for two seconds',
    (members) => {
      const sim = new MembershipSimulator({ members, loss: 0.01, missed: 0.01, seed: 5 });
      sim.node(getSimulatedPeerName(3)).isStarved = true;
      for (let round = 0; round < 30; round++) {
        sim.stop(getSimulatedPeerName(4 + (round % (members - 4))), 2000);
        sim.run(4000);
      }
      expect(sim.told.filter(({ to }) => to === 'dead')).toEqual([]);
      expect(sim.told.some(({ to }) => to === 'suspect')).toBe(true);
    },
  );
});

describe('in an overloaded network', () => {
  const others = ['c', 'd', 'e', 'f', 'g', 'h'];
  const makeOthersSlow = ({ detector }: Observer) => {
    for (const peer of others) detector.announced(claim({ peer, refutation: 1, sequence: 2 }));
  };

  it.each<[string, Liveness, (observer: Observer) => void]>([
    ['nobody is slow', 'suspect', () => {}],
    ['this node has been lagging', 'alive', (observer) => Object.assign(observer, { lagMs: 3000 })],
    ['several other members are slow', 'alive', makeOthersSlow],
  ])('if %s, a member that is a few seconds late is %s', (_, liveness, prepare) => {
    const observer = new Observer(['b', ...others]);
    prepare(observer);
    observer.silent.add('b');
    observer.run(5000);
    expect(observer.liveness()).toBe(liveness);
    observer.run(40_000);
    expect(observer.liveness()).toBe('dead');
  });

  it('a starved node accuses a lost contact only once it has recovered', () => {
    const observer = new Observer();
    observer.lagMs = 10_000;
    observer.run(1000);
    observer.detector.disconnected('b');
    expect(observer.detector.lost('b', 'silent')).toEqual([]);
    observer.run(120_000);
    expect(observer.liveness()).toBe('alive');
    observer.lagMs = 0;
    observer.run(60_000);
    expect(observer.liveness()).toBe('dead');
  });

  it('a starved node adds no warning to those of several others', () => {
    const isWarning = (observer: Observer) =>
      [1, 2, 3, 4, 5].some((second) => actionTypes(observer.detector.tick(1000 * second)).includes('warn'));
    const [alone, amongSlow] = [new Observer(others), new Observer(others)];
    makeOthersSlow(amongSlow);
    expect([isWarning(alone), isWarning(amongSlow)]).toEqual([true, false]);
  });
});
