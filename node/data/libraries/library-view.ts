/**
 * Presents a library that spans several logs as if it were all in the account of its curator (owner). A record comes
 * from the first log that has it, and the edits from all logs are applied on top. Only the library's records are
 * visible from the other accounts.
 */

import {
  deriveLibraryPartMarkerId,
  EDITABLE_LIBRARY_FIELDS,
  type EditableLibraryField,
  type LibraryFieldEdit,
} from '../../../protocol/account/kinds/library-parts.js';
import {
  listRecordGroup,
  type RecordGroupIndex,
  type RecordGrouping,
} from '../../../protocol/account/record-groups.js';
import type { AccountRecordKind, AccountRecordsByKind, AccountView } from '../../../protocol/account/records.js';
import { isRoleGroupQuotaLogId } from '../../../protocol/trust/institution.js';
import { getOwnerView } from '../sharing/owner-view.js';

export class MultiLogDataLibraryView implements AccountView {
  readonly account: string;
  private others: AccountView[] = [];

  /** `institution` is the id of the log of the institution that the library belongs to. */
  constructor(
    readonly library: string,
    private curator: AccountView,
    readonly institution: string | undefined,
  ) {
    this.account = curator.account;
  }

  /** The account logs that hold the library, in an order of precedence that is the same on every node. */
  get parts(): AccountView[] {
    return [this.curator, ...this.others];
  }

  get copyGuard(): AccountView['copyGuard'] {
    return this.curator.copyGuard;
  }

  // Only the curator's collections are listed, so its indexes are enough.
  get collectionsWith(): AccountView['collectionsWith'] {
    return this.curator.collectionsWith?.bind(this.curator);
  }

  get searchElement(): AccountView['searchElement'] {
    return this.curator.searchElement?.bind(this.curator);
  }

  /** Whether logs other than the library owner's contain additions or edits. */
  get hasContributions(): boolean {
    return this.parts.some(
      (part) => part.get('libraryLink', deriveLibraryPartMarkerId(this.library, part.account))?.contributes,
    );
  }

  /** Adds an account log to the library view, or replaces an older view of that log. */
  include(part: AccountView): this {
    const rank = ({ account }: AccountView) => (account === this.institution ? '' : account);
    if (part.account === this.account) this.curator = part;
    else {
      this.others = [...this.others.filter(({ account }) => account !== part.account), part];
      this.others.sort((a, b) => (rank(a) < rank(b) ? -1 : 1));
    }
    return this;
  }

  contains(id: string): boolean {
    const kinds = ['library', 'libraryFolder', 'dataset', 'collection', 'job'] as const;
    return kinds.some((kind) => this.parts.some((part) => this.isInLibrary(part, kind, id)));
  }

  holderOf(kind: AccountRecordKind, id: string): AccountView | undefined {
    if (this.curator.get(kind, id)) return this.curator;
    return this.others.find((part) => this.isInLibrary(part, kind, id));
  }

  /** Returns the edit with the highest revision for each field of a record. */
  editsOf(id: string): Map<EditableLibraryField, LibraryFieldEdit> {
    const edits = new Map<EditableLibraryField, LibraryFieldEdit>();
    for (const part of this.parts) {
      const record = part.get('libraryEdit', id);
      if (record === undefined) continue;
      // A purge cannot be undone, so ignore purges recorded in a contributor's log.
      const mayPurge = part === this.curator || part.account === this.institution;
      for (const field of EDITABLE_LIBRARY_FIELDS) {
        const edit = field === 'purged' && !mayPurge ? undefined : record[field];
        if (edit && edit.revision > (edits.get(field)?.revision ?? -1)) edits.set(field, edit);
      }
    }
    return edits;
  }

  get<K extends AccountRecordKind>(kind: K, id: string): AccountRecordsByKind[K] | undefined {
    const holder = this.holderOf(kind, id);
    const record = holder?.get(kind, id);
    if (holder === undefined || record === undefined) return undefined;
    const edits = kind === 'library' || kind === 'libraryFolder' || kind === 'dataset' ? [...this.editsOf(id)] : [];
    if (edits.length === 0 || !this.isInLibrary(holder, kind, id)) return record;
    const versions = [record, ...this.parts.flatMap((part) => part.get('libraryEdit', id) ?? [])];
    return {
      ...record,
      ...Object.fromEntries(edits.map(([field, { value }]) => [field, value])),
      applied: Math.max(...versions.map(({ applied }) => applied)),
      writtenAt: Math.max(...versions.map(({ writtenAt }) => writtenAt)),
    };
  }

