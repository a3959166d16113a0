/**
 * Child process of `bench -- ledger`. `fill FOLDER COUNT` creates a store with COUNT blobs, each confirmed by the
 * repository and one of 50 nodes. `measure FOLDER COUNT` starts the ledger and replicator on it and prints the
 * measurements.
 */
import { BlobReplicator } from '../../node/network/replication/blob-replicator.js';
import {
  createServingFailureDomainLookup,
  type ReplicaHolder,
  type ReplicaHolderList,
} from '../../node/network/replication/holders.js';
import { ReplicationLedger } from '../../node/network/replication/ledger.js';
import { systemClock, yieldToEventLoop } from '../../protocol/runtime/clock.js';
import { silentLogger } from '../../protocol/runtime/logging/logger.js';
import { systemRandom } from '../../protocol/runtime/random.js';
import { openStore } from '../../protocol/runtime/store/store.js';
import { openBlobGuards } from '../support/placement-guards.js';
import type { LedgerMeasurements } from './bench-ledger.js';

const NODES = 50;
const REPORTS = 1000;
const CONNECTS = 50;
const TRACKED_AT_ONCE = 10_000;

const [command, folder = '', count = '0'] = process.argv.slice(2);
const store = await openStore(folder);
const clock = systemClock;
const ledger = new ReplicationLedger({ store, clock, logger: silentLogger });

if (command === 'fill') {
  await ledger.start();
  for (let from = 0; from < Number(count); from += TRACKED_AT_ONCE) {
    const length = Math.min(TRACKED_AT_ONCE, Number(count) - from);
    // These ids have the length of real blob ids.
    const ids = Array.from({ length }, (_, at) => `b${String(from + at).padStart(58, '0')}`);
    await ledger.track(ids.map((blob) => ({ blob, size: 1000 })));
    await ledger.confirmBlobs('repository', 'store', ids);
    const first = (from / TRACKED_AT_ONCE) * 10;
    const perNode = Math.ceil(length / 10);
    for (let part = 0; part * perNode < length; part++) {
      const some = ids.slice(part * perNode, (part + 1) * perNode);
      await ledger.confirmBlobs(`node ${(first + part) % NODES}`, 'store', some);
    }
  }
} else process.stdout.write(JSON.stringify(await measure()));
await store.close();

async function measure(): Promise<LedgerMeasurements> {
  const before = heap();
  const started = clock.monotonic();
  await ledger.start();
  const start = clock.monotonic() - started;
  const all: ReplicaHolder[] = ['repository', ...Array.from({ length: NODES }, (_, at) => `node ${at}`)].map(
    (peer) => ({
      peer,
      domain: peer,
      kind: peer === 'repository' ? 'repository' : 'node',
      capacityBytes: 1e12,
      freeBytes: 1e12,
      serving: true,
      connected: true,
    }),
  );
  let notify = () => {};
  const holders: ReplicaHolderList = {
    list: () => all,
    onChange: (listener) => {
      notify = listener;
      return () => {};
    },
  };
  const never = () => Promise.reject(new Error('no transfer is expected'));
  const replicator = new BlobReplicator(
    {
      ...(await openBlobGuards()),
      blobs: { has: () => true },
      ledger,
      lane: { send: never, have: never, fetch: never },
      holders,
      clock,
      random: systemRandom,
      logger: silentLogger,
    },
    { copies: 2, maySendTo: null, pushDeadlineMs: 60_000, paused: false },
  );
  await replicator.start();
  await settle();
  const report = await measureCpu(REPORTS, async () => {
    const { safe } = ledger.count(2, createServingFailureDomainLookup(holders));
    if (safe.blobs !== Number(count)) throw new Error(`${safe.blobs} of ${count} blobs are safe`);
  });
  const connect = await measureCpu(CONNECTS, async (turn) => {
    all.push({ ...(all[1] as ReplicaHolder), peer: `new ${turn}`, domain: `new ${turn}` });
    notify();
    await settle();
  });
  const memory = (heap() - before) / 1e6;
  await replicator.stop();
  return { report, connect, memory, start };
}

/** Returns the mean CPU time of one call of `work`, in µs. */
async function measureCpu(times: number, work: (turn: number) => Promise<void>): Promise<number> {
  const started = process.cpuUsage();
  for (let turn = 0; turn < times; turn++) await work(turn);
  const { user, system } = process.cpuUsage(started);
  return (user + system) / times;
}

/** Yields to the event loop until the replicator has processed its pending work. */
async function settle(): Promise<void> {
  for (let turn = 0; turn < 20; turn++) await yieldToEventLoop();
}

function heap(): number {
  globalThis.gc?.();
  return process.memoryUsage().heapUsed;
}
