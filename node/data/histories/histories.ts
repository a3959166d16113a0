/**
 * This folder implements histories, with the in-memory indexes and queries over their contents. This file is the
 * history service: it decides which changes are allowed, writes them to the user's account log, and reads from the
 * account view. The API layer handles request and response formats.
 */

import type { LogEntryPayload } from '../../../protocol/account/entries.js';
import type { DraftLogEntry, JsonObject } from '../../../protocol/account/entry.js';
import { type AccountView, type HistoryRecord, listUnpurged } from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import type { Random } from '../../../protocol/runtime/random.js';
import { type BulkAccountLogWriter, getBulkAccountLogWriter } from '../bulk/changes.js';
import type { ProgressBoard } from '../bulk/progress.js';
import type { LiveJobStates } from '../datasets/item-info.js';
import { HistoryExportJobRecorder } from '../model-store/history-exports.js';
import { HistoryImports } from '../model-store/history-imports.js';
import type { IncompleteAnswerMarker, UserDataAccessSettings, UserRequestingDataAccess } from '../sharing/access.js';
import type { LibraryDatasetCopyRestrictor } from '../sharing/copy-restrictions.js';
import { AccessCheckedItemLookup } from '../sharing/item-access.js';
import type { SharedItemOwnerLookupDeps } from '../sharing/owners.js';
import { type HistoryWithOwner, type OtherNodeSharedItemAccess, SharedItemOwnerLookup } from '../sharing/owners.js';
import { ItemSharingService } from '../sharing/shareables.js';
import { HistorySharingService } from '../sharing/sharing.js';
import { buildShareableUpdate } from '../sharing/sharing-start.js';
import { withFreedBytes } from '../storage/freed-bytes.js';
import { refreshHistoryIndexes } from './account-indexes.js';
import { listAllHistories } from './all-histories.js';
import { HistoryChangeTimeReader } from './change-times.js';
import { withConversionPurges } from './conversion-purge.js';
import { historyErrors } from './errors.js';
import { generateHistoryItemCopySteps, watchCopySource } from './item-copies.js';
import { requireMutable, requireOwnHistory } from './mutable.js';
import { HistoryPanelPolls } from './panel-polls.js';
import { generateHistoryDeletion } from './purge.js';
import { type HistoryListQuery, isQueryBySize, listCandidateHistories, selectHistories } from './selection.js';
import { computeHistoryStats, getHistoryUpdateTime, type HistoryStats } from './stats.js';

export interface IdSource {
  /** Returns a new entity id; see docs/design/protocol/README.md. */
  next(): string;
}

export interface HistoriesDeps extends Pick<SharedItemOwnerLookupDeps, 'libraryHost' | 'refreshRights'> {
  random: Random;
  log: Pick<
    AccountLog,
    'append' | 'view' | 'accounts' | 'ownerOf' | 'listedFor' | 'times' | 'census' | 'acceptsLongEntries'
  >;
  changes?: BulkAccountLogWriter;
  ids: IdSource;
  clock: Clock;
  activity: LiveJobStates;
  /** Roles and access policy. */
  community: UserDataAccessSettings;
  /** Looks up an account id by public name. By default, the account logs are searched. */
  named?: (username: string) => Promise<string | undefined>;
  /** Gives access to items of users on other home nodes. Undefined on a standalone node. */
  otherHomes: (() => OtherNodeSharedItemAccess) | undefined;
  elsewhere: (() => LibraryDatasetCopyRestrictor) | undefined;
  /** Restores those of these histories that have expired. */
  restoreExpired: ((view: AccountView, ids: readonly string[]) => Promise<void>) | undefined;
}

export type { HistoryListQuery };
export type HistoryChange = Omit<LogEntryPayload<'history.updated'>, 'id'>;

const DEFAULT_NAME = 'Unnamed history';

export class Histories {
  /** Reads and changes the sharing settings and permissions of histories and their datasets. */
  readonly sharing: HistorySharingService;
  readonly items: AccessCheckedItemLookup;
  readonly imports: HistoryImports;
  readonly exports: HistoryExportJobRecorder;
  readonly progress: ProgressBoard;
  readonly polls: HistoryPanelPolls;
  readonly changeTimes: HistoryChangeTimeReader;
  private readonly shareables: ItemSharingService<'history'>;
  private readonly community: UserDataAccessSettings;

