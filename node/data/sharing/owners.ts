/**
 * Things that are not the caller's own: whose they are, and what is published or shared with her. Asked of the account log's
 * lists, so that no account is read that has nothing to do with it.
 */

import { EVERYBODY } from '../../../protocol/account/kind.js';
import {
  type AccountView,
  isPurged,
  type RecordKind,
  type Records,
  type ShownKind,
} from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Listed } from '../../../protocol/log/shareable.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { isInstitutionLog } from '../../../protocol/trust/institution.js';
import { LibraryFinder, type LibraryHost, librariesAround } from '../libraries/library-finder.js';
import type { LibraryView } from '../libraries/library-view.js';
import { type Community, isServed, type Reader } from './access.js';
import { sharingErrors } from './errors.js';

/** What one list of others' things looks at. */
const LISTED_MAX = 10_000;

export interface Owned<K extends ShownKind> {
  account: string;
  view: AccountView;
  record: Records[K];
}
export type OwnedHistory = Owned<'history'>;

/** What a network adds: things of accounts that are at home on other nodes. */
export interface AtOtherHomes {
  /** Error: `sharing/unconfirmed`. */
  ownerOf(id: string): Promise<string | undefined>;
  /** Brings what is new of an account, as far as its holders can be reached. A copy younger than `freshMs` is kept. */
  refresh(account: string, freshMs?: number): Promise<void>;
  refreshSharedWith(account: string): Promise<void>;
  refreshPublished(): Promise<void>;
  /** As `refresh`, but the copy must be current afterwards. Errors: `sharing/unconfirmed`, `placement/forbidden`. */
  confirm?(account: string): Promise<void>;
  /** Whether placement rules keep the account's log from this node. */
  isForbidden?(account: string): boolean;
  /** Refreshes the accounts, and returns those whose copies are current. */
  currentAmong?(accounts: readonly string[]): Promise<Set<string>>;
  /** The accounts that show something to an account or to `EVERYBODY`. Undefined when nobody responds. */
  ownersShowing?(whom: string): Promise<string[] | undefined>;
  /** Asks the members who has a public name. */
  named?(username: string): Promise<string | undefined>;
}

export interface ListOptions {
  /** The list is only a part of a response, so it never fails because other nodes are down. */
  isPart?: boolean;
}

export interface OwnersDeps {
  log: Pick<AccountLog, 'accounts' | 'view' | 'ownerOf' | 'listedFor'>;
  /** The account with a public name. Left out: looked for in the logs. */
  named?: (username: string) => Promise<string | undefined>;
  libraryHost?: LibraryHost | undefined;
  otherHomes?: () => AtOtherHomes;
  /** Updates the log of the owner's institution, whose roles decide who may read her data. */
  refreshRights?: (owner: string) => Promise<void>;
}

/** Adds a read to the audit log, unless the reader is the owner. */
export function noteRead(community: Community, reader: Reader, owner: AccountView, kind: string, id: string): void {
  const actor = reader.view?.account;
  if (actor !== owner.account) community.onRead?.({ actor, owner: owner.account, kind, id });
}

export class Owners {
  constructor(private readonly deps: OwnersDeps) {}

  /** The view of whoever has the thing with this id. For a part of a library, it is the view of the whole library. */
  async viewWith(id: string): Promise<AccountView | undefined> {
    const account = (await this.deps.log.ownerOf(id)) ?? (await this.deps.otherHomes?.().ownerOf(id));
    if (account === undefined) return undefined;
    const view = await this.viewOf(account);
    for (const library of librariesAround(view, id)) {
      const whole = await new LibraryFinder(this.deps).open(library, account);
      if (!whole?.contains(id)) continue;
      // The permissions are in the curator's log, so that copy must be current too.
      await this.viewOf(whole.account);
      if (this.deps.libraryHost?.isUnconfirmed?.(whole.institution)) throw sharingErrors('rights-unconfirmed');
      return isServed(whole, id) ? whole : undefined;
    }
    return isServed(view, id) ? view : undefined;
  }

