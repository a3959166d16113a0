/**
 * Whether a program can take new work, and why not: pure. Anybody may ask, so a reason is a fixed sentence that names no
 * folder, peer or user.
 *
 * Only the program's own state counts. A coordinator or a peer that is away is no reason, because a node serves without
 * them, and one outage would otherwise make every node unready at once.
 */

export const REASONS = {
  starting: 'It is starting. Requests wait until it has opened.',
  stopping: 'It is stopping.',
  standby: 'It is the standby. The active coordinator serves the network.',
  draining: 'It is leaving the network and hands its users and data over.',
  drained: 'It has left the network.',
  'going-away': 'It is going away for a while. Its users go on at other nodes.',
  'disk-full': 'Its disk is full. Free some space, and it goes on by itself.',
  'disk-unreadable': 'Its disk does not say how much room it has. Check that the disk is mounted.',
  'store-not-writable': 'The last write to its store failed. Check the disk.',
  'store-stalled': 'A write to its store has not ended for 30 s. Check the disk.',
} as const;

export type Reason = keyof typeof REASONS;
export type Phase = 'starting' | 'running' | 'stopping';

export const STALLED_MS = 30_000;

export interface StoreFacts {
  /** How the last write ended. */
  lastWrite: 'saved' | 'no-space' | 'failed';
  /** For how long the present write has been under way; 0 when there is none. */
  writingMs: number;
}

/** What only a node has. */
export interface NodeFacts {
  drain: 'serving' | 'draining' | 'drained';
  isGoingAway: boolean;
  /** What its users may still write; undefined when the disk does not say. */
  roomBytes: number | undefined;
}

export interface Readiness {
  ready: boolean;
  reasons: { code: Reason; message: string }[];
}

export function decideReadiness(phase: Phase, store: StoreFacts, node?: NodeFacts, isStandby = false): Readiness {
  const holds: Record<Reason, boolean> = {
    starting: phase === 'starting',
    stopping: phase === 'stopping',
    standby: isStandby,
    draining: node?.drain === 'draining',
    drained: node?.drain === 'drained',
    'going-away': node?.isGoingAway === true,
    'disk-full': node?.roomBytes === 0 || store.lastWrite === 'no-space',
    'disk-unreadable': node !== undefined && node.roomBytes === undefined,
    'store-not-writable': store.lastWrite !== 'saved',
    'store-stalled': store.writingMs >= STALLED_MS,
  };
  const codes = (Object.keys(REASONS) as Reason[]).filter((code) => holds[code]);
  return { ready: codes.length === 0, reasons: codes.map((code) => ({ code, message: REASONS[code] })) };
}