  constructor(private readonly deps: HistoriesDeps) {
    this.community = deps.community;
    this.items = new AccessCheckedItemLookup(new SharedItemOwnerLookup(deps), this.community);
    this.progress = getBulkAccountLogWriter(deps).progress;
    this.polls = new HistoryPanelPolls(deps);
    this.changeTimes = new HistoryChangeTimeReader(deps);
    this.imports = new HistoryImports(deps);
    this.exports = new HistoryExportJobRecorder(deps);
    this.shareables = new ItemSharingService({ ...deps, community: this.community }, 'history', {
      notFound: (id) => historyErrors('not-found', { id }),
      notAccessible: () => historyErrors('not-accessible'),
      notOwner: () => historyErrors('not-owner'),
      badSlug: (slug) => historyErrors('bad-slug', { slug }),
      slugTaken: (slug) => historyErrors('slug-taken', { slug }),
    });
    this.sharing = new HistorySharingService({ ...deps, community: this.community, shown: this.shareables });
  }

  async create(account: string, given: HistoryChange & { name?: string | undefined } = {}): Promise<HistoryRecord> {
    const id = this.deps.ids.next();
    const { view } = await this.deps.log.append(account, (now) => [
      this.creation(now, id, { ...given, name: given.name || DEFAULT_NAME }),
      // The first history of an account is its current one.
      ...(this.pickCurrent(now) === undefined ? [currentDraft(account, id)] : []),
    ]);
    return requireOwnHistory(view, id);
  }

  /** Creates a history and makes it the account's current history. */
  async createCurrent(account: string): Promise<HistoryRecord> {
    const id = this.deps.ids.next();
    const { view } = await this.deps.log.append(account, (now) => [
      this.creation(now, id, { name: DEFAULT_NAME }),
      currentDraft(account, id),
    ]);
    return requireOwnHistory(view, id);
  }

  async update(account: string, id: string, change: HistoryChange): Promise<HistoryRecord> {
    const { view } = await this.deps.log.append(account, (now) => {
      const record = requireOwnHistory(now, id);
      if (change.archived !== false) requireMutable(record);
      const { published, importable, slug, ...others } = change;
      const fields = this.shareables.fields(now, record, record.name, { published, importable, slug });
      for (const [field, value] of Object.entries(others)) if (value !== undefined) fields[field] = value;
      return buildShareableUpdate('history', record, fields);
    });
    return requireOwnHistory(view, id);
  }

  /**
   * Archives a history, which makes it read-only and hides it from the default list. `check` may reject that.
   * @throws `histories/already-archived`, `histories/immutable`
   */
  archive(
    account: string,
    id: string,
    { archiveExport, check }: { archiveExport?: string; check?(now: AccountView): void } = {},
  ): Promise<HistoryRecord> {
    return this.changeEach(account, [id], (record, now) => {
      if (record.archived) throw historyErrors('already-archived', { name: record.name });
      requireMutable(record);
      check?.(now);
      const exported = (archiveExport ?? record.archiveExport) && { archiveExport: archiveExport ?? null };
      return [{ type: 'history.updated', payload: { id, archived: true, ...exported } }];
    }).then(([record]) => record!);
  }

  restoreArchived(account: string, id: string): Promise<HistoryRecord> {
    return this.changeEach(account, [id], (record) =>
      record.archived ? [{ type: 'history.updated', payload: { id, archived: false } }] : [],
    ).then(([record]) => record!);
  }

  delete(account: string, id: string, options: { purge: boolean }): Promise<HistoryRecord> {
    return this.deleteAll(account, [id], options).then(([record]) => record!);
  }

  undelete(account: string, id: string): Promise<HistoryRecord> {
    return this.changeEach(account, [id], undeletion).then(([record]) => record!);
  }

  /** Deletes or purges several histories. If any id is unknown, nothing is changed. `onFreed` is called for each pass. */
  async deleteAll(
    account: string,
    ids: readonly string[],
    { purge, onFreed }: { purge: boolean; onFreed?(bytes: number): void },
  ): Promise<HistoryRecord[]> {
    const plan = withConversionPurges({
      name: 'deleting histories',
      subject: { action: purge ? 'Purging' : 'Deleting', histories: ids },
      *steps(now) {
        for (const id of new Set(ids)) yield* generateHistoryDeletion(now, requireOwnHistory(now, id), purge);
      },
    });
    const write = () =>
      getBulkAccountLogWriter(this.deps).write(account, onFreed ? withFreedBytes(plan, onFreed) : plan);
    const view = await write();
    // Purge again, because a job may have added datasets to a history while the first pass was being written.
    if (purge) await write();
    return ids.map((id) => requireOwnHistory(view, id));
  }

