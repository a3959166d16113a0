import { afterAll, afterEach, describe, expect, it } from 'vitest';
import { ReplicationLedger, type ReplicationLedgerChange } from '../../../../../node/network/replication/ledger.js';
import { PUSH_BURST, PUSH_INTERVAL_MS } from '../../../../../protocol/log/push-allowance.js';
import { systemClock } from '../../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { type KeyValueStore, openStore } from '../../../../../protocol/runtime/store/store.js';
import { ManualClock } from '../../../../support/manual-clock.js';
import { MemoryStore } from '../../../../support/memory-store.js';
import { scratchFolder } from '../../../../support/processes.js';

const scratch = scratchFolder();
const open: KeyValueStore[] = [];
let count = 0;

async function openLedger(folder = `${scratch.path}/${count++}`) {
  const store = await openStore(folder);
  open.push(store);
  const ledger = new ReplicationLedger({ store, clock: systemClock, logger: silentLogger });
  await ledger.start();
  return { ledger, folder, store };
}

afterEach(async () => {
  for (const store of open.splice(0)) await store.close();
});
afterAll(() => scratch.remove());

const domains: Record<string, string> = { p1: 'Freiburg', p2: 'Freiburg', p3: 'Melbourne', repo: 'repository' };
const domainOf = (peer: string) => domains[peer];

describe('the ledger', () => {
  it('saves a stream of log confirmations at the stop, and a step back at once', async () => {
    const deps = { store: new MemoryStore(), clock: new ManualClock(), logger: silentLogger };
    const start = async () => {
      const ledger = new ReplicationLedger(deps);
      await ledger.start();
      return ledger;
    };
    const saved = async () => (await start()).logConfirmation('w', 'p1')?.position;
    const ledger = await start();
    for (let position = 1; position <= 100; position++) await ledger.confirmLog('w', 'p1', position, 's1');
    expect([ledger.safeLogPosition('w', 1, domainOf), await saved()]).toEqual([100, 1 + PUSH_BURST]);
    await ledger.confirmLog('w', 'p1', 5, 's1');
    deps.clock.advance(PUSH_INTERVAL_MS);
    expect(await saved()).toBe(5);
    for (const position of [6, 7]) await ledger.confirmLog('w', 'p1', position, 's1');
    await ledger.stop();
    expect(await saved()).toBe(7);
    await ledger.confirmLog('w', 'p1', 8, 's1');
    await ledger.lapse('p1');
    await ledger.stop();
    expect(await saved()).toBeUndefined();
  });

  it('counts a blob as safe with copies in two failure domains, even after a restart', async () => {
    const { ledger, folder, store } = await openLedger();
    await ledger.track([
      { blob: 'b1', size: 5 },
      { blob: 'b2', size: 7 },
    ]);
    await ledger.confirmBlobs('p1', 's1', ['b1', 'b2']);
    await ledger.confirmBlobs('p2', 's2', ['b1']);
    expect(ledger.count(2, domainOf)).toMatchObject({ safe: { blobs: 0 }, atRisk: { blobs: 2, bytes: 12 } });
    await ledger.confirmBlobs('repo', 'sr', ['b1']);
    expect(ledger.count(2, domainOf)).toMatchObject({ safe: { blobs: 1, bytes: 5 }, atRisk: { blobs: 1, bytes: 7 } });
    await store.close();
    open.pop();
    const again = await openLedger(folder);
    expect(again.ledger.count(2, domainOf)).toMatchObject({
      safe: { blobs: 1, bytes: 5 },
      atRisk: { blobs: 1, bytes: 7 },
    });
    expect(again.ledger.cursor('w')).toBe(0);
  });

  it('invalidates confirmations when a holder returns with a different store', async () => {
    const { ledger } = await openLedger();
    await ledger.track([{ blob: 'b1', size: 5 }]);
    await ledger.confirmBlobs('p1', 'old', ['b1']);
    await ledger.confirmLog('w', 'p1', 9, 'old');
    expect(await ledger.lapse('p1', 'old')).toBe(0);
    expect(await ledger.lapse('p1', 'new')).toBe(2);
    expect((await ledger.blob('b1'))?.confirmations).toEqual([]);
    expect(ledger.logConfirmation('w', 'p1')).toBeUndefined();
  });

  it('does not count a holder that no longer serves', async () => {
    const { ledger } = await openLedger();
    await ledger.track([{ blob: 'b1', size: 5 }]);
    await ledger.confirmBlobs('p1', 's', ['b1']);
    await ledger.confirmBlobs('p3', 's', ['b1']);
    expect(ledger.count(2, domainOf).safe.blobs).toBe(1);
    expect(ledger.count(2, (peer) => (peer === 'p3' ? undefined : domainOf(peer))).safe.blobs).toBe(0);
  });

  it('reports the log position that enough failure domains have reached as safe', async () => {
    const { ledger } = await openLedger();
    await ledger.confirmLog('w', 'p1', 10, 's');
    expect(ledger.safeLogPosition('w', 2, domainOf)).toBe(0);
    await ledger.confirmLog('w', 'p2', 12, 's');
    await ledger.confirmLog('w', 'p3', 7, 's');
    await ledger.confirmLog('w', 'repo', 9, 's');
    expect(ledger.safeLogPosition('w', 1, domainOf)).toBe(12);
    expect(ledger.safeLogPosition('w', 2, domainOf)).toBe(9);
    expect(ledger.safeLogPosition('w', 3, domainOf)).toBe(7);
  });

  it('persists its cursor together with the tracked blobs', async () => {
    const { ledger, folder, store } = await openLedger();
    await ledger.track([{ blob: 'b1', size: 5 }], { writer: 'w', position: 4 });
    await store.close();
    open.pop();
    expect((await openLedger(folder)).ledger.cursor('w')).toBe(4);
  });

  it('saves the cursor of an earlier writer at the next start, so that its entries are not scanned at every start', async () => {
    const first = await openLedger();
    await first.ledger.track([{ blob: 'b1', size: 5 }], { writer: 'w', position: 4 });
    await first.store.close();
    open.pop();
    const second = await openLedger(first.folder);
    await second.ledger.track([], { writer: 'w', position: 9 });
    await second.store.close();
    open.pop();
    expect((await openLedger(first.folder)).ledger.cursor('w')).toBe(9);
  });
});

