/**
 * Decides who sees a job's console text: its output streams, its messages and the Info of its datasets. The text can
 * quote any input or output.
 */

import type { AccountView, DatasetRecord, JobRecord } from '../../../protocol/account/records.js';
import { getDatasetContent } from '../../../protocol/account/records.js';
import { iterateCollectionDatasets } from '../collections/traversal.js';
import { isUploadJob } from '../datasets/job-state.js';
import { isForeignCopy } from '../sharing/foreign-copies.js';
import { mayReadJobInputs } from './job-references.js';
import { findProducingJob, type ReadPermissionCheck } from './lineage.js';

/** Memoises the decisions for one reader, because thousands of datasets can come from one job. */
export class ConsoleTextAccess {
  /** For each job, the names of the outputs that the reader may not read. Undefined if that applies to an input. */
  private readonly closedOutputs = new Map<string, string[] | undefined>();
  private readonly passedOn = new Map<string, boolean>();

  constructor(
    private readonly view: AccountView,
    private readonly mayRead: ReadPermissionCheck,
  ) {}

  mayReadConsole(job: JobRecord): boolean {
    return this.findClosedOutputs(job)?.length === 0;
  }

  /** Whether the reader of a dataset may also read the Info that its job wrote. */
  mayReadInfo(dataset: DatasetRecord): boolean {
    const producer = findProducingJob(this.view, dataset);
    const job = producer && this.view.get('job', producer.job);
    if (job === undefined) {
      // Without the job, the inputs of another account's dataset are unknown, unless it is an upload and has none.
      const isUpload = getDatasetContent(this.view, dataset)?.createdFrom !== undefined;
      return isUpload || (producer === undefined && !isForeignCopy(this.view, dataset));
    }
    // Each uploaded file has an Info of its own.
    if (isUploadJob(job)) return true;
    // The dataset may be a shared copy of an output that is private itself.
    if (!this.findClosedOutputs(job)?.every((name) => name === producer?.output)) return false;
    const isCollectionOperation = /^__\w+__$/.test(job.tool);
    return (
      !isCollectionOperation || Object.values(job.inputs).every((list) => list.every(({ id }) => this.passesOn(id)))
    );
  }

  /** Whether the Info of an item's datasets may be shown on the result of a collection operation, which copies it. */
  private passesOn(id: string): boolean {
    if (!this.passedOn.has(id)) {
      this.passedOn.set(id, false);
      const collection = this.view.get('collection', id);
      const datasets = collection
        ? [...iterateCollectionDatasets(this.view, collection)]
        : [this.view.get('dataset', id)];
      this.passedOn.set(
        id,
        datasets.every((one) => one !== undefined && this.mayReadInfo(one)),
      );
    }
    return this.passedOn.get(id) ?? false;
  }

  private findClosedOutputs(job: JobRecord): string[] | undefined {
    if (!this.closedOutputs.has(job.id)) {
      const closed = (kind: 'dataset' | 'elements', ids: Record<string, string> = {}) =>
        Object.entries(ids).flatMap(([name, id]) => (this.mayRead(kind, id) ? [] : [name]));
      const names = mayReadJobInputs(job, this.mayRead)
        ? [...closed('dataset', job.outputs), ...closed('elements', job.outputCollections)]
        : undefined;
      this.closedOutputs.set(job.id, names);
    }
    return this.closedOutputs.get(job.id);
  }
}
