/** Handler of `galaxy-node job explain`, which reports a job's state, destination and routing decisions. */

import { z } from 'zod';
import type { AccountView, JobRecord } from '../../protocol/account/records.js';
import { formatDuration, pluralise } from '../../protocol/runtime/text/amounts.js';
import { withoutControlCharacters } from '../../protocol/runtime/text/text.js';
import { getJobState, isUploadJob, type JobState } from '../data/datasets/job-state.js';
import { isHistoryImportJob } from '../data/model-store/import-job.js';
import type { JobDestination } from '../jobs/destination.js';
import { jobErrors } from '../jobs/errors.js';
import type { IdleMemberReport } from '../jobs/lending/idle-members.js';
import type { JobManager } from '../jobs/manager.js';
import type { JobRoutingResult } from '../jobs/routing/routing.js';
import { describeJobPlace } from '../jobs/rules/job-place.js';
import { describeReuseObstacle } from '../jobs/rules/reuse-obstacles.js';
import { formatIdleMembers } from './idle-members-text.js';
import type { JobAdminDeps } from './job-admin.js';
import { parseControlCommandArguments } from './users.js';

export interface JobExplanation extends Record<string, unknown> {
  job: string;
  tool: string;
  state: JobState;
  /** Why the job is in its current state, or its final message. */
  reason: string;
  /** Where the job runs or ran, and whether a volunteer's result was checked. Null before the job starts. */
  place: string | null;
  attempts: JobRecord['attempts'];
  /** The job's route under this node's loaded rules. Null for an upload, which runs on the node that has the file. */
  route: JobRoutingResult | null;
  /** Reasons why an unfinished job was or was not offloaded to another node. */
  lending: string[];
  /** The members with free slots, and what keeps the job from each. Null unless it waits at a member of a network. */
  idleMembers: IdleMemberReport | null;
  /** Where a reused result came from, or why no published result was reused. */
  reuse: string[];
  text: string[];
}

const explainArgs = z.object({ job: z.string().regex(/^[0-9a-f]{16}$/, 'must be the id of a job: 16 hex digits') });

export function createJobCliCommandHandlers(deps: {
  jobs: Pick<JobManager, 'local' | 'routeOf' | 'lendingOf' | 'idleMembers'>;
  viewWith(job: string): Promise<AccountView | undefined>;
  /** The volunteers of an unfinished job, by attempt. */
  volunteerNamesOf(job: string): Record<number, string> | undefined;
  resolveId: JobAdminDeps['resolveId'];
  /** Names the account's preferred node, unless that is this node. */
  findPreferredNode(account: string): Promise<string | undefined>;
  publishedResults: { isEnabled: boolean };
}) {
  return {
    'job-explain': async (
      args: Record<string, unknown>,
      _progress?: unknown,
      signal?: AbortSignal,
    ): Promise<JobExplanation> => {
      const { job: given } = parseControlCommandArguments(explainArgs, args);
      const job = await deps.resolveId(given, 'job');
      const view = await deps.viewWith(job);
      const record = view?.get('job', job);
      if (view === undefined || record === undefined) throw jobErrors('not-found', { job });
      const local = deps.jobs.local(job);
      const { tool, toolVersion, attempts, outcome } = record;
      const state = getJobState(record, local);
      const reason = outcome?.message ?? local?.reason ?? '';
      const route = isUploadJob(record) || isHistoryImportJob(record) ? null : deps.jobs.routeOf(view, record);
      const lending = deps.jobs.lendingOf(job);
      const place = describeJobPlace(record, local, 'this node')?.text ?? null;
      const preferred = state === 'queued' && route ? await deps.findPreferredNode(view.account) : undefined;
      const idleMembers = (await deps.jobs.idleMembers?.ofJob(job, signal)) ?? null;
      const reuse = explainReuse(record, deps.publishedResults.isEnabled).map(withoutControlCharacters);
      const text = [
        `Job ${job}, ${tool} ${toolVersion}: ${state}${reason === '' || reason === state ? '' : ` (${reason})`}`,
        ...describeAttempts(record, deps.volunteerNamesOf(job)),
        ...(outcome && place ? [place] : []),
        ...(outcome ? formatResourcesUsed(outcome.metrics ?? {}) : []),
        ...(route === null
          ? [
              `${isUploadJob(record) ? 'An upload runs on the node that received the file' : "An import runs on its account's home node"}; routing rules do not apply.`,
              'A download takes no job slot, and waits only for jobs.transfers and jobs.transfersPerAccount.',
            ]
          : routeText(route, outcome !== undefined)),
        ...(reuse.length > 0 ? ['Reuse of published results:', ...reuse.map((line) => `  ${line}`)] : []),
        ...(lending.length > 0 ? ['Offloading to other nodes:', ...lending.map((line) => `  ${line}`)] : []),
        ...(idleMembers ? formatIdleMembers(idleMembers) : []),
        ...(preferred === undefined
          ? []
          : [
              `The owner's preferred node is ${preferred}, and volunteers do not move with an account. The account returns as soon as that node has idle volunteers and can run its jobs, or when the owner pauses.`,
            ]),
      ];
      return { job, tool, state, reason, place, attempts, route, lending, idleMembers, reuse, text };
    },
  };
}

