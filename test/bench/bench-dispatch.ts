/**
 * Measures job dispatch: the time from submission to handler pickup and to the script's first output (read from a named
 * pipe), the CPU cost per job, and the jobs accepted (fsynced) per second.
 * `local` is the unmodified product: real store, log, queue and handler process. In the polling cases the dispatcher
 * sees new jobs only when a timer of 0.5 or 1 s reads the stored queue, as Galaxy's handlers poll their database.
 * `floor` is the lower bound for a job on the same machine (floor.ts). The `-sandbox` cases run both in bubblewrap.
 */

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { JOB_HANDLER_DEFAULTS, JobHandlerProcessPool } from '../../node/jobs/handler/handler-pool.js';
import { alwaysFailingJobReportClient } from '../../node/jobs/handover/outbox.js';
import type { JobSubmission } from '../../node/jobs/job.js';
import { JOB_MANAGER_DEFAULT_OPTIONS, JobManager } from '../../node/jobs/manager.js';
import { JOB_DB_NAMESPACES } from '../../node/jobs/namespaces.js';
import type { JobExecutor, JobRunCallbacks, JobRunSpec } from '../../node/jobs/run-spec.js';
import { probeBubblewrap } from '../../node/jobs/runners/bubblewrap.js';
import { getJobSearchPath } from '../../node/toolbox/requirements/job-path.js';
import type { Tool, Toolbox } from '../../node/toolbox/tool.js';
import { openBlobStore } from '../../protocol/blobs/blob-store.js';
import type { AccountLogWriteLeaseSource } from '../../protocol/log/account-log.js';
import { createLogSegmentAuthenticator } from '../../protocol/log/segment-trust.js';
import { openAccountLog } from '../../protocol/log/store-account-log.js';
import { sleep, systemClock } from '../../protocol/runtime/clock.js';
import { silentLogger } from '../../protocol/runtime/logging/logger.js';
import { systemRandom } from '../../protocol/runtime/random.js';
import { type KeyValueStore, openStore } from '../../protocol/runtime/store/store.js';
import { quoteForShell } from '../../protocol/runtime/text/shell.js';
import { NodeKey } from '../../protocol/trust/identity.js';
import { issueLease } from '../../protocol/trust/lease.js';
import { deriveEntityId } from '../../protocol/wire/ids.js';
import { NO_JOB_GUARDS } from '../fixtures/node/no-guards.js';
import { createFileSourceGuards } from '../fixtures/node/standalone-guards.js';
import { createUnstoredGate, isNeverErased } from '../support/open-guards.js';
import { createDefaultIsolation } from './default-isolation.js';
import { type MetricTimings, measureDispatchBaseline, timeStoreCommit, WARM_UP_JOBS } from './floor.js';
import { JobEventTimes, listenOnNamedPipe } from './job-event-times.js';
import { getSystemMonotonicMs, JobPickupRecorder } from './job-pickup-recorder.js';
import { type JobTimingProbe, toJobTimingProbes } from './probes.js';
import { getCpuMsIncludingSelf } from './process-tree.js';
import { type BenchResultRow, BenchResults, percentile } from './rows.js';

export interface DispatchBenchOptions {
  /** Number of runs. Each result is their median. */
  runs?: number;
  /** Number of latency samples per run. The polling cases, where a job takes up to a second, use `pollingSamples`. */
  samples?: number;
  pollingSamples?: number;
  acceptedJobs?: number;
  /** Entry script of the handler processes. Defaults to the built one. */
  handlerEntry?: string;
  /** Receives the reason why a case was skipped. */
  onSkipped?(note: string): void;
}

interface Case {
  name: string;
  pollMs: number | undefined;
  /** Whether jobs get a default node's sandbox and resource limits. */
  isIsolated?: boolean;
  samples: number;
  /**
   * Pause between submissions. Not aligned with the polling interval, so that every phase of the interval is sampled.
   */
  gapMs: number;
}

const BUILT_HANDLER = fileURLToPath(new URL('../../node/jobs/handler/handler-main.js', import.meta.url));
const ACCOUNT = '00000000000000a1';
const HISTORY = '00000000000000b1';
/** Galaxy's `job_handler_monitor_sleep`. */
const GALAXY_POLL_MS = 1000;
const PROBED_JOBS = 5;

