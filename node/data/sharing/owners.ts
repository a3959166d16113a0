/**
 * Finds other users' items: their owners, and the items that are published or shared with the caller. Uses the account
 * log's indexes, so that unrelated accounts are not loaded.
 */

import { isAccountWithdrawn } from '../../../protocol/account/deletion.js';
import { PUBLISHED_RECORDS_INDEX_KEY } from '../../../protocol/account/kind.js';
import {
  type AccountRecordKind,
  type AccountRecordsByKind,
  type AccountView,
  isAccountPurged,
  type ShareableItemKind,
} from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { UserSharedItemRef } from '../../../protocol/log/shareable.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { isRoleGroupQuotaLogId } from '../../../protocol/trust/institution.js';
import {
  DataLibraryFinder,
  getCandidateLibraryIdsForItem,
  type MultiAccountLibraryServices,
} from '../libraries/library-finder.js';
import type { MultiLogDataLibraryView } from '../libraries/library-view.js';
import {
  type IncompleteAnswerMarker,
  isItemUnaffectedByUserPurge,
  type UserDataAccessSettings,
  type UserRequestingDataAccess,
} from './access.js';
import { remoteAccountReadErrors } from './errors.js';

const LAST_CHECK_WAIT_MS = 5000;

export interface ShareableItemWithOwner<K extends ShareableItemKind> {
  account: string;
  view: AccountView;
  record: AccountRecordsByKind[K];
}
export type HistoryWithOwner = ShareableItemWithOwner<'history'>;

/** Lookups of each purpose have their own rate limit, so that the search for old ids cannot hide shared items. */
export type OwnerLookupBudget = 'items' | 'old-ids' | 'anonymous-old-ids';

export interface OwnerSearchOptions {
  /** The kind of item whose owners are needed. The result may include others. */
  kind?: AccountRecordKind | undefined;
  /** Called if the search may have missed owners. With `like`, they matter only to readers who may see that account. */
  onIncomplete?: (like?: string) => void;
}

/** Access to the items of accounts whose home is another node. */
export interface OtherNodeSharedItemAccess {
  /**
   * Looks up in the network which account owns an entity id.
   * @throws `sharing/unconfirmed`
   */
  ownerOf(id: string, budget?: OwnerLookupBudget): Promise<string | undefined>;
  /** Fetches an account's new entries from reachable holders, unless the local copy is newer than `freshMs`. */
  refresh(account: string, freshMs?: number): Promise<void>;
  refreshSharedWith(account: string): Promise<void>;
  refreshPublished(): Promise<void>;
  /**
   * Like `refresh`, but fails unless the local copy of the account is up to date afterwards. `readsAll` says that
   * the reader's access does not depend on sharing, so that a home need not prove its lease.
   * @throws `sharing/unconfirmed`, `placement/forbidden`
   */
  confirm(account: string, options?: { readsAll?: boolean | undefined }): Promise<void>;
  /** Whether placement rules forbid storing the account's log on this node. */
  isForbidden(account: string): boolean;
  /** Refreshes the accounts, and returns those whose copies are current. With `waitMs`, it waits only once. */
  currentAmong(accounts: readonly string[], waitMs?: number): Promise<Set<string>>;
  /**
   * Returns the accounts that share items with an account or with `PUBLISHED_RECORDS_INDEX_KEY`. Undefined if no peer
   * responds.
   */
  ownersShowing?(audience: string, search?: OwnerSearchOptions): Promise<string[] | undefined>;
  /** Queries the member nodes for the account with a public name. */
  named?(username: string): Promise<string | undefined>;
}

type ItemReader = Pick<UserRequestingDataAccess, 'view' | 'admin' | 'markIncomplete'>;

export interface SharedItemListOptions {
  /**
   * Whether the list of shared items is only one part of a response, and so must not fail when other nodes are down.
   */
  isPart?: boolean;
  markIncomplete?: IncompleteAnswerMarker | undefined;
  /** Whether the reader could see an item that is omitted. Without `id`, only its owner is known. */
  maySee?: (omitted: { account: string; id?: string }) => Promise<boolean> | boolean;
}

export interface SharedItemOwnerLookupDeps {
  log: Pick<AccountLog, 'accounts' | 'view' | 'ownerOf' | 'listedFor'>;
  /** Looks up an account id by public name. By default, the account logs are searched. */
  named?: (username: string) => Promise<string | undefined>;
  libraryHost: MultiAccountLibraryServices | undefined;
  otherHomes: (() => OtherNodeSharedItemAccess) | undefined;
  /** Updates the log of the owner's institution, whose roles determine who may read the owner's data. */
  refreshRights: ((owner: string) => Promise<void>) | undefined;
}

/** Adds a read to the audit log, unless the reader is the owner. */
export function auditNonOwnerRead(
  policy: UserDataAccessSettings,
  reader: UserRequestingDataAccess,
  owner: AccountView,
  kind: string,
  id: string,
): void {
  const actor = reader.view?.account;
  if (actor !== owner.account) policy.onRead?.({ actor, owner: owner.account, kind, id });
}

