/** What the units of some histories of one user share. Its size follows that of the largest history. */
import type { GalaxyImportContext, ImportedUser } from '../context.js';
import type { HistoryOwnerAccess } from './dataset-access.js';
import type { HistoryOutline } from './history-outline.js';
import { deriveJobId, type ItemOrigins, type ItemProducer } from './item-origins.js';
import type { ItemShares } from './item-sharing.js';

/** A job of another user, as it is recorded in one of the owner's histories. */
export interface JobCopy {
  row: number;
  history: number;
  id: string;
}

export class HistoryGroup {
  /** Filled by `link`, so the units of jobs must be the last. */
  readonly jobCopies = new Map<string, JobCopy>();
  /** The ids of the output collections by name, for each pair of a history's row and a job's. Filled like `jobCopies`. */
  private readonly outputCollections = new Map<string, Map<string, string>>();

  constructor(
    readonly context: GalaxyImportContext,
    readonly parts: {
      /** The start of the units' keys. */
      key: string;
      user: ImportedUser;
      access: HistoryOwnerAccess;
      outline: HistoryOutline;
      origins: ItemOrigins;
      shares: ItemShares;
    },
  ) {}

  /** Returns the fields that link an item to its job. `collection` is the item's id, if it is a collection. */
  link(
    producer: ItemProducer | undefined,
    history: number,
    collection?: string,
  ): { job: string; output?: string } | undefined {
    if (producer === undefined) return undefined;
    const { row, isOwn, output } = producer;
    const id = deriveJobId(this.context, producer, history);
    if (!isOwn) this.jobCopies.set(id, { row, history, id });
    if (collection !== undefined && output !== undefined) {
      const outputs = this.outputCollections.get(`${history}/${row}`) ?? new Map<string, string>();
      // An original has a lower row number than its copies, and so is linked first.
      this.outputCollections.set(`${history}/${row}`, outputs.has(output) ? outputs : outputs.set(output, collection));
    }
    return { job: id, ...(output !== undefined && { output }) };
  }

  listOutputCollections(history: number, job: number): [name: string, id: string][] {
    return [...(this.outputCollections.get(`${history}/${job}`) ?? [])];
  }
}
