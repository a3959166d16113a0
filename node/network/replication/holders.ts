/**
 * The interfaces through which replication uses the network: the list of holders, and the channels that transfer data
 * to them. The adapters in node/peers implement them. A standalone node has no holders.
 */

import type { BlobId, InFlightBlobReaderCallback } from '../../../protocol/blobs/blob.js';
import type { BandwidthThrottle } from '../../../protocol/blobs/pace.js';
import type { AccountLogSendResult } from '../../../protocol/log/exchange-client.js';
import type { LogSegmentEntryBatch } from '../../../protocol/log/segment.js';
import type { FailureDomainLookup } from './holder-sets.js';

export interface ReplicaHolder {
  peer: string;
  /**
   * The holder's failure domain: its institution, or a separate one for the repository. Copies in one domain count
   * once.
   */
  domain: string;
  kind: 'repository' | 'node';
  /** The storage capacity that the holder's operator offers, used as its weight in placement. */
  capacityBytes: number;
  freeBytes: number;
  /** Whether the holder is serving rather than leaving the network, so that its copies count. */
  serving: boolean;
  /** Whether this node currently has a connection to the holder. */
  connected: boolean;
  /** Whether the holder is connected or can be dialled. Defaults to `connected`. */
  reachable?: boolean;
  /** Set for a contact that would be connected if this node were not pacing its dials. */
  isPostponed?: true;
  /** The holder's boot number, which increases with each start. */
  boot?: number | undefined;
  /** Whether the coordinator has not admitted this start, which may then be a clone's. Undefined if that is unknown. */
  isUnregistered?: boolean | undefined;
  /** When the holder last lost files with a disk, by its own clock. */
  lostAt?: number | undefined;
  /** The kind of the holder's absence, if it is offline (see holder-watch.ts). */
  absence?: HolderAbsence | undefined;
}

/**
 * The state of an offline holder. `away`: it announced its absence, and its copies count. `missing`: unreachable within
 * the grace period; its copies do not count. `gone`: unreachable beyond that period; its copies are replaced.
 */
export type HolderAbsence = 'away' | 'missing' | 'gone';

/** Whether a holder is connected or can be dialled. In a large network, most holders are connected only on demand. */
export function isHolderReachable({ connected, reachable }: Pick<ReplicaHolder, 'connected' | 'reachable'>): boolean {
  return reachable ?? connected;
}

export function isHolderInContact({ connected, isPostponed }: ReplicaHolder): boolean {
  return connected || isPostponed === true;
}

const CONTACTS_ASKED_MAX = 64;

/**
 * Returns the connected nodes and the postponed contacts, which are queried while the coordinator is down. In a network
 * of up to 51 nodes, these are all members.
 */
export function listConnectedNodeIds(holders: readonly ReplicaHolder[]): string[] {
  const contacts = holders.filter(
    (holder) => holder.kind === 'node' && isHolderInContact(holder) && isHolderReachable(holder),
  );
  return contacts.slice(0, CONTACTS_ASKED_MAX).map(({ peer }) => peer);
}

export interface ReplicaHolderList {
  /** This node's own failure domain (its institution). Undefined on a standalone node. */
  readonly domain?: string | undefined;
  /** Returns all holders except this node, in no particular order. */
  list(): ReplicaHolder[];
  /** Looks up one holder in constant time. */
  get?(peer: string): ReplicaHolder | undefined;
  onChange(listener: () => void): () => void;
}

/**
 * Returns the reason why a holder's copies do not count, or undefined if they do. A holder must be serving, responding,
 * and outside this node's institution. All copy counting uses this rule.
 */
export function explainUncountedHolderCopies(
  { serving, kind, domain, absence }: ReplicaHolder,
  own: string | undefined,
): string | undefined {
  if (!serving) return 'not serving';
  if (absence === 'missing' || absence === 'gone') return 'does not answer';
  return kind === 'node' && domain === own ? 'same institution' : undefined;
}

export function listServingHolders(holders: Pick<ReplicaHolderList, 'domain' | 'list'>): ReplicaHolder[] {
  return holders.list().filter((holder) => explainUncountedHolderCopies(holder, holders.domain) === undefined);
}

/**
 * Returns a view of the holders in which temporarily offline nodes do not serve, because a drain receipt ignores their
 * copies.
 */
export function excludeOfflineHolders(holders: ReplicaHolderList): ReplicaHolderList {
  return excludeHolders(holders, ({ absence }) => absence === 'away');
}

/** Returns a view of the holders in which those that `isExcluded` selects do not serve. */
export function excludeHolders(
  holders: ReplicaHolderList,
  isExcluded: (holder: ReplicaHolder) => boolean,
): ReplicaHolderList {
  const seen = (holder: ReplicaHolder) => (isExcluded(holder) ? { ...holder, serving: false } : holder);
  return {
    get domain() {
      return holders.domain;
    },
    list: () => holders.list().map(seen),
    get: (peer) => {
      const holder = findHolder(holders, peer);
      return holder && seen(holder);
    },
    onChange: (listener) => holders.onChange(listener),
  };
}