export class SharedItemOwnerLookup {
  constructor(private readonly deps: SharedItemOwnerLookupDeps) {}

  /**
   * Returns the view of the account that owns an entity id. For a library record, returns the view of the whole
   * library.
   */
  async viewWith(id: string, reader?: ItemReader): Promise<AccountView | undefined> {
    const account = (await this.deps.log.ownerOf(id)) ?? (await this.deps.otherHomes?.().ownerOf(id));
    if (account === undefined) return undefined;
    const view = await this.viewOf(account, reader);
    for (const library of getCandidateLibraryIdsForItem(view, id)) {
      const whole = await new DataLibraryFinder(this.deps).open(library, account);
      if (!whole?.contains(id)) continue;
      // The permissions are in the library owner's log, so this node's copy of that log must be up to date too.
      await this.viewOf(whole.account, reader);
      if (this.deps.libraryHost?.isUnconfirmed(whole.institution)) throw remoteAccountReadErrors('rights-unconfirmed');
      return isItemUnaffectedByUserPurge(whole, id) ? whole : undefined;
    }
    return isItemUnaffectedByUserPurge(view, id) ? view : undefined;
  }

  /**
   * Returns all libraries, except those whose owner's or institution's log cannot be confirmed as up to date. If the
   * reader `maySee` one of those, the answer is marked as incomplete.
   */
  async libraries(
    reader?: ItemReader,
    maySee: (owner: string, library?: MultiLogDataLibraryView) => boolean = () => true,
  ): Promise<MultiLogDataLibraryView[]> {
    const { libraryHost } = this.deps;
    const others = this.deps.otherHomes?.();
    const onIncomplete = (like?: string) => {
      if (like === undefined || maySee(like)) reader?.markIncomplete?.('unconfirmed');
    };
    const named = await others?.ownersShowing?.(PUBLISHED_RECORDS_INDEX_KEY, { kind: 'library', onIncomplete });
    if (others?.ownersShowing && named === undefined) onIncomplete();
    const publishers = (named ?? []).filter((id) => !isRoleGroupQuotaLogId(id));
    const [fetched] = await Promise.all([
      named && others?.currentAmong(publishers),
      named && libraryHost?.refresh(named.filter(isRoleGroupQuotaLogId)),
      others?.ownersShowing ? undefined : this.refreshPublished(),
    ]);
    const all = await new DataLibraryFinder(this.deps).all();
    const owners = new Set(all.map(({ account }) => account).filter((id) => !isRoleGroupQuotaLogId(id)));
    // The logs are fetched by now, but their checks may have expired while the libraries were opened.
    const current = await others?.currentAmong([...owners], LAST_CHECK_WAIT_MS);
    if (reader?.view) current?.add(reader.view.account);
    const isConfirmed = ({ account, institution }: MultiLogDataLibraryView) =>
      !libraryHost?.isUnconfirmed(institution) && (isRoleGroupQuotaLogId(account) || (current?.has(account) ?? true));
    const isMissed = (owner: string, library?: MultiLogDataLibraryView) =>
      !others?.isForbidden(owner) && maySee(owner, library);
    if (all.some((one) => !isConfirmed(one) && isMissed(one.account, one))) onIncomplete();
    if (publishers.some((id) => !owners.has(id) && !fetched?.has(id) && isMissed(id))) onIncomplete();
    return all.filter(isConfirmed);
  }

  /**
   * Returns an up-to-date view of an account, whichever node is its home.
   * @throws `sharing/unconfirmed`
   */
  async viewOf(account: string, reader?: ItemReader): Promise<AccountView> {
    const others = this.deps.otherHomes?.();
    const readsAll = reader?.admin || reader?.view?.account === account;
    if (!isRoleGroupQuotaLogId(account)) await others?.confirm(account, { readsAll });
    await this.deps.refreshRights?.(account);
    return this.deps.log.view(account);
  }

  async sharedWith<K extends ShareableItemKind>(
    kind: K,
    account: string,
    options?: SharedItemListOptions,
  ): Promise<ShareableItemWithOwner<K>[]> {
    return this.listedFor(kind, account, options);
  }

  async published<K extends ShareableItemKind>(
    kind: K,
    options?: SharedItemListOptions,
  ): Promise<ShareableItemWithOwner<K>[]> {
    return this.listedFor(kind, PUBLISHED_RECORDS_INDEX_KEY, options);
  }

  /** Updates the local copies of accounts with published items. Call this before listing those items. */
  async refreshPublished(): Promise<void> {
    await this.deps.otherHomes?.().refreshPublished();
  }

  async find<K extends ShareableItemKind>(
    kind: K,
    id: string,
    reader?: ItemReader,
  ): Promise<ShareableItemWithOwner<K> | undefined> {
    const view = await this.viewWith(id, reader);
    const record = view?.get(kind, id);
    return view && record ? { account: view.account, view, record } : undefined;
  }

