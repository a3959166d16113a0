/**
 * Finds the accounts that own, share or publish items. Queries the directory, and the members for anything that it may
 * lack.
 */

import { accountDirectoryErrors } from '../../../protocol/calls/directory-errors.js';
import { entityId } from '../../../protocol/calls/shapes.js';
import type { SharedItemOwnerQuery } from '../../../protocol/calls/sharing.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { raceWithAbortSignal, runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import { getNodeNumberFromId } from '../../../protocol/wire/ids.js';
import type { RemoteAccountReaderDeps } from '../homes/other-homes.js';
import { isHolderReachable, listConnectedNodeIds, type ReplicaHolderList } from '../replication/holders.js';
import { NEXT_ACCOUNT_LOG_SOURCE_DELAY_MS } from './copy-check.js';

type OwnerDirectory = RemoteAccountReaderDeps['directory'];

export interface NetworkSharedItemOwnerSearchDeps {
  self: string;
  registration: { readonly registered: boolean };
  directory: OwnerDirectory & { importLogs?(): Promise<string[]> };
  ask(peer: string, query: SharedItemOwnerQuery, signal: AbortSignal): Promise<string[]>;
  holders: ReplicaHolderList;
  followersOf(home: string): readonly string[] | undefined;
  /** Returns the PeerId of the member with the given node number. */
  member(node: number): string | undefined;
  clock: Clock;
}

const EXTRA_PEERS_MAX = 16;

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
    const informed = creator === undefined ? [] : [creator, ...(followersOf(creator) ?? [])];
    const responses = await this.askMembers({ of: 'item', id }, listed !== undefined, informed);
    const [owner] = [...responses.values()].flat();
    if (owner !== undefined || listed !== undefined || creator === self || !this.hasOtherNodes()) return owner;
    const isDenied = creator === undefined || informed.some((peer) => peer === self || responses.has(peer));
    if (responses.size === 0 || !isDenied) throw accountDirectoryErrors('away');
    return undefined;
  }

  sharedWith(account: string): Promise<string[]> {
    return this.list({ of: 'shared', with: account }, () => this.deps.directory.sharedWith(account));
  }

  published(): Promise<string[]> {
    return this.list({ of: 'published' }, () => this.deps.directory.published());
  }

  /** Returns the logs that record an imported Galaxy server. Unlike the other lookups, it accepts having no response. */
  async importLogs(): Promise<string[]> {
    const listed = await this.askDirectory(async () => this.deps.directory.importLogs?.());
    // Every institution's log is in the repository, so members know no more than the coordinator.
    return listed ?? [...(await this.askMembers({ of: 'imported' }, false)).values()].flat();
  }

  private async list(query: SharedItemOwnerQuery, atDirectory: () => Promise<string[]>): Promise<string[]> {
    const listed = await this.askDirectory(atDirectory);
    const responses = await this.askMembers(query, listed !== undefined);
    if (listed === undefined && responses.size === 0 && this.hasOtherNodes()) throw accountDirectoryErrors('away');
    return [...new Set([listed ?? [], ...responses.values()].flat())];
  }

  private hasOtherNodes(): boolean {
    return this.deps.holders.list().some(({ kind }) => kind === 'node');
  }

  private async askDirectory<T>(query: () => Promise<T>): Promise<T | undefined> {
    if (!this.deps.registration.registered) return undefined;
    return this.withShortTimeout((limit) => raceWithAbortSignal(query(), limit));
  }

  /** Sends an owner query to the relevant members, and returns their responses by peer. */
  private async askMembers(query: SharedItemOwnerQuery, hasDirectoryAnswered: boolean, also: string[] = []) {
    const { holders, ask, followersOf } = this.deps;
    const nodes = holders.list().filter(({ kind }) => kind === 'node');
    // Also query this institution's nodes and the log partners of unreachable nodes: the repository lacks local-only
    // accounts, and may have missed the last changes of a node that is now down.
    const siblings = nodes.filter(({ domain }) => domain === holders.domain).map(({ peer }) => peer);
    const forAbsent = nodes.flatMap((node) =>
      node.serving && !isHolderReachable(node) ? (followersOf(node.peer) ?? []) : [],
    );
    const beside = [...new Set([...also, ...siblings, ...forAbsent])].slice(0, EXTRA_PEERS_MAX);
    const wanted = new Set(hasDirectoryAnswered ? beside : [...beside, ...listConnectedNodeIds(nodes)]);
    const responses = new Map<string, string[]>();
    const askOne = async ({ peer }: { peer: string }) => {
      const owners = await this.withShortTimeout((limit) => ask(peer, query, limit));
      if (owners !== undefined) responses.set(peer, owners);
    };
    await Promise.all(nodes.filter((node) => wanted.has(node.peer) && isHolderReachable(node)).map(askOne));
    return responses;
  }

  private withShortTimeout<T>(query: (limit: AbortSignal) => Promise<T>): Promise<T | undefined> {
    return runWithTimeout(this.deps.clock, 2 * NEXT_ACCOUNT_LOG_SOURCE_DELAY_MS, undefined, query).catch(
      () => undefined,
    );
  }
}