/** Returns the serving holders that are reachable now, with the repository first. */
export function listReachableHolders(holders: Pick<ReplicaHolderList, 'domain' | 'list'>): ReplicaHolder[] {
  return listServingHolders(holders)
    .filter(isHolderReachable)
    .sort((a, b) => Number(b.kind === 'repository') - Number(a.kind === 'repository') || (a.peer < b.peer ? -1 : 1));
}

/** Returns the other nodes of this institution that serve and are reachable. They hold its local-only data. */
export function listReachableSiblings(holders: Pick<ReplicaHolderList, 'domain' | 'list'>): ReplicaHolder[] {
  return holders.list().filter((one) => one.kind === 'node' && one.domain === holders.domain && canAskHolder(one));
}

/** Whether a holder can be asked for its copies, whichever institution it belongs to. */
export function canAskHolder(holder: ReplicaHolder): boolean {
  return explainUncountedHolderCopies(holder, undefined) === undefined && isHolderReachable(holder);
}

export function findHolder(holders: Pick<ReplicaHolderList, 'list' | 'get'>, peer: string): ReplicaHolder | undefined {
  return holders.get ? holders.get(peer) : holders.list().find((holder) => holder.peer === peer);
}

/** Returns a lookup from a peer to its failure domain, which gives undefined for peers whose copies do not count. */
export function createServingFailureDomainLookup(
  holders: Pick<ReplicaHolderList, 'domain' | 'list' | 'get'>,
): FailureDomainLookup {
  // This runs every second, so resolve peers lazily instead of scanning all members.
  const domains = new Map<string, string | undefined>();
  return (peer) => {
    if (!domains.has(peer)) {
      const holder = findHolder(holders, peer);
      domains.set(
        peer,
        holder && explainUncountedHolderCopies(holder, holders.domain) === undefined ? holder.domain : undefined,
      );
    }
    return domains.get(peer);
  };
}

/** Returns an institution's nodes as holders of its local-only data, each as a separate failure domain. */
export function listHoldersWithinInstitution(
  institution: string | undefined,
  holders: readonly ReplicaHolder[],
): ReplicaHolder[] {
  return holders.filter(({ domain }) => domain === institution).map((holder) => ({ ...holder, domain: holder.peer }));
}

/**
 * Returns a failure domain lookup for local-only data, in which only the institution's nodes count, each as its own
 * domain.
 */
export function createInstitutionFailureDomainLookup(
  holders: Pick<ReplicaHolderList, 'domain' | 'list' | 'get'>,
  institution = holders.domain,
): FailureDomainLookup {
  return (peer) => {
    const holder = findHolder(holders, peer);
    return holder && holder.domain === institution && explainUncountedHolderCopies(holder, undefined) === undefined
      ? peer
      : undefined;
  };
}

export interface AccountLogPushBatch {
  writer: string;
  /** The journal position before the push's first one. The push covers `after` < position ≤ `through`. */
  after: number;
  through: number;
  runs: LogSegmentEntryBatch[];
  /** Number of journal positions in this push's range that belong to erased accounts. */
  erased?: number;
}

export interface AccountLogBatchPushChannel {
  /**
   * Sends journal entries to a holder. Resolves after its fsync, with its highest contiguous position for that writer.
   */
  push(peer: string, push: AccountLogPushBatch, signal: AbortSignal): Promise<{ position: number; storeId: string }>;
  position(peer: string, writer: string, signal: AbortSignal): Promise<{ position: number; storeId: string }>;
}

export interface SingleAccountLogPushChannel {
  /** Sends a holder the entries of the account that it lacks, and resolves after its fsync. */
  offerAccount(peer: string, account: string, signal: AbortSignal): Promise<AccountLogSendResult>;
  /** Fetches the entries of the account that only the holder has. */
  pull(peer: string, account: string, signal: AbortSignal): Promise<number>;
}

export interface BlobPushResult {
  storeId: string;
  confirmed: BlobId[];
  /** The confirmed blobs that the holder already had, so that no content was transferred. */
  had?: BlobId[];
  refused: { blob: BlobId; code: string; reason: string }[];
}

/** A rate limiter. Resolves when `bytes` may be sent, or returns undefined if no limit applies. */
export type TransferRateLimiter = BandwidthThrottle;

export interface BlobTransferChannel {
  /** Pushes blobs to a holder, and resolves after the holder's fsync. A refill may use only spare space. */
  send(
    peer: string,
    blobs: readonly BlobId[],
    signal: AbortSignal,
    pace?: TransferRateLimiter,
    isRefill?: boolean,
  ): Promise<BlobPushResult>;
  /** Queries which of the blobs the holder has in full. */
  have(peer: string, blobs: readonly BlobId[], signal: AbortSignal): Promise<{ storeId: string; held: BlobId[] }>;
  /**
   * Fetches a blob into this node's store from any holder except the `spared` peers.
   * @throws `blobs/unavailable`
   */
  fetch(
    blob: BlobId,
    signal: AbortSignal,
    onComing?: InFlightBlobReaderCallback,
    spared?: ReadonlySet<string>,
  ): Promise<void>;
}
