/** What nodes are told of each other. Changes only: everybody's load to everybody would grow with the square of the network. */

import type { PeerStatus } from '../../protocol/calls/register.js';
import { isOtherSpace } from '../../protocol/membership/announcement.js';
import type { Cancel, Clock } from '../../protocol/runtime/clock.js';
import type { Peer } from '../members/peer.js';

/** Beyond so many nodes, changes that come close together go in one message: after a restart all of them come at once. */
const LINES_AT_ONCE = 50;

export interface PeerNewsDeps {
  clock: Pick<Clock, 'after'>;
  /** How many nodes have a line. */
  listeners(): number;
  tell(statuses: PeerStatus[]): void;
}

export class PeerNews {
  /** What all nodes were told last. */
  private readonly told = new Map<string, PeerStatus>();
  /** What they are told next. */
  private readonly untold = new Set<string>();
  private cancel: Cancel | undefined;

  constructor(private readonly deps: PeerNewsDeps) {}

  changed(peer: Peer): void {
    const { peerId } = peer.record;
    const status = statusOf(peer);
    const told = this.told.get(peerId);
    if (told !== undefined && !isNews(told, status)) return;
    this.told.set(peerId, status);
    this.untold.add(peerId);
    const lines = this.deps.listeners();
    if (lines <= LINES_AT_ONCE) this.tell();
    else this.cancel ??= this.deps.clock.after(lines, () => this.tell());
  }

  stop(): void {
    this.cancel?.();
  }

  private tell(): void {
    this.cancel?.();
    this.cancel = undefined;
    const statuses = [...this.untold].flatMap((peerId) => this.told.get(peerId) ?? []);
    this.untold.clear();
    this.deps.tell(statuses);
  }
}

/** Everything but what changes all the time: jobs under way, and a little more or less free space. */
function isNews(told: PeerStatus, now: PeerStatus): boolean {
  const lasting = ({ freeBytes: _, queued: __, running: ___, ...rest }: PeerStatus) => JSON.stringify(rest);
  return lasting(told) !== lasting(now) || isOtherSpace(told.freeBytes, now.freeBytes);
}

export function statusOf(peer: Peer): PeerStatus {
  const { record, load } = peer;
  return {
    peerId: record.peerId,
    state: record.state,
    ...(record.last ? { boot: record.last.boot, storeId: record.last.storeId } : {}),
    routable: peer.routable,
    ...(peer.awayUntil === undefined ? {} : { awayUntil: Math.round(peer.awayUntil) }),
    addresses: record.addresses.slice(0, 32),
    publicUrl: peer.url.verified ? record.publicUrl : null,
    ...(record.readsGuests ? { readsGuests: true } : {}),
    ...(record.last ? { version: record.version } : {}),
    capacityBytes: record.capacityBytes,
    freeBytes: load?.freeBytes ?? 0,
    slots: load?.slots ?? 0,
    queued: load?.queued ?? 0,
    running: load?.running ?? 0,
  };
}