describe('the ledger on an in-memory store', () => {
  async function openInMemory() {
    const store = new MemoryStore();
    const clock = new ManualClock();
    const ledger = new ReplicationLedger({ store, clock, logger: silentLogger });
    await ledger.start();
    const again = async () => {
      const restarted = new ReplicationLedger({ store, clock, logger: silentLogger });
      await restarted.start();
      return restarted;
    };
    return { ledger, store, again };
  }

  it('leaves its state unchanged when a write fails', async () => {
    const { ledger, store, again } = await openInMemory();
    store.failure = new Error('full');
    await expect(ledger.track([{ blob: 'b1', size: 5 }], { writer: 'w', position: 4 })).rejects.toThrow('full');
    expect(await ledger.blob('b1')).toBeUndefined();
    expect(ledger.cursor('w')).toBe(0);
    store.failure = undefined;
    await ledger.track([{ blob: 'b1', size: 5 }], { writer: 'w', position: 4 });
    store.failure = new Error('full');
    await expect(ledger.confirmBlobs('p1', 's', ['b1'])).rejects.toThrow('full');
    await expect(ledger.confirmLog('w', 'p1', 3, 's')).rejects.toThrow('full');
    expect((await ledger.blob('b1'))?.confirmations).toEqual([]);
    expect(ledger.logConfirmation('w', 'p1')).toBeUndefined();
    store.failure = undefined;
    await ledger.confirmBlobs('p1', 's', ['b1']);
    store.failure = new Error('full');
    await expect(ledger.lapse('p1', 'other')).rejects.toThrow('full');
    expect((await ledger.blob('b1'))?.confirmations).toHaveLength(1);
    expect(await (await again()).blob('b1')).toEqual(await ledger.blob('b1'));
  });

  it('retains all concurrent confirmations of one blob', async () => {
    const { ledger, again } = await openInMemory();
    await ledger.track([{ blob: 'b1', size: 5 }]);
    await Promise.all(['p1', 'p3', 'repo'].map((peer) => ledger.confirmBlobs(peer, 's', ['b1'])));
    expect(ledger.count(3, domainOf).safe.blobs).toBe(1);
    expect((await again()).count(3, domainOf).safe.blobs).toBe(1);
  });

  it('notifies listeners of changed blobs and logs, and only on actual changes', async () => {
    const { ledger } = await openInMemory();
    const changes: ReplicationLedgerChange[] = [];
    ledger.onChange((change) => changes.push(change));
    await ledger.track([
      { blob: 'b1', size: 5 },
      { blob: 'b2', size: 5 },
    ]);
    expect(await ledger.track([{ blob: 'b1', size: 5 }])).toEqual([]);
    await ledger.confirmBlobs('p1', 's', ['b2', 'unknown']);
    await ledger.confirmBlobs('p1', 's', ['unknown']);
    await ledger.confirmLog('w', 'p1', 3, 's');
    await ledger.confirmLog('w', 'p1', 3, 's');
    await ledger.lapse('p1', 's');
    await ledger.lapse('p1', undefined, 'b2');
    expect(changes).toEqual([
      { blobs: ['b1', 'b2'], log: false },
      { blobs: ['b2'], log: false },
      { blobs: [], log: true },
      { blobs: ['b2'], log: false },
    ]);
  });

  it("invalidates a holder's earlier confirmations when it confirms from a different store", async () => {
    const { ledger, again } = await openInMemory();
    await ledger.track([
      { blob: 'b1', size: 5 },
      { blob: 'b2', size: 5 },
    ]);
    await ledger.confirmBlobs('p1', 'old', ['b1', 'b2']);
    await ledger.confirmLog('w', 'p1', 9, 'old');
    await ledger.confirmForeign('acc', 'p1', { digest: 'digest', entries: 1 }, 'old');
    await ledger.confirmBlobs('p1', 'new', ['b2']);
    for (const one of [ledger, await again()]) {
      expect((await one.blob('b1'))?.confirmations).toEqual([]);
      expect((await one.blob('b2'))?.confirmations).toMatchObject([{ peer: 'p1', storeId: 'new' }]);
      expect(one.logConfirmation('w', 'p1')).toBeUndefined();
      expect(one.foreignConfirmation('acc', 'p1')).toBeUndefined();
    }
  });

  it("accepts a holder's log position even if it is lower than before", async () => {
    const { ledger } = await openInMemory();
    await ledger.confirmLog('w', 'p1', 9, 's');
    await ledger.confirmLog('w', 'p1', 4, 's');
    expect(ledger.logConfirmation('w', 'p1')?.position).toBe(4);
  });

  it('drops the confirmations of released blobs, even if one is tracked again concurrently', async () => {
    const store = new MemoryStore();
    const ledger = new ReplicationLedger({ store, clock: new ManualClock(), logger: silentLogger });
    await ledger.start();
    const [gone, needed] = [
      { blob: 'gone', size: 1 },
      { blob: 'needed', size: 1 },
    ];
    await ledger.track([gone, needed]);
    await ledger.confirmBlobs('p1', 's', ['gone', 'needed']);
    const released = ledger.release(['gone', 'needed'], async (blob) => blob === 'needed');
    const [count, fresh] = await Promise.all([released, ledger.track([gone, needed])]);
    expect([count, fresh]).toEqual([1, ['gone']]);
    const again = new ReplicationLedger({ store, clock: new ManualClock(), logger: silentLogger });
    await again.start();
    for (const one of [ledger, again]) {
      expect((await one.blob('gone'))?.confirmations).toEqual([]);
      expect((await one.blob('needed'))?.confirmations).toMatchObject([{ peer: 'p1' }]);
    }
  });

  it("invalidates all confirmations when the node's own store id changes", async () => {
    const store = new MemoryStore();
    const start = async (storeId: string) => {
      const ledger = new ReplicationLedger({ store, clock: new ManualClock(), logger: silentLogger }, { storeId });
      await ledger.start();
      return ledger;
    };
    const first = await start('one');
    await first.track([{ blob: 'b', size: 1 }]);
    await first.confirmBlobs('p1', 's', ['b']);
    expect((await (await start('one')).blob('b'))?.confirmations.length).toBe(1);
    expect((await (await start('restored')).blob('b'))?.confirmations).toEqual([]);
  });
});