  undeleteAll(account: string, ids: readonly string[]): Promise<HistoryRecord[]> {
    return this.changeEach(account, ids, undeletion);
  }

  /** Atomically applies `change` to the tags of a history or history item, and returns the new tags. */
  async retag(
    account: string,
    kind: 'history' | 'dataset' | 'collection',
    id: string,
    change: (tags: readonly string[]) => string[],
  ): Promise<string[]> {
    let tags: string[] = [];
    await this.deps.log.append(account, (now) => {
      const record = now.get(kind, id);
      const history = record && 'history' in record ? record.history : id;
      requireMutable(requireOwnHistory(now, history));
      tags = change(record?.tags ?? []);
      return [{ type: `${kind}.updated`, payload: { id, tags } }];
    });
    return tags;
  }

  /**
   * Copies a readable history and its items into the account. Content is not duplicated: a copy shares the blobs of a
   * finished dataset, or the job of an unfinished one.
   */
  async copy(
    account: string,
    source: HistoryWithOwner,
    options: { name?: string | undefined; includeDeleted: boolean; reader?: UserRequestingDataAccess },
  ): Promise<HistoryRecord> {
    const id = this.deps.ids.next();
    const { name: old, annotation, tags, genomeBuild } = source.record;
    const creation = (now: AccountView) =>
      this.creation(now, id, {
        name: options.name || `Copy of '${old}'`,
        ...(annotation ? { annotation } : {}),
        ...(tags ? { tags } : {}),
        ...(genomeBuild ? { genomeBuild } : {}),
      });
    const reader = options.reader ?? { view: await this.deps.log.view(account), admin: false };
    const shown = { ...source, view: this.items.viewFor(reader, source.view) };
    const target = {
      mayRead: this.items.readableBy(reader, source.view),
      account,
      history: id,
      includeDeleted: options.includeDeleted,
      community: this.community,
      at: this.deps.clock.now(),
      nextId: () => this.deps.ids.next(),
    };
    const assertStillOpen = watchCopySource(source, reader, this.community);
    const view = await getBulkAccountLogWriter(this.deps).write(account, {
      name: 'copying a history',
      subject: { action: 'Copying', histories: [source.record.id, id], name: old },
      makes: { kind: 'history', id },
      *steps(now) {
        yield creation(now);
        yield* generateHistoryItemCopySteps(shown, { ...target, defaults: now.get('account', account)?.newAccess });
        yield* assertStillOpen();
      },
    });
    return requireOwnHistory(view, id);
  }

  /** Returns the user's current history, creating one if there is none. Concurrent calls create only one. */
  async current(account: string): Promise<HistoryRecord> {
    const known = this.pickCurrent(await this.deps.log.view(account));
    if (known !== undefined) return known;
    const id = this.deps.ids.next();
    const { view } = await this.deps.log.append(
      account,
      (now) =>
        this.pickCurrent(now) === undefined
          ? [this.creation(now, id, { name: DEFAULT_NAME }), currentDraft(account, id)]
          : [],
      // The web client cannot start without a current history.
      { ignoresReadOnly: true },
    );
    return this.pickCurrent(view) ?? requireOwnHistory(view, id);
  }

  /** Returns the present view of a caller's account, for a request that outlasts the one that it was given. */
  viewOf(account: string): Promise<AccountView> {
    return this.deps.log.view(account);
  }

  /** Returns the account's current history, falling back to the most recently changed one. */
  pickCurrent(view: AccountView): HistoryRecord | undefined {
    const id = view.get('account', view.account)?.currentHistory;
    const chosen = id ? view.get('history', id) : undefined;
    if (chosen && !chosen.deleted && !chosen.purged) return chosen;
    return this.mostRecent(view);
  }