export async function benchDispatch(options: DispatchBenchOptions = {}): Promise<BenchResultRow[]> {
  const { runs = 3, samples = 300, pollingSamples = 29, acceptedJobs = 10_000 } = options;
  const local: Case = { name: 'local', pollMs: undefined, samples, gapMs: 5 };
  const cases: Case[] = [
    local,
    { name: 'polling-500ms', pollMs: 500, samples: pollingSamples, gapMs: 137 },
    { name: 'polling-1s', pollMs: 1000, samples: pollingSamples, gapMs: 137 },
  ];
  const figures = new BenchResults();
  const note = (name: string, metric: string, unit: string, value: number) =>
    figures.add({ case: name, metric, value, unit });
  const bubblewrap = await probeBubblewrap(getJobSearchPath());
  if ('cause' in bubblewrap) options.onSkipped?.(`The sandbox cases were skipped, because ${bubblewrap.cause}.`);
  for (let run = 0; run < runs; run++) {
    for (const [metric, ms] of await measureDispatchBaseline(local)) note('floor', metric, 'ms', ms);
    for (const it of cases) {
      const measure = it.pollMs === undefined ? measurePushed : measurePolled;
      for (const [metric, ms] of await withJobs(it, options, (bench) => measure(bench, it))) {
        note(it.name, metric, 'ms', ms);
      }
      const acceptedMs = await withJobs(it, options, (bench) => measureAcceptance(bench, acceptedJobs));
      note(it.name, 'rate', '1/s', acceptedJobs / (acceptedMs / 1000));
    }
    if ('cause' in bubblewrap) continue;
    const isolated = { ...local, isIsolated: true, samples: Math.ceil(samples / 3) };
    const floor = new Map(await measureDispatchBaseline({ ...isolated, bubblewrap }));
    const ours = new Map(await withJobs(isolated, options, (bench) => measurePushed(bench, isolated)));
    for (const [metric, ms] of floor) note('floor-sandbox', metric, 'ms', ms);
    for (const [metric, ms] of ours) note('local-sandbox', metric, 'ms', ms);
    note('local-sandbox', 'p50_ratio', 'ratio', Number(ours.get('p50')) / Number(floor.get('p50')));
  }
  return figures.medians();
}

/** Times a few single jobs on an idle node, with Galaxy-style polling and with our event-driven dispatch. */
export async function probeDispatch(options: DispatchBenchOptions = {}): Promise<JobTimingProbe[]> {
  const probes: JobTimingProbe[] = [];
  for (const it of [
    { name: 'polling-1s', pollMs: GALAXY_POLL_MS },
    { name: 'local', pollMs: undefined },
  ]) {
    const times = await withJobs(it, options, async (bench) => {
      // The first job warms up, and is picked up at a poll: the pauses spread the others evenly over the interval.
      await probe(bench);
      const found = [];
      for (let job = 0; job < PROBED_JOBS; job++) {
        await sleep(systemClock, (GALAXY_POLL_MS * (job + 0.5)) / PROBED_JOBS);
        found.push(await probe(bench));
      }
      return found;
    });
    probes.push(...toJobTimingProbes(it.name, times));
  }
  return probes;
}

async function probe(bench: Bench): Promise<{ submitted: number; pickedUp: number }> {
  const submitted = systemClock.monotonic();
  const [one] = await bench.jobs.submit(ACCOUNT, [trivialJob()]);
  return { submitted, pickedUp: await bench.started.of(one?.job ?? '') };
}

interface Bench {
  jobs: JobManager;
  store: KeyValueStore;
  receipts: JobPickupRecorder;
  /** Time at which the node learned that a handler had started each job. */
  started: JobEventTimes;
  /** Time of each job's first output. */
  spoke: JobEventTimes;
  ended: JobEventTimes;
  /** Returns the CPU time used so far by this process, the handler and its children. */
  cpuMs(): number | undefined;
}

interface Times {
  job: string;
  /** Submission time, on the `getSystemMonotonicMs` clock. */
  submittedAt: number;
  started: number;
  spoke: number;
}

/** Runs and times one job. Resolves when its outcome is stored and its files are removed. */
async function runOne(bench: Bench): Promise<Times> {
  const [from, submittedAt] = [systemClock.monotonic(), getSystemMonotonicMs()];
  const [{ job = '' } = {}] = await bench.jobs.submit(ACCOUNT, [trivialJob()]);
  await bench.ended.of(job);
  await bench.jobs.idle(new AbortController().signal);
  return { job, submittedAt, started: (await bench.started.of(job)) - from, spoke: (await bench.spoke.of(job)) - from };
}

/**
 * Measures event-driven dispatch. Jobs alternate with plain store commits, each after the same pause, because an idle
 * disk responds more slowly.
 */
