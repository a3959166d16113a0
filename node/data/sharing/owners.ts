/**
 * Things that are not the caller's own: whose they are, and what is published or shared with her. Asked of the account log's
 * lists, so that no account is read that has nothing to do with it.
 */

import { EVERYBODY } from '../../../protocol/account/kind.js';
import { type AccountView, isPurged, type Records, type ShownKind } from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { isInstitutionLog } from '../../../protocol/trust/institution.js';
import { type Community, isServed, type Reader } from './access.js';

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
  ownerOf(id: string): Promise<string | undefined>;
  /** Brings what is new of an account, as far as its home can be reached. A copy younger than `freshMs` is kept. */
  refresh(account: string, freshMs?: number): Promise<void>;
  refreshSharedWith(account: string): Promise<void>;
  refreshPublished(): Promise<void>;
}

export interface OwnersDeps {
  log: Pick<AccountLog, 'accounts' | 'view' | 'ownerOf' | 'listedFor'>;
  /** The account with a public name. Left out: looked for in the logs. */
  named?: (username: string) => Promise<string | undefined>;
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

  /** The view of whoever has the thing with this id. */
  async viewWith(id: string): Promise<AccountView | undefined> {
    const account = (await this.deps.log.ownerOf(id)) ?? (await this.deps.otherHomes?.().ownerOf(id));
    const view = account === undefined ? undefined : await this.viewOf(account);
    return view && isServed(view, id) ? view : undefined;
  }

  /** As it is at her home, wherever that is. */
  async viewOf(account: string): Promise<AccountView> {
    if (!isInstitutionLog(account)) await this.deps.otherHomes?.().refresh(account);
    await this.deps.refreshRights?.(account);
    return this.deps.log.view(account);
  }

  async sharedWith<K extends ShownKind>(kind: K, account: string): Promise<Owned<K>[]> {
    await this.deps.otherHomes?.().refreshSharedWith(account);
    return this.listedFor(kind, account);
  }

  async published<K extends ShownKind>(kind: K): Promise<Owned<K>[]> {
    await this.refreshPublished();
    return this.listedFor(kind, EVERYBODY);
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

  /** What is published (`EVERYBODY`), or shared with an account. */
  private async listedFor<K extends ShownKind>(kind: K, whom: string): Promise<Owned<K>[]> {
    const found: Owned<K>[] = [];
    for await (const { id, account } of this.deps.log.listedFor(whom, kind)) {
      const view = await this.deps.log.view(account, { inPassing: true });
      const record = view.get(kind, id);
      if (record && !isPurged(view)) found.push({ account, view, record });
      if (found.length >= LISTED_MAX) break;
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
    if (this.deps.named) return this.deps.named(username);
    for await (const account of this.deps.log.accounts()) {
      const view = await this.deps.log.view(account, { inPassing: true });
      if (view.get('account', account)?.username === username) return account;
    }
    return undefined;
  }
}
