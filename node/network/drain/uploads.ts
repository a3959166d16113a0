/**
 * The drain step that waits until files in forms have arrived and upload jobs have become datasets, because their
 * content exists only on this node. New uploads are accepted until the accounts have moved (step `jobs`). At this
 * step's deadline, upload jobs continue in the background and are awaited in `jobs`.
 * Resumable uploads are not awaited. They move with their account (step `accounts`), and continue at the new home.
 */
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { pluralise } from '../../../protocol/runtime/text/amounts.js';
import type { AccountHandoverUploadHooks } from '../homes/hand-over.js';
import {
  getDrainStepDeadline,
  type NodeDrainStep,
  type NodeDrainStepContext,
  type NodeDrainStepResult,
} from './step.js';
import { countUploadsInProcess, type DrainTransferControl } from './transfers.js';

export interface DrainUploadControl extends AccountHandoverUploadHooks {
  close(reason: string): void;
  reopen(): void;
  /** Snapshots the files that are arriving in forms. `left` counts how many of those are still being sent. */
  underWay(): { readonly left: number };
}

export interface DrainJobControl {
  /** Stops starting jobs. With `keepUploads`, jobs that turn this node's uploaded files into datasets still start. */
  stopTaking(options: { keepUploads: boolean }): void;
  resumeTaking(): void;
  running(): { job: string; isUpload: boolean }[];
  /** Number of accepted upload jobs without an outcome, whose content exists only on this node. */
  readonly uploadsLeft: number;
  readonly transfers: DrainTransferControl;
  /** Number of job outcomes that their account's home node has not acknowledged. */
  readonly undelivered: number;
  /** Stops a running job without recording an outcome, so that the account's home node restarts it. */
  abandon(job: string): Promise<void>;
}

export interface PendingReferenceDataDigestCount {
  /**
   * Number of reference data digests still being computed. Jobs that move without theirs could never run on another
   * node.
   */
  readonly digestsLeft: number;
}

export const DRAIN_STEP_POLL_MS = 250;

export interface AwaitUserUploadsDrainStepDeps {
  uploads: DrainUploadControl;
  jobs: DrainJobControl;
  references: PendingReferenceDataDigestCount;
  clock: Clock;
}

export class AwaitUserUploadsDrainStep implements NodeDrainStep {
  readonly name = 'uploads';
  readonly say = 'waiting for uploads to finish';
  private endMs: number | undefined;

  constructor(
    private readonly deps: AwaitUserUploadsDrainStepDeps,
    private readonly options: { uploadsMs: number },
  ) {}

  async begin(): Promise<void> {
    this.deps.jobs.stopTaking({ keepUploads: true });
  }

  async run({ since, signal, report }: NodeDrainStepContext): Promise<NodeDrainStepResult> {
    const { uploads, jobs, references, clock } = this.deps;
    this.endMs ??= getDrainStepDeadline(clock, since, this.options.uploadsMs);
    const sending = uploads.underWay();
    for (;;) {
      const digests = references.digestsLeft;
      const uploading = sending.left + countUploadsInProcess(jobs);
      const left = uploading + digests;
      report({
        objects: left,
        ...(uploading > 0 && { say: `${pluralise(uploading, 'upload')} left` }),
        ...(digests > 0 && { say: 'hashing the reference data that submitted jobs and workflows use' }),
      });
      if (left === 0 || clock.monotonic() >= this.endMs) return undefined;
      await sleep(clock, DRAIN_STEP_POLL_MS, signal);
    }
  }

  async undo(): Promise<void> {
    this.endMs = undefined;
    this.deps.uploads.reopen();
    this.deps.jobs.resumeTaking();
  }
}