async function measurePushed(bench: Bench, { samples, gapMs }: Case): Promise<MetricTimings> {
  const times: (Times & { commit: number })[] = [];
  for (let count = -WARM_UP_JOBS; count < samples; count++) {
    await sleep(systemClock, gapMs);
    const commit = await timeStoreCommit(bench.store, String(count));
    await sleep(systemClock, gapMs);
    const job = await runOne(bench);
    if (count >= 0) times.push({ commit, ...job });
  }
  const receipts = await bench.receipts.of(times.map(({ job }) => job));
  const picked = times.map(({ submittedAt }, index) => (receipts[index] as number) - submittedAt);
  const at = (name: 'commit' | 'started' | 'spoke', share: number) =>
    percentile(
      times.map((one) => one[name]),
      share,
    );
  const oneByOne = async () => {
    for (let count = 0; count < samples; count++) {
      await runOne(bench);
      await sleep(systemClock, gapMs);
    }
  };
  const stream = async () => {
    const submitted = await bench.jobs.submit(ACCOUNT, Array.from({ length: samples }, trivialJob));
    for (const { job } of submitted) await bench.ended.of(job);
    await bench.jobs.idle(new AbortController().signal);
  };
  const measured: MetricTimings = [
    ['commit_p50', at('commit', 0.5)],
    ['picked_p50', percentile(picked, 0.5)],
    ['started_p50', at('started', 0.5)],
    ['p50', at('spoke', 0.5)],
    ['p99', at('spoke', 0.99)],
  ];
  for (const [metric, work] of Object.entries({ cpu: oneByOne, cpu_stream: stream })) {
    const before = bench.cpuMs();
    if (before === undefined) break;
    await work();
    measured.push([metric, ((bench.cpuMs() ?? before) - before) / samples]);
  }
  return measured;
}

/** Measures polled dispatch. Jobs do not wait for each other, which would lock them all to one phase of the timer. */
async function measurePolled(bench: Bench, { samples, gapMs }: Case): Promise<MetricTimings> {
  const waiting: Promise<number>[] = [];
  for (let count = 0; count < samples + WARM_UP_JOBS; count++) {
    const from = systemClock.monotonic();
    const [submitted] = await bench.jobs.submit(ACCOUNT, [trivialJob()]);
    waiting.push(bench.spoke.of(submitted?.job ?? '').then((at) => at - from));
    await sleep(systemClock, gapMs);
  }
  const latencies = (await Promise.all(waiting)).slice(WARM_UP_JOBS);
  return [
    ['p50', percentile(latencies, 0.5)],
    ['p99', percentile(latencies, 0.99)],
  ];
}

async function measureAcceptance(bench: Bench, count: number): Promise<number> {
  bench.jobs.stopTaking();
  const submissions = Array.from({ length: count }, trivialJob);
  const from = systemClock.monotonic();
  await bench.jobs.submit(ACCOUNT, submissions);
  return systemClock.monotonic() - from;
}

