/**
 * Sharing by link, by publishing and with individual users, common to histories, pages and visualisations. All settings
 * are entries in the owner's log, so they apply on every node.
 */

import type { DraftLogEntry, JsonObject } from '../../../protocol/account/entry.js';
import { deriveFormerLinkId } from '../../../protocol/account/former-links.js';
import { listImportedServers } from '../../../protocol/account/read-only.js';
import {
  type AccountRecordsByKind,
  type AccountView,
  isAccountPurged,
  type ShareableItemKind,
  type SharingFields,
} from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { type DomainError, isDomainError } from '../../../protocol/runtime/errors.js';
import { type Random, randomHex } from '../../../protocol/runtime/random.js';
import { historyErrors } from '../histories/errors.js';
import {
  getSharingLinkKey,
  isReadBlockedByDataPlacement,
  mayRead,
  mayReadShareable,
  type UserDataAccessSettings,
  type UserRequestingDataAccess,
} from './access.js';
import {
  auditNonOwnerRead,
  type ShareableItemWithOwner,
  type SharedItemListOptions,
  SharedItemOwnerLookup,
  type SharedItemOwnerLookupDeps,
} from './owners.js';
import { getReaderView } from './reader-view.js';
import { getSignedInAccount, isInAudience } from './role-checks.js';
import { buildShareableUpdate } from './sharing-start.js';
import {
  createSlugLookup,
  generateUniqueSlug,
  isSlug,
  needsSecretSlug,
  SLUG_CHARS_MAX,
  SLUG_SECRET_CHARS,
} from './slugs.js';

export interface ItemSharingServiceDeps extends SharedItemOwnerLookupDeps {
  log: SharedItemOwnerLookupDeps['log'] & Pick<AccountLog, 'append'>;
  community: UserDataAccessSettings;
  random: Random;
}

/** Error factories for one kind of shareable item. */
export interface ShareableItemErrorFactories {
  notFound(id: string): Error;
  notAccessible(): Error;
  notOwner(): Error;
  badSlug(slug: string): Error;
  slugTaken(slug: string): Error;
}

export interface ShareRecipient {
  account: string;
  email: string;
}

export interface SharingSettingsChange {
  published?: boolean | undefined;
  importable?: boolean | undefined;
  slug?: string | null | undefined;
}

type ShareableWithId = SharingFields & { id: string };

/** Maximum number of individual users with whom one item can be shared. */
const SHARED_WITH_MAX = 500;
/** How old the local copy of another home's account may be, for a page that follows one of its items. */
const PEEK_FRESH_MS = 400;

export class ItemSharingService<K extends ShareableItemKind> {
  private readonly owners: SharedItemOwnerLookup;

  constructor(
    private readonly deps: ItemSharingServiceDeps,
    private readonly kind: K,
    private readonly errors: ShareableItemErrorFactories,
  ) {
    this.owners = new SharedItemOwnerLookup(deps);
  }

  /** Returns an item if the caller may read it: owned, shared or public, or any item for an administrator. */
  async readable(
    reader: UserRequestingDataAccess,
    id: string,
    /** Finds the item in its owner's account, if `id` may also name one of its parts. */
    findItemId = (_owner: AccountView) => id,
  ): Promise<ShareableItemWithOwner<K>> {
    const mine = reader.view?.get(this.kind, id);
    if (reader.view && mine) return { account: reader.view.account, view: reader.view, record: mine };
    const view = await this.owners.viewWith(id, reader);
    const record = view?.get(this.kind, findItemId(view));
    if (view === undefined || record === undefined) throw this.errors.notFound(id);
    if (!mayReadShareable(reader, view, record, this.deps.community)) throw this.errors.notAccessible();
    auditNonOwnerRead(this.deps.community, reader, view, this.kind, record.id);
    const found = { account: view.account, view, record };
    return this.showTo(reader, found);
  }

  /**
   * Like `readable`, for a page that follows an item: it neither audits a read nor counts as a use, so the result must
   * not be shown. Undefined if the reader may not read the item.
   */
  async peek(reader: UserRequestingDataAccess, id: string): Promise<ShareableItemWithOwner<K> | undefined> {
    const owner = await this.deps.log.ownerOf(id);
    if (owner !== undefined) await this.deps.otherHomes?.().refresh(owner, PEEK_FRESH_MS);
    const found = await this.owners.find(this.kind, id, reader);
    return found && mayReadShareable(reader, found.view, found.record, this.deps.community) ? found : undefined;
  }

