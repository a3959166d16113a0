/**
 * The drain step that waits until running jobs finish and their outcomes reach the accounts' new homes. Queued jobs
 * have already moved with their accounts. At the step's deadline, running jobs are abandoned and restarted by their
 * homes. A download leaves as soon as its new home takes it over; the others are named, and abandoned at the deadline
 * too. Uploads, whose content exists only on this node, and unacknowledged outcomes are never abandoned.
 */

import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { pluralise } from '../../../protocol/runtime/text/amounts.js';
import type { DrainLeftoverGuard } from './leftovers/guard.js';
import {
  getDrainStepDeadline,
  type NodeDrainStep,
  type NodeDrainStepContext,
  type NodeDrainStepResult,
  type RemainingDrainWork,
} from './step.js';
import { countUploadsInProcess } from './transfers.js';
import { DRAIN_STEP_POLL_MS, type DrainJobControl, type DrainUploadControl } from './uploads.js';

export interface JobsDrainStepDeps {
  uploads: Pick<DrainUploadControl, 'close'>;
  jobs: DrainJobControl;
  leftovers: Pick<DrainLeftoverGuard, 'requireRepeatable' | 'forgetOverdueJobs'>;
  clock: Clock;
}

export class JobsDrainStep implements NodeDrainStep {
  readonly name = 'jobs';
  readonly say = 'waiting for running jobs to finish';
  private endMs: number | undefined;
  private readonly abandoned = new Set<string>();

  constructor(
    private readonly deps: JobsDrainStepDeps,
    private readonly options: { jobsMs: number },
  ) {}

  async begin(): Promise<void> {
    this.deps.uploads.close('this node is leaving the network; try again in a minute, on your new home node');
    this.deps.jobs.stopTaking({ keepUploads: true });
  }

  async run(context: NodeDrainStepContext): Promise<NodeDrainStepResult> {
    const { since, signal, report } = context;
    const { jobs, clock } = this.deps;
    this.endMs ??= getDrainStepDeadline(clock, since, this.options.jobsMs);
    let named = { count: 0, text: '' };
    for (;;) {
      const transfers = jobs.transfers.list();
      if (transfers.length !== named.count)
        named = { count: transfers.length, text: await jobs.transfers.describe('all') };
      const left = countRemainingJobWork(jobs, named.text);
      report(left);
      if (left.objects === 0) return undefined;
      if (clock.monotonic() >= this.endMs) {
        for (const { job, hasLocalBytes } of transfers) {
          if (hasLocalBytes || this.abandoned.has(job)) continue;
          await jobs.abandon(job);
          this.abandoned.add(job);
        }
        const overdue = jobs.running().flatMap(({ job, isUpload }) => (isUpload || this.abandoned.has(job) ? [] : job));
        if (overdue.length > 0) await this.deps.leftovers.requireRepeatable(overdue, context);
        for (const job of overdue) {
          await jobs.abandon(job);
          this.abandoned.add(job);
        }
      }
      await sleep(clock, DRAIN_STEP_POLL_MS, signal);
    }
  }

  async undo(): Promise<void> {
    this.endMs = undefined;
    this.abandoned.clear();
    this.deps.leftovers.forgetOverdueJobs();
  }
}

/**
 * Counts the running jobs, uploads, downloads and undelivered outcomes. They must finish before the inventory, which covers only
 * logs and blobs.
 */
export function countRemainingJobWork(
  jobs: Pick<DrainJobControl, 'running' | 'uploadsLeft' | 'undelivered' | 'transfers'>,
  transferNames = '',
): RemainingDrainWork {
  const running = jobs.running().filter(({ isUpload }) => !isUpload).length;
  const [uploadsLeft, transfers, { undelivered }] = [countUploadsInProcess(jobs), jobs.transfers.list().length, jobs];
  const parts: string[] = [];
  if (running > 0) parts.push(`${pluralise(running, 'job')} running`);
  if (uploadsLeft > 0) parts.push(`${pluralise(uploadsLeft, 'upload')} being processed`);
  if (transfers > 0)
    parts.push(
      `${pluralise(transfers, 'download')} that no new home has taken over${transferNames && ` (${transferNames})`}`,
    );
  if (undelivered > 0) parts.push(`${pluralise(undelivered, 'job result')} not yet acknowledged by the new home nodes`);
  return {
    objects: running + uploadsLeft + transfers + undelivered,
    ...(parts.length > 0 ? { say: parts.join(', ') } : {}),
  };
}
