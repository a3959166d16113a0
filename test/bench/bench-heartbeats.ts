/**
 * Measures what heartbeats cost a resting node, and how old they get without the coordinator. A network of this build and
 * one of the last release without heartbeats run at the same time, so that other load on the machine affects both alike.
 */
import { setMaxListeners } from 'node:events';
import type { NodeStatusReport } from '../../node/status/node-status.js';
import { getHeartbeatIntervalMs } from '../../protocol/membership/heartbeats.js';
import { sleep, systemClock } from '../../protocol/runtime/clock.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { ensureReleaseBundled } from './bundled-release.js';
import { startTrafficCounter } from './members/traffic.js';
import { LargeNetwork } from './network/large-network.js';
import { startCpuCounter } from './process-tree.js';
import { type BenchResultRow, BenchResults, percentile } from './rows.js';

export interface HeartbeatBenchOptions {
  runs: number;
  members: number;
  /** The length of each measurement. */
  seconds: number;
  say: (line: string) => void;
  signal: AbortSignal;
}

const RELEASE = '0.6.0';
const CURRENT = 'this version';
/** Time for the handshakes after the last join, and for the first redials after the coordinator's end. */
const SETTLE_MS = 30_000;
const SAMPLE_EVERY_MS = 2000;
const COST_UNITS = { cpu: 'ms/s', sent: 'B/s', packets: '1/s', disk: 'B/s' };
type CostMetric = keyof typeof COST_UNITS;

export async function benchHeartbeats(options: HeartbeatBenchOptions): Promise<BenchResultRow[]> {
  const { signal } = options;
  setMaxListeners(0, signal);
  const figures = new BenchResults();
  const packageFolder = ensureReleaseBundled(RELEASE);
  for (let run = 0; run < options.runs; run++) {
    await LargeNetwork.run(signal, (current) =>
      LargeNetwork.run(signal, (release) => measure(current, release, figures, options), packageFolder),
    );
  }
  return figures.medians();
}

async function measure(
  current: LargeNetwork,
  release: LargeNetwork,
  figures: BenchResults,
  options: HeartbeatBenchOptions,
): Promise<void> {
  const { members, seconds, say, signal } = options;
  const compareCosts = async (state: string) => {
    await sleep(systemClock, SETTLE_MS, signal);
    say(`measuring the cost ${state}`);
    const [readOurs, readTheirs] = [startCostCounter(current), startCostCounter(release)];
    await sleep(systemClock, seconds * 1000, signal);
    const [ours, theirs] = [readOurs(), readTheirs()];
    for (const [metric, unit] of Object.entries(COST_UNITS) as [CostMetric, string][]) {
      figures.add({ case: `${RELEASE}, ${state}`, metric, value: theirs[metric], unit });
      figures.add({ case: `${CURRENT}, ${state}`, metric, value: ours[metric], unit });
      if (theirs[metric] > 0)
        figures.add({ case: `ratio, ${state}`, metric, value: ours[metric] / theirs[metric], unit });
    }
  };
  say(`starting ${members} nodes of each version`);
  // The networks grow in step, because a node uses more CPU time soon after its start.
  for (let count = 1; count <= members; count++) {
    const joins = [current.growTo(count), release.growTo(count)];
    // Let both settle first, so that after a failure no node is still starting during the cleanup.
    await Promise.allSettled(joins);
    await Promise.all(joins);
  }
  await Promise.all([current.untilServing(), release.untilServing()]);
  await compareCosts('with the coordinator');
  await Promise.all([current, release].map(({ demo }) => demo.coordinator?.killGroup()));
  await compareCosts('without it');

  // Ages are sampled afterwards, because a status request costs more than a resting node does.
  say('sampling the ages of heartbeats');
  const { agesMs, boundMs } = await sampleAges(current, seconds * 1000);
  const add = (metric: string, value: number, unit: string) =>
    figures.add({ case: `${CURRENT}, without it`, metric, value, unit });
  add('age_median', percentile(agesMs, 0.5) / 1000, 's');
  add('age_max', percentile(agesMs, 1) / 1000, 's');
  add('age_bound', boundMs / getHeartbeatIntervalMs(members), 'intervals');
}

/** Returns a function that gives the median node's cost per second since this call. */
function startCostCounter({ demo }: LargeNetwork): () => Record<CostMetric, number> {
  const pids = [...demo.nodes.values()].map(({ program }) => program.child.pid as number);
  const readTraffic = startTrafficCounter(pids);
  const cpuCounters = pids.map((pid) => startCpuCounter([pid]));
  const since = systemClock.monotonic();
  return () => {
    const traffic = readTraffic();
    const cpuMs = cpuCounters.map((read) => read());
    const seconds = (systemClock.monotonic() - since) / 1000;
    const rate = (values: number[]) => percentile(values, 0.5) / seconds;
    return {
      cpu: rate(cpuMs),
      sent: rate(traffic.map(({ sentBytes }) => sentBytes)),
      packets: rate(traffic.map(({ sentPackets }) => sentPackets)),
      disk: rate(traffic.map(({ diskBytes }) => diskBytes)),
    };
  };
}

/**
 * Reads every node's peer list repeatedly. `boundMs` is the greatest age that a heartbeat can have reached between two
 * readings.
 * @throws If a node lacks the heartbeat of another
 */
async function sampleAges(network: LargeNetwork, ms: number): Promise<{ agesMs: number[]; boundMs: number }> {
  const agesMs: number[] = [];
  let boundMs = 0;
  const end = systemClock.monotonic() + ms;
  const watch = async (id: string) => {
    let last: { askedAt: number; oldestMs: number } | undefined;
    while (systemClock.monotonic() < end) {
      const askedAt = systemClock.monotonic();
      const { peers } = (await sendControlCommand(network.demo.folderOf(id), 'status', {})) as NodeStatusReport;
      const ages = peers.flatMap(({ heartbeat }) => heartbeat?.ageMs ?? []);
      if (ages.length < network.ids.length - 1) throw new Error(`${id} has only ${ages.length} heartbeats`);
      agesMs.push(...ages);
      if (last !== undefined) boundMs = Math.max(boundMs, last.oldestMs + systemClock.monotonic() - last.askedAt);
      last = { askedAt, oldestMs: Math.max(...ages) };
      boundMs = Math.max(boundMs, last.oldestMs);
      await sleep(systemClock, SAMPLE_EVERY_MS, network.signal);
    }
  };
  await Promise.all(network.ids.map(watch));
  return { agesMs, boundMs };
}
