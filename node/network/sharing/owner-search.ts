/**
 * Finds the accounts that own, share or publish items. Queries the directory, and the members for anything that it may
 * lack.
 */

import { PUBLISHED_RECORDS_INDEX_KEY } from '../../../protocol/account/kind.js';
import { SHARING_OWNERS_LISTED_MAX } from '../../../protocol/calls/directory.js';
import { accountDirectoryErrors } from '../../../protocol/calls/directory-errors.js';
import { entityId } from '../../../protocol/calls/shapes.js';
import type { SharedItemOwnerQuery } from '../../../protocol/calls/sharing.js';
import { collectOwnerPages, type OwnerList, type OwnerPage } from '../../../protocol/log/owner-pages.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { raceWithAbortSignal, runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import { getNodeNumberFromId } from '../../../protocol/wire/ids.js';
import type { OwnerSearchOptions } from '../../data/sharing/owners.js';
import type { RemoteAccountReaderDeps } from '../homes/other-homes.js';
import { isHolderReachable, listConnectedNodeIds, type ReplicaHolderList } from '../replication/holders.js';
import { NEXT_ACCOUNT_LOG_SOURCE_DELAY_MS } from './copy-check.js';

type OwnerDirectory = RemoteAccountReaderDeps['directory'];

export interface NetworkSharedItemOwnerSearchDeps {
  self: string;
  registration: { readonly registered: boolean };
  directory: Pick<OwnerDirectory, 'byId' | 'ownerOf'> & {
    ownerPage(audience: string, search: { kind: string | undefined; after: string | undefined }): Promise<OwnerPage>;
    importLogs(): Promise<string[]>;
  };
  ask(peer: string, query: SharedItemOwnerQuery, signal: AbortSignal): Promise<OwnerPage>;
  holders: ReplicaHolderList;
  followersOf(home: string): readonly string[] | undefined;
  /** Returns the PeerId of the member with the given node number. */
  member(node: number): string | undefined;
  /** Returns any local-only account of this institution. */
  findLocalOnlyAccount(): string | undefined;
  clock: Clock;
}

const EXTRA_PEERS_MAX = 16;
/** How long a search asks one peer for further pages. */
const PAGING_MS = 10_000;

/**
 * Looks up the owners of shared items. Each method throws `directory/away` if no peer that could know has responded.
 */
export class NetworkSharedItemOwnerSearch implements OwnerDirectory {
  constructor(private readonly deps: NetworkSharedItemOwnerSearchDeps) {}

  byId(account: string): ReturnType<OwnerDirectory['byId']> {
    return this.deps.directory.byId(account);
  }

  async ownerOf(id: string): Promise<string | undefined> {
    if (!entityId.safeParse(id).success) return undefined;
    const { self, directory, member, followersOf } = this.deps;
    const listed = await this.askDirectory(async () => ({ owner: await directory.ownerOf(id) }));
    if (listed?.owner !== undefined) return listed.owner;
    // Most ids contain the number of the node that created them.
    const creator = member(getNodeNumberFromId(id));
    const followers = creator === undefined ? [] : (followersOf(creator) ?? []);
    const informed = creator === undefined ? [] : [creator, ...followers];
    const { responses } = await this.askMembers({ of: 'item', id }, listed !== undefined, informed);
    const [owner] = mergeOwners(responses.values());
    if (owner !== undefined || listed !== undefined || creator === self || !this.hasOtherNodes()) return owner;
    // One log partner's denial is not enough, because it may have been cut off from the creator.
    const denies = (peer: string) => peer === self || responses.has(peer);
    const isDenied = creator === undefined || denies(creator) || (followers.length > 0 && followers.every(denies));
    if (responses.size === 0 || !isDenied) throw accountDirectoryErrors('away');
    return undefined;
  }

  sharedWith(account: string, search: OwnerSearchOptions = {}): Promise<string[]> {
    return this.list({ of: 'shared', with: account, kind: search.kind }, account, search);
  }

  published(search: OwnerSearchOptions = {}): Promise<string[]> {
    return this.list({ of: 'published', kind: search.kind }, PUBLISHED_RECORDS_INDEX_KEY, search);
  }

  /** Returns the logs that record an imported Galaxy server. Unlike the other lookups, it accepts having no response. */
  async importLogs(): Promise<string[]> {
    const listed = await this.askDirectory(() => this.deps.directory.importLogs());
    // Every institution's log is in the repository, so members know no more than the coordinator.
    return listed ?? mergeOwners((await this.askMembers({ of: 'imported' }, false)).responses.values());
  }

