/** Lists the nodes of each institution by the id of its log. The index is rebuilt when the member list has changed. */
import { getInstitutionRoleGroupQuotaLogId } from '../../../protocol/trust/institution.js';
import type { NodeMembershipList, NodeMembershipListDigest } from '../../../protocol/trust/members.js';

export class InstitutionNodeIndex {
  private version: NodeMembershipListDigest | undefined;
  private readonly nodes = new Map<string, string[]>();

  constructor(private readonly members: Pick<NodeMembershipList, 'version' | 'list' | 'revoked'>) {}

  /** Returns the PeerIds of an institution's nodes. Includes nodes that have left, because their segments remain. */
  nodesOf(id: string): readonly string[] {
    if (this.version !== this.members.version()) this.rebuild();
    return this.nodes.get(id) ?? [];
  }

  private rebuild(): void {
    this.version = this.members.version();
    this.nodes.clear();
    for (const { name, peerId } of [...this.members.revoked(), ...this.members.list()]) {
      const id = getInstitutionRoleGroupQuotaLogId(name);
      this.nodes.set(id, [...(this.nodes.get(id) ?? []), peerId]);
    }
  }
}
