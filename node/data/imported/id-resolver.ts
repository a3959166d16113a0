/**
 * This folder leads from the ids and links of imported Galaxy servers to the records here. It only translates: the
 * routes check access afterwards, as for any id. See docs/design/decisions/110-importing-galaxy.md.
 */
import { deriveImportedId, deriveSubstituteSlug, type ImportedIdKind } from '../../../protocol/account/imported-ids.js';
import { listImportedServers } from '../../../protocol/account/read-only.js';
import type { AccountRecordKind, AccountView } from '../../../protocol/account/records.js';
import { defineErrors, isDomainError } from '../../../protocol/runtime/errors.js';
import { selectServersAtHost } from '../../../protocol/wire/imported-links.js';
import { type ImportedServerAddresses, removeImportedPrefix } from '../../../protocol/wire/imported-prefixes.js';
import { SharedItemOwnerLookup, type SharedItemOwnerLookupDeps } from '../sharing/owners.js';

export const importedIdErrors = defineErrors('imported', {
  ambiguous: {
    kind: 'conflict',
    say: '{id} names an item on more than one of the Galaxy servers that were imported: {servers}.',
    mend: "Use the previous server's host name, or add `old_server=` with one of these names to the query of the URL.",
  },
  'unknown-server': {
    kind: 'bad-request',
    say: 'The parameter old_server is "{name}", but no imported Galaxy server has that name.',
    mend: 'Give the host name under which the previous server was reached.',
  },
});

interface Server extends ImportedServerAddresses {
  id: string;
  log: string;
}

export interface ImportedIdResolverDeps extends SharedItemOwnerLookupDeps {
  servers: { readonly hasAny: boolean; readonly isInUse: boolean; list(): Server[]; discover(): Promise<void> };
  isStandalone: () => boolean;
  /** Whether the id has the time and node number of one that a member has issued. */
  looksIssued: (id: string) => boolean;
  hasAccount: (account: string) => Promise<boolean>;
}

/** What a request says about the server that its ids belong to. */
export interface ImportedIdOrigin {
  /** A host name or server id that the caller chose explicitly. */
  named?: string | undefined;
  host: string;
  /** The caller's account. */
  view: AccountView | undefined;
  isAnonymous: boolean;
}

/** The record kinds that the network's index of owners covers. */
const INDEXED_KINDS: Partial<Record<ImportedIdKind, AccountRecordKind>> = {
  history: 'history',
  history_dataset_association: 'dataset',
  history_dataset_collection_association: 'collection',
  job: 'job',
  stored_workflow: 'workflow',
  workflow_invocation: 'invocation',
  page: 'page',
  visualization: 'visualization',
  library: 'library',
  library_folder: 'libraryFolder',
  library_dataset: 'dataset',
  library_dataset_dataset_association: 'dataset',
  drs_hda: 'dataset',
  drs_ldda: 'dataset',
};
/** The other record kinds. They are searched in the logs of the caller, the institution and the request's items. */
const UNINDEXED_KINDS: Partial<Record<ImportedIdKind, readonly AccountRecordKind[]>> = {
  dataset_collection: ['collection'],
  implicit_collection_jobs: ['collection'],
  galaxy_user: ['account'],
  api_keys: ['key'],
  role: ['institutionRole', 'role', 'account'],
  galaxy_group: ['group'],
  quota: ['quota'],
  workflow: ['workflowVersion'],
  page_revision: ['pageRevision'],
  visualization_revision: ['visualizationRevision'],
};
/** The kinds that are parts of records. */
const PART_KINDS: readonly ImportedIdKind[] = [
  'dataset_collection',
  'dataset_collection_element',
  'implicit_collection_jobs',
  'workflow_invocation_step',
];
const INSTITUTION_KINDS: readonly ImportedIdKind[] = ['role', 'galaxy_group', 'quota'];
/** Kinds of which a form sends thousands, and whose records are not in the caller's log. */
const LISTED_KINDS: readonly ImportedIdKind[] = ['galaxy_user', ...INSTITUTION_KINDS];
/**
 * Limits what one request costs before its route has authorised it. `ids` is how many are translated, and `remote` how
 * many of them other members are asked about, for each server. A tool run accepts 1000 items of other users.
 */
const LIMITS = {
  user: { ids: 200_000, remote: 1000, budget: 'old-ids' },
  anonymous: { ids: 1000, remote: 10, budget: 'anonymous-old-ids' },
} as const;

export class ImportedIdResolver {
  constructor(private readonly deps: ImportedIdResolverDeps) {}