  private async list(
    query: SharedItemOwnerQuery,
    audience: string,
    { kind, onIncomplete }: OwnerSearchOptions,
  ): Promise<string[]> {
    const { registration, directory, holders } = this.deps;
    const listed = registration.registered
      ? await this.readPages((after, limit) =>
          raceWithAbortSignal(directory.ownerPage(audience, { kind, after }), limit),
        )
      : undefined;
    const { responses, isCut, lacksSibling } = await this.askMembers(query, listed?.isComplete ?? false);
    if (listed === undefined && responses.size === 0 && this.hasOtherNodes()) throw accountDirectoryErrors('away');
    const isComplete = listed?.isComplete
      ? !isCut && [...responses.values()].every((one) => one.isComplete)
      : holders.list().every((one) => one.kind !== 'node' || !one.serving || responses.get(one.peer)?.isComplete);
    const localOnly = lacksSibling ? this.deps.findLocalOnlyAccount() : undefined;
    if (!isComplete) onIncomplete?.();
    else if (localOnly !== undefined) onIncomplete?.(localOnly);
    return mergeOwners([listed, ...responses.values()]);
  }

  /** Reads the pages of one peer. Returns undefined if it does not respond. */
  private readPages(
    read: (after: string | undefined, limit: AbortSignal) => Promise<OwnerPage>,
  ): Promise<OwnerList | undefined> {
    const { clock } = this.deps;
    const until = clock.monotonic() + PAGING_MS;
    const readPage = async (after: string | undefined) => {
      const page = clock.monotonic() < until ? await this.withShortTimeout((limit) => read(after, limit)) : undefined;
      if (page === undefined) throw accountDirectoryErrors('away');
      return page;
    };
    return collectOwnerPages(readPage, SHARING_OWNERS_LISTED_MAX).catch(() => undefined);
  }

  private hasOtherNodes(): boolean {
    return this.deps.holders.list().some(({ kind }) => kind === 'node');
  }

  private async askDirectory<T>(query: () => Promise<T>): Promise<T | undefined> {
    if (!this.deps.registration.registered) return undefined;
    return this.withShortTimeout((limit) => raceWithAbortSignal(query(), limit));
  }

  /**
   * Sends an owner query to the relevant members, and returns their responses by peer. `isCut` says that a log partner of
   * an absent node gave none, and `lacksSibling` that a node of this institution gave none.
   */
  private async askMembers(query: SharedItemOwnerQuery, hasDirectoryAnswered: boolean, also: string[] = []) {
    const { holders, ask, followersOf } = this.deps;
    const nodes = holders.list().filter(({ kind }) => kind === 'node');
    // Also query this institution's nodes and the log partners of unreachable nodes: the repository lacks local-only
    // accounts, and may have missed the last changes of a node that is now down.
    const siblings = nodes.filter(({ domain }) => domain === holders.domain).map(({ peer }) => peer);
    const forAbsent = nodes.flatMap((node) =>
      node.serving && !isHolderReachable(node) ? (followersOf(node.peer) ?? []) : [],
    );
    const informed = [...new Set([...also, ...siblings, ...forAbsent])];
    // A list needs every sibling, since each may be the only one with a local-only account.
    const beside = informed.slice(0, EXTRA_PEERS_MAX + (query.of === 'item' ? 0 : siblings.length));
    const wanted = new Set(hasDirectoryAnswered ? beside : [...beside, ...listConnectedNodeIds(nodes)]);
    const responses = new Map<string, OwnerList>();
    const askOne = async ({ peer }: { peer: string }) => {
      const owners = await this.readPages((after, limit) => ask(peer, { ...query, ...(after && { after }) }, limit));
      if (owners !== undefined) responses.set(peer, owners);
    };
    await Promise.all(nodes.filter((node) => wanted.has(node.peer) && isHolderReachable(node)).map(askOne));
    const silent = new Set(
      nodes.filter(({ peer, serving }) => serving && !responses.has(peer)).map(({ peer }) => peer),
    );
    const isSilent = (peer: string) => silent.has(peer);
    return { responses, isCut: forAbsent.some(isSilent), lacksSibling: siblings.some(isSilent) };
  }

  private withShortTimeout<T>(query: (limit: AbortSignal) => Promise<T>): Promise<T | undefined> {
    return runWithTimeout(this.deps.clock, 2 * NEXT_ACCOUNT_LOG_SOURCE_DELAY_MS, undefined, query).catch(
      () => undefined,
    );
  }
}

function mergeOwners(lists: Iterable<OwnerList | undefined>): string[] {
  return [...new Set([...lists].flatMap((list) => list?.owners ?? []))];
}
