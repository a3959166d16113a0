/**
 * Decides whether a program is ready for new work. The endpoint is public, so reasons are fixed sentences that name no
 * folder, peer or user.
 *
 * Only the program's own state counts. A node keeps serving without the coordinator or its peers, and one outage must
 * not make every node unready.
 */

export const SERVER_NOT_READY_MESSAGES = {
  starting: 'The server is starting. Requests wait until it is ready.',
  stopping: 'The server is stopping.',
  standby: 'This coordinator is the standby. The active coordinator serves the network.',
  draining: 'The node is leaving the network and handing over its users and data.',
  drained: 'The node has left the network.',
  'going-away': 'The node is stopping temporarily. Its users continue on other nodes.',
  'disk-full': 'The disk is full. The server resumes automatically once you free some space.',
  'disk-unreadable': 'The free disk space cannot be determined. Check that the disk is mounted.',
  'store-not-writable': 'The last write to the store failed. Check the disk.',
  'store-stalled': 'A write to the store has been stalled for 30 s. Check the disk.',
} as const;

export type ServerNotReadyReason = keyof typeof SERVER_NOT_READY_MESSAGES;
export type ServerLifecyclePhase = 'starting' | 'running' | 'stopping';

export const DATABASE_WRITE_STALL_THRESHOLD_MS = 30_000;

export interface DatabaseWriteHealth {
  /** The result of the last write to the store. */
  lastWrite: 'saved' | 'no-space' | 'failed';
  /** How long the current write has been in progress, or 0 if there is none. */
  writingMs: number;
}

/** Readiness inputs that apply only to a node, not to a coordinator. */
export interface NodeReadinessInputs {
  drain: 'serving' | 'draining' | 'drained';
  isGoingAway: boolean;
  /** Free space available for user data, or undefined if it cannot be determined. */
  roomBytes: number | undefined;
}

export interface ServerReadiness {
  ready: boolean;
  reasons: { code: ServerNotReadyReason; message: string }[];
}

export function decideReadiness(
  phase: ServerLifecyclePhase,
  store: DatabaseWriteHealth,
  node?: NodeReadinessInputs,
  isStandby = false,
): ServerReadiness {
  const holds: Record<ServerNotReadyReason, boolean> = {
    starting: phase === 'starting',
    stopping: phase === 'stopping',
    standby: isStandby,
    draining: node?.drain === 'draining',
    drained: node?.drain === 'drained',
    'going-away': node?.isGoingAway === true,
    'disk-full': node?.roomBytes === 0 || store.lastWrite === 'no-space',
    'disk-unreadable': node !== undefined && node.roomBytes === undefined,
    'store-not-writable': store.lastWrite !== 'saved',
    'store-stalled': store.writingMs >= DATABASE_WRITE_STALL_THRESHOLD_MS,
  };
  const codes = (Object.keys(SERVER_NOT_READY_MESSAGES) as ServerNotReadyReason[]).filter((code) => holds[code]);
  return {
    ready: codes.length === 0,
    reasons: codes.map((code) => ({ code, message: SERVER_NOT_READY_MESSAGES[code] })),
  };
}
