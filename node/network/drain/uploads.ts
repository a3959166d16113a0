/**
 * In this step, files on their way in arrive, and what a job has taken becomes datasets here, because its bytes are nowhere
 * else. Jobs that wait go with their accounts. Whoever begins an upload meanwhile is not refused for others who are slow:
 * it goes with her account like the rest, and the door closes when the accounts have gone (`jobs`). What is not finished at the deadline is not waited
 * for: an accepted upload goes on beside the next steps and is waited for in `jobs`; a transfer is broken off. What had come
 * of it, and what has come whole and is not used yet, goes to the new home with its account (`accounts`): there its sender
 * asks for the same upload and goes on.
 */
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import type { AccountUploads } from '../homes/hand-over.js';
import { type Drainable, endOfStep, type StepContext, type StepResult } from './part.js';

export interface LeavingUploads extends AccountUploads {
  close(reason: string): void;
  reopen(): void;
  /** The requests that are sending bytes at this moment, and how many of them still are. */
  underWay(): { readonly left: number };
}

export interface LeavingJobs {
  /** Nothing is started any more; with `keepUploads` only what turns uploaded files of this node into datasets. */
  stopTaking(options: { keepUploads: boolean }): void;
  resumeTaking(): void;
  running(): { job: string; isUpload: boolean }[];
  /** Accepted uploads without an outcome; their bytes are here and nowhere else. */
  readonly uploadsLeft: number;
  /** Outcomes that no home has acknowledged. */
  readonly undelivered: number;
  /** Gives a run up without an outcome: the account's home starts the job again. */
  abandon(job: string): Promise<void>;
}

export interface LeavingReferences {
  /** Work that leaves before its reference data is hashed could never run at another node. */
  readonly digestsLeft: number;
}

export const LOOK_MS = 250;

export class UploadsStep implements Drainable {
  readonly name = 'uploads';
  readonly say = 'waiting for uploads to finish';
  private endMs: number | undefined;

  constructor(
    private readonly deps: {
      uploads: LeavingUploads;
      jobs: LeavingJobs;
      references?: LeavingReferences | undefined;
      clock: Clock;
    },
    private readonly options: { uploadsMs: number },
  ) {}

  async begin(): Promise<void> {
    this.deps.jobs.stopTaking({ keepUploads: true });
  }

  async run({ since, signal, report }: StepContext): Promise<StepResult> {
    const { uploads, jobs, references, clock } = this.deps;
    this.endMs ??= endOfStep(clock, since, this.options.uploadsMs);
    const sending = uploads.underWay();
    for (;;) {
      const digests = references?.digestsLeft ?? 0;
      const left = sending.left + jobs.uploadsLeft + digests;
      report({ objects: left, ...(digests > 0 && { say: 'hashing the reference data of accepted work' }) });
      if (left === 0 || clock.monotonic() >= this.endMs) return undefined;
      await sleep(clock, LOOK_MS, signal);
    }
  }

  async undo(): Promise<void> {
    this.endMs = undefined;
    this.deps.uploads.reopen();
    this.deps.jobs.resumeTaking();
  }
}
