/**
 * Loads one account from a store, in a process that does nothing else, and prints an `AccountLoadCost` as JSON.
 * It needs `--expose-gc`. Arguments: the store's folder, the account, and `open` or `rebuild`.
 */
import { GCProfiler } from 'node:v8';
import { disableV8Pretenuring, setV8HeapGrowth } from '../../../bin/cli/garbage.js';
import { ACCOUNT_LOG_DB_NAMESPACES } from '../../../protocol/log/namespaces.js';
import { ACCOUNT_LOG_REDUCER_VERSION } from '../../../protocol/log/reduce.js';
import { type AccountLogSummaryRow, createJsonPutOp } from '../../../protocol/log/rows.js';
import { openAccountLog } from '../../../protocol/log/store-account-log.js';
import type { AccountLogSegmentAuthenticator } from '../../../protocol/log/trust.js';
import { systemClock as clock, sleep } from '../../../protocol/runtime/clock.js';
import { openEventLoopCpuTimeProbe } from '../../../protocol/runtime/event-loop.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { systemRandom } from '../../../protocol/runtime/random.js';
import { openStore, parseStoredJson } from '../../../protocol/runtime/store/store.js';

export interface AccountLoadCost {
  /** The most that the heap held, garbage included. */
  peakHeapMb: number;
  /** The most that remained after a major collection. One is forced at the end. */
  liveHeapMb: number;
  /** The longest time between two ticks of a timer: as CPU time of the main thread, and by the clock. */
  blockCpuMs: number;
  blockMs: number;
  cpuSeconds: number;
  seconds: number;
  datasets: number | undefined;
}

const TICK_MS = 1;

// Collect garbage as the programs do.
disableV8Pretenuring();
setV8HeapGrowth();

const [folder = '', account = '', mode] = process.argv.slice(2);
const store = await openStore(folder, { clock });
if (mode === 'rebuild') {
  const ns = ACCOUNT_LOG_DB_NAMESPACES.account;
  const row = parseStoredJson<AccountLogSummaryRow>(await store.get(ns, account));
  await store.commit([createJsonPutOp(ns, account, { ...row, reducer: ACCOUNT_LOG_REDUCER_VERSION - 1 })]);
}
const log = await openAccountLog(
  {
    ...{
      store,
      clock,
      random: systemRandom,
      log: silentLogger,
      secrets: undefined,
      releaseGate: undefined,
      isErased: () => false,
    },
    leases: { current: () => undefined },
    // Loading an account neither signs nor verifies a signature.
    trust: {} as AccountLogSegmentAuthenticator,
  },
  { folder },
);

const probe = openEventLoopCpuTimeProbe(() => {});
const readTimes = () => ({ cpuMs: probe.cpuMs(), ms: clock.monotonic() });
const start = readTimes();
const longest = { cpuMs: 0, ms: 0 };
let last = start;
const stopTicks = clock.every(TICK_MS, () => {
  const now = readTimes();
  longest.cpuMs = Math.max(longest.cpuMs, now.cpuMs - last.cpuMs);
  longest.ms = Math.max(longest.ms, now.ms - last.ms);
  last = now;
});
const collections = new GCProfiler();
collections.start();
const view = await log.view(account);
await sleep(clock, 2 * TICK_MS);
stopTicks();
globalThis.gc?.();
const { statistics } = collections.stop();
const majors = statistics.filter(({ gcType }) => gcType === 'MarkSweepCompact');
const getHighestMb = (heaps: { heapStatistics: { usedHeapSize: number } }[]) =>
  heaps.reduce((highest, { heapStatistics }) => Math.max(highest, heapStatistics.usedHeapSize), 0) / 1e6;
const cost: AccountLoadCost = {
  peakHeapMb: getHighestMb(statistics.map(({ beforeGC }) => beforeGC)),
  liveHeapMb: getHighestMb(majors.map(({ afterGC }) => afterGC)),
  blockCpuMs: longest.cpuMs,
  blockMs: longest.ms,
  cpuSeconds: (last.cpuMs - start.cpuMs) / 1000,
  seconds: (last.ms - start.ms) / 1000,
  datasets: (await log.census.of(view.account)).tally?.datasets,
};
probe.close();
await log.stop?.();
await store.close();
process.stdout.write(JSON.stringify(cost));