  async setCurrent(account: string, id: string): Promise<HistoryRecord> {
    const { view } = await this.deps.log.append(account, (now) => {
      const record = requireOwnHistory(now, id);
      if (record.purged) throw historyErrors('purged', { name: record.name });
      return [currentDraft(account, id)];
    });
    return requireOwnHistory(view, id);
  }

  /** Returns the most recently changed history that is not deleted. */
  mostRecent(view: AccountView): HistoryRecord | undefined {
    let best: HistoryRecord | undefined;
    let bestAt = -1;
    for (const record of listUnpurged(view, 'history')) {
      if (record.deleted) continue;
      const at = this.changedAt(view, record);
      if (at > bestAt) [best, bestAt] = [record, at];
    }
    return best;
  }

  /**
   * Returns a history of the caller's own account.
   * @throws `histories/not-found`
   */
  own(view: AccountView, id: string): HistoryRecord {
    return requireOwnHistory(view, id);
  }

  /**
   * Returns a history of the caller to which items can be added; the current history if `id` is undefined.
   * An expired history is restored.
   * @throws `histories/not-found`, `histories/not-owner`, `histories/deleted`, `histories/immutable`
   */
  async target(view: AccountView, id: string | undefined): Promise<HistoryRecord> {
    const record =
      id === undefined ? await this.current(view.account) : await this.changeable({ view, admin: false }, id);
    requireMutable(record);
    if (!record.deleted) return record;
    await this.deps.restoreExpired?.(view, [record.id]);
    const restored = view.get('history', record.id);
    if (restored === undefined || restored.deleted) throw historyErrors('deleted', { name: record.name });
    return restored;
  }

  /**
   * Returns a history if the caller may read it: owned, shared or public, or any history for an administrator.
   * @throws `histories/not-found`, `histories/not-accessible`
   */
  readable(reader: UserRequestingDataAccess, id: string): Promise<HistoryWithOwner> {
    return this.shareables.readable(reader, id);
  }

  /** Like `readable`, without an administrator's rights, and without telling a user that a private history exists. */
  readableOrNotFound(reader: UserRequestingDataAccess, id: string): Promise<HistoryWithOwner> {
    return this.readable({ ...reader, admin: false }, id).catch((error) => {
      throw reader.view && isDomainError(error, 'histories/not-accessible')
        ? historyErrors('not-found', { id })
        : error;
    });
  }

  /** Finds a history by its owner's public name and its slug. Undefined if there is none that the reader may see. */
  byLink(reader: UserRequestingDataAccess, username: string, slug: string): Promise<HistoryWithOwner | undefined> {
    return this.shareables.byLink(reader, username, slug);
  }

  /** Returns the view of the account that contains a dataset; see `AccessCheckedItemLookup.holderOf`. */
  holderOf(reader: UserRequestingDataAccess, dataset: string): Promise<AccountView | undefined> {
    return this.items.holderOf(reader, dataset);
  }

  /** Returns a history for modification. Throws unless the reader owns it. */
  changeable(reader: UserRequestingDataAccess, id: string): Promise<HistoryRecord> {
    return this.shareables.changeable(reader, id);
  }

  list(view: AccountView, query: HistoryListQuery): { histories: HistoryRecord[]; total: number } {
    const owned = Array.from(listCandidateHistories(view, query), (record) => ({
      account: view.account,
      view,
      record,
    }));
    const { histories, total } = this.select(owned, query);
    return { histories: histories.map(({ record }) => record), total };
  }

  async published(
    query: HistoryListQuery,
    reader?: UserRequestingDataAccess,
  ): Promise<{ histories: HistoryWithOwner[]; total: number }> {
    return this.refreshAndSelect(await this.shareables.published(reader), query);
  }

  /** Lists the histories that other users have shared directly with the account. */
  async sharedWith(
    account: string,
    query: HistoryListQuery,
    markIncomplete?: IncompleteAnswerMarker,
  ): Promise<{ histories: HistoryWithOwner[]; total: number }> {
    return this.refreshAndSelect(await this.shareables.sharedWith(account, { markIncomplete }), query);
  }

