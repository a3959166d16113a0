/**
 * How a kind of thing is shown to others: by its link, in the lists of everybody, to users by name. One way for histories,
 * pages and visualisations. Everything is an entry of the owner's log, so the same holds at every node.
 */

import type { Draft, JsonObject } from '../../../protocol/account/entry.js';
import {
  type AccountView,
  isPurged,
  type Records,
  type Shown,
  type ShownKind,
} from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { historyErrors } from '../histories/errors.js';
import { type Community, isKeptLocal, linkKey, mayRead, mayReadShown, type Reader, userOf } from './access.js';
import { type ListOptions, noteRead, type Owned, Owners, type OwnersDeps } from './owners.js';
import { freeSlugFor, isSlug, slugsBeside } from './slugs.js';

export interface ShownThingsDeps extends OwnersDeps {
  log: OwnersDeps['log'] & Pick<AccountLog, 'append'>;
  community: Community;
}

/** The words of the kind. */
export interface ShownErrors {
  notFound(id: string): Error;
  notAccessible(): Error;
  notOwner(): Error;
  badSlug(slug: string): Error;
  slugTaken(slug: string): Error;
}

export interface Person {
  account: string;
  email: string;
}

export interface ShownChange {
  published?: boolean | undefined;
  importable?: boolean | undefined;
  slug?: string | null | undefined;
}

type ShownRecord = Shown & { id: string };

/** Users that one thing is shared with by name. */
const SHARED_WITH_MAX = 500;
const SLUG_CHARS_MAX = 255;

export class ShownThings<K extends ShownKind> {
  private readonly owners: Owners;

  constructor(
    private readonly deps: ShownThingsDeps,
    private readonly kind: K,
    private readonly errors: ShownErrors,
  ) {
    this.owners = new Owners(deps);
  }

  /** One that the caller may read: her own, one that is shared with her or with everybody, any for an administrator. */
  async readable(reader: Reader, id: string): Promise<Owned<K>> {
    const mine = reader.view?.get(this.kind, id);
    if (reader.view && mine) return { account: reader.view.account, view: reader.view, record: mine };
    const found = await this.owners.find(this.kind, id);
    if (found === undefined) throw this.errors.notFound(id);
    if (!mayReadShown(reader, found.view, found.record, this.deps.community)) throw this.errors.notAccessible();
    noteRead(this.deps.community, reader, found.view, this.kind, id);
    return found;
  }

  /** For changes: her own, or an error that says whose it is not. */
  async changeable(reader: Reader, id: string): Promise<Records[K]> {
    const mine = reader.view?.get(this.kind, id);
    if (mine) return mine;
    const found = await this.owners.find(this.kind, id);
    throw found === undefined ? this.errors.notFound(id) : this.errors.notOwner();
  }

  /** By its owner's public name and its own address; undefined when there is none that the reader may see. */
  async byLink(reader: Reader, username: string, slug: string): Promise<Owned<K> | undefined> {
    const account = await this.owners.named(username);
    if (account === undefined) return undefined;
    const view = await this.owners.viewOf(account);
    if (isPurged(view)) return undefined;
    for (const record of view.list(this.kind)) {
      const { slug: own, deleted, purged } = record as Shown;
      if (own !== slug || deleted || purged) continue;
      if (!mayRead({ ...reader, links: new Set([linkKey(record)]) }, account, record, this.deps.community)) continue;
      noteRead(this.deps.community, reader, view, this.kind, record.id);
      return { account, view, record };
    }
    return undefined;
  }

  async published(reader?: Reader, options?: ListOptions): Promise<Owned<K>[]> {
    if (reader && !userOf(reader) && !reader.admin && !this.deps.community.admitsVisitors) return [];
    const found = await this.owners.published(this.kind, options);
    if (reader === undefined) return this.withoutKeptLocal(found, undefined);
    return found.filter(({ account }) => !isKeptLocal(reader, account, this.deps.community));
  }

  /** Those of others that were shared with the account by name. */
  async sharedWith(account: string, options?: ListOptions): Promise<Owned<K>[]> {
    return this.withoutKeptLocal(await this.owners.sharedWith(this.kind, account, options), account);
  }

  /** A list shows names, annotations and tags, so it leaves out the local-only items that its reader cannot open. */
  private withoutKeptLocal(found: Owned<K>[], reader: string | undefined): Owned<K>[] {
    const { community } = this.deps;
    if (reader !== undefined && community.isLocalOnly?.(reader)) return found;
    return found.filter(({ account }) => !community.isLocalOnly?.(account));
  }

  /** Every user's, for administrators. */
  all(): Promise<Owned<K>[]> {
    return this.owners.all(this.kind);
  }

  /**
   * What a wish means for the record. Whatever is shown has an address that no other of its kind has; `needsAddress` when it
   * is not shown by this very wish.
   */
  fields(
    now: AccountView,
    { id, slug }: { id: string; slug?: string | null | undefined },
    name: string,
    { published, importable, slug: wanted }: ShownChange,
    needsAddress = false,
  ): JsonObject {
    this.checkSlug(now, id, wanted);
    const isMissing = wanted === undefined && !slug && (needsAddress || published || importable);
    // What is published can be opened by its link, as in Galaxy.
    const opens = importable ?? (published || undefined);
    return {
      ...(published === undefined ? {} : { published }),
      ...(opens === undefined ? {} : { importable: opens }),
      ...(isMissing
        ? { slug: freeSlugFor(name, this.kind, slugsBeside(now, this.kind, id)) }
        : wanted === undefined
          ? {}
          : { slug: wanted }),
    };
  }

  /** Refuses an address that cannot be, or is another thing's. */
  checkSlug(now: AccountView, id: string, wanted: string | null | undefined): void {
    if (wanted == null) return;
    if (!isSlug(wanted) || wanted.length > SLUG_CHARS_MAX) throw this.errors.badSlug(wanted);
    if (slugsBeside(now, this.kind, id).has(wanted)) throw this.errors.slugTaken(wanted);
  }

  /** The whole list of users, so who is not in it loses it. Empty when it is so already. */
  sharing(record: ShownRecord, people: readonly Person[]): Draft[] {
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

  /** For a thing that holds nothing with rights of its own. Returns it as it is then. */
  async show(
    account: string,
    id: string,
    { people, ...change }: ShownChange & { people?: readonly Person[] | undefined },
  ): Promise<Records[K]> {
    const { view } = await this.deps.log.append(account, (now) => {
      const record = now.get(this.kind, id) as (ShownRecord & { title?: string; name?: string }) | undefined;
      if (record === undefined) throw this.errors.notFound(id);
      // Galaxy reports a conflict here, but a bad request when a taken slug comes with a new or edited item.
      if (change.slug && slugsBeside(now, this.kind, id).has(change.slug)) {
        throw historyErrors('slug-conflict', { slug: change.slug, kind: this.kind });
      }
      const fields = this.fields(now, record, record.title ?? record.name ?? '', change, Boolean(people?.length));
      return [
        ...(Object.keys(fields).length > 0 ? [{ type: `${this.kind}.updated`, payload: { ...fields, id } }] : []),
        ...(people ? this.sharing(record, people) : []),
      ];
    });
    return view.get(this.kind, id) as Records[K];
  }
}
