import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { getConfirmedFailureDomains, Ledger } from '../../../../../node/network/replication/ledger.js';
import type { StoreOp } from '../../../../../protocol/runtime/store/store.js';
import { ManualClock } from '../../../../support/manual-clock.js';
import { MemoryStore } from '../../../../support/memory-store.js';

/** A disk of which a failed write may come back when the store is opened again, which the next write does. */
class DoubtfulStore extends MemoryStore {
  fails: 'lost' | 'comes back' | undefined;
  /** Writes until it fails. */
  left = 0;
  private hidden: StoreOp[] = [];

  override async commit(ops: readonly StoreOp[]): Promise<void> {
    if (this.fails !== undefined && ops.length > 0 && this.left-- <= 0) {
      if (this.fails === 'comes back') this.hidden.push(...ops);
      this.fails = undefined;
      throw new Error('the disk fails');
    }
    await super.commit([...this.hidden.splice(0), ...ops]);
  }
}

const BLOBS = ['a', 'b', 'c', 'd', 'e', 'f'];
const PEERS = ['p1', 'p2', 'p3', 'repo'];
const blob = fc.constantFrom(...BLOBS);
const blobs = fc.uniqueArray(blob, { minLength: 1 });
const peer = fc.constantFrom(...PEERS);
const storeId = fc.constantFrom('one', 'two');

const act = fc.oneof(
  fc.record({ do: fc.constant('track' as const), blobs, size: fc.nat(100) }),
  fc.record({ do: fc.constant('confirm' as const), peer, storeId, blobs }),
  fc.record({ do: fc.constant('confirm' as const), peer, storeId: fc.constant('one'), blobs }),
  fc.record({ do: fc.constant('lapse' as const), peer, storeId: fc.option(storeId, { nil: undefined }) }),
  fc.record({ do: fc.constant('lose' as const), peer, blob }),
  fc.record({ do: fc.constant('release' as const), blobs }),
  fc.record({ do: fc.constant('restart' as const) }),
  fc.record({
    do: fc.constant('fail' as const),
    fails: fc.constantFrom('lost' as const, 'comes back' as const),
    left: fc.nat(2),
  }),
);
type Act = typeof act extends fc.Arbitrary<infer T> ? T : never;

/** p1 and p2 are one institution; one holder may not count now. */
const views = [undefined, ...PEERS].map((absent) => (name: string) => {
  if (name === absent) return undefined;
  return name === 'p2' ? 'p1' : name;
});

type Copies = Map<string, { size: number; since: number; peers: Set<string> }>;

async function copiesIn(ledger: Ledger): Promise<Copies> {
  const copies: Copies = new Map();
  for await (const [id, { size, since, confirmations }] of ledger.tracked())
    copies.set(id, { size, since, peers: new Set(confirmations.map((one) => one.peer)) });
  return copies;
}

/** What a plain walk over every blob says. */
async function expectCounted(ledger: Ledger, now: number): Promise<void> {
  const tracked = new Map<string, Parameters<typeof getConfirmedFailureDomains>[0]>();
  for await (const [id, one] of ledger.tracked()) tracked.set(id, one);
  for (const domainOf of views) {
    for (const copies of [1, 2, 3]) {
      const [safe, atRisk] = [
        { blobs: 0, bytes: 0 },
        { blobs: 0, bytes: 0, oldestAgeMs: 0 },
      ];
      const lacking: string[] = [];
      for (const [id, one] of tracked) {
        const side = getConfirmedFailureDomains(one, domainOf).size >= copies ? safe : atRisk;
        side.blobs += 1;
        side.bytes += one.size;
        if (side === safe) continue;
        lacking.push(id);
        atRisk.oldestAgeMs = Math.max(atRisk.oldestAgeMs, now - one.since);
      }
      expect(ledger.count(copies, domainOf)).toEqual({ safe, atRisk });
      const found: string[] = [];
      for (const { name } of ledger.lacking(copies, domainOf)) {
        let after: string | undefined;
        do {
          const slice = await ledger.slice(name, 2, after);
          found.push(...slice.map((one) => one.blob));
          after = slice.at(-1)?.key;
        } while (after !== undefined);
      }
      expect(found.sort()).toEqual(lacking.sort());
    }
  }
}

/** The same by the simplest means. */
function change(copies: Copies, stores: Map<string, string>, one: Act, now: number): void {
  const forget = (name: string) => {
    for (const { peers } of copies.values()) peers.delete(name);
  };
  if (one.do === 'track') {
    for (const id of one.blobs) if (!copies.has(id)) copies.set(id, { size: one.size, since: now, peers: new Set() });
  } else if (one.do === 'confirm') {
    if (stores.get(one.peer) !== one.storeId) forget(one.peer);
    stores.set(one.peer, one.storeId);
    for (const id of one.blobs) copies.get(id)?.peers.add(one.peer);
  } else if (one.do === 'lapse') {
    if (one.storeId === undefined || stores.get(one.peer) !== one.storeId) forget(one.peer);
    if (one.storeId === undefined) stores.delete(one.peer);
    else if (stores.has(one.peer)) stores.set(one.peer, one.storeId);
  } else if (one.do === 'lose') copies.get(one.blob)?.peers.delete(one.peer);
  else if (one.do === 'release') for (const id of one.blobs) copies.delete(id);
}

