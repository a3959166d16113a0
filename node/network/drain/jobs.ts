/**
 * The drain step that waits until running jobs finish and their outcomes reach the accounts' new homes. Queued jobs
 * have already moved with their accounts. At the step's deadline, running jobs are abandoned and restarted by their
 * homes. Uploads, whose content exists only on this node, and unacknowledged outcomes are never abandoned.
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
import { DRAIN_STEP_POLL_MS, type DrainJobControl, type DrainUploadControl } from './uploads.js';

export interface JobsDrainStepDeps {
  uploads: Pick<DrainUploadControl, 'close'>;
  jobs: DrainJobControl;
  leftovers: Pick<DrainLeftoverGuard, 'requireRepeatable'>;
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
    for (;;) {
      const left = countRemainingJobWork(jobs);
      report(left);
      if (left.objects === 0) return undefined;
      if (clock.monotonic() >= this.endMs) {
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
  }
}

/**
 * Counts the running jobs, uploads and undelivered outcomes. They must finish before the inventory, which covers only
 * logs and blobs.
 */
export function countRemainingJobWork(
  jobs: Pick<DrainJobControl, 'running' | 'uploadsLeft' | 'undelivered'>,
): RemainingDrainWork {
  const running = jobs.running().filter(({ isUpload }) => !isUpload).length;
  const { uploadsLeft, undelivered } = jobs;
  const parts: string[] = [];
  if (running > 0) parts.push(`${pluralise(running, 'job')} running`);
  if (uploadsLeft > 0) parts.push(`${pluralise(uploadsLeft, 'upload')} being processed`);
  if (undelivered > 0) parts.push(`${pluralise(undelivered, 'job result')} not yet acknowledged by the new home nodes`);
  return {
    objects: running + uploadsLeft + undelivered,
    ...(parts.length > 0 ? { say: parts.join(', ') } : {}),
  };
}