  /** Returns an item for modification. Throws unless the reader owns it. */
  async changeable(reader: UserRequestingDataAccess, id: string): Promise<AccountRecordsByKind[K]> {
    const mine = reader.view?.get(this.kind, id);
    if (mine) return mine;
    const found = await this.owners.find(this.kind, id);
    throw found === undefined ? this.errors.notFound(id) : this.errors.notOwner();
  }

  /** Finds an item by its slug and its owner's present or former public name. Undefined if there is none that the reader may see. */
  async byLink(
    reader: UserRequestingDataAccess,
    username: string,
    slug: string,
  ): Promise<ShareableItemWithOwner<K> | undefined> {
    let outage: DomainError | undefined;
    // The former owner comes first, or whoever takes a freed name could take over a link in a paper.
    const renamed = await this.owners
      .viewWith(deriveFormerLinkId(username, this.kind, slug), reader)
      .catch((error: unknown) => {
        // An outage elsewhere must not close the links of the name's present owner.
        if (!isDomainError(error) || error.kind !== 'unavailable') throw error;
        outage = error;
        return undefined;
      });
    const former = renamed && this.openLink(reader, renamed, slug);
    if (former) return former;
    const account = await this.owners.named(username);
    const found =
      account === undefined ? undefined : this.openLink(reader, await this.owners.viewOf(account, reader), slug);
    if (found === undefined && outage !== undefined) throw outage;
    return found;
  }

  private openLink(
    reader: UserRequestingDataAccess,
    view: AccountView,
    slug: string,
  ): ShareableItemWithOwner<K> | undefined {
    const { account } = view;
    if (isAccountPurged(view)) return undefined;
    for (const record of view.list(this.kind)) {
      const { slug: own, deleted, purged } = record as SharingFields;
      if ((own !== slug && record.id !== slug) || deleted || purged) continue;
      // Readers get the id in place of a slug that is withheld from them. Unlike the slug, it grants nothing.
      const invited = own === slug ? { ...reader, links: new Set([getSharingLinkKey(record)]) } : reader;
      if (!mayRead(invited, view, record, this.deps.community)) continue;
      auditNonOwnerRead(this.deps.community, reader, view, this.kind, record.id);
      return this.showTo(invited, { account, view, record });
    }
    return undefined;
  }

  async published(
    reader?: UserRequestingDataAccess,
    options?: SharedItemListOptions,
  ): Promise<ShareableItemWithOwner<K>[]> {
    if (reader && !getSignedInAccount(reader) && !reader.admin && !this.deps.community.admitsVisitors) return [];
    if (reader === undefined) {
      const all = await this.owners.published(this.kind, options);
      return this.filterLocalOnly(all, undefined).filter(({ record }) => !record.audience);
    }
    const { community, log } = this.deps;
    const isAdmitted = (account: string, record: ShareableItemWithOwner<K>['record'] | undefined) =>
      !isReadBlockedByDataPlacement(reader, account, community) &&
      (!record || reader.admin || reader.view?.account === account || isInAudience(reader, account, record, community));
    const found = await this.owners.published(this.kind, {
      ...options,
      markIncomplete: reader.markIncomplete,
      maySee: async ({ account, id }) =>
        isAdmitted(account, id ? (await log.view(account, { inPassing: true })).get(this.kind, id) : undefined),
    });
    // An audience depends on the owner's institution, which the id of an imported account does not reveal.
    const limiting = new Set(found.filter(({ record }) => record.audience).map(({ account }) => account));
    await Promise.all([...limiting].map((account) => this.deps.refreshRights?.(account)));
    return found.filter(({ account, record }) => isAdmitted(account, record)).map((one) => this.showTo(reader, one));
  }

  /** Lists the items that other users have shared directly with the account. */
  async sharedWith(account: string, options?: SharedItemListOptions): Promise<ShareableItemWithOwner<K>[]> {
    const maySee = (one: { account: string }) => this.filterLocalOnly([one], account).length > 0;
    const found = this.filterLocalOnly(
      await this.owners.sharedWith(this.kind, account, { ...options, maySee }),
      account,
    );
    const reader = { view: await this.deps.log.view(account), admin: false, request: '' };
    return found.map((one) => this.showTo(reader, one));
  }

  private showTo(reader: UserRequestingDataAccess, found: ShareableItemWithOwner<K>): ShareableItemWithOwner<K> {
    return { ...found, view: getReaderView(reader, found.view, this.deps.community) };
  }

  /** Removes the local-only items that the reader cannot open, because a list reveals names, annotations and tags. */
  private filterLocalOnly<T extends { account: string }>(found: T[], reader: string | undefined): T[] {
    const { community } = this.deps;
    if (reader !== undefined && community.isLocalOnly(reader)) return found;
    return found.filter(({ account }) => !community.isLocalOnly(account));
  }

