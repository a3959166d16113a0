/**
 * Decides what other peers may read from and store on this node. Each check returns the reason for a denial, or
 * undefined.
 */

import type { PeerBlobTransferPolicy } from '../../protocol/blobs/access.js';
import type { BlobPlacementRules } from '../../protocol/placement/blob-rules.js';
import type { AccountWithOptionalOriginNode } from '../../protocol/placement/policy.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { NodeMembershipList } from '../../protocol/trust/members.js';
import type { DrainIncomingDataGate } from '../network/drain/gate.js';
import type { KnownMemberNodes } from './peer-book.js';
import type { TransferDataPlacementRules } from './replication-channels.js';

export interface PeerAccessPolicyDeps {
  members: Pick<NodeMembershipList, 'admits'>;
  peers: Pick<KnownMemberNodes, 'nameOf'>;
  gate: Pick<DrainIncomingDataGate, 'refusal'>;
  clock: Pick<Clock, 'now'>;
  isHome?: (account: string) => boolean;
  placement: Pick<TransferDataPlacementRules, 'policy' | 'blobRules'>;
  /** The coordinator's PeerId. */
  coordinator: string;
}

/** The options that restrict peers' access. Read at each check, because they can change while the node runs. */
export interface PeerAccessPolicyOptions {
  mayHoldFrom: readonly string[] | null;
}

export class PeerAccessPolicy {
  constructor(
    private readonly deps: PeerAccessPolicyDeps,
    private readonly options: PeerAccessPolicyOptions,
  ) {}

  /**
   * Returns why a peer may not read data from this node, if so. Every admitted member and the repository may read
   * (docs/design/trust.md).
   */
  mayRead(peer: string): string | undefined {
    return this.deps.members.admits(peer, this.deps.clock.now()) ? undefined : 'you are not a member of this network';
  }

  /**
   * Returns why a peer may not list this node's accounts, if so. Only the coordinator may, to rebuild a lost
   * repository.
   */
  mayList(peer: string): string | undefined {
    return peer === this.deps.coordinator ? undefined : "only the coordinator may list this node's accounts";
  }

  mayPush(peer: string, offered: readonly string[] = []): string | undefined {
    const leaving = this.deps.gate.refusal('entries');
    if (leaving !== undefined) return leaving;
    if (peer === this.deps.coordinator) return undefined;
    // A temporary or former home in any institution must be able to return the entries that this node's users wrote
    // there.
    const isAccepted = (account: string) => this.deps.isHome?.(account) || this.holdsDataOf(account);
    if (offered.length > 0 && offered.every(isAccepted)) return undefined;
    return this.mayHold(this.deps.peers.nameOf(peer));
  }

  toBlobs(): Omit<PeerBlobTransferPolicy, 'whyNotGiven'> {
    return {
      mayServe: (peer) => toDecision(this.mayRead(peer)),
      mayHold: (peer, ref) => {
        const { gate, placement } = this.deps;
        const leaving = gate.refusal('replicas') ?? gate.refusal('entries');
        const reason = leaving ?? this.mayPush(peer);
        if (leaving !== undefined || reason === undefined) return toDecision(reason);
        // Check again that this node accepts data, because a drain may have started during the query to the repository.
        return this.hasAllowedOwner(placement.blobRules, ref.blob).then((isAllowed) =>
          toDecision(isAllowed ? gate.refusal('replicas') : reason),
        );
      },
    };
  }

  /**
   * Whether this node accepts data of the owner's institution. Checked when this node does not hold data for the
   * sending node's institution, since a node also sends data of other institutions' users.
   */
  private holdsDataOf(owner: AccountWithOptionalOriginNode): boolean {
    const { policy } = this.deps.placement;
    const { institution } = policy.factsOf(owner);
    return institution !== undefined && this.mayHold(institution) === undefined && policy.mayPlace(owner, policy.self);
  }

  private async hasAllowedOwner(rules: BlobPlacementRules, blob: string): Promise<boolean> {
    if ((await rules.localOwners(blob)).some((owner) => this.holdsDataOf(owner))) return true;
    // If the repository does not respond, reject the blob; the sender offers it again later.
    const owners = await rules.ownersOf(blob).catch(() => []);
    return owners.some((owner) => this.holdsDataOf(owner));
  }

  private mayHold(institution: string): string | undefined {
    const allowed = this.options.mayHoldFrom;
    if (allowed === null || allowed.includes(institution)) return undefined;
    return `this node does not accept data from ${institution} (replication.mayHoldFrom)`;
  }
}

function toDecision(reason: string | undefined): { allowed: true } | { allowed: false; reason: string } {
  return reason === undefined ? { allowed: true } : { allowed: false, reason };
}