  /** All libraries, except those whose curator's or institution's log cannot be checked. */
  async libraries(): Promise<LibraryView[]> {
    const others = this.deps.otherHomes?.();
    const publishers = (await others?.ownersShowing?.(EVERYBODY)) ?? [];
    await Promise.all([this.refreshPublished(), this.deps.libraryHost?.refresh(publishers.filter(isInstitutionLog))]);
    const all = await new LibraryFinder(this.deps).all();
    const current = await others?.currentAmong?.(
      all.map(({ account }) => account).filter((id) => !isInstitutionLog(id)),
    );
    return all
      .filter(({ institution }) => !this.deps.libraryHost?.isUnconfirmed?.(institution))
      .filter(({ account }) => isInstitutionLog(account) || (current?.has(account) ?? true));
  }

  /** As it is at her home, wherever that is. Error: `sharing/unconfirmed`. */
  async viewOf(account: string): Promise<AccountView> {
    const others = this.deps.otherHomes?.();
    if (!isInstitutionLog(account)) await (others?.confirm?.(account) ?? others?.refresh(account));
    await this.deps.refreshRights?.(account);
    return this.deps.log.view(account);
  }

  async sharedWith<K extends ShownKind>(kind: K, account: string, options?: ListOptions): Promise<Owned<K>[]> {
    return this.listedFor(kind, account, options);
  }

  async published<K extends ShownKind>(kind: K, options?: ListOptions): Promise<Owned<K>[]> {
    return this.listedFor(kind, EVERYBODY, options);
  }

  /** Before a list of what is shown to everybody. */
  async refreshPublished(): Promise<void> {
    await this.deps.otherHomes?.().refreshPublished();
  }

  async find<K extends ShownKind>(kind: K, id: string): Promise<Owned<K> | undefined> {
    const view = await this.viewWith(id);
    const record = view?.get(kind, id);
    return view && record ? { account: view.account, view, record } : undefined;
  }

  /**
   * The items that are published (`EVERYBODY`), or shared with an account. The items of an owner whose log cannot be checked are left
   * out. Error: `sharing/unconfirmed`, in place of a list that may be empty only because nodes do not respond.
   */
  async listed(kind: RecordKind, whom: string, { isPart = false }: ListOptions = {}): Promise<Listed[]> {
    const others = this.deps.otherHomes?.();
    if (others?.ownersShowing === undefined || others.currentAmong === undefined) {
      await (whom === EVERYBODY ? others?.refreshPublished() : others?.refreshSharedWith(whom));
      return this.listedHere(kind, whom);
    }
    const named = await others.ownersShowing(whom);
    // Nobody names an owner who has stopped sharing, but an old copy here still lists her items.
    const known = (await this.listedHere(kind, whom)).map(({ account }) => account);
    const current = await others.currentAmong([...new Set([...known, ...(named ?? [])])]);
    const all = await this.listedHere(kind, whom);
    const listed = all.filter(({ account }) => current.has(account));
    const isInDoubt =
      named === undefined || all.some(({ account }) => !current.has(account) && !others.isForbidden?.(account));
    if (isInDoubt && listed.length === 0 && !isPart) throw sharingErrors('unconfirmed');
    return listed;
  }

  private async listedHere(kind: RecordKind, whom: string): Promise<Listed[]> {
    const listed: Listed[] = [];
    for await (const one of this.deps.log.listedFor(whom, kind)) if (listed.push(one) >= LISTED_MAX) break;
    return listed;
  }

  private async listedFor<K extends ShownKind>(kind: K, whom: string, options?: ListOptions): Promise<Owned<K>[]> {
    const found: Owned<K>[] = [];
    for (const { id, account } of await this.listed(kind, whom, options)) {
      const view = await this.deps.log.view(account, { inPassing: true });
      const record = view.get(kind, id);
      if (record && !isPurged(view)) found.push({ account, view, record });
    }
    return found;
  }

  /** Every one known here, for administrators. */
  async all<K extends ShownKind>(kind: K): Promise<Owned<K>[]> {
    const found: Owned<K>[] = [];
    for await (const account of this.deps.log.accounts()) {
      const view = await this.deps.log.view(account, { inPassing: true });
      if (!isPurged(view)) for (const record of view.list(kind)) found.push({ account, view, record });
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

  /** Rethrows the directory's error unless a member knows the name. Members also match e-mail addresses and former names. */
  private async namedByMembers(username: string, error: unknown): Promise<string> {
    const account = isDomainError(error, 'directory/away')
      ? await this.deps.otherHomes?.().named?.(username)
      : undefined;
    if (account === undefined || (await this.viewOf(account)).get('account', account)?.username !== username)
      throw error;
    return account;
  }
}