  /** Whether any id can be an old one. */
  get isNeeded(): boolean {
    return this.deps.servers.isInUse;
  }

  get hasServers(): boolean {
    return this.deps.servers.hasAny;
  }

  isImportedHost(host: string): boolean {
    return this.hasServers && selectServersAtHost(this.deps.servers.list(), host).length > 0;
  }

  /** Returns the address of a request without the prefix of an imported server, if it has one. */
  async removePrefix(request: Parameters<typeof removeImportedPrefix>[1]) {
    const { servers, isStandalone } = this.deps;
    // A server that this node has yet to discover may have the same prefix, or the request's host name.
    if (!isStandalone()) await servers.discover();
    return removeImportedPrefix(servers.list(), request);
  }

  /** Returns the translator for one request. */
  forRequest(origin: ImportedIdOrigin): ImportedIdTranslator {
    return new ImportedIdTranslator(this.deps, origin);
  }
}

export class ImportedIdTranslator {
  /** The accounts that own the items which the request has named so far. */
  private readonly owners = new Set<string>();
  /** What `indexParts` has returned, by account and kind of record. */
  private readonly parts = new Map<string, ReadonlyMap<string, string>>();
  private choice: Promise<{ servers: Server[]; isAddressed: boolean }> | undefined;
  private lookups = 0;
  private remoteLookups = 0;

  constructor(
    private readonly deps: ImportedIdResolverDeps,
    private readonly origin: ImportedIdOrigin,
  ) {}

  private get limits() {
    return LIMITS[this.origin.isAnonymous ? 'anonymous' : 'user'];
  }

  /**
   * Returns the id here of the item of this kind that an imported server showed as `id`. Undefined if there is none, as
   * for an id that is already ours.
   * @throws `imported/ambiguous`, `imported/unknown-server`, `sharing/unconfirmed`
   */
  async translate(id: string, kind: ImportedIdKind): Promise<string | undefined> {
    if (++this.lookups > this.limits.ids || (await this.isOurs(id, kind))) return undefined;
    const { servers } = await this.chooseServers();
    const found = new Map<string, Server>();
    let failure: unknown;
    for (const server of servers) {
      const here = await this.find(server, deriveImportedId(server.id, kind, id), kind).catch((error: unknown) => {
        if (!isDomainError(error)) throw error;
        failure = error;
      });
      if (here) found.set(here, server);
    }
    if (found.size > 1) throw describeAmbiguity(id, [...found.values()]);
    // A server that could not be searched may have the id too. Without any match, the route's own lookup decides.
    if (found.size === 1 && failure) throw failure;
    return found.keys().next().value;
  }

  /**
   * Opens the link /u/`user`/…/`slug` with `open`, under the names that it has here. On an old host name, the item that
   * the old server showed comes first; elsewhere, the item that has these names here.
   * @throws `imported/ambiguous`, `imported/unknown-server`
   */
  async openLink<T extends { record: { id: string } }>(
    user: string,
    slug: string,
    open: (user: string, slug: string) => Promise<T | undefined>,
  ): Promise<T | undefined> {
    const isAddressed = this.origin.named !== undefined || (await this.chooseServers()).isAddressed;
    const ours = isAddressed ? undefined : await open(user, slug);
    if (ours) return ours;
    const found = new Map<string, { server: Server; item: T }>();
    for (const server of (await this.chooseServers()).servers) {
      const name = await this.findPublicName(server, user);
      const item =
        (await open(name ?? user, deriveSubstituteSlug(server.id, slug))) ??
        (name === undefined ? undefined : await open(name, slug));
      if (item) found.set(item.record.id, { server, item });
    }
    const matches = [...found.values()];
    if (matches.length > 1) {
      throw describeAmbiguity(
        'This link',
        matches.map(({ server }) => server),
      );
    }
    return matches[0]?.item ?? (isAddressed ? open(user, slug) : undefined);
  }

  /** Whether this node can tell, without asking a peer, that an id needs no translation. */
  private async isOurs(id: string, kind: ImportedIdKind): Promise<boolean> {
    if (id.length !== 16) return false;
    const { servers, looksIssued, log } = this.deps;
    // About one old id in a million looks issued, which is too many for the kinds that a server has millions of.
    if ((!servers.hasAny || LISTED_KINDS.includes(kind)) && looksIssued(id)) return true;
    const { view } = this.origin;
    if (view && hasRecord(view, kind, id)) return true;
    const owner = INDEXED_KINDS[kind] && (await log.ownerOf(id));
    if (owner) this.owners.add(owner);
    return Boolean(owner);
  }

