/**
 * A member as the coordinator knows it: its states, what is stored of it, what is shown of it. Values only; registry.ts
 * holds and changes them.
 *
 * States and their exits (`presence.ts` is beside them, not among them: a draining node may be silent too):
 *
 *   joined    a credential was given, it has never registered        → joining, revoked
 *   joining   registered; takes nobody yet                           → serving, draining, revoked
 *   serving   takes users                                            → joining (a new start), draining, revoked
 *   draining  takes nobody, hands over; holder for nobody            → serving (called off), joining, drained, revoked
 *   drained   has its receipt (written by drains.ts)                 → draining (another inventory than the receipt's),
 *                                                                      joining (a new start), revoked
 *   revoked   final                                                  → nothing
 */
import { z } from 'zod';
import { packageVersion } from '../../protocol/runtime/package.js';
import { compareVersions } from '../../protocol/wire/versions.js';
import type { LatLon } from './location.js';
import type { Presence } from './presence.js';

export const PEER_STATES = ['joined', 'joining', 'serving', 'draining', 'drained', 'revoked'] as const;
export type PeerState = (typeof PEER_STATES)[number];

export const EXITS: Record<PeerState, readonly PeerState[]> = {
  joined: ['joining', 'revoked'],
  joining: ['serving', 'draining', 'revoked'],
  serving: ['joining', 'draining', 'revoked'],
  draining: ['serving', 'joining', 'drained', 'revoked'],
  drained: ['draining', 'joining', 'revoked'],
  revoked: [],
};

/** What a digest says that the coordinator uses. */
export interface PeerLoad {
  state: 'joining' | 'serving' | 'draining' | 'drained';
  slots: number;
  queued: number;
  running: number;
  freeBytes: number;
  /** For its own users; older nodes do not say it. */
  roomBytes?: number | undefined;
  /** Bytes accepted there that are not safe yet. */
  atRiskBytes: number;
  sequence: number;
}

export interface Hello {
  boot: number;
  bootNonce: string;
  storeId: string;
  mark?: number | undefined;
  version: string;
  oldest?: string | undefined;
  publicUrl: string | null;
  addresses: readonly string[];
  capacityBytes: number;
  readsGuests?: boolean | undefined;
}

export const storedPeer = z.object({
  peerId: z.string(),
  name: z.string(),
  nodeNumber: z.number().int(),
  joinedAt: z.number(),
  state: z.enum(PEER_STATES),
  last: z
    .object({ boot: z.number(), bootNonce: z.string(), storeId: z.string(), mark: z.number().optional() })
    .optional(),
  publicUrl: z.string().nullable(),
  addresses: z.array(z.string()),
  version: z.string(),
  /** The oldest version that it works with. */
  oldest: z.string().optional(),
  capacityBytes: z.number(),
  readsGuests: z.boolean().optional(),
  receipt: z.string().optional(),
  /** When it got that. */
  leftAt: z.number().optional(),
  /** It goes away for a while and said that it is back by then, ms since 1970. Kept until it starts again. */
  awayUntil: z.number().optional(),
});
export type PeerRecord = z.output<typeof storedPeer>;

export interface UrlCheck {
  verified: boolean;
  reason: string;
  /** Monotonic. */
  atMs: number;
}

export interface Peer {
  readonly record: PeerRecord;
  readonly location: LatLon | undefined;
  readonly presence: Presence;
  readonly presenceReason: string;
  /** Monotonic. */
  readonly lostAtMs: number | undefined;
  /** Since when it serves and answers without a break; monotonic. */
  readonly wellSinceMs: number | undefined;
  /** By the wall clock as it is set now: for people. */
  readonly lastHeardAt: number | undefined;
  readonly load: PeerLoad | undefined;
  readonly url: UrlCheck;
  /** It goes away for a while, or is away, and is expected back by then, ms since 1970. Undefined once that has passed. */
  readonly awayUntil?: number | undefined;
  /** When it said so to this process; monotonic. */
  readonly awaySinceMs?: number | undefined;
  /** Whether new requests go to it. */
  readonly routable: boolean;
  readonly logPartners: readonly string[];
  readonly assigned: number;
}