  list<K extends AccountRecordKind>(kind: K): Iterable<AccountRecordsByKind[K]> {
    if (kind !== 'library' && kind !== 'libraryFolder') return this.curator.list(kind);
    return this.records(kind, this.union((part) => Array.from(part.list(kind), ({ id }) => id)).sort());
  }

  /** Folders are grouped by their unedited fields, and a count is that of the fullest log, since logs hold copies. */
  groupsBy(grouping: RecordGrouping): RecordGroupIndex {
    const parts = grouping.kind === 'libraryFolder' ? this.parts : [this.curator];
    const idsIn = (part: AccountView, key: string) => listRecordGroup(part, grouping, key).map(({ id }) => id);
    const indexOf = (part: AccountView) => part.groupsBy?.(grouping);
    return {
      idsOf: (key) => (parts.length > 1 ? this.union((part) => idsIn(part, key)).sort() : idsIn(this.curator, key)),
      countOf: (key) => Math.max(...parts.map((part) => indexOf(part)?.countOf(key) ?? idsIn(part, key).length)),
      indexNext: () => parts.some((part) => indexOf(part)?.indexNext()),
    };
  }

  items(history: string): ReturnType<AccountView['items']> {
    return {
      datasets: this.records('dataset', this.itemIds(history, 'dataset')),
      collections: this.records('collection', this.itemIds(history, 'collection')),
    };
  }

  itemIds(history: string, kind: 'dataset' | 'collection'): string[] {
    return this.union((part) => part.itemIds(history, kind));
  }

  madeBy(job: string): string[] {
    return this.union((part) => part.madeBy(job));
  }

  nextHid(history: string): number {
    return Math.max(...this.parts.map((part) => part.nextHid(history)));
  }

  changedAt(history: string): number {
    return Math.max(...this.parts.map((part) => part.changedAt(history)));
  }

  openJobs(): ReturnType<AccountView['openJobs']> {
    return this.curator.openJobs();
  }

  usage(): ReturnType<AccountView['usage']> {
    return this.curator.usage();
  }

  historiesWithCollisions(): Iterable<string> {
    return this.curator.historiesWithCollisions();
  }

  private isInLibrary(part: AccountView, kind: AccountRecordKind, id: string): boolean {
    if (kind === 'library') return id === this.library && part.get(kind, id) !== undefined;
    if (kind === 'libraryFolder') return part.get(kind, id)?.library === this.library;
    if (kind !== 'dataset' && kind !== 'collection' && kind !== 'job') return false;
    const folder = part.get(kind, id)?.history;
    return folder !== undefined && this.parts.some((one) => this.isInLibrary(one, 'libraryFolder', folder));
  }

  private union(idsOf: (part: AccountView) => string[]): string[] {
    return [...new Set(this.parts.flatMap(idsOf))];
  }

  private records<K extends AccountRecordKind>(kind: K, ids: string[]): AccountRecordsByKind[K][] {
    return ids.map((id) => this.get(kind, id)).filter((record) => record !== undefined);
  }
}

/**
 * Joins the logs that hold a library into one view. Undefined if none has the library's own record. A user's log is
 * preferred to an institution's as the curator (owner).
 */
export function createMultiLogDataLibraryView(
  library: string,
  parts: readonly AccountView[],
  institutionOf: (account: string) => string | undefined,
): MultiLogDataLibraryView | undefined {
  const holders = parts.filter((part) => part.get('library', library)).sort((a, b) => (a.account < b.account ? -1 : 1));
  const curator = holders.find(({ account }) => !isRoleGroupQuotaLogId(account)) ?? holders[0];
  if (curator === undefined) return undefined;
  const view = new MultiLogDataLibraryView(library, curator, institutionOf(curator.account));
  for (const part of parts) view.include(part);
  return view;
}

/**
 * Returns a library's view with `account` set to the account whose log holds the dataset. A copy of a dataset can refer
 * to the original's job only within that account.
 */
export function getViewAsDatasetOwner(view: AccountView, dataset: string): AccountView {
  const owner = getOwnerView(view);
  const account = owner instanceof MultiLogDataLibraryView ? owner.holderOf('dataset', dataset)?.account : undefined;
  return account === undefined || account === view.account
    ? view
    : Object.create(view, { account: { value: account } });
}