  private chooseServers() {
    this.choice ??= (async () => {
      const { servers, isStandalone } = this.deps;
      const { named, host, view } = this.origin;
      const select = () => {
        const all = servers.list();
        return [...selectServersAtHost(all, named ?? host), ...all.filter(({ id }) => id === named)];
      };
      if (select().length === 0 && !isStandalone()) await servers.discover();
      const addressed = select();
      if (named !== undefined && addressed.length === 0 && servers.hasAny)
        throw importedIdErrors('unknown-server', { name: named.slice(0, 255) });
      const possible = addressed.length > 0 ? addressed : servers.list();
      const callers = view ? listImportedServers(view) : [];
      const own = possible.filter(({ id }) => callers.includes(id));
      return { servers: own.length > 0 ? own : possible, isAddressed: addressed.length > 0 };
    })();
    return this.choice;
  }

  /** Returns `derived` if a record has that id, or else the target of the alias that has it. */
  private async find(server: Server, derived: string, kind: ImportedIdKind): Promise<string | undefined> {
    const { log, otherHomes, hasAccount } = this.deps;
    const within = (view: AccountView | undefined) => view && this.findWithin(view, kind, derived);
    const own = within(this.origin.view);
    if (own) return own;
    if (INDEXED_KINDS[kind] === undefined) {
      for (const account of INSTITUTION_KINDS.includes(kind) ? [server.log, ...this.owners] : this.owners) {
        const here = within(await this.viewOf(account));
        if (here) return here;
      }
    }
    if (PART_KINDS.includes(kind)) return undefined;
    let owner = await log.ownerOf(derived);
    if (owner === undefined && ++this.remoteLookups <= this.limits.remote * this.deps.servers.list().length) {
      if (kind === 'galaxy_user' && (await hasAccount(derived))) return derived;
      owner = await otherHomes?.().ownerOf(derived, this.limits.budget);
    }
    if (owner === undefined) return undefined;
    this.owners.add(owner);
    // If the owner's log is out of reach, the route says so when it looks for the derived id.
    return (await this.viewOf(owner))?.get('importedAlias', derived)?.target ?? derived;
  }

  private findWithin(view: AccountView, kind: ImportedIdKind, id: string): string | undefined {
    if (hasRecord(view, kind, id)) return id;
    if (!PART_KINDS.includes(kind)) return view.get('importedAlias', id)?.target;
    const whole = kind === 'workflow_invocation_step' ? 'invocation' : 'collection';
    const parts = this.parts.get(view.account + whole) ?? indexParts(view, whole);
    this.parts.set(view.account + whole, parts);
    return parts.get(id);
  }

  /** Returns the present public name of a user whom the import gave another name. */
  private async findPublicName(server: Server, oldName: string): Promise<string | undefined> {
    const alias = deriveImportedId(server.id, 'username', oldName);
    const account =
      (await this.deps.log.ownerOf(alias)) ?? (await this.deps.otherHomes?.().ownerOf(alias, this.limits.budget));
    if (account === undefined) return undefined;
    const view = await new SharedItemOwnerLookup(this.deps).viewOf(account);
    return view.get('account', account)?.username;
  }

  private viewOf(account: string): Promise<AccountView | undefined> {
    return new SharedItemOwnerLookup(this.deps).viewOf(account).catch((error: unknown) => {
      if (!isDomainError(error)) throw error;
      return undefined;
    });
  }
}

function hasRecord(view: AccountView, kind: ImportedIdKind, id: string): boolean {
  return [INDEXED_KINDS[kind] ?? UNINDEXED_KINDS[kind] ?? []].flat().some((one) => view.get(one, id) !== undefined);
}

/** Maps the derived ids of the parts of an account's invocations or collections to their ids here. */
function indexParts(view: AccountView, whole: 'invocation' | 'collection'): Map<string, string> {
  const parts = new Map<string, string>();
  if (whole === 'collection') {
    for (const { targets } of view.list('importedAliasTable')) {
      for (const [id, target] of Object.entries(targets)) parts.set(id, target);
    }
  } else if (listImportedServers(view).length > 0) {
    for (const { steps } of view.list('invocation'))
      for (const { id } of Object.values(steps)) if (id) parts.set(id, id);
  }
  return parts;
}

function describeAmbiguity(id: string, servers: readonly Server[]): Error {
  const hosts = servers.map(({ hosts: [host] }) => host);
  const names = servers.map(({ id: server, hosts: [host] }) =>
    host === undefined || hosts.indexOf(host) !== hosts.lastIndexOf(host) ? server : host,
  );
  return importedIdErrors('ambiguous', { id, servers: names.join(', ') });
}
