/** Handlers of `galaxy-node job list` and `job cancel`, for the accounts whose home is this node. */
import { z } from 'zod';
import type { AccountView, JobRecord } from '../../protocol/account/records.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { ControlCommandHandler } from '../../protocol/runtime/control.js';
import { describeError, isDomainError } from '../../protocol/runtime/errors.js';
import { EventLoopYielder } from '../../protocol/runtime/event-loop-yielder.js';
import type { Accounts } from '../accounts/accounts.js';
import type { AuditLog } from '../accounts/audit-log.js';
import { refreshJobIndex, selectJobs } from '../data/datasets/job-queries.js';
import { getJobState, type JobState, TERMINAL_JOB_STATES } from '../data/datasets/job-state.js';
import { jobErrors } from '../jobs/errors.js';
import type { JobManager } from '../jobs/manager.js';
import { createJobSampleFinder } from '../workflows/samples/job-samples.js';
import type { SampleNames } from '../workflows/samples/lineage.js';
import { findAdministeredAccount } from './user-admin.js';
import { nodeCliCommandErrors, parseControlCommandArguments } from './users.js';

export interface JobAdminDeps {
  accounts: Accounts;
  jobs: Pick<JobManager, 'local' | 'cancel'>;
  viewWith(job: string): Promise<AccountView | undefined>;
  /** Returns this network's id of an item, also if `id` is that of an imported server. */
  resolveId(id: string, kind: 'job' | 'history'): Promise<string>;
  audit: Pick<AuditLog, 'record'>;
  clock: Pick<Clock, 'now'>;
}

export interface ListedJob {
  id: string;
  state: JobState;
  createdAt: number;
  account: string;
  email: string;
  history: string;
  tool: string;
  /** The start of why the job waits, or of its final message. */
  reason: string;
  /** The samples of a workflow run to which a failed or paused job belongs. Absent up to 0.6.0. */
  samples?: SampleNames;
}

/** The jobs are sorted newest first. */
export type JobListResult = { jobs: ListedJob[]; hasMore: boolean };
export type JobCancelResult = { cancelled: string[]; alreadyEnded: string[]; failed: { id: string; reason: string }[] };

const OPEN_STATES: JobState[] = ['new', 'waiting', 'queued', 'running', 'paused'];
const STATES_WITH_SAMPLES: JobState[] = ['error', 'failed', 'paused'];
const REASON_CHARS_MAX = 200;

const entityId = z.string().regex(/^[0-9a-f]{16}$/, 'must be an id of 16 hex digits');
const listArgs = z.object({
  states: z.array(z.enum([...OPEN_STATES, ...TERMINAL_JOB_STATES])).default([]),
  /** Without `states`, whether finished jobs are listed too. */
  all: z.boolean().default(false),
  login: z.string().min(1).max(320).optional(),
  tool: z.string().min(1).max(1000).optional(),
  history: entityId.optional(),
  sinceMs: z.number().positive().optional(),
  olderThanMs: z.number().positive().optional(),
  limit: z.number().int().min(1).max(10_000).default(100),
});
const cancelArgs = z.object({
  jobs: z.array(entityId).min(1).max(1000),
  message: z.string().min(1).max(1024).default('An administrator cancelled the job.'),
});

export function createJobAdminHandlers(deps: JobAdminDeps) {
  return {
    'job-list': (args, _progress, signal) => listJobs(deps, parseControlCommandArguments(listArgs, args), signal),
    'job-cancel': (args, _progress, signal) => cancelJobs(deps, parseControlCommandArguments(cancelArgs, args), signal),
  } satisfies Record<string, ControlCommandHandler>;
}