/**
 * The log names the sponsor as the executor of an attempt on a volunteer. An outcome adds the last volunteer's name: an
 * unchecked result is that machine's own, and a check follows its attempt.
 */
export function describeAttempts(
  { attempts, outcome }: JobRecord,
  volunteerNames: Record<number, string> = {},
): string[] {
  const { node = 'the sponsor', volunteer, volunteer_check: check } = outcome?.metrics ?? {};
  const all = Object.entries(attempts).map(([number, attempt]) => ({ ...attempt, number: Number(number) }));
  const atSponsor = volunteer === undefined ? [] : all.filter(({ executor }) => executor === outcome?.executor);
  const earlier = atSponsor.map(({ number }) => number).filter((number) => number !== outcome?.attempt);
  const named = check === 'unchecked' ? outcome?.attempt : earlier.length === 1 ? earlier[0] : undefined;
  const describePlace = ({ number, executor, lender }: (typeof all)[number]) => {
    if (lender !== undefined) return `at ${lender} (${executor}), in a lent slot`;
    const name = volunteerNames[number] ?? (number === named ? volunteer : undefined);
    if (name !== undefined) return `on the volunteer ${name}`;
    return earlier.includes(number) ? `at ${node} or on one of its volunteers` : `at ${executor}`;
  };
  return all.map((one) =>
    withoutControlCharacters(
      `Attempt ${one.number} began ${new Date(one.startedAt).toISOString()} ${describePlace(one)}.`,
    ),
  );
}

function explainReuse(job: JobRecord, isEnabled: boolean): string[] {
  const { outcome, useCached, notReused, attempts } = job;
  if (outcome?.reusedFrom)
    return [`The result is that of job ${outcome.reusedFrom.job} in the history ${outcome.reusedFrom.history}.`];
  if (notReused) return notReused;
  if (isUploadJob(job) || isHistoryImportJob(job) || job.copiedFrom !== undefined) return [];
  if (!isEnabled && !useCached) return [];
  if (!useCached) {
    const obstacle = outcome?.digests?.obstacle;
    const asOriginal = obstacle ? [`Others cannot reuse this result, because ${describeReuseObstacle(obstacle)}.`] : [];
    return ['The job did not ask for the job cache (use_cached_job).', ...asOriginal];
  }
  if (Object.keys(attempts).length > 0)
    return ["There was no search: the owner's home node lacked the tool, or ran 0.5.0 with reuse off."];
  return [outcome ? 'The job ended without a search.' : 'The search takes place once the job is ready to run.'];
}

function formatResourcesUsed({
  environment,
  galaxy_slots: cores,
  galaxy_memory_mb: memory,
}: Record<string, unknown>): string[] {
  if (typeof cores !== 'number') return [];
  return [
    `The job ran${environment === undefined ? '' : ` in ${environment}`} with ${pluralise(cores, 'core')}${memory === undefined ? '' : ` and ${memory} MB`}.`,
  ];
}

function routeText(route: JobRoutingResult, hasEnded: boolean): string[] {
  const steps = [hasEnded ? 'Routing under the current rules:' : 'Routing:', ...route.steps.map((step) => `  ${step}`)];
  return route.is === 'placed' ? [...steps, destinationText(route.destination)] : steps;
}

function destinationText({ environment, runner, cores, memoryMb, gpus, walltimeMs }: JobDestination): string {
  const parts = [pluralise(cores, 'core')];
  if (memoryMb !== null) parts.push(`${Math.ceil(memoryMb)} MB`);
  if (gpus > 0) parts.push(pluralise(gpus, 'GPU'));
  if (walltimeMs !== null) parts.push(`${formatDuration(walltimeMs)} at most`);
  return `Environment ${environment}, runner ${runner}: ${parts.join(', ')}.`;
}
