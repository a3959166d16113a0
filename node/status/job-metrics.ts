/**
 * Metrics of the job queue, runners and handlers. They only observe events, so they cost nothing while disabled. A
 * scrape visits each unfinished job once, and `jobs.queueMax` limits their number.
 */

import { type JobOutcome, jobOutcomeState } from '../../protocol/account/kinds/job.js';
import type { AccountLog } from '../../protocol/log/account-log.js';
import type { Metrics } from '../../protocol/ops/monitor/metrics.js';
import { countByLabel, toMetricSamples } from '../../protocol/ops/monitor/samples.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { ANY_BATCH_SYSTEM } from '../jobs/batch-systems.js';
import type { JobTracker } from '../jobs/dispatch/tracker.js';
import type { JobPhase, TrackedJob } from '../jobs/queue/tracked.js';
import type { JobExecutor } from '../jobs/run-spec.js';

export interface JobMetricSources {
  keeper: Pick<JobTracker, 'get' | 'all' | 'onChange' | 'countSlotless'>;
  executor: Pick<JobExecutor, 'slots' | 'figures'>;
  log: Pick<AccountLog, 'onApplied'>;
  isLocked(): boolean;
  queueMax(): number;
  clock: Pick<Clock, 'monotonic'>;
}

const PHASES: readonly JobPhase[] = ['waiting', 'paused', 'queued', 'starting', 'running', 'ending', 'elsewhere'];
const KINDS = ['tool', 'upload', 'transfer'] as const;
const RUNNERS = ['local', 'batch', 'upload', 'transfer', 'lent'] as const;
const BUCKETS = [0.1, 1, 5, 15, 60, 300, 900, 3600, 4 * 3600, 24 * 3600];

const kindOf = ({ note, transfer }: TrackedJob) =>
  transfer ? 'transfer' : note.fetch === undefined ? 'tool' : 'upload';
const runnerOf = ({ note, lane }: TrackedJob) => (note.loan === undefined ? (lane ?? '') : 'lent');
/** Whether a job is waiting to run. This includes `starting`, the phase of a job that is pending in a cluster. */
const isQueued = ({ phase }: TrackedJob) => phase === 'queued' || phase === 'starting';
const isActive = ({ phase }: TrackedJob) => phase === 'starting' || phase === 'running' || phase === 'ending';

/**
 * Registers the job metrics. Call this before the job service starts, so that recovered jobs are observed entering the
 * queue.
 */
export function registerJobMetrics(metrics: Metrics, sources: JobMetricSources): void {
  const { keeper, executor } = sources;
  const all = metrics.once(() => [...keeper.all()]);
  metrics.gauges('galaxy_jobs', `Unfinished jobs. The state is one of ${PHASES.join(', ')}.`, ['state'], () =>
    countByLabel(PHASES, all(), ({ phase }) => phase),
  );
  metrics.gauge(
    'galaxy_jobs_limit',
    'Maximum number of unfinished jobs before new ones are rejected (jobs.queueMax).',
    sources.queueMax,
  );
  metrics.gauge(
    'galaxy_jobs_locked',
    '1 while an administrator has turned on the job lock, which prevents jobs from starting.',
    () => Number(sources.isLocked()),
  );
  registerWaitMetrics(metrics, sources, all);
  registerOutcomeMetrics(metrics, sources);

  metrics.gauges(
    'galaxy_job_runs',
    `Active jobs by runner: local, batch (${ANY_BATCH_SYSTEM}), upload, transfer (downloads), or lent (jobs of other nodes).`,
    ['runner'],
    () => countByLabel(RUNNERS, all().filter(isActive), runnerOf),
  );
  const transfers = metrics.once(() => keeper.countSlotless().transfers);
  metrics.gauges(
    'galaxy_transfers',
    'Downloads by URL and from file sources. The state is running or queued.',
    ['state'],
    () => toMetricSamples({ running: transfers().running, queued: transfers().queued }),
  );
  metrics.gauge(
    'galaxy_transfers_limit',
    'Maximum number of downloads that run at a time (jobs.transfers).',
    () => transfers().limit,
  );
  const pool = metrics.once(() => executor.figures?.());
  metrics.gauge('galaxy_job_slots', 'Job slots on this machine (jobs.slots).', () => executor.slots());
  metrics.gauge('galaxy_job_slots_used', 'Job slots in use. A job uses one slot per core.', () => pool()?.slotsTaken);
  metrics.gauges(
    'galaxy_job_handlers',
    'Job handler processes. The state is starting, serving or late.',
    ['state'],
    () => toMetricSamples(pool()?.handlers),
  );
  metrics.total(
    'galaxy_job_handler_restarts_total',
    'Job handler processes that exited and were replaced.',
    () => pool()?.replaced,
  );
}

function registerWaitMetrics(
  metrics: Metrics,
  { keeper, clock }: JobMetricSources,
  all: () => readonly TrackedJob[],
): void {
  const queuedSince = new WeakMap<TrackedJob, number>();
  const waits = metrics.histogram(
    'galaxy_job_wait_seconds',
    'Time from entering the queue to the start of the run. The kind is tool, upload or transfer.',
    ['kind'],
    BUCKETS,
  );
  for (const kind of KINDS) waits.zero({ kind });
  keeper.onChange(({ job }) => {
    const item = keeper.get(job);
    if (item === undefined) return;
    const since = queuedSince.get(item);
    if (isQueued(item)) {
      if (since === undefined) queuedSince.set(item, clock.monotonic());
    } else if (since !== undefined) {
      queuedSince.delete(item);
      if (item.phase === 'running') waits.observe({ kind: kindOf(item) }, (clock.monotonic() - since) / 1000);
    }
  });
  metrics.gauge(
    'galaxy_job_oldest_wait_seconds',
    'How long the oldest queued job other than a download has waited. Resets when the node restarts.',
    () => {
      const now = clock.monotonic();
      const jobs = all().filter(({ transfer }) => !transfer);
      return (now - jobs.reduce((oldest, item) => Math.min(oldest, queuedSince.get(item) ?? now), now)) / 1000;
    },
  );
}

function registerOutcomeMetrics(metrics: Metrics, { keeper, log }: JobMetricSources): void {
  const ended = metrics.counter(
    'galaxy_jobs_ended_total',
    `Finished jobs of accounts whose home is this node. The outcome is one of ${jobOutcomeState.options.join(', ')}.`,
    ['kind', 'outcome'],
  );
  const runs = metrics.histogram('galaxy_job_run_seconds', 'Run time of finished jobs.', ['kind'], BUCKETS);
  // Initialise each series to 0, because Prometheus misses the first event of a series that starts at 1.
  for (const kind of KINDS) {
    runs.zero({ kind });
    for (const outcome of jobOutcomeState.options) ended.inc({ kind, outcome }, 0);
  }
  log.onApplied(({ entries, own }) => {
    if (!own) return;
    for (const { type, payload } of entries) {
      if (type !== 'job.outcome') continue;
      // The cast is safe: the account log has validated each entry against its type's schema.
      const { id, state, startedAt, endedAt } = payload as Pick<JobOutcome, 'id' | 'state' | 'startedAt' | 'endedAt'>;
      const item = keeper.get(id);
      // Skip jobs that this node never tracked, such as those of an imported history.
      if (item === undefined) continue;
      ended.inc({ kind: kindOf(item), outcome: state });
      if (startedAt !== null) runs.observe({ kind: kindOf(item) }, Math.max(0, endedAt - startedAt) / 1000);
    }
  });
}