async function listJobs(
  { accounts, jobs, clock, resolveId }: JobAdminDeps,
  { states: named, all, login, tool, history: given, sinceMs, olderThanMs, limit }: z.output<typeof listArgs>,
  signal: AbortSignal,
): Promise<JobListResult> {
  const history = given && (await resolveId(given, 'history'));
  const states = named.length > 0 ? named : all ? undefined : OPEN_STATES;
  const areOpen = states?.every((state) => OPEN_STATES.includes(state)) ?? false;
  const [from, createdUntil] = [sinceMs, olderThanMs].map((ms) => ms && clock.now() - ms);
  const owner = login === undefined ? undefined : await findAdministeredAccount(accounts, login);
  if (owner !== undefined && !accounts.isHome(owner))
    throw nodeCliCommandErrors('user-elsewhere', { login: `${login}` });
  // One job beyond the limit shows that there are more.
  const query = { states, toolsLike: tool ? [tool] : undefined, history, from, createdUntil, limit: limit + 1 };
  const stateOf = (record: JobRecord) => getJobState(record, jobs.local(record.id));
  const found: ListedJob[] = [];
  const keepNewest = () => found.sort((a, b) => b.createdAt - a.createdAt || (a.id < b.id ? 1 : -1)).splice(limit + 1);
  let cutoff = from ?? 0;
  const views =
    owner === undefined
      ? accounts.views({
          ownerOf: history,
          has: (totals) => (areOpen ? totals.openJobs : totals.jobs) > 0,
          changedSince: () => cutoff,
        })
      : [await accounts.homed.view(owner)];
  const slices = new EventLoopYielder('listing jobs');
  for await (const view of views) {
    signal.throwIfAborted();
    const user = { account: view.account, email: view.get('account', view.account)?.email ?? '' };
    await refreshJobIndex(view);
    await slices.each(selectJobs(view, { ...query, orderBy: 'create_time' }, stateOf), (record) => {
      const { id, createdAt, outcome } = record;
      const reason = (outcome?.message ?? jobs.local(id)?.reason ?? '').slice(0, REASON_CHARS_MAX);
      found.push({
        id,
        state: stateOf(record),
        createdAt,
        ...user,
        history: record.history,
        tool: record.tool,
        reason,
      });
    });
    if (found.length <= 2 * limit) continue;
    keepNewest();
    cutoff = Math.max(cutoff, found.at(-1)?.createdAt ?? 0);
  }
  keepNewest();
  return { jobs: await addSamples(accounts, found.slice(0, limit), signal), hasMore: found.length > limit };
}

async function addSamples(accounts: Accounts, jobs: ListedJob[], signal: AbortSignal): Promise<ListedJob[]> {
  const stopped = jobs.filter(({ state }) => STATES_WITH_SAMPLES.includes(state));
  for (const [account, own] of Map.groupBy(stopped, (job) => job.account)) {
    const findSamples = createJobSampleFinder(await accounts.homed.view(account));
    for (const job of own) {
      signal.throwIfAborted();
      const samples = await findSamples(job.id);
      if (samples.length > 0) job.samples = samples;
    }
  }
  return jobs;
}

/** A job that cannot be cancelled does not stop the others. */
async function cancelJobs(
  deps: JobAdminDeps,
  { jobs, message }: z.output<typeof cancelArgs>,
  signal: AbortSignal,
): Promise<JobCancelResult> {
  const result: JobCancelResult = { cancelled: [], alreadyEnded: [], failed: [] };
  for (const id of new Set(jobs)) {
    signal.throwIfAborted();
    try {
      const job = await deps.resolveId(id, 'job');
      result[(await cancelJob(deps, job, message)) ? 'cancelled' : 'alreadyEnded'].push(id);
    } catch (error) {
      if (!isDomainError(error)) throw error;
      result.failed.push({ id, reason: describeError(error) });
    }
  }
  return result;
}

/** Returns false if the job has ended, which it can do during this call. */
async function cancelJob({ accounts, jobs, viewWith, audit }: JobAdminDeps, job: string, message: string) {
  const view = await viewWith(job);
  const record = view?.get('job', job);
  if (view === undefined || record === undefined) throw jobErrors('not-found', { job });
  if (record.outcome || record.cancelled) return false;
  const { account } = view;
  if (!accounts.isHome(account)) throw nodeCliCommandErrors('user-elsewhere', { login: "the job's owner" });
  await jobs.cancel(account, job, message);
  if (!(await accounts.homed.view(account)).get('job', job)?.cancelled) return false;
  await audit.record({ type: 'admin', via: 'command', action: 'job.cancelled', owner: account, kind: 'job', id: job });
  return true;
}
