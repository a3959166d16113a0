/**
 * Types and pure helpers for the coordinator's view of a member; registry.ts holds the state. A member has one of these
 * states (`PEER_STATE_TRANSITIONS` lists the transitions; reachability is separate, see presence.ts):
 * - joined: has a credential, but has never registered
 * - joining: registered after a start, but not yet accepting users
 * - serving: accepts users
 * - draining: accepts no users, hands over its data and does not count as a holder; serves again if cancelled
 * - drained: has its receipt (drains.ts); drains again if its inventory no longer matches the receipt
 * - revoked: permanently removed
 */

import { z } from 'zod';
import { accountLogHeadSchema, announcedSignUpRulesSchema } from '../../protocol/calls/register.js';
import {
  describeUnreplicatedWork,
  type NodeRiskReport,
  type StopReport,
  stopReportSchema,
} from '../../protocol/calls/stop-report.js';
import type { MemberStatus } from '../../protocol/membership/member-status.js';
import { addAmounts, type DataAmount, subtractAmounts } from '../../protocol/risk/amount.js';
import type { RiskAssessment } from '../../protocol/risk/assessment.js';
import { describeAmount } from '../../protocol/risk/wording.js';
import { packageVersion } from '../../protocol/runtime/package.js';
import { compareVersions } from '../../protocol/wire/versions.js';
import { type LastNodeReport, lastNodeReportSchema } from './last-report.js';
import type { LatLon } from './location.js';
import type { PeerPresence } from './presence.js';
import { assessMemberRisk, isLossAtHome, type MemberRiskInputs } from './risk.js';
import { getShownReason, getShownStatus } from './shown-status.js';

export const PEER_STATES = ['joined', 'joining', 'serving', 'draining', 'drained', 'revoked'] as const;
export type PeerState = (typeof PEER_STATES)[number];

export const PEER_STATE_TRANSITIONS: Record<PeerState, readonly PeerState[]> = {
  joined: ['joining', 'revoked'],
  joining: ['serving', 'draining', 'revoked'],
  serving: ['joining', 'draining', 'revoked'],
  draining: ['serving', 'joining', 'drained', 'revoked'],
  drained: ['draining', 'joining', 'revoked'],
  revoked: [],
};

/** The load figures that the coordinator uses from a node's heartbeat. */
export interface PeerLoad {
  state: 'joining' | 'serving' | 'draining' | 'drained';
  slots: number;
  queued: number;
  running: number;
  slotsUsed?: number | undefined;
  spareCores?: number | undefined;
  freeBytes: number;
  /** Free space for the node's own users. */
  roomBytes?: number | undefined;
  /** Bytes that the node has accepted but not yet fully replicated. */
  atRiskBytes: number;
  risk?: NodeRiskReport | undefined;
  /** Set while replication is paused and data is at risk: the age of the oldest such data. */
  withheldAgeMs?: number | undefined;
  localOnlyBytes?: number | undefined;
  volunteers?: { connected: number; cores: number; running: number } | undefined;
  hasFreeVolunteer?: boolean | undefined;
  /** What the node closes to readers without an account. */
  refusesReaders?: 'pages' | 'all' | undefined;
  lagMs?: number | undefined;
  sequence: number;
}

export interface PeerRegistrationInfo {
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
  lagMs?: number | undefined;
}

