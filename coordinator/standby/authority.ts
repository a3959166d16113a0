/**
 * Decides whether the active coordinator may make changes that cannot be merged after a split: new names, invitations,
 * receipts and deletions. See docs/design/decisions/082-election.md.
 */

import { standbyErrors } from '../../protocol/calls/standby.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { sleep } from '../../protocol/runtime/clock.js';
import type { CoordinatorRoleAndListTracker } from '../directory/seat.js';
import type { CoordinatorPeerView, PeerRecord } from '../members/peer.js';
import type { MemberNodeRegistry } from '../members/registry.js';

const FRESH_MS = 5000;
/**
 * How long the coordinator waits for contact with a majority of members, which need time to register after a start or
 * takeover.
 */
const WAIT_MS = 3000;
const POLL_INTERVAL_MS = 100;

/** Whether a node counts towards the majority. Nodes that never registered or have left do not. */
export function countsTowardCoordinatorQuorum({ state }: Pick<PeerRecord, 'state'>): boolean {
  return state === 'joining' || state === 'serving' || state === 'draining';
}

export function getMajoritySize(members: number): number {
  return members === 0 ? 0 : Math.floor(members / 2) + 1;
}

export interface CoordinatorWriteQuorumGuardDeps {
  seat: CoordinatorRoleAndListTracker;
  registry: Pick<MemberNodeRegistry, 'list'>;
  holdsLease(): boolean;
  /** Whether the standby is currently confirming changes. */
  isFollowed(): boolean;
  clock: Clock;
}

export class CoordinatorWriteQuorumGuard {
  constructor(private readonly deps: CoordinatorWriteQuorumGuardDeps) {}

  get isHeld(): boolean {
    return this.allows('decision');
  }

  /**
   * Whether the coordinator has the quorum to register an e-mail address or public name (`name`), or to make any other
   * change that cannot be merged after a network split (`decision`). For a name, the etcd lease alone is not enough,
   * because a successor must also learn of the name.
   */
  allows(what: 'decision' | 'name'): boolean {
    const { seat } = this.deps;
    if (!seat.isActive) return false;
    if (seat.partner === undefined) return true;
    if (this.isLeased && (what !== 'name' || this.deps.isFollowed())) return true;
    const { heard, members } = this.contact();
    return heard >= getMajoritySize(members);
  }

  private get isLeased(): boolean {
    return this.deps.seat.isTermAccepted && this.deps.holdsLease();
  }

  voters(): CoordinatorPeerView[] {
    return this.deps.registry.list().filter(({ record }) => countsTowardCoordinatorQuorum(record));
  }

  /**
   * Waits briefly until the coordinator has the quorum to register an e-mail address or public name (`name`), or to
   * make any other change that cannot be merged after a network split (`decision`).
   * @throws `standby/no-authority`, `standby/superseded`
   */
  async require(what: 'decision' | 'name' = 'decision'): Promise<void> {
    for (let waitedMs = 0; !this.allows(what); waitedMs += POLL_INTERVAL_MS) {
      this.deps.seat.requireActive();
      if (waitedMs >= WAIT_MS) throw standbyErrors('no-authority', this.contact());
      await sleep(this.deps.clock, POLL_INTERVAL_MS);
    }
  }

  /**
   * Counts the members that count towards the quorum, and those of them with a recent heartbeat. `presence` is not
   * enough, because it stays `alive` after the coordinator was paused.
   */
  private contact(): { heard: number; members: number } {
    const voters = this.voters();
    const since = this.deps.clock.now() - FRESH_MS;
    const heard = voters.filter(({ presence, lastHeardAt = 0 }) => presence === 'alive' && lastHeardAt > since);
    return { heard: heard.length, members: voters.length };
  }
}
