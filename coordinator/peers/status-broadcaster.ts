/**
 * Broadcasts peer status changes to all nodes. Only significant changes are sent, because sending all loads to all
 * nodes would scale quadratically.
 */

import type { PeerStatus } from '../../protocol/calls/register.js';
import { isSignificantFreeSpaceChange } from '../../protocol/membership/announcement.js';
import type { Cancel, Clock } from '../../protocol/runtime/clock.js';
import type { CoordinatorPeerView } from '../members/peer.js';
import { getStopTime } from '../members/shown-status.js';
import { FIELDS_FOR_PREVIOUS_RELEASE } from './previous-release.js';

/**
 * Above this many connected nodes, broadcasts that follow each other closely are batched. All statuses change together
 * after a restart, and each broadcast makes every node review its peers.
 */
const UNBATCHED_NODES_MAX = 12;
const PAUSE = { msPerNode: 20, mostMs: 1000 };

export interface PeerStatusBroadcasterDeps {
  clock: Pick<Clock, 'after'>;
  /** Returns the number of connected nodes. */
  listeners(): number;
  tell(statuses: PeerStatus[]): void;
}

export class PeerStatusBroadcaster {
  /** The latest broadcast status of each peer. */
  private readonly lastSent = new Map<string, PeerStatus>();
  /** Peers whose status is waiting to be broadcast. */
  private readonly pending = new Set<string>();
  private cancel: Cancel | undefined;

  constructor(private readonly deps: PeerStatusBroadcasterDeps) {}

  changed(peer: CoordinatorPeerView): void {
    const { peerId } = peer.record;
    const status = toPeerStatus(peer);
    const told = this.lastSent.get(peerId);
    if (told !== undefined && !isSignificant(told, status)) return;
    this.lastSent.set(peerId, status);
    this.pending.add(peerId);
    if (this.cancel === undefined) this.tell();
  }

  stop(): void {
    this.cancel?.();
  }

  private tell(): void {
    this.cancel = undefined;
    if (this.pending.size === 0) return;
    const connected = this.deps.listeners();
    if (connected > UNBATCHED_NODES_MAX)
      this.cancel = this.deps.clock.after(Math.min(PAUSE.mostMs, connected * PAUSE.msPerNode), () => this.tell());
    const statuses = [...this.pending].flatMap((peerId) => this.lastSent.get(peerId) ?? []);
    this.pending.clear();
    this.deps.tell(statuses);
  }
}

/**
 * Whether a status change is worth broadcasting. Small changes in free space are ignored, and so are job counts, unless
 * members were told that the node is full: they would never again ask it for a slot.
 */
function isSignificant(told: PeerStatus, now: PeerStatus): boolean {
  const lasting = ({ freeBytes: _, queued: __, running: ___, ...rest }: PeerStatus) => JSON.stringify(rest);
  const isFreed = told.running >= told.slots && now.running < now.slots;
  return isFreed || lasting(told) !== lasting(now) || isSignificantFreeSpaceChange(told.freeBytes, now.freeBytes);
}

export function toPeerStatus(peer: CoordinatorPeerView): PeerStatus {
  const { record, load } = peer;
  return {
    peerId: record.peerId,
    state: record.state,
    ...(record.last ? { boot: record.last.boot, storeId: record.last.storeId } : {}),
    routable: peer.routable,
    ...(peer.awayUntil === undefined ? {} : { awayUntil: Math.round(peer.awayUntil) }),
    ...(getStopTime(record) !== undefined && { isStopped: true }),
    addresses: record.addresses.slice(0, 32),
    publicUrl: peer.url.verified ? record.publicUrl : null,
    ...(record.signInUrl ? { signInUrl: record.signInUrl } : {}),
    ...FIELDS_FOR_PREVIOUS_RELEASE.peerStatus,
    ...(record.last ? { version: record.version } : {}),
    capacityBytes: record.capacityBytes,
    freeBytes: load?.freeBytes ?? 0,
    slots: load?.slots ?? 0,
    queued: load?.queued ?? 0,
    running: load?.running ?? 0,
    ...(load?.spareCores ? { spareCores: load.spareCores } : {}),
  };
}