export const peerRecordSchema = z.object({
  peerId: z.string(),
  name: z.string(),
  nodeNumber: z.number().int(),
  joinedAt: z.number(),
  state: z.enum(PEER_STATES),
  last: z
    .object({ boot: z.number(), bootNonce: z.string(), storeId: z.string(), mark: z.number().optional() })
    .optional(),
  publicUrl: z.string().nullable(),
  signInUrl: z.string().optional(),
  /** Stored, so that newcomers learn of their institution also while it is down. */
  signUp: announcedSignUpRulesSchema.optional(),
  addresses: z.array(z.string()),
  version: z.string(),
  /** The oldest peer version that the node supports. */
  oldest: z.string().optional(),
  capacityBytes: z.number(),
  /** Read only by the previous release; see peers/previous-release.ts. */
  readsGuests: z.boolean().optional(),
  receipt: z.string().optional(),
  /** The latest receipt that was withheld, or whose drain was reopened. It is stored, but proves no departure. */
  voidReceipt: z.string().optional(),
  /** The boot number in a receipt that was issued elsewhere or before a restore, which `last` may be older than. */
  receiptBoot: z.number().optional(),
  /** The latest receipt that the node's credential has carried; see departure-rules.ts. */
  sharedReceipt: z.string().optional(),
  /** When the node received its drain receipt. */
  leftAt: z.number().optional(),
  /** Announced end of a temporary absence, in Unix milliseconds. Cleared when the node restarts. */
  awayUntil: z.number().optional(),
  /** When the node reported an orderly stop, and what only it had then. Cleared when the node restarts. */
  stop: z.object({ at: z.number(), waiting: stopReportSchema }).optional(),
  /** How other members saw the node's latest process end, and when they reported that. Cleared when it is heard. */
  end: z.object({ boot: z.number(), isOrderly: z.boolean(), at: z.number() }).optional(),
  report: lastNodeReportSchema.optional(),
  /** The log positions that the node had announced by that report, and that the repository lacked. */
  heads: z.array(accountLogHeadSchema).optional(),
  /** Set for a revoked node whose data counts as lost no longer, because the operator has dealt with it. */
  isLossDismissed: z.boolean().optional(),
});
export type PeerRecord = z.output<typeof peerRecordSchema>;

export interface PublicUrlCheckResult {
  verified: boolean;
  reason: string;
  /** Monotonic time at which the node's public URL was checked. */
  atMs: number;
  /** Set by the registry if the URL fails after it has been verified. */
  hasStopped?: boolean;
  /** Set by the registry: the time since which the URL has failed, in Unix milliseconds. */
  failedAt?: number;
}

export interface CoordinatorPeerView {
  readonly record: PeerRecord;
  readonly location: LatLon | undefined;
  readonly presence: PeerPresence;
  readonly presenceReason: string;
  /** Monotonic time at which the node became unreachable. */
  readonly lostAtMs: number | undefined;
  /** Monotonic time since which the node has been continuously serving and responding. */
  readonly wellSinceMs: number | undefined;
  /** Wall-clock time of the last heartbeat, for display. */
  readonly lastHeardAt: number | undefined;
  readonly load: PeerLoad | undefined;
  /** Whether the node has had time to register since the coordinator started, and has not. */
  readonly isOverdue?: boolean;
  /** Whether the node was drained, is known to have started again, and still has time to register. */
  readonly isResuming?: boolean;
  /** Wall-clock time since which the node has reported a full disk. */
  readonly fullSince?: number | undefined;
  readonly url: PublicUrlCheckResult;
  /** Announced end of a temporary absence, in Unix milliseconds. Undefined once that time has passed. */
  readonly awayUntil?: number | undefined;
  /** Monotonic time at which the node announced its absence to this process. */
  readonly awaySinceMs?: number | undefined;
  /** Whether new requests can be routed to the node. */
  readonly routable: boolean;
  readonly logPartners: readonly string[];
  readonly assigned: number;
}

/** One row of the node list shown to operators. */
export interface OperatorNodeListEntry {
  peerId: string;
  name: string;
  nodeNumber: number;
  /** What the node does at present. Screens show this, and not the two values from which it is derived. */
  status: MemberStatus;
  state: PeerState;
  presence: PeerPresence;
  reason: string;
  location: LatLon | null;
  publicUrl: string | null;
  urlVerified: boolean;
  urlReason: string;
  lastHeardMs: number | null;
  /** The number of the node's drain receipt, if it was drained. */
  receipt: string | null;
  leftAtMs: number | null;
  /** When a temporarily absent node is expected back. */
  awayUntilMs: number | null;
  /** The node's orderly stop, until its next start. `waitingText` is empty if it left nothing behind. */
  stop?: { atMs: number; waiting: StopReport; waitingText: string };
  slots: number;
  queued: number;
  running: number;
  freeBytes: number;
  /** False if the node has no current report, so that the four figures above are outdated or 0. */
  isLoadKnown: boolean;
  /** What is at risk or lost at the node, by its last report. */
  risk: RiskAssessment;
  /** The totals of `risk` in words. Empty if there is nothing. */
  riskText: string;
  /** The size of the files in `risk.atRisk`. */
  atRiskBytes: number;
  /** False if the node has no current report, so that `atRiskBytes` may be too low. */
  isAtRiskKnown: boolean;
  /** Local-only bytes that lack copies because the institution has too few nodes. Absent if there are none. */
  localOnlyBytes?: number | undefined;
  /** The version that the node last registered with. Empty before its first registration. */
  version: string;
  /** Whether the node is a current member with an older version than the coordinator. */
  isBehind: boolean;
}