  /** Lists all users' shareable items of this kind, for administrators. */
  all(): Promise<ShareableItemWithOwner<K>[]> {
    return this.owners.all(this.kind);
  }

  /**
   * Returns the record fields for a change of sharing settings. Unless a slug is requested, an item that only its link
   * opens gets a secret one. Any other gets one from its name if it is being published, or if `needsSlug` is set.
   */
  fields(
    now: AccountView,
    { id, slug }: { id: string; slug?: string | null | undefined },
    name: string,
    { published, importable, slug: requested }: SharingSettingsChange,
    needsSlug = false,
  ): JsonObject {
    this.checkSlug(now, id, requested);
    const before: Partial<SharingFields> = now.get(this.kind, id) ?? {};
    const taken = createSlugLookup(now, this.kind, id);
    const chooseSlug = () => {
      // Forms send back the current slug.
      if (requested !== undefined && requested !== slug) return requested;
      if (needsSecretSlug(before, { published, importable }))
        return `${generateUniqueSlug(name, this.kind, new Set())}-${randomHex(this.deps.random, SLUG_SECRET_CHARS / 2)}`;
      // Galaxy keeps slugs unique only among accessible items, so an imported item may have that of another.
      const isImported = published && !before.importable && listImportedServers(now).length > 0;
      const isUsable = slug && !(isImported && taken.has(slug));
      return !isUsable && (needsSlug || published || importable)
        ? generateUniqueSlug(name, this.kind, taken)
        : undefined;
    };
    const chosen = chooseSlug();
    // As in Galaxy, publishing an item also makes it accessible by link.
    const opens = importable ?? (published || undefined);
    return {
      ...(published === undefined ? {} : { published }),
      ...(opens === undefined ? {} : { importable: opens }),
      ...(chosen === undefined ? {} : { slug: chosen }),
    };
  }

  /** Throws if the slug is invalid, or is used by another of the owner's items of this kind. */
  checkSlug(now: AccountView, id: string, requested: string | null | undefined): void {
    // Forms send back the current slug, and that of an imported item may not follow the rules for new ones.
    if (requested == null || requested === now.get(this.kind, id)?.slug) return;
    if (!isSlug(requested) || requested.length > SLUG_CHARS_MAX) throw this.errors.badSlug(requested);
    if (createSlugLookup(now, this.kind, id).has(requested)) throw this.errors.slugTaken(requested);
  }

  /** Builds the entry that replaces the list of users with whom an item is shared. Empty if the list is unchanged. */
  sharing(record: ShareableWithId, people: readonly ShareRecipient[]): DraftLogEntry[] {
    if (people.length > SHARED_WITH_MAX) throw historyErrors('too-many-shares', { max: SHARED_WITH_MAX });
    const added = people.filter(({ account }) => !Object.hasOwn(record.sharedWith, account));
    const removed = Object.keys(record.sharedWith).filter((known) => !people.some(({ account }) => account === known));
    const changes = Object.fromEntries([
      ...removed.map((account) => [account, null]),
      ...added.map(({ account, email }) => [account, email]),
    ]);
    if (Object.keys(changes).length === 0) return [];
    return [{ type: `${this.kind}.shared`, payload: { id: record.id, with: changes } }];
  }

  /** Changes an item's sharing settings and returns the updated record. Only for items that contain no datasets. */
  async show(
    account: string,
    id: string,
    { people, ...change }: SharingSettingsChange & { people?: readonly ShareRecipient[] | undefined },
  ): Promise<AccountRecordsByKind[K]> {
    const { view } = await this.deps.log.append(account, (now) => {
      const record = now.get(this.kind, id) as (ShareableWithId & { title?: string; name?: string }) | undefined;
      if (record === undefined) throw this.errors.notFound(id);
      // Report a slug that is in use as a conflict, as Galaxy does when sharing settings change. When an item is
      // created or edited, Galaxy reports it as a bad request.
      if (change.slug && createSlugLookup(now, this.kind, id).has(change.slug)) {
        throw historyErrors('slug-conflict', { slug: change.slug, kind: this.kind });
      }
      const fields = this.fields(now, record, record.title ?? record.name ?? '', change, Boolean(people?.length));
      return [...buildShareableUpdate(this.kind, record, fields), ...(people ? this.sharing(record, people) : [])];
    });
    return view.get(this.kind, id) as AccountRecordsByKind[K];
  }
}
