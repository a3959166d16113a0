/** Signs this node's announcements, and decides when a change or a heartbeat is due. */
import {
  isSignificantFreeSpaceChange,
  issueMembershipAnnouncement,
  type MemberLoad,
  type MemberNodeAnnouncement,
} from '../../protocol/membership/announcement.js';
import type { SignedAnnouncement } from '../../protocol/membership/announcement-store.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { Signer } from '../../protocol/trust/identity.js';

/** Minimum interval between changes in which only the free space differs. */
const SPACE_EVERY_MS = 60_000;

export interface OwnAnnouncedNodeStatus
  extends Omit<MemberNodeAnnouncement, 'peer' | 'refutation' | 'sequence' | 'leaves' | 'heartbeat'> {
  load: MemberLoad;
}

type Claim = Pick<MemberNodeAnnouncement, 'refutation' | 'leaves'>;

export class OwnAnnouncementSigner {
  private sequence = 0;
  private beat = 0;
  private signedAt = Number.NEGATIVE_INFINITY;
  private lastChange: { status: OwnAnnouncedNodeStatus; at: number } | undefined;

  constructor(
    private readonly deps: { signer: Signer; clock: Clock },
    private readonly options: { network: string },
  ) {}

  /** Returns what must be signed now: a change, which is gossiped at once, or only a heartbeat. */
  findDue(status: OwnAnnouncedNodeStatus, intervalMs: number): 'change' | 'heartbeat' | undefined {
    if (this.lastChange === undefined) return 'change';
    const now = this.deps.clock.monotonic();
    const { freeBytes: announcedBytes, load: _before, ...before } = this.lastChange.status;
    const { freeBytes, load: _after, ...after } = status;
    if (JSON.stringify(before) !== JSON.stringify(after)) return 'change';
    if (isSignificantFreeSpaceChange(announcedBytes, freeBytes) && now - this.lastChange.at >= SPACE_EVERY_MS)
      return 'change';
    return now - this.signedAt >= intervalMs ? 'heartbeat' : undefined;
  }

  signChange(status: OwnAnnouncedNodeStatus, claim: Claim): SignedAnnouncement {
    this.sequence += 1;
    this.lastChange = { status, at: this.deps.clock.monotonic() };
    return this.signHeartbeat(status, claim);
  }

  /** Signs the status under the last change's `sequence`, so that the digests of the members' stores stay equal. */
  signHeartbeat({ load, ...status }: OwnAnnouncedNodeStatus, claim: Claim): SignedAnnouncement {
    const { signer, clock } = this.deps;
    this.beat += 1;
    this.signedAt = clock.monotonic();
    const fields = { ...status, ...claim, sequence: this.sequence, heartbeat: { beat: this.beat, ...load } };
    const token = issueMembershipAnnouncement(signer, { network: this.options.network, ...fields });
    return { announcement: { peer: signer.peerId, ...fields }, token };
  }
}