/** How long nodes that have left remain in the list. */
export const DEPARTED_PEER_LISTED_MS = 30 * 24 * 3600 * 1000;

export function hasLeftLongAgo(
  { presence, leftAtMs }: Pick<OperatorNodeListEntry, 'presence' | 'leftAtMs'>,
  now: number,
): boolean {
  return presence === 'left' && now - (leftAtMs ?? 0) >= DEPARTED_PEER_LISTED_MS;
}

export function assertPeerTransition(from: PeerState, to: PeerState): void {
  if (!PEER_STATE_TRANSITIONS[from].includes(to))
    throw new Error(`invalid peer state transition from ${from} to ${to}`);
}

/** Returns a member's record with its state set to `to`, dropping the drain receipt if it no longer applies. */
export function withPeerState(record: PeerRecord, to: PeerState): PeerRecord {
  const { state: from } = record;
  if (from === to) return record;
  assertPeerTransition(from, to);
  const cleared = to === 'joining' || from === 'drained' ? { receipt: undefined, leftAt: undefined } : {};
  const voided = from === 'drained' && to === 'draining' ? { voidReceipt: record.receipt } : {};
  return { ...record, state: to, ...cleared, ...voided };
}

/** Returns the record as drained, unless the node has restarted or stopped draining since its inventory was checked. */
export function applyReceiptToRecord(
  record: PeerRecord,
  { receipt, leftAt, boot }: { receipt: string; leftAt: number; boot: number | undefined },
): PeerRecord {
  if (record.state !== 'draining' || record.last?.boot !== boot) return { ...record, voidReceipt: receipt };
  return { ...record, state: 'drained', receipt, leftAt };
}

/**
 * Returns the node's record, updated for an accepted registration. Its state is reset to `joining` unless the same
 * process is reconnecting.
 */
export function applyRegistrationToRecord(
  before: PeerRecord,
  hello: PeerRegistrationInfo,
  resumed: boolean,
): PeerRecord {
  const { boot, bootNonce, storeId, mark, version, publicUrl, capacityBytes } = hello;
  const keepsState = resumed && before.state !== 'joined';
  return {
    ...(keepsState ? before : { ...withPeerState(before, 'joining'), awayUntil: undefined, stop: undefined }),
    end: undefined,
    last: { boot, bootNonce, storeId, ...(mark === undefined ? {} : { mark }) },
    version,
    oldest: hello.oldest,
    publicUrl,
    capacityBytes,
    readsGuests: hello.readsGuests,
    addresses: [...hello.addresses],
  };
}

