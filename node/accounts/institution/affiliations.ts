/** Finds the node and the institution at which a user signed up, regardless of the current home node. */
import type { HybridTimeWriterStamp } from '../../../protocol/account/entry.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { parseSegmentKey } from '../../../protocol/log/namespaces.js';
import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import type { NodeMembershipList } from '../../../protocol/trust/members.js';
import { verifyLogSegmentLease } from '../../../protocol/trust/temporary-home-lease.js';
import { getNodeNumberFromId } from '../../../protocol/wire/ids.js';

export interface SignUpNodeAndInstitutionLookupDeps {
  /** This node's PeerId. */
  self: string;
  membership: {
    /** This node's membership record. Undefined on a standalone node. */
    readonly record: { name: string; nodeNumber: number; coordinator: string; credential: string } | undefined;
    readonly members: Pick<NodeMembershipList, 'byNumber' | 'institutionOf'> | undefined;
  };
  /** Returns the node that registered an account, if that is this node or is named in a lease that this node holds. */
  originOf: (account: string) => string | undefined;
  log: Pick<AccountLog, 'vector' | 'read'>;
}

const LEARNED_MAX = 100_000;

export class SignUpNodeAndInstitutionLookup {
  private readonly learned = new LruCache<string, string>(LEARNED_MAX);

  constructor(private readonly deps: SignUpNodeAndInstitutionLookupDeps) {}

  /** PeerId of the node at which the user signed up. */
  nodeOf(account: string): string | undefined {
    const { self, membership, originOf } = this.deps;
    if (membership.record === undefined) return self;
    return originOf(account) ?? this.learned.get(account) ?? this.creatorOf(account);
  }

  /** PeerId of the member that generated an id. Undefined if it did so before it joined, or has been revoked. */
  creatorOf(id: string): string | undefined {
    const { self, membership } = this.deps;
    const number = getNodeNumberFromId(id);
    return number === membership.record?.nodeNumber ? self : membership.members?.byNumber(number)?.peerId;
  }

  institutionOfNode(peer: string | undefined): string | undefined {
    const { self, membership } = this.deps;
    if (peer === undefined) return undefined;
    return peer === self ? membership.record?.name : membership.members?.institutionOf(peer);
  }

  /** Determines where a user signed up from the leases in the account log, if the account id does not reveal it. */
  async learn(account: string): Promise<void> {
    if (this.nodeOf(account) !== undefined) return;
    for await (const { lease } of this.readLeases(account)) {
      const origin = lease.epoch === 0 ? lease.node : lease.origin;
      if (origin === undefined) continue;
      this.learned.set(account, origin);
      return;
    }
  }

  /** PeerId of the node that wrote the entry with this stamp. Undefined if several nodes have used its writer id. */
  async findWriter(account: string, stamp: HybridTimeWriterStamp): Promise<string | undefined> {
    const nodes = new Set<string>();
    for await (const { lease, standIn } of this.readLeases(account, (writer) => stamp.endsWith(writer)))
      nodes.add(standIn ?? lease.node);
    return nodes.size === 1 ? [...nodes][0] : undefined;
  }

  /** Yields the verified leases of an account's segments, newest first. */
  private async *readLeases(account: string, isWanted = (_writer: string) => true) {
    const { log, membership } = this.deps;
    const vector = await log.vector(account);
    for (const segment of Object.keys(vector).sort().reverse()) {
      const key = parseSegmentKey(segment);
      const header = key && isWanted(key.writer) && (await log.read(key, (vector[segment]?.seq ?? 0) + 1, 1));
      if (header) yield verifyLogSegmentLease(header.lease, { coordinator: membership.record?.coordinator });
    }
  }
}