describe('the ledger', () => {
  it('counts what a walk over every blob counts, whatever comes in between', async () => {
    await fc.assert(
      fc.asyncProperty(fc.array(act, { minLength: 1, maxLength: 25 }), async (acts) => {
        const store = new DoubtfulStore();
        const clock = new ManualClock();
        let ledger = new Ledger({ store, clock });
        await ledger.start();
        let expected: Copies = new Map();
        const stores = new Map<string, string>();
        for (const one of acts) {
          clock.advance(10);
          const carryOut = async () => {
            if (one.do === 'track') await ledger.track(one.blobs.map((id) => ({ blob: id, size: one.size })));
            else if (one.do === 'confirm') await ledger.confirmBlobs(one.peer, one.storeId, one.blobs);
            else if (one.do === 'lapse') await ledger.lapse(one.peer, one.storeId);
            else if (one.do === 'lose') await ledger.lapse(one.peer, undefined, one.blob);
            else if (one.do === 'release') await ledger.release(one.blobs, async () => false);
            else if (one.do === 'fail') Object.assign(store, one);
            else {
              ledger = new Ledger({ store, clock });
              await ledger.start();
            }
          };
          try {
            await carryOut();
            change(expected, stores, one, clock.now());
          } catch {
            // Half of it may be there; the next attempt, on a disk that works, does the whole.
            await ledger.track([{ blob: 'a', size: 1 }]);
            await carryOut();
            expected = await copiesIn(ledger);
            if (one.do === 'confirm') stores.set(one.peer, one.storeId);
            if (one.do === 'lapse' && one.storeId === undefined) stores.delete(one.peer);
          }
          expect(await copiesIn(ledger)).toEqual(expected);
          await expectCounted(ledger, clock.now());
        }
      }),
      { seed: 20261223, numRuns: 150 },
    );
  });
});

describe('what an earlier version noted', () => {
  const json = (ns: string, key: string, value: unknown) => ({ ns, key, value: JSON.stringify(value) });
  const old = [
    json('ledger.blobs', 'a', { size: 1, since: 5 }),
    json('ledger.blobs', 'b', { size: 10, since: 6 }),
    json('ledger.blobs', 'c', { size: 100, since: 7 }),
    json('ledger.confirmed', 'a/p1', { storeId: 's1', at: 8 }),
    json('ledger.confirmed', 'a/repo', { storeId: 'sr', at: 9 }),
    json('ledger.confirmed', 'b/p1', { storeId: 's1', at: 8 }),
    json('ledger.confirmed', 'gone/p1', { storeId: 's1', at: 8 }),
    json('ledger.cursor', 'w', 7),
  ];

  async function expectWhole(store: MemoryStore): Promise<void> {
    const clock = new ManualClock();
    const ledger = new Ledger({ store, clock });
    await ledger.start();
    expect(await ledger.blob('a')).toEqual({
      size: 1,
      since: 5,
      confirmations: [
        { peer: 'p1', storeId: 's1', at: 8 },
        { peer: 'repo', storeId: 'sr', at: 9 },
      ],
    });
    const { safe, atRisk } = ledger.count(2, (name) => name);
    expect([safe, atRisk.blobs, atRisk.bytes, clock.now() - atRisk.oldestAgeMs]).toEqual([
      { blobs: 1, bytes: 1 },
      2,
      110,
      6,
    ]);
    expect(ledger.cursor('w')).toBe(7);
    await expectCounted(ledger, clock.now());
  }

  it('is taken over whole, wherever the first start is cut', async () => {
    for (let cut = 0; ; cut++) {
      const store = new DoubtfulStore();
      await store.commit(old);
      store.left = cut;
      store.fails = cut % 2 === 0 ? 'lost' : 'comes back';
      const ended = await new Ledger({ store, clock: new ManualClock() }).start().then(
        () => true,
        () => false,
      );
      await expectWhole(store);
      if (!ended) continue;
      expect(cut).toBeGreaterThan(3);
      return;
    }
  });

  it('is counted too when that version ran again in between', async () => {
    const store = new MemoryStore();
    const before = new Ledger({ store, clock: new ManualClock() });
    await before.start();
    await before.track([
      { blob: 'a', size: 3 },
      { blob: 'released', size: 3 },
    ]);
    await before.confirmBlobs('p1', 's1', ['a']);
    await store.commit([{ ns: 'ledger.blobs', key: 'released', delete: true }, ...old]);
    await expectWhole(store);
  });
});
