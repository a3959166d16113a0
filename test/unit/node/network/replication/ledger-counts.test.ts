import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { getConfirmedFailureDomains, ReplicationLedger } from '../../../../../node/network/replication/ledger.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import type { KeyValueWriteOp } from '../../../../../protocol/runtime/store/store.js';
import { ManualClock } from '../../../../support/manual-clock.js';
import { MemoryStore } from '../../../../support/memory-store.js';

/** A store whose failed write is either lost, or appears at the next write as if the store had been reopened. */
class FlakyStore extends MemoryStore {
  fails: 'lost' | 'comes back' | undefined;
  /** Number of writes that succeed before the failure. */
  left = 0;
  private hidden: KeyValueWriteOp[] = [];

  override async commit(ops: readonly KeyValueWriteOp[]): Promise<void> {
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

const anyAction = fc.oneof(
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
type Action = typeof anyAction extends fc.Arbitrary<infer T> ? T : never;

/** Failure domain lookups. p1 and p2 share an institution, and each lookup but the first excludes one holder. */
const views = [undefined, ...PEERS].map((absent) => (name: string) => {
  if (name === absent) return undefined;
  return name === 'p2' ? 'p1' : name;
});

type Copies = Map<string, { size: number; since: number; peers: Set<string> }>;

async function copiesIn(ledger: ReplicationLedger): Promise<Copies> {
  const copies: Copies = new Map();
  for await (const [id, { size, since, confirmations }] of ledger.tracked())
    copies.set(id, { size, since, peers: new Set(confirmations.map((one) => one.peer)) });
  return copies;
}

/** Asserts that the ledger's counts and under-replicated sets match a full scan of its blobs. */
async function expectCounted(ledger: ReplicationLedger, now: number): Promise<void> {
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

/** Applies an action to the simple reference model of the ledger. */
function applyToModel(copies: Copies, stores: Map<string, string>, one: Action, now: number): void {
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
  it('has the same counts as a full scan after any sequence of operations and failures', async () => {
    await fc.assert(
      fc.property(fc.array(anyAction, { minLength: 1, maxLength: 25 }), async (actions) => {
        const store = new FlakyStore();
        const clock = new ManualClock();
        let ledger = new ReplicationLedger({ store, clock, logger: silentLogger });
        await ledger.start();
        let expected: Copies = new Map();
        const stores = new Map<string, string>();
        for (const one of actions) {
          clock.advance(10);
          const perform = async () => {
            if (one.do === 'track') await ledger.track(one.blobs.map((id) => ({ blob: id, size: one.size })));
            else if (one.do === 'confirm') await ledger.confirmBlobs(one.peer, one.storeId, one.blobs);
            else if (one.do === 'lapse') await ledger.lapse(one.peer, one.storeId);
            else if (one.do === 'lose') await ledger.lapse(one.peer, undefined, one.blob);
            else if (one.do === 'release') await ledger.release(one.blobs, async () => false);
            else if (one.do === 'fail') Object.assign(store, one);
            else {
              ledger = new ReplicationLedger({ store, clock, logger: silentLogger });
              await ledger.start();
            }
          };
          try {
            await perform();
            applyToModel(expected, stores, one, clock.now());
          } catch {
            // The failed action may be partly persisted; a retry on a working disk must complete it.
            await ledger.track([{ blob: 'a', size: 1 }]);
            await perform();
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

describe('ledger rows from an earlier version', () => {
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

  async function expectMigrated(store: MemoryStore): Promise<void> {
    const clock = new ManualClock();
    const ledger = new ReplicationLedger({ store, clock, logger: silentLogger });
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

  it('are migrated completely, wherever the first start is interrupted', async () => {
    for (let cut = 0; ; cut++) {
      const store = new FlakyStore();
      await store.commit(old);
      store.left = cut;
      store.fails = cut % 2 === 0 ? 'lost' : 'comes back';
      const ended = await new ReplicationLedger({ store, clock: new ManualClock(), logger: silentLogger }).start().then(
        () => true,
        () => false,
      );
      await expectMigrated(store);
      if (!ended) continue;
      expect(cut).toBeGreaterThan(3);
      return;
    }
  });

  it('are also counted if that version ran again after the migration', async () => {
    const store = new MemoryStore();
    const before = new ReplicationLedger({ store, clock: new ManualClock(), logger: silentLogger });
    await before.start();
    await before.track([
      { blob: 'a', size: 3 },
      { blob: 'released', size: 3 },
    ]);
    await before.confirmBlobs('p1', 's1', ['a']);
    await store.commit([{ ns: 'ledger.blobs', key: 'released', delete: true }, ...old]);
    await expectMigrated(store);
  });
});