export function createPeerRecord(peerId: string, now: number): PeerRecord {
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

export function createInitialPublicUrlCheck(publicUrl: string | null): PublicUrlCheckResult {
  const reason = publicUrl === null ? 'no public URL is set' : 'not checked yet';
  return { verified: false, reason, atMs: Number.NEGATIVE_INFINITY };
}

/** Returns the presence for operators. Inside the coordinator, an overdue node stays `away`, so that it is not dropped. */
export function getShownPresence({ presence, isOverdue }: CoordinatorPeerView): PeerPresence {
  return isOverdue ? 'dead' : presence;
}

/** Returns the report of the latest heartbeat, which may be from before the coordinator's restart. */
export function getLastNodeReport({ load, lastHeardAt, record }: CoordinatorPeerView): LastNodeReport | undefined {
  if (load === undefined || lastHeardAt === undefined) return record.report;
  return { at: lastHeardAt, atRiskBytes: load.atRiskBytes, localOnlyBytes: load.localOnlyBytes, risk: load.risk };
}

export function getMemberRiskInputs(peer: CoordinatorPeerView, isHome: boolean): MemberRiskInputs {
  const { name, state, stop, isLossDismissed } = peer.record;
  const inputs = { name, report: getLastNodeReport(peer), stop, isHome };
  if (state === 'joined' || state === 'drained') return { ...inputs, standing: 'gone' };
  if (state === 'revoked') return { ...inputs, standing: isLossDismissed ? 'gone' : 'revoked' };
  return { ...inputs, standing: peer.routable ? 'up' : 'down' };
}

function describeTotals({ atRisk, lost }: RiskAssessment): string {
  const lostText = describeAmount(lost);
  return lostText === '' ? describeAmount(atRisk) : `lost: ${lostText}`;
}

/** Returns the nodes' rows, whose totals count a revoked node's lost files only at that node. */
export function toOperatorNodeList(
  peers: readonly CoordinatorPeerView[],
  isHome: (peerId: string) => boolean = () => true,
): OperatorNodeListEntry[] {
  const revoked = peers.filter(({ record }) => record.state === 'revoked');
  let lostAtRevoked = addAmounts(...revoked.map((peer) => assessMemberRisk(getMemberRiskInputs(peer, false)).lost));
  return peers.map((peer) => {
    const row = toOperatorNodeListEntry(peer, isHome(peer.record.peerId), lostAtRevoked);
    const reported = row.risk.findings.filter(isLossAtHome).map(({ amount }) => amount);
    lostAtRevoked = subtractAmounts(lostAtRevoked, ...reported);
    return row;
  });
}

/** `isHome` says whether the directory lists accounts at the node. Assuming so can only overstate what is at risk. */
export function toOperatorNodeListEntry(
  peer: CoordinatorPeerView,
  isHome = true,
  lostAtRevoked?: DataAmount,
): OperatorNodeListEntry {
  const isMember = !['joined', 'drained', 'revoked'].includes(peer.record.state);
  const stop = peer.record.state === 'revoked' || peer.record.state === 'drained' ? undefined : peer.record.stop;
  const inputs = getMemberRiskInputs(peer, isHome);
  const risk = assessMemberRisk(inputs, lostAtRevoked);
  // The local-only data that only a silent node has is unavailable, and so is in `risk` already.
  const isLocalOnlyApart = inputs.standing === 'up' || !inputs.report?.risk?.countedElsewhere.bytes;
  const localOnlyBytes = isMember && isLocalOnlyApart ? inputs.report?.localOnlyBytes : undefined;
  return {
    peerId: peer.record.peerId,
    name: peer.record.name,
    nodeNumber: peer.record.nodeNumber,
    status: getShownStatus(peer),
    state: peer.record.state,
    presence: getShownPresence(peer),
    reason: getShownReason(peer),
    location: peer.location ?? null,
    publicUrl: peer.record.publicUrl,
    urlVerified: peer.url.verified,
    urlReason: peer.url.reason,
    lastHeardMs: peer.lastHeardAt ?? stop?.at ?? peer.record.report?.at ?? null,
    receipt: peer.record.receipt ?? null,
    leftAtMs: peer.record.leftAt ?? null,
    awayUntilMs: peer.awayUntil ?? null,
    ...(stop && {
      stop: { atMs: stop.at, waiting: stop.waiting, waitingText: describeUnreplicatedWork(stop.waiting) },
    }),
    slots: peer.load?.slots ?? 0,
    queued: peer.load?.queued ?? 0,
    running: peer.load?.running ?? 0,
    freeBytes: peer.load?.freeBytes ?? 0,
    isLoadKnown: peer.presence === 'alive' && peer.load !== undefined,
    risk,
    riskText: describeTotals(risk),
    atRiskBytes: risk.atRisk.bytes,
    isAtRiskKnown: !isMember || peer.routable || stop !== undefined,
    ...(localOnlyBytes ? { localOnlyBytes } : {}),
    version: peer.record.version,
    isBehind: isBehind(peer),
  };
}

function isBehind({ record: { version, state }, presence }: CoordinatorPeerView): boolean {
  return version !== '' && state !== 'revoked' && presence !== 'left' && compareVersions(version, packageVersion()) < 0;
}
