/** What other peers may read at this node, and leave here. Each answer is the reason why not, or undefined. */
import type { BlobAccess } from '../../protocol/blobs/access.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { MemberList } from '../../protocol/trust/members.js';
import type { DrainGate } from '../network/drain/gate.js';
import type { PeerBook } from './peer-book.js';

export interface PeerRightsDeps {
  members: Pick<MemberList, 'admits'>;
  peers: Pick<PeerBook, 'nameOf'>;
  gate: Pick<DrainGate, 'refusal'>;
  clock: Pick<Clock, 'now'>;
  isHome?: (account: string) => boolean;
  /** Its PeerId. */
  coordinator: string;
}

/** They are read at each question, because they may change while the node runs. */
export interface PeerRightsOptions {
  mayHoldFrom: readonly string[] | null;
  /** @deprecated It is ignored, because the list never excludes the repository. */
  maySendTo?: readonly string[] | null;
}

export class PeerRights {
  constructor(
    private readonly deps: PeerRightsDeps,
    private readonly options: PeerRightsOptions,
  ) {}

  /**
   * The home, its holders and the repository read; that is: members that are in good standing. Which of them holds what
   * is not a secret among trusted institutions; what a holder can read is said in docs/TRUST.md.
   */
  mayRead(peer: string): string | undefined {
    return this.deps.members.admits(peer, this.deps.clock.now()) ? undefined : 'you are not a member of this network';
  }

  /** The coordinator lists a node's accounts to rebuild a lost repository. */
  mayList(peer: string): string | undefined {
    return peer === this.deps.coordinator ? undefined : 'only the coordinator asks for it';
  }

  mayPush(peer: string, offered: readonly string[] = []): string | undefined {
    const leaving = this.deps.gate.refusal('entries');
    if (leaving !== undefined) return leaving;
    if (peer === this.deps.coordinator) return undefined;
    // A stand-in or former host of any institution must be able to return what a user of this node wrote there.
    if (offered.length > 0 && offered.every((account) => this.deps.isHome?.(account))) return undefined;
    return this.mayHold(this.deps.peers.nameOf(peer));
  }

  toBlobs(): BlobAccess {
    return {
      mayServe: (peer) => verdict(this.mayRead(peer)),
      mayHold: (peer) => verdict(this.deps.gate.refusal('replicas') ?? this.mayPush(peer)),
    };
  }

  private mayHold(institution: string): string | undefined {
    const allowed = this.options.mayHoldFrom;
    if (allowed === null || allowed.includes(institution)) return undefined;
    return `this node holds nothing of ${institution} (replication.mayHoldFrom)`;
  }
}

function verdict(reason: string | undefined): { allowed: true } | { allowed: false; reason: string } {
  return reason === undefined ? { allowed: true } : { allowed: false, reason };
}
