/** Finds the owner of a dataset, collection, job or invocation, and refuses a reader whom `mayReadItem` does not admit. */
import type { AccountView, DatasetRecord } from '../../../protocol/account/records.js';
import { datasetErrors } from '../datasets/errors.js';
import { historyErrors } from '../histories/errors.js';
import { type Community, type ItemKind, mayReadDataset, mayReadItem, mayReadShown, type Reader } from './access.js';
import { jobAccessErrors } from './job-access-error.js';
import { noteRead, type Owners } from './owners.js';

/** Each `…Holder` method returns the view of the item's owner, or undefined if there is no such item. */
export class ItemAccess {
  constructor(
    private readonly owners: Pick<Owners, 'viewWith'>,
    private readonly community: Community,
  ) {}

  /** Errors: `datasets/not-accessible`. */
  holderOf(reader: Reader, dataset: string): Promise<AccountView | undefined> {
    return this.holder(reader, 'dataset', dataset, () => datasetErrors('not-accessible'));
  }

  /** Errors: `histories/not-accessible`. */
  collectionHolder(reader: Reader, collection: string): Promise<AccountView | undefined> {
    return this.holder(reader, 'collection', collection, () => historyErrors('not-accessible'));
  }

  /** Errors: `jobs/not-accessible`. */
  jobHolder(reader: Reader, job: string): Promise<AccountView | undefined> {
    return this.holder(reader, 'job', job, () => jobAccessErrors('not-accessible'));
  }

  /** An invocation that the reader may not read counts as missing. */
  invocationHolder(reader: Reader, invocation: string): Promise<AccountView | undefined> {
    return this.holder(reader, 'invocation', invocation);
  }

  /** Finds a job without an access check, for the operator's commands. */
  viewWithJob(job: string): Promise<AccountView | undefined> {
    return this.owners.viewWith(job);
  }

  /** Whether the reader may read the history that contains an item. */
  mayReadAround(reader: Reader, view: AccountView, { history }: { history: string }): boolean {
    const record = view.get('history', history);
    return record !== undefined && mayReadShown(reader, view, record, this.community);
  }

  mayRead(reader: Reader, view: AccountView, dataset: DatasetRecord): boolean {
    return mayReadDataset(reader, view, dataset, this.community);
  }

  /** The owner's records that the reader may read, for answers that follow references to inputs or originals. */
  visibleTo(reader: Reader, view: AccountView): Pick<AccountView, 'account' | 'get'> {
    if (reader.admin || reader.view?.account === view.account) return view;
    const decide = (kind: string, id: string) =>
      kind === 'dataset' || kind === 'collection' || kind === 'job'
        ? mayReadItem(reader, view, kind, id, this.community)
        : kind === 'history' && this.mayReadAround(reader, view, { history: id });
    // Many inputs can come from one job, and deciding on a job reads all of its outputs.
    const decided = new Map<string, boolean>();
    const isVisible = (kind: string, id: string) => {
      const answer = decided.get(kind + id) ?? decide(kind, id);
      decided.set(kind + id, answer);
      return answer;
    };
    return { account: view.account, get: (kind, id) => (isVisible(kind, id) ? view.get(kind, id) : undefined) };
  }

  private async holder(reader: Reader, kind: ItemKind, id: string, refusal?: () => Error) {
    if (reader.view?.get(kind, id)) return reader.view;
    const view = await this.owners.viewWith(id);
    if (view?.get(kind, id) === undefined) return undefined;
    if (!mayReadItem(reader, view, kind, id, this.community)) {
      if (refusal) throw refusal();
      return undefined;
    }
    noteRead(this.community, reader, view, kind, id);
    return view;
  }
}
