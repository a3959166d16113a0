/** What the coordinator tells the operator's page. The page is compiled against this file, so it imports nothing. */

export interface Place {
  lat: number;
  lon: number;
}

export interface NodeRow {
  peerId: string;
  name: string;
  nodeNumber: number;
  state: 'joined' | 'joining' | 'serving' | 'draining' | 'drained' | 'revoked';
  presence: 'away' | 'alive' | 'unroutable' | 'dead' | 'left';
  reason: string;
  location: Place | null;
  publicUrl: string | null;
  urlVerified: boolean;
  urlReason: string;
  /** The feed says null while the node answers, so that a quiet network sends nothing. */
  lastHeardMs: number | null;
  receipt: string | null;
  awayUntilMs: number | null;
  slots: number;
  queued: number;
  running: number;
  freeBytes: number;
  atRiskBytes: number;
  version: string;
  isBehind?: boolean;
  accounts: number;
  problem: string | null;
}

export interface NetworkSummary {
  network: string;
  version: string;
  repository: { bytes: number; freeBytes: number };
  /** Sentences about the coordinator itself that the operator has to read. */
  notices: string[];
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

/** Visitors from one cell of the map who were sent to one node. */
export interface Way {
  from: Place;
  to: string;
  visitors: number;
}

/** One message of the feed. The first one has everything, and later ones have what changed. */
export interface Update {
  now: number;
  isWhole: boolean;
  nodes: (Partial<NodeRow> & { peerId: string })[];
  gone: string[];
  summary?: NetworkSummary;
  ways?: Way[];
}

export const EVENT_KINDS = ['node', 'accounts', 'operator', 'game day', 'coordinator'] as const;

export interface NetworkEvent {
  id: number;
  at: number;
  kind: (typeof EVENT_KINDS)[number];
  tone: 'good' | 'plain' | 'warn' | 'bad';
  text: string;
  reason?: string | undefined;
  /** The PeerIds of the nodes on whose timelines it stands. */
  nodes: string[];
}

export interface EventPage {
  events: NetworkEvent[];
  hasMore: boolean;
}

/** The highest value in each step; null where the node was not heard. */
export interface LoadSeries {
  from: number;
  stepMs: number;
  running: (number | null)[];
  queued: (number | null)[];
  atRiskBytes: (number | null)[];
}

export interface DrainStep {
  what: string;
  unit: 'count' | 'bytes';
  left: number;
  /** The most that was left in this drain. */
  total: number;
  state: 'waiting' | 'going' | 'done';
}

export interface DrainView {
  since: number;
  steps: DrainStep[];
  /** It is null when nothing has moved lately. */
  leftMs: number | null;
  say: string;
}

export interface NodeView {
  load: LoadSeries;
  drain: DrainView | null;
}

export interface RoutingView {
  location: Place | null;
  locationReason: string;
  node: string | null;
  ranked: { peerId: string; name: string; costMs: number; why: string }[];
  reasons: string[];
  /** Nodes that could take the visitor and are not in `ranked`. */
  others: number;
}

export interface InvitationView {
  id: string;
  name: string;
  createdAt: number;
  expiresAt: number;
  usedBy?: string;
}

export interface ReceiptView {
  number: number;
  node: string;
  name: string;
  issuedAt: number;
  accounts: number;
  blobs: number;
  bytes: number;
  copiesLeast: number;
}

export interface Grade {
  promise: string;
  verdict: 'waiting' | 'kept' | 'broken' | 'not tested';
  seen: string;
}

export interface GameView {
  node: string;
  name: string;
  fault: 'kill' | 'cut';
  seconds: number;
  startedAt: number;
  isOver: boolean;
  grades: Grade[];
}

export interface SignedIn {
  /** The page sends it with every request, beside the cookie. */
  key: string;
  /** No page of a node shares this origin, so all tabs may share the key. */
  isOwnOrigin: boolean;
}
