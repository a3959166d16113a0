/**
 * The queue, the runners and the handlers. Everything here listens from outside, so jobs pay nothing while metrics are off.
 * A scrape looks once at each job without an end, and `jobs.queueMax` bounds those.
 */
import { type JobOutcome, jobOutcomeState } from '../../protocol/account/kinds/job.js';
import type { AccountLog } from '../../protocol/log/account-log.js';
import type { Metrics } from '../../protocol/ops/monitor/metrics.js';
import { countBy, samplesOf } from '../../protocol/ops/monitor/samples.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { Keeper } from '../jobs/dispatch/tracker.js';
import type { Executor } from '../jobs/run-spec.js';
import type { Phase, TrackedJob } from '../jobs/tracked.js';

export interface JobSources {
  keeper: Pick<Keeper, 'get' | 'all' | 'onChange'>;
  executor: Pick<Executor, 'slots' | 'figures'>;
  log: Pick<AccountLog, 'onApplied'>;
  isLocked(): boolean;
  queueMax(): number;
  clock: Pick<Clock, 'monotonic'>;
}

const PHASES: readonly Phase[] = ['waiting', 'paused', 'queued', 'starting', 'running', 'ending', 'elsewhere'];
const KINDS = ['tool', 'upload'] as const;
const RUNNERS = ['local', 'batch', 'upload', 'lent'] as const;
const BUCKETS = [0.1, 1, 5, 15, 60, 300, 900, 3600, 4 * 3600, 24 * 3600];

const kindOf = ({ note }: TrackedJob) => (note.fetch === undefined ? 'tool' : 'upload');
const runnerOf = ({ note, lane }: TrackedJob) => (note.loan === undefined ? (lane ?? '') : 'lent');
/** A job that waits in Slurm's queue is `starting` here. */
const isInLine = ({ phase }: TrackedJob) => phase === 'queued' || phase === 'starting';
const isRun = ({ phase }: TrackedJob) => phase === 'starting' || phase === 'running' || phase === 'ending';

/** Call it before the jobs start, so that those of an earlier start are seen as they return to the queue. */
export function declareJobs(metrics: Metrics, sources: JobSources): void {
  const { keeper, executor } = sources;
  const all = metrics.once(() => [...keeper.all()]);
  metrics.gauges('galaxy_jobs', `Jobs without an end. The state is one of ${PHASES.join(', ')}.`, ['state'], () =>
    countBy(PHASES, all(), ({ phase }) => phase),
  );
  metrics.gauge(
    'galaxy_jobs_limit',
    'Jobs without an end at which new ones are refused (jobs.queueMax).',
    sources.queueMax,
  );
  metrics.gauge('galaxy_jobs_locked', '1 while an administrator keeps jobs from starting.', () =>
    Number(sources.isLocked()),
  );
  declareWaits(metrics, sources, all);
  declareEnds(metrics, sources);

  metrics.gauges(
    'galaxy_job_runs',
    'Jobs that a runner has: local, batch (Slurm), upload, or lent for jobs of other nodes.',
    ['runner'],
    () => countBy(RUNNERS, all().filter(isRun), runnerOf),
  );
  const pool = metrics.once(() => executor.figures?.());
  metrics.gauge('galaxy_job_slots', 'Slots of this machine (jobs.slots).', () => executor.slots());
  metrics.gauge(
    'galaxy_job_slots_used',
    'Slots that are taken. A job takes one for each of its cores.',
    () => pool()?.slotsTaken,
  );
  metrics.gauges('galaxy_job_handlers', 'Handler processes. The state is starting, serving or late.', ['state'], () =>
    samplesOf(pool()?.handlers),
  );
  metrics.total(
    'galaxy_job_handler_restarts_total',
    'Handler processes that ended and were replaced.',
    () => pool()?.replaced,
  );
}

function declareWaits(metrics: Metrics, { keeper, clock }: JobSources, all: () => readonly TrackedJob[]): void {
  const inLineSince = new WeakMap<TrackedJob, number>();
  const waits = metrics.histogram(
    'galaxy_job_wait_seconds',
    'Time from entering the queue to the start of the run. The kind is tool or upload.',
    ['kind'],
    BUCKETS,
  );
  for (const kind of KINDS) waits.zero({ kind });
  keeper.onChange(({ job }) => {
    const item = keeper.get(job);
    if (item === undefined) return;
    const since = inLineSince.get(item);
    if (isInLine(item)) {
      if (since === undefined) inLineSince.set(item, clock.monotonic());
    } else if (since !== undefined) {
      inLineSince.delete(item);
      if (item.phase === 'running') waits.observe({ kind: kindOf(item) }, (clock.monotonic() - since) / 1000);
    }
  });
  metrics.gauge(
    'galaxy_job_oldest_wait_seconds',
    'How long the oldest job in the queue has waited. It begins anew when the node restarts.',
    () => {
      const now = clock.monotonic();
      return (now - all().reduce((oldest, item) => Math.min(oldest, inLineSince.get(item) ?? now), now)) / 1000;
    },
  );
}

function declareEnds(metrics: Metrics, { keeper, log }: JobSources): void {
  const ended = metrics.counter(
    'galaxy_jobs_ended_total',
    `Jobs of accounts at home here that have ended. The outcome is one of ${jobOutcomeState.options.join(', ')}.`,
    ['kind', 'outcome'],
  );
  const runs = metrics.histogram('galaxy_job_run_seconds', 'Run time of the jobs that have ended.', ['kind'], BUCKETS);
  // Prometheus would miss the first event of a series that begins at 1.
  for (const kind of KINDS) {
    runs.zero({ kind });
    for (const outcome of jobOutcomeState.options) ended.inc({ kind, outcome }, 0);
  }
  log.onApplied(({ entries, own }) => {
    if (!own) return;
    for (const { type, payload } of entries) {
      if (type !== 'job.outcome') continue;
      // The log has checked each entry against the schema of its type.
      const { id, state, startedAt, endedAt } = payload as Pick<JobOutcome, 'id' | 'state' | 'startedAt' | 'endedAt'>;
      const item = keeper.get(id);
      // An imported history brings outcomes of jobs that never were this node's.
      if (item === undefined) continue;
      ended.inc({ kind: kindOf(item), outcome: state });
      if (startedAt !== null) runs.observe({ kind: kindOf(item) }, Math.max(0, endedAt - startedAt) / 1000);
    }
  });
}