async function withJobs<T>(
  it: Pick<Case, 'pollMs' | 'isIsolated'>,
  options: DispatchBenchOptions,
  measure: (bench: Bench) => Promise<T>,
): Promise<T> {
  const folder = await mkdtemp(join(tmpdir(), 'galaxy-bench-dispatch-'));
  const clock = systemClock;
  const random = systemRandom;
  const log = silentLogger;
  const key = await NodeKey.generate();
  const token = issueLease(key, { account: ACCOUNT, epoch: 0, node: key.peerId }, clock.now());
  const leases: AccountLogWriteLeaseSource = { current: (account) => ({ account, epoch: 0, token }) };
  const storeFolder = join(folder, 'store');
  const store = await openStore(storeFolder);
  const trust = createLogSegmentAuthenticator({ signer: key, coordinator: () => undefined, origin: undefined });
  const accountLog = await openAccountLog(
    { store, clock, random, log, leases, trust, secrets: undefined, releaseGate: undefined, isErased: isNeverErased },
    { folder: storeFolder },
  );
  const blobs = await openBlobStore(
    { store, clock, random, log },
    { folder: join(folder, 'blobs'), minFreeBytes: 0, capacityBytes: null },
  );
  const receipts = new JobPickupRecorder(folder, options.handlerEntry ?? BUILT_HANDLER);
  const confinement = it.isIsolated && { probesIsolation: true, bounds: 'cgroup v2' as const };
  const pool = new JobHandlerProcessPool(
    { clock, log },
    { ...JOB_HANDLER_DEFAULTS, ...confinement, handlers: 1, slots: 32, logLevel: 'silent', entry: receipts.entry },
  );
  const polling = it.pollMs === undefined ? undefined : new PollingExecutor(pool, store, it.pollMs);
  // The sandbox hides the data folder, so the pipe is beside it.
  const pipe = `${folder}.pipe`;
  let lastId = 0;
  const jobs = new JobManager(
    {
      ...NO_JOB_GUARDS,
      releaseGate: createUnstoredGate(),
      ...createFileSourceGuards(key.peerId),
      log: accountLog,
      store,
      leases,
      blobs,
      toolbox: new TrivialToolbox(pipe),
      tables: { table: () => undefined },
      executor: polling ?? pool,
      ...(it.isIsolated && { isolation: createDefaultIsolation(folder, pipe, pool) }),
      home: alwaysFailingJobReportClient,
      bringBlob: () => Promise.reject(new Error('there is no other node')),
      clock,
      logger: log,
      ids: { next: () => (++lastId).toString(16).padStart(16, '0') },
      derivedId: deriveEntityId,
    },
    {
      ...JOB_MANAGER_DEFAULT_OPTIONS,
      dataFolder: folder,
      peerId: key.peerId,
      queueMax: 1_000_000,
      memoryMbPerJob: 512,
      fetchBytesMax: 2 ** 30,
    },
  );
  const [started, spoke, ended] = [
    new JobEventTimes('started'),
    new JobEventTimes('produced output'),
    new JobEventTimes('ended'),
  ];
  const stopListening = listenOnNamedPipe(pipe, (job) => spoke.note(job));
  jobs.onChange(({ job, state }) => {
    if (state === 'running') started.note(job);
    else if (state === 'ok') ended.note(job);
  });
  const cpuMs = () => getCpuMsIncludingSelf(pool.pids());
  try {
    await pool.start();
    await jobs.start();
    polling?.start();
    return await measure({ jobs, store, receipts, started, spoke, ended, cpuMs });
  } finally {
    await polling?.stop();
    await jobs.stop();
    await pool.stop();
    stopListening();
    await blobs.stop?.();
    await accountLog.stop?.();
    await store.close();
    for (const path of [folder, pipe]) await rm(path, { recursive: true, force: true });
  }
}

/** Simulates polling: the dispatcher sees free slots only right after a timer has read the queue from the store. */
class PollingExecutor implements JobExecutor {
  private readonly listeners = new Set<() => void>();
  private open = false;
  private stopTimer: () => void = () => {};
  private reading: Promise<void> | undefined;

  constructor(
    private readonly inner: JobHandlerProcessPool,
    private readonly store: KeyValueStore,
    private readonly pollMs: number,
  ) {}

  start(): void {
    this.stopTimer = systemClock.every(this.pollMs, () => {
      this.reading ??= this.poll().finally(() => {
        this.reading = undefined;
      });
    });
  }

  async stop(): Promise<void> {
    this.stopTimer();
    await this.reading;
  }

  slots(): number {
    return this.inner.slots();
  }

  free(): number {
    return this.open ? this.inner.free() : 0;
  }

  run(spec: JobRunSpec, events: JobRunCallbacks): boolean {
    return this.inner.run(spec, events);
  }

  cancel(job: string, attempt: number): void {
    this.inner.cancel(job, attempt);
  }

  onFree(listener: () => void): () => void {
    this.listeners.add(listener);
    return () => this.listeners.delete(listener);
  }

  private async poll(): Promise<void> {
    // Every row is read at every poll, as Galaxy does: a job that found no free slot gets its turn at the next.
    let rows = 0;
    for await (const _ of this.store.iterate(JOB_DB_NAMESPACES.queue)) rows++;
    if (rows === 0) return;
    this.open = true;
    for (const listener of this.listeners) listener();
    this.open = false;
  }
}

class TrivialToolbox implements Pick<Toolbox, 'tool' | 'outputPlan' | 'prepare'> {
  constructor(private readonly pipe: string) {}

  tool(id: string): Tool | undefined {
    return { id, version: '1', file: fileURLToPath(import.meta.url) } as Tool;
  }

  outputPlan() {
    return { outputs: [], collections: [] };
  }

  prepare(...[, , , { workFolder }]: Parameters<Toolbox['prepare']>) {
    const [job] = basename(dirname(workFolder)).split('-');
    return { script: `echo ${job} >${quoteForShell(this.pipe)}`, configFiles: [], environment: {}, failureRules: [] };
  }
}

function trivialJob(): JobSubmission {
  const output = { name: 'out', label: 'nothing', extension: 'txt', hidden: false };
  return { tool: 'nothing', toolVersion: '1', history: HISTORY, state: {}, inputs: {}, outputs: [output] };
}