/** One line of the operators' list. */
export interface PeerRow {
  peerId: string;
  name: string;
  nodeNumber: number;
  state: PeerState;
  presence: Presence;
  reason: string;
  location: LatLon | null;
  publicUrl: string | null;
  urlVerified: boolean;
  urlReason: string;
  lastHeardMs: number | null;
  /** When it was drained: the number of its receipt, and when it got it. */
  receipt: string | null;
  leftAtMs: number | null;
  /** Away for a while, and expected back by then. */
  awayUntilMs: number | null;
  slots: number;
  queued: number;
  running: number;
  freeBytes: number;
  atRiskBytes: number;
  /** As in its last hello; empty before the first. */
  version: string;
  /** It is a member, and its version is older than the coordinator's. */
  isBehind: boolean;
}

/** Nodes that left are listed for so long. */
export const LEFT_SHOWN_MS = 30 * 24 * 3600 * 1000;

export function hasLeftLongAgo({ presence, leftAtMs }: Pick<PeerRow, 'presence' | 'leftAtMs'>, now: number): boolean {
  return presence === 'left' && now - (leftAtMs ?? 0) >= LEFT_SHOWN_MS;
}

export function assertExit(from: PeerState, to: PeerState): void {
  if (!EXITS[from].includes(to)) throw new Error(`a peer cannot go from ${from} to ${to}`);
}

/** Without what a receipt said of a state that is over. */
export function inState(record: PeerRecord, to: PeerState): PeerRecord {
  const { state: from } = record;
  if (from === to) return record;
  assertExit(from, to);
  const over = to === 'joining' || from === 'drained' ? { receipt: undefined, leftAt: undefined } : {};
  return { ...record, state: to, ...over };
}

/** After an admitted registration. Only the same start goes on as what it was. */
export function registeredRecord(before: PeerRecord, hello: Hello, resumed: boolean): PeerRecord {
  const { boot, bootNonce, storeId, mark, version, publicUrl, capacityBytes } = hello;
  const goesOn = resumed && before.state !== 'joined';
  return {
    ...(goesOn ? before : { ...inState(before, 'joining'), awayUntil: undefined }),
    last: { boot, bootNonce, storeId, ...(mark === undefined ? {} : { mark }) },
    version,
    oldest: hello.oldest,
    publicUrl,
    capacityBytes,
    readsGuests: hello.readsGuests,
    addresses: [...hello.addresses],
  };
}

export function newRecord(peerId: string, now: number): PeerRecord {
  return {
    peerId,
    name: '',
    nodeNumber: 0,
    joinedAt: now,
    state: 'joined',
    publicUrl: null,
    addresses: [],
    version: '',
    capacityBytes: 0,
  };
}

export function unchecked(publicUrl: string | null): UrlCheck {
  const reason = publicUrl === null ? 'it has no public URL' : 'not checked yet';
  return { verified: false, reason, atMs: Number.NEGATIVE_INFINITY };
}

export function rowOf(peer: Peer): PeerRow {
  return {
    peerId: peer.record.peerId,
    name: peer.record.name,
    nodeNumber: peer.record.nodeNumber,
    state: peer.record.state,
    presence: peer.presence,
    reason: peer.presenceReason,
    location: peer.location ?? null,
    publicUrl: peer.record.publicUrl,
    urlVerified: peer.url.verified,
    urlReason: peer.url.reason,
    lastHeardMs: peer.lastHeardAt ?? null,
    receipt: peer.record.receipt ?? null,
    leftAtMs: peer.record.leftAt ?? null,
    awayUntilMs: peer.awayUntil ?? null,
    slots: peer.load?.slots ?? 0,
    queued: peer.load?.queued ?? 0,
    running: peer.load?.running ?? 0,
    freeBytes: peer.load?.freeBytes ?? 0,
    atRiskBytes: peer.load?.atRiskBytes ?? 0,
    version: peer.record.version,
    isBehind: isBehind(peer),
  };
}

function isBehind({ record: { version, state }, presence }: Peer): boolean {
  return version !== '' && state !== 'revoked' && presence !== 'left' && compareVersions(version, packageVersion()) < 0;
}
