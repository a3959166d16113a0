/**
 * Measures how fast twelve processes detect that one of them crashed, left or is partitioned, and whether slow members
 * are falsely declared dead. Compares our nodes (with and without the coordinator) with Serf, a dedicated failure
 * detector.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { sleep, systemClock } from '../../protocol/runtime/clock.js';
import type { FailureDetectionCluster } from './detect/cluster.js';
import { GalaxyNodeCluster } from './detect/ours.js';
import { SerfCluster } from './detect/serf.js';
import { type BenchResultRow, BenchResults } from './rows.js';

export const FAILURE_DETECTION_CASES = ['ours-coordinator', 'ours', 'serf'];

export interface DetectionBenchOptions {
  /** Cases to run. Defaults to all. */
  only?: readonly string[] | undefined;
  runs: number;
  members: number;
  /** How long to watch for members falsely declared dead, once per case after its runs. 0 skips the check. */
  seconds: number;
  say: (line: string) => void;
  signal: AbortSignal;
}

const DETECTION_TIMEOUT_MS = 60_000;
/** Time for a restarted member to finish its connection handshakes. */
const SETTLE_MS = 3000;
/** The starved process runs for 50 ms of each 500. */
const [STARVED_RUNS_MS, STARVED_WAITS_MS] = [50, 450];
const STOPPED_MS = 2000;
const BETWEEN_STOPS_MS = 3000;

export async function benchFailureDetection(
  options: DetectionBenchOptions,
): Promise<{ rows: BenchResultRow[]; notes: string[] }> {
  const { only = FAILURE_DETECTION_CASES, members, signal } = options;
  const figures = new BenchResults();
  if (only.some((name) => name !== 'serf')) await measureOurs(only, figures, options);
  signal.throwIfAborted();
  if (!only.includes('serf')) return { rows: figures.medians(), notes: [] };
  const missing = SerfCluster.unavailable();
  if (missing !== undefined) return { rows: figures.medians(), notes: [`serf: not measured, ${missing}`] };
  const serf = new SerfCluster(signal);
  try {
    await serf.start(members);
    await measure(serf, 'serf', figures, options);
  } finally {
    await serf.stop();
  }
  return { rows: figures.medians(), notes: [] };
}

async function measureOurs(
  only: readonly string[],
  figures: BenchResults,
  options: DetectionBenchOptions,
): Promise<void> {
  const { members, signal, say } = options;
  const folder = await mkdtemp(join(tmpdir(), 'galaxy-bench-detect-'));
  const ours = new GalaxyNodeCluster(folder, signal);
  // Stopping the processes unblocks any code that waits for them, so that the cleanup runs.
  signal.addEventListener('abort', () => void ours.stop(), { once: true });
  try {
    say(`starting ${members} nodes`);
    await ours.start(members);
    if (only.includes('ours-coordinator')) await measure(ours, 'ours-coordinator', figures, options);
    if (!only.includes('ours')) return;
    await ours.endCoordinator();
    await measure(ours, 'ours', figures, options);
  } finally {
    await ours.stop();
    await rm(folder, { recursive: true, force: true });
  }
}

async function measure(
  cluster: FailureDetectionCluster,
  name: string,
  figures: BenchResults,
  options: DetectionBenchOptions,
): Promise<void> {
  const { signal, say, runs, seconds } = options;
  const { members, sightings } = cluster;
  const add = (metric: string, ms: number) => {
    figures.add({ case: name, metric, value: ms / 1000, unit: 's' });
    say(`${name}: ${metric} ${(ms / 1000).toFixed(2)} s`);
  };
  const [victim, ...others] = [...members].reverse() as [string, ...string[]];
  const leave = async () => {
    const since = systemClock.monotonic();
    await cluster.leave(victim);
    const ended = systemClock.monotonic() - since;
    const { all } = await sightings.seenBy(others, victim, ['left', 'dead'], since, DETECTION_TIMEOUT_MS);
    await cluster.revive(victim);
    return { ended, all };
  };
  for (let run = 0; run < runs; run++) {
    signal.throwIfAborted();
    let since = systemClock.monotonic();
    await cluster.crash(victim);
    const crash = await sightings.seenBy(others, victim, ['dead'], since, DETECTION_TIMEOUT_MS);
    add('crash_first', crash.first);
    add('crash_all', crash.all);
    await cluster.revive(victim);
    if (run === 0) add('leave_starting', (await leave()).all);

    await sleep(systemClock, SETTLE_MS, signal);
    const left = await leave();
    add('leave_ended', left.ended);
    add('leave_all', left.all);

    // SIGSTOP simulates a partition: connections stay open but carry no data.
    since = systemClock.monotonic();
    cluster.signal(victim, 'SIGSTOP');
    const cut = await sightings.seenBy(others, victim, ['dead'], since, DETECTION_TIMEOUT_MS);
    cluster.signal(victim, 'SIGCONT');
    add('cut_all', cut.all);
    await sightings.seenBy(others, victim, ['alive'], since, DETECTION_TIMEOUT_MS);
  }
  if (seconds === 0) return;
  say(`${name}: watching for false deaths`);
  const before = sightings.deaths.length;
  await disturb(cluster, seconds, signal);
  signal.throwIfAborted();
  const deaths = sightings.deaths.slice(before);
  for (const { by, about } of deaths) say(`${name}: ${by} declared ${about} dead`);
  figures.add({ case: name, metric: 'false_deaths', value: deaths.length, unit: '' });
  say(`${name}: ${deaths.length} false deaths in ${seconds} s`);
}

/** Throttles one member to a tenth of a CPU, and suspends each of the others in turn for two seconds. */
async function disturb(cluster: FailureDetectionCluster, seconds: number, signal: AbortSignal): Promise<void> {
  const [starved, ...others] = cluster.members as [string, ...string[]];
  const end = systemClock.monotonic() + seconds * 1000;
  const isOver = () => systemClock.monotonic() >= end || signal.aborted;
  const starving = async () => {
    while (!isOver()) {
      cluster.signal(starved, 'SIGSTOP');
      await sleep(systemClock, STARVED_WAITS_MS);
      cluster.signal(starved, 'SIGCONT');
      await sleep(systemClock, STARVED_RUNS_MS);
    }
  };
  const stopping = async () => {
    for (let turn = 0; !isOver(); turn++) {
      const stopped = others[turn % others.length] as string;
      cluster.signal(stopped, 'SIGSTOP');
      await sleep(systemClock, STOPPED_MS);
      cluster.signal(stopped, 'SIGCONT');
      await sleep(systemClock, BETWEEN_STOPS_MS);
    }
  };
  await Promise.all([starving(), stopping()]);
}
