/**
 * What replication needs of the network, owned by core: who could hold something now, and how to hand it over. The
 * doors in node/peers implement these; a stand-alone node has nobody.
 */
import type { BlobId, OnComing } from '../../../protocol/blobs/blob.js';
import type { SegmentRun } from '../../../protocol/log/segment.js';
import type { DomainOf } from './holder-sets.js';

export interface Holder {
  peer: string;
  /** The institution: copies in one domain count once. The repository is a domain of its own. */
  domain: string;
  kind: 'repository' | 'node';
  /** What the operator offers, bytes: the weight in placement. */
  capacityBytes: number;
  freeBytes: number;
  /** Whether it counts as a holder now: serving, and not on its way out. */
  serving: boolean;
  /** There is a connection at this moment. */
  connected: boolean;
  /** Something can be sent there now: it is connected, or would be dialled. Absent: as `connected`. */
  reachable?: boolean;
  /** Why it is not there; see holder-watch.ts. */
  absence?: HolderAbsence | undefined;
}

/** `away`: as it announced, and its copies count. `missing`: they do not, but it is waited for. `gone`: they are replaced. */
export type HolderAbsence = 'away' | 'missing' | 'gone';

/** Whether to choose or ask it. In a large network most holders are not connected until something is sent there. */
export function canReach({ connected, reachable }: Pick<Holder, 'connected' | 'reachable'>): boolean {
  return reachable ?? connected;
}

const CONTACTS_ASKED_MAX = 64;

/** The connected nodes, to whom a question goes while the coordinator is down. In a network of up to 51 these are all. */
export function contactsAmong(holders: readonly Holder[]): string[] {
  const contacts = holders.filter((holder) => holder.kind === 'node' && holder.connected && canReach(holder));
  return contacts.slice(0, CONTACTS_ASKED_MAX).map(({ peer }) => peer);
}

export interface Holders {
  /** This node's own institution; undefined while it stands alone. */
  readonly domain?: string | undefined;
  /** Everybody but this node, in no order. */
  list(): Holder[];
  /** One of the list, at a cost that does not grow with it. */
  get?(peer: string): Holder | undefined;
  onChange(listener: () => void): () => void;
}

/**
 * Why a copy there counts for nothing; undefined when it counts. Everything that counts copies goes by this: a holder serves,
 * and fails apart from this node, so another machine of the same institution is none. The repository is a domain of its own.
 */
export function whyNoHolder({ serving, kind, domain, absence }: Holder, own: string | undefined): string | undefined {
  if (!serving) return 'not serving';
  if (absence === 'missing' || absence === 'gone') return 'does not answer';
  return kind === 'node' && domain === own ? 'same institution' : undefined;
}

export function servingHolders(holders: Pick<Holders, 'domain' | 'list'>): Holder[] {
  return holders.list().filter((holder) => whyNoHolder(holder, holders.domain) === undefined);
}

/** The holders as a drain sees them: copies at a node that is away count for no receipt. */
export function withoutAway(holders: Holders): Holders {
  const seen = (holder: Holder) => (holder.absence === 'away' ? { ...holder, serving: false } : holder);
  return {
    get domain() {
      return holders.domain;
    },
    list: () => holders.list().map(seen),
    get: (peer) => {
      const holder = holderOf(holders, peer);
      return holder && seen(holder);
    },
    onChange: (listener) => holders.onChange(listener),
  };
}

/** Those that can be asked now, the repository first. */
export function reachableHolders(holders: Pick<Holders, 'domain' | 'list'>): Holder[] {
  return servingHolders(holders)
    .filter(canReach)
    .sort((a, b) => Number(b.kind === 'repository') - Number(a.kind === 'repository') || (a.peer < b.peer ? -1 : 1));
}

export function holderOf(holders: Pick<Holders, 'list' | 'get'>, peer: string): Holder | undefined {
  return holders.get ? holders.get(peer) : holders.list().find((holder) => holder.peer === peer);
}

/** The domain of a peer while it counts as a holder; undefined for all others, and for those that are not known. */
export function servingDomains(holders: Pick<Holders, 'domain' | 'list' | 'get'>): DomainOf {
  // This is asked each second, so only peers that hold something are looked at.
  const domains = new Map<string, string | undefined>();
  return (peer) => {
    if (!domains.has(peer)) {
      const holder = holderOf(holders, peer);
      domains.set(peer, holder && whyNoHolder(holder, holders.domain) === undefined ? holder.domain : undefined);
    }
    return domains.get(peer);
  };
}

/** The nodes of one institution as holders of its local-only data: each of them counts as a copy of its own. */
export function nodesOf(institution: string | undefined, holders: readonly Holder[]): Holder[] {
  return holders.filter(({ domain }) => domain === institution).map((holder) => ({ ...holder, domain: holder.peer }));
}

/** As `servingDomains`, for data that must stay inside an institution. */
export function siblingDomains(
  holders: Pick<Holders, 'domain' | 'list' | 'get'>,
  institution = holders.domain,
): DomainOf {
  return (peer) => {
    const holder = holderOf(holders, peer);
    return holder && holder.domain === institution && whyNoHolder(holder, undefined) === undefined ? peer : undefined;
  };
}

export interface LogPush {
  writer: string;
  /** Journal positions covered: `after` < position ≤ `through`. */
  after: number;
  through: number;
  runs: SegmentRun[];
  /** How many of the positions belong to erased accounts. */
  erased?: number;
}

export interface LogLane {
  /** Resolves after the holder's fsync with the highest contiguous journal position it has of that writer. */
  push(peer: string, push: LogPush, signal: AbortSignal): Promise<{ position: number; storeId: string }>;
  position(peer: string, writer: string, signal: AbortSignal): Promise<{ position: number; storeId: string }>;
}

export interface SegmentLane {
  /** Gives a holder everything of the account that it lacks; resolves after its fsync. */
  offerAccount(peer: string, account: string, signal: AbortSignal): Promise<{ storeId: string; entries: number }>;
}

export interface BlobPushResult {
  storeId: string;
  confirmed: BlobId[];
  /** Those of the confirmed that the holder had before, so that no bytes went. */
  had?: BlobId[];
  refused: { blob: BlobId; code: string; reason: string }[];
}

/** Resolves when so many bytes may go. It returns nothing while no cap holds. */
export type Pacer = (bytes: number, signal?: AbortSignal) => Promise<void> | undefined;

export interface BlobLane {
  /** Resolves after the holder's fsync. */
  send(peer: string, blobs: readonly BlobId[], signal: AbortSignal, pace?: Pacer): Promise<BlobPushResult>;
  /** Which of them the holder has, complete. */
  have(peer: string, blobs: readonly BlobId[], signal: AbortSignal): Promise<{ storeId: string; held: BlobId[] }>;
  /** Brings a blob into the own store from whoever has it, but for the `spared` peers. Errors: `blobs/unavailable`. */
  fetch(blob: BlobId, signal: AbortSignal, onComing?: OnComing, spared?: ReadonlySet<string>): Promise<void>;
}
