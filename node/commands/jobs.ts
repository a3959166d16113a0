/** What `galaxy-node job explain` asks of the running node: where a job goes and why, and where it stands. */
import { z } from 'zod';
import type { AccountView, JobRecord } from '../../protocol/account/records.js';
import { counted, inTime } from '../../protocol/runtime/text/amounts.js';
import { isUpload, type JobState, jobState } from '../data/datasets/job-state.js';
import type { Destination } from '../jobs/destination.js';
import { jobErrors } from '../jobs/errors.js';
import type { JobManager } from '../jobs/manager.js';
import type { Route } from '../jobs/routing/routing.js';
import { parseArguments } from './users.js';

export interface JobExplanation extends Record<string, unknown> {
  job: string;
  tool: string;
  state: JobState;
  /** Where it stands, or how it ended. */
  reason: string;
  attempts: JobRecord['attempts'];
  /** By the rules that this node has read at its start. null: an upload, which runs where its bytes are. */
  route: Route | null;
  /** Why it went to another node or did not, while it has no end. */
  lending: string[];
  text: string[];
}

const explainArgs = z.object({ job: z.string().regex(/^[0-9a-f]{16}$/, 'must be the id of a job: 16 hex digits') });

export function jobCommands(deps: {
  jobs: Pick<JobManager, 'local' | 'routeOf' | 'lendingOf'>;
  viewWith(job: string): Promise<AccountView | undefined>;
}) {
  return {
    'job-explain': async (args: Record<string, unknown>): Promise<JobExplanation> => {
      const { job } = parseArguments(explainArgs, args);
      const view = await deps.viewWith(job);
      const record = view?.get('job', job);
      if (view === undefined || record === undefined) throw jobErrors('not-found', { job });
      const local = deps.jobs.local(job);
      const { tool, toolVersion, attempts, outcome } = record;
      const state = jobState(record, local);
      const reason = outcome?.message ?? local?.reason ?? '';
      const route = isUpload(record) ? null : deps.jobs.routeOf(view, record);
      const lending = deps.jobs.lendingOf(job);
      const text = [
        `Job ${job}, ${tool} ${toolVersion}: ${state}${reason === '' || reason === state ? '' : ` (${reason})`}`,
        ...Object.entries(attempts).map(
          ([number, { executor, startedAt, lender }]) =>
            `Attempt ${number} began ${new Date(startedAt).toISOString()} at ${lender === undefined ? executor : `${lender} (${executor}), in a lent slot`}.`,
        ),
        ...(outcome ? ranAs(outcome.metrics ?? {}) : []),
        ...(route === null
          ? ['An upload runs where its bytes are; no rule applies.']
          : routeText(route, outcome !== undefined)),
        ...(lending.length > 0 ? ['Here or at another node:', ...lending.map((line) => `  ${line}`)] : []),
      ];
      return { job, tool, state, reason, attempts, route, lending, text };
    },
  };
}

function ranAs({ environment, galaxy_slots: cores, galaxy_memory_mb: memory }: Record<string, unknown>): string[] {
  if (typeof cores !== 'number') return [];
  return [
    `It ran${environment === undefined ? '' : ` in ${environment}`} with ${counted(cores, 'core')} and ${memory} MB.`,
  ];
}

function routeText(route: Route, hasEnded: boolean): string[] {
  const steps = [hasEnded ? 'Such a job would go this way:' : 'Its way:', ...route.steps.map((step) => `  ${step}`)];
  return route.is === 'placed' ? [...steps, destinationText(route.destination)] : steps;
}

function destinationText({ environment, runner, cores, memoryMb, gpus, walltimeMs }: Destination): string {
  const parts = [counted(cores, 'core')];
  if (memoryMb !== null) parts.push(`${Math.ceil(memoryMb)} MB`);
  if (gpus > 0) parts.push(counted(gpus, 'GPU'));
  if (walltimeMs !== null) parts.push(`${inTime(walltimeMs)} at most`);
  return `Environment ${environment}, runner ${runner}: ${parts.join(', ')}.`;
}