  /**
   * Lists the items that are published (`PUBLISHED_RECORDS_INDEX_KEY`) or shared with an account, omitting owners whose
   * log may be stale.
   * @throws `sharing/unconfirmed` if the list may be empty only because nodes are not responding
   */
  async listed(
    kind: AccountRecordKind,
    audience: string,
    { isPart = false, markIncomplete, maySee = () => true }: SharedItemListOptions = {},
  ): Promise<UserSharedItemRef[]> {
    const others = this.deps.otherHomes?.();
    if (others?.ownersShowing === undefined || others.currentAmong === undefined) {
      await (audience === PUBLISHED_RECORDS_INDEX_KEY
        ? others?.refreshPublished()
        : others?.refreshSharedWith(audience));
      return this.listLocally(kind, audience);
    }
    const onIncomplete = () => markIncomplete?.('unconfirmed');
    const gaps: (string | undefined)[] = [];
    const named = await others.ownersShowing(audience, { kind, onIncomplete: (like) => void gaps.push(like) });
    for (const account of gaps) if (account === undefined || (await maySee({ account }))) onIncomplete();
    // Also check the owners known locally: peers do not report one who stopped sharing, but a stale copy still lists
    // the items.
    const known = (await this.listLocally(kind, audience)).map(({ account }) => account);
    const current = await others.currentAmong([...new Set([...known, ...(named ?? [])])]);
    const all = await this.listLocally(kind, audience);
    const listed = all.filter(({ account }) => current.has(account));
    const isInDoubt =
      named === undefined || all.some(({ account }) => !current.has(account) && !others.isForbidden(account));
    if (isInDoubt && listed.length === 0 && !isPart) throw remoteAccountReadErrors('unconfirmed');
    if (named === undefined) onIncomplete();
    const held = new Set(all.map(({ account }) => account));
    const unfetched = (named ?? []).filter((account) => !held.has(account)).map((account) => ({ account }));
    for (const one of [...unfetched, ...all]) {
      if (current.has(one.account) || others.isForbidden(one.account) || !(await maySee(one))) continue;
      onIncomplete();
      break;
    }
    return listed;
  }

  /** Returns the audience of a published history in this node's copy, which may be stale. */
  async audienceOf(account: string, id: string): Promise<Pick<AccountRecordsByKind['history'], 'audience'>> {
    const record = (await this.deps.log.view(account, { inPassing: true })).get('history', id);
    if (record?.audience) await this.deps.refreshRights?.(account);
    return record ?? {};
  }

  private async listLocally(kind: AccountRecordKind, audience: string): Promise<UserSharedItemRef[]> {
    const listed: UserSharedItemRef[] = [];
    for await (const one of this.deps.log.listedFor(audience, kind)) listed.push(one);
    return listed;
  }

  private async listedFor<K extends ShareableItemKind>(
    kind: K,
    audience: string,
    options?: SharedItemListOptions,
  ): Promise<ShareableItemWithOwner<K>[]> {
    const found: ShareableItemWithOwner<K>[] = [];
    const views = new Map<string, AccountView>();
    const listed = await this.listed(kind, audience, options);
    const slices = new EventLoopYielder('listing shared items');
    for (const { id, account } of listed) {
      if (slices.isDue()) await slices.pause();
      const view = views.get(account) ?? (await this.deps.log.view(account, { inPassing: true }));
      views.set(account, view);
      const record = view.get(kind, id);
      if (record && !isAccountWithdrawn(view)) found.push({ account, view, record });
    }
    return found;
  }

  /** Returns all items of a kind that this node knows, for administrators. */
  async all<K extends ShareableItemKind>(kind: K): Promise<ShareableItemWithOwner<K>[]> {
    const found: ShareableItemWithOwner<K>[] = [];
    for await (const account of this.deps.log.accounts()) {
      const view = await this.deps.log.view(account, { inPassing: true });
      if (!isAccountPurged(view)) for (const record of view.list(kind)) found.push({ account, view, record });
    }
    return found;
  }

  async named(username: string): Promise<string | undefined> {
    if (this.deps.named)
      return this.deps.named(username).catch((error: unknown) => this.namedByMembers(username, error));
    for await (const account of this.deps.log.accounts()) {
      const view = await this.deps.log.view(account, { inPassing: true });
      if (view.get('account', account)?.username === username) return account;
    }
    return undefined;
  }

  /**
   * Resolves a public name through member nodes while the directory is down, or rethrows `error`. The result is
   * verified, because members also match e-mail addresses and former names.
   */
  private async namedByMembers(username: string, error: unknown): Promise<string> {
    const account = isDomainError(error, 'directory/away')
      ? await this.deps.otherHomes?.().named?.(username)
      : undefined;
    if (account === undefined || (await this.viewOf(account)).get('account', account)?.username !== username)
      throw error;
    return account;
  }
}