  /** Lists the reader's own, published and shared histories together, each once. */
  async visibleTo(
    reader: UserRequestingDataAccess,
    show: { own: boolean; published: boolean; shared: boolean },
    query: HistoryListQuery,
  ): Promise<{ histories: HistoryWithOwner[]; total: number }> {
    const { view } = reader;
    const all = [
      ...(show.published ? await this.shareables.published(reader, { isPart: show.own }) : []),
      ...(show.shared && view
        ? await this.shareables.sharedWith(view.account, {
            isPart: show.own || show.published,
            markIncomplete: reader.markIncomplete,
          })
        : []),
      ...(show.own && view
        ? Array.from(listCandidateHistories(view, query), (record) => ({ account: view.account, view, record }))
        : []),
    ];
    return this.refreshAndSelect([...new Map(all.map((one) => [one.record.id, one])).values()], query);
  }

  /** Lists the histories of all users, for administrators. */
  everyones(
    query: HistoryListQuery,
    isWithheld: (account: string) => boolean,
  ): Promise<{ histories: HistoryWithOwner[]; total: number }> {
    return listAllHistories(this.deps, query, (account) => !isWithheld(account));
  }

  count(view: AccountView): number {
    let count = 0;
    for (const record of listUnpurged(view, 'history')) if (!record.deleted && !record.archived) count += 1;
    return count;
  }

  /**
   * Updates the histories' indexes in batches that yield. Await this before `stats` or listing items, which would
   * otherwise block to do so.
   */
  catchUp(view: AccountView, records: Iterable<HistoryRecord>): Promise<void> {
    return this.catchUpAll(Array.from(records, (record) => ({ view, record })));
  }

  catchUpAll(owned: readonly Pick<HistoryWithOwner, 'view' | 'record'>[]): Promise<void> {
    return refreshHistoryIndexes(owned, this.deps.activity);
  }

  stats(view: AccountView, record: HistoryRecord): HistoryStats {
    const stats = computeHistoryStats(view, record, this.deps.activity);
    // Record that this update time was sent to a client, so that polling for changes since that time misses none.
    // Assign in place, because copying the stats would evaluate their `ids` getter.
    stats.updatedAt = this.deps.log.times.tell(stats.updatedAt);
    return stats;
  }

  /** Returns the time of the last change to the history or any of its items, in milliseconds. */
  changedAt(view: AccountView, record: HistoryRecord): number {
    return getHistoryUpdateTime(view, record, this.deps.activity);
  }

  /** Like `changedAt`, for any user's history. Undefined if the reader may not read it. */
  async readChangeTime(reader: UserRequestingDataAccess, id: string): Promise<number | undefined> {
    const found = await this.shareables.peek(reader, id);
    return found && this.changedAt(found.view, found.record);
  }

  /** Whether a poll's timestamp is later than every change time on this node, which implies a wrong clock. */
  isFutureTime(time: number): boolean {
    return time > (this.deps.log.times.ceiling ?? time);
  }

  private async refreshAndSelect(owned: readonly HistoryWithOwner[], query: HistoryListQuery) {
    if (isQueryBySize(query)) await this.catchUpAll(owned);
    return this.select(owned, query);
  }

  private select(owned: readonly HistoryWithOwner[], query: HistoryListQuery) {
    return selectHistories(owned, query, this.deps.activity);
  }

  private creation(view: AccountView, id: string, fields: HistoryChange & { name: string }): DraftLogEntry {
    const payload: JsonObject = { id, createdAt: this.deps.clock.now(), name: fields.name };
    const newAccess = view.get('account', view.account)?.newAccess;
    if (newAccess !== undefined) payload.newAccess = [...newAccess];
    for (const [field, value] of Object.entries(fields)) if (value !== undefined) payload[field] = value;
    return { type: 'history.created', payload };
  }

  private async changeEach(
    account: string,
    ids: readonly string[],
    drafts: (record: HistoryRecord, now: AccountView) => DraftLogEntry[],
  ): Promise<HistoryRecord[]> {
    const { view } = await this.deps.log.append(account, (now) =>
      [...new Set(ids)].flatMap((id) => drafts(requireOwnHistory(now, id), now)),
    );
    return ids.map((id) => requireOwnHistory(view, id));
  }
}

function currentDraft(account: string, history: string): DraftLogEntry {
  return { type: 'account.updated', payload: { id: account, currentHistory: history } };
}

function undeletion(record: HistoryRecord): DraftLogEntry[] {
  if (record.purged) throw historyErrors('purged', { name: record.name });
  return record.deleted ? [{ type: 'history.updated', payload: { id: record.id, deleted: false } }] : [];
}
