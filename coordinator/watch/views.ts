/**
 * Types of the data that the coordinator sends to the dashboard. The browser app compiles against this file, so it
 * imports only types of pure modules.
 */
import type { MemberStatus } from '../../protocol/membership/member-status.js';
import type { RiskAssessment } from '../../protocol/risk/assessment.js';

export interface MapCoordinates {
  lat: number;
  lon: number;
}

/** One entry of the list in members/conditions.ts. */
export interface DashboardCondition {
  code: string;
  severity: 'critical' | 'warning' | 'notice';
  cause: string;
  sinceMs: number | null;
  remedy: string;
}

export interface DashboardNodeRow {
  peerId: string;
  name: string;
  nodeNumber: number;
  status: MemberStatus;
  state: 'joined' | 'joining' | 'serving' | 'draining' | 'drained' | 'revoked';
  presence: 'away' | 'alive' | 'unroutable' | 'dead' | 'left';
  reason: string;
  location: MapCoordinates | null;
  publicUrl: string | null;
  urlVerified: boolean;
  urlReason: string;
  /** Time of the last heartbeat. The feed sends null while the node is responding, to avoid constant updates. */
  lastHeardMs: number | null;
  receipt: string | null;
  awayUntilMs: number | null;
  /** The node's orderly stop, until its next start. `waitingText` names the data that only this node has, if any. */
  stop?: { atMs: number; waitingText: string } | null;
  slots: number;
  queued: number;
  running: number;
  freeBytes: number;
  /** False if the node has no current report, so that the four figures above are outdated or 0. */
  isLoadKnown?: boolean;
  risk: RiskAssessment;
  /** The totals of `risk` in words. Empty if there is nothing. */
  riskText: string;
  atRiskBytes: number;
  /** False if the node has no current report, so that `atRiskBytes` may be too low. */
  isAtRiskKnown?: boolean;
  conditions?: DashboardCondition[];
  /** Local-only bytes that lack copies because the institution has too few nodes. Not part of `atRiskBytes`. */
  localOnlyBytes?: number | undefined;
  isEntrance?: boolean;
  /** The node's connected volunteers, their cores and their running jobs. */
  volunteers?: number;
  volunteerCores?: number;
  volunteerJobs?: number;
  version: string;
  isBehind?: boolean;
  accounts: number;
  problem: string | null;
}

export interface DashboardNetworkSummary {
  network: string;
  version: string;
  /** `missing` is null while it is unknown. */
  repository: { bytes: number; freeBytes: number; missing?: { files: number; bytes: number } | null };
  /** Notices about the coordinator itself, to show to the operator. */
  notices: string[];
  /** The coordinator's own conditions. Those of the nodes are in their rows. */
  conditions?: DashboardCondition[];
  /** The standby and its lag, as a sentence. Absent in a network without a standby. */
  standby?: string | undefined;
  /** Which nodes cannot receive redirects, why, and what to do. */
  redirects?: { problem: string; remedy: string }[];
  /** Whether locations come from DB-IP, whose licence asks for a link. */
  usesDbIp?: boolean;
  isGameDay: boolean;
  /** The id of the newest event. When it changes, the page asks for the events that it shows. */
  lastEvent: number;
}

/** A traffic flow: the number of users routed from one map cell to one node. */
export interface DashboardMapUserFlow {
  from: MapCoordinates;
  to: string;
  visitors: number;
}

/** One message of the dashboard feed: a full snapshot at first, and then only changes. */
export interface DashboardFeedUpdate {
  now: number;
  isWhole: boolean;
  nodes: (Partial<DashboardNodeRow> & { peerId: string })[];
  gone: string[];
  summary?: DashboardNetworkSummary;
  ways?: DashboardMapUserFlow[];
}

export const DASHBOARD_EVENT_KINDS = ['node', 'accounts', 'operator', 'game day', 'coordinator'] as const;

export interface DashboardNetworkEvent {
  id: number;
  at: number;
  kind: (typeof DASHBOARD_EVENT_KINDS)[number];
  tone: 'good' | 'plain' | 'warn' | 'bad';
  text: string;
  reason?: string | undefined;
  /** PeerIds of the nodes that the event concerns. */
  nodes: string[];
}

export interface DashboardNetworkEventPage {
  events: DashboardNetworkEvent[];
  hasMore: boolean;
}

/** A node's load over time: the peak in each interval, or null if there was no heartbeat. */
export interface NodeLoadTimeSeries {
  from: number;
  stepMs: number;
  running: (number | null)[];
  queued: (number | null)[];
  atRiskBytes: (number | null)[];
}

export interface DrainStepProgress {
  what: string;
  unit: 'count' | 'bytes';
  left: number;
  /** The highest value of `left` seen for this step during the drain. */
  total: number;
  state: 'waiting' | 'going' | 'done';
}

export interface DashboardDrainProgress {
  since: number;
  steps: DrainStepProgress[];
  /** Estimated remaining time, or null if there has been no recent progress. */
  leftMs: number | null;
  say: string;
}

export interface DashboardNodeDetails {
  load: NodeLoadTimeSeries;
  drain: DashboardDrainProgress | null;
  /** What revoking the node would lose, in whole sentences. */
  losses: string[];
  /** Whether a revocation must accept those losses. */
  needsConfirmation: boolean;
}

export interface UserRoutingExplanation {
  location: MapCoordinates | null;
  locationReason: string;
  node: string | null;
  ranked: { peerId: string; name: string; costMs: number; why: string }[];
  reasons: string[];
  /** Number of eligible nodes omitted from `ranked`. */
  others: number;
}

export interface DashboardNodeInvitation {
  id: string;
  name: string;
  createdAt: number;
  expiresAt: number;
  usedBy?: string;
}

export interface DashboardDrainReceipt {
  number: number;
  node: string;
  name: string;
  issuedAt: number;
  accounts: number;
  blobs: number;
  bytes: number;
  copiesLeast: number;
  standing: { state: 'valid' | 'void' | 'unconfirmed'; reason: string };
  /** Says what the node's operator gave up. */
  leftovers: string;
}

export interface GameDayDrillCheckResult {
  promise: string;
  verdict: 'waiting' | 'kept' | 'broken' | 'not tested';
  seen: string;
}

export interface DashboardGameDayDrill {
  node: string;
  name: string;
  fault: 'kill' | 'cut';
  seconds: number;
  startedAt: number;
  isOver: boolean;
  grades: GameDayDrillCheckResult[];
}

export interface OperatorSignInResponse {
  /** The session key, which the dashboard sends with every request in addition to the cookie. */
  key: string;
  /** Whether the dashboard has its own origin, in which case all tabs may share the session key. */
  isOwnOrigin: boolean;
}
