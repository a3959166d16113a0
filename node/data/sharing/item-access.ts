/** Whose a dataset, collection, job or invocation is, and whether somebody else may read it. */
import type { AccountView, DatasetRecord } from '../../../protocol/account/records.js';
import { datasetErrors } from '../datasets/errors.js';
import { historyErrors } from '../histories/errors.js';
import { type Community, mayRead, mayReadDataset, type Reader } from './access.js';
import { jobAccessErrors } from './job-access-error.js';
import type { Owners } from './owners.js';

export class ItemAccess {
  constructor(
    private readonly owners: Pick<Owners, 'viewWith'>,
    private readonly community: Community,
  ) {}

  /**
   * The view to read a dataset from: the caller's, or that of its owner. Undefined: there is none with this id.
   * Errors: `datasets/not-accessible`.
   */
  async holderOf(reader: Reader, dataset: string): Promise<AccountView | undefined> {
    if (reader.view?.get('dataset', dataset)) return reader.view;
    const view = await this.owners.viewWith(dataset);
    const record = view?.get('dataset', dataset);
    if (view === undefined || record === undefined) return undefined;
    if (mayReadDataset(reader, view, record, this.community)) return view;
    throw datasetErrors('not-accessible');
  }

  /**
   * The view to read a collection from: the caller's, or that of its owner for who reads its history. Undefined: there is
   * none with this id. Errors: `histories/not-accessible`.
   */
  async collectionHolder(reader: Reader, collection: string): Promise<AccountView | undefined> {
    if (reader.view?.get('collection', collection)) return reader.view;
    const view = await this.owners.viewWith(collection);
    const record = view?.get('collection', collection);
    if (view === undefined || record === undefined) return undefined;
    if (this.mayReadAround(reader, view, record)) return view;
    throw historyErrors('not-accessible');
  }

  /**
   * The view to read a job from: the caller's, or that of its owner for an administrator and for who may read all that it
   * made. Undefined: there is none with this id. Errors: `jobs/not-accessible`.
   */
  async jobHolder(reader: Reader, job: string): Promise<AccountView | undefined> {
    if (reader.view?.get('job', job)) return reader.view;
    const view = await this.owners.viewWith(job);
    const record = view?.get('job', job);
    if (view === undefined || record === undefined) return undefined;
    const made = Object.values(record.outputs).map((id) => view.get('dataset', id));
    const isOpen = made.length > 0 && made.every((one) => one && this.mayRead(reader, view, one));
    if (reader.admin || isOpen) return view;
    throw jobAccessErrors('not-accessible');
  }

  /** For the node's operator, who may see all. */
  viewWithJob(job: string): Promise<AccountView | undefined> {
    return this.owners.viewWith(job);
  }

  /** The view to read an invocation from: the caller's, for an administrator that of its owner. Undefined: there is none. */
  async invocationHolder(reader: Reader, invocation: string): Promise<AccountView | undefined> {
    if (!reader.admin || reader.view?.get('invocation', invocation)) return reader.view;
    return this.owners.viewWith(invocation);
  }

  /** Whether the history that an item of `view` is in may be read, and so what else is in it. */
  mayReadAround(reader: Reader, view: AccountView, { history }: { history: string }): boolean {
    const record = view.get('history', history);
    return record !== undefined && mayRead(reader, view.account, record, this.community);
  }

  /** Whether a dataset in a readable history may be read too. */
  mayRead(reader: Reader, view: AccountView, dataset: DatasetRecord): boolean {
    return mayReadDataset(reader, view, dataset, this.community);
  }
}
