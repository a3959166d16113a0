/** What other peers may read at this node, and leave here. Each answer is the reason why not, or undefined. */

import type { BlobAccess } from '../../protocol/blobs/access.js';
import type { BlobRules } from '../../protocol/placement/blob-rules.js';
import type { Owner } from '../../protocol/placement/policy.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { MemberList } from '../../protocol/trust/members.js';
import type { DrainGate } from '../network/drain/gate.js';
import type { TransferRules } from './lanes.js';
import type { PeerBook } from './peer-book.js';

export interface PeerRightsDeps {
  members: Pick<MemberList, 'admits'>;
  peers: Pick<PeerBook, 'nameOf'>;
  gate: Pick<DrainGate, 'refusal'>;
  clock: Pick<Clock, 'now'>;
  isHome?: (account: string) => boolean;
  placement?: Pick<TransferRules, 'policy' | 'blobRules'> | undefined;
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
    const isAccepted = (account: string) => this.deps.isHome?.(account) || this.holdsDataOf(account);
    if (offered.length > 0 && offered.every(isAccepted)) return undefined;
    return this.mayHold(this.deps.peers.nameOf(peer));
  }

  toBlobs(): BlobAccess {
    return {
      mayServe: (peer) => verdict(this.mayRead(peer)),
      mayHold: (peer, ref) => {
        const { gate, placement } = this.deps;
        const leaving = gate.refusal('replicas') ?? gate.refusal('entries');
        const reason = leaving ?? this.mayPush(peer);
        if (leaving !== undefined || reason === undefined || placement === undefined) return verdict(reason);
        // A drain may begin while the repository is asked.
        return this.hasAllowedOwner(placement.blobRules, ref.blob).then((isAllowed) =>
          verdict(isAllowed ? gate.refusal('replicas') : reason),
        );
      },
    };
  }

  /** A host sends its guests' data too, so the owner's institution decides when the sender's is not listed. */
  private holdsDataOf(owner: Owner): boolean {
    const policy = this.deps.placement?.policy;
    if (policy === undefined) return false;
    const { institution } = policy.factsOf(owner);
    return institution !== undefined && this.mayHold(institution) === undefined && policy.mayPlace(owner, policy.self);
  }

  private async hasAllowedOwner(rules: BlobRules, blob: string): Promise<boolean> {
    if ((await rules.localOwners(blob)).some((owner) => this.holdsDataOf(owner))) return true;
    // Without an answer from the repository the blob is refused, and its sender offers it again later.
    const owners = await rules.ownersOf(blob).catch(() => []);
    return owners.some((owner) => this.holdsDataOf(owner));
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
