/** Estimates the waits and sizes that choice.ts compares, from this node's queue and its recent jobs. */

import { type AccountView, getDatasetContent, type JobRecord } from '../../../protocol/account/records.js';
import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import { type TrackedJob, usesLocalSlot } from '../queue/tracked.js';
import { listJobInputDatasets } from '../rules/job-inputs.js';
import { sumFileSizes } from '../rules/loan.js';
import { estimateLocalWait, type LocalJobQueueWaitEstimate } from './choice.js';
import type { JobPoolSide } from './job-side.js';

const TOOLS_MAX = 2000;
/** The weight that a tool's earlier jobs keep when another has finished. */
const EARLIER_WEIGHT = 0.7;

export class OffloadEstimates {
  /** Weighted totals of each tool's recent jobs. */
  private readonly sizes = new LruCache<string, { inputBytes: number; outputBytes: number }>(TOOLS_MAX);

  constructor(private readonly side: JobPoolSide) {}

  /** Learns how large each tool's outputs are. Returns a function that ends this. */
  listen(): () => void {
    const { jobs, log, background } = this.side;
    return jobs.events.onChange(({ account, job, state }) => {
      if (state === 'ok')
        background.run("measuring a job's outputs", async () => this.recordSizes(await log.view(account), job));
    });
  }

  /** Returns the size of a job's inputs, and the size that its outputs will probably have. */
  sizesOf(tool: string, files: readonly { size: number }[]): { inputBytes: number; outputBytes: number } {
    const inputBytes = sumFileSizes(files);
    const recent = this.sizes.get(tool);
    return { inputBytes, outputBytes: Math.round(inputBytes * (recent ? recent.outputBytes / recent.inputBytes : 1)) };
  }

  /** Estimates the job's local wait, or returns undefined if it is not waiting for a slot. */
  waitOf(item: TrackedJob): LocalJobQueueWaitEstimate | undefined {
    const { prospects, queue } = this.side;
    const ahead = queue.ahead(item.job);
    if (ahead === undefined || queue.heldBy(item.job) !== undefined) return undefined;
    return this.estimateWait(prospects.of(item)?.waitMs, ahead.cost);
  }

  /** Estimates the wait of a job that is not queued yet. */
  waitOfNew({ cost = 1 }: TrackedJob): LocalJobQueueWaitEstimate {
    const { prospects, queue } = this.side;
    const ahead = queue.sizeWithoutTransfers;
    return this.estimateWait(prospects.waitMs({ jobs: ahead, cost: ahead }, cost), ahead);
  }

  private estimateWait(expectedMs: number | undefined, costAhead: number): LocalJobQueueWaitEstimate {
    const { dispatcher, executor, clock } = this.side;
    const now = clock.now();
    const localRuns = dispatcher.running().filter(usesLocalSlot);
    const oldestRunMs = localRuns.reduce((most, { takenAt = now }) => Math.max(most, now - takenAt), 0);
    return estimateLocalWait(expectedMs, { costAhead, slots: executor.slots(), oldestRunMs });
  }

  private recordSizes(view: AccountView, id: string): void {
    const job = view.get('job', id);
    // The outcome does not give the size of discovered outputs.
    if (job?.outcome === undefined || job.outcome.found !== undefined) return;
    const inputBytes = sumFileSizes(listInputFiles(view, job));
    if (inputBytes === 0) return;
    const outputBytes = sumFileSizes(Object.values(job.outcome.outputs).flatMap(({ files }) => files));
    const earlier = this.sizes.get(job.tool);
    this.sizes.set(job.tool, {
      inputBytes: inputBytes + (earlier?.inputBytes ?? 0) * EARLIER_WEIGHT,
      outputBytes: outputBytes + (earlier?.outputBytes ?? 0) * EARLIER_WEIGHT,
    });
  }
}

/** Returns the distinct files of a job's inputs, before any conversion. */
export function listInputFiles(view: AccountView, job: JobRecord): { blob: string; size: number }[] {
  const files = listJobInputDatasets(view, job).flatMap(
    ({ dataset }) => (dataset && getDatasetContent(view, dataset)?.files) ?? [],
  );
  return [...new Map(files.map(({ blob, size }) => [blob, { blob, size }])).values()];
}

/** Returns the PeerIds of the nodes that ran the jobs which made this job's inputs. They probably still have them. */
export function listInputMakers(view: AccountView, job: JobRecord): string[] {
  const makers = listJobInputDatasets(view, job).flatMap(
    ({ dataset }) => view.get('job', dataset?.job ?? '')?.outcome?.executor ?? [],
  );
  return [...new Set(makers)];
}
