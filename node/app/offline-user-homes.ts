/** Tells from a stopped member's data folder whose users its accounts are. It confirms none of them as current. */
import { NodeMembershipList } from '../../protocol/trust/members.js';
import type { UserExportDeps } from '../commands/export/request.js';
import { NODE_DATABASE_NAMESPACES } from '../namespaces.js';
import type { JoinedNetworkRecord } from '../network/network-record.js';
import type { NodeCore } from './core.js';

export async function openOfflineUserHomes(
  { store, runtime, membership, institutions }: NodeCore,
  { network, coordinator, name }: JoinedNetworkRecord,
): Promise<UserExportDeps['userHomes']> {
  const namespace = NODE_DATABASE_NAMESPACES.members;
  const members = new NodeMembershipList({ store, log: runtime.logger }, { network, coordinator, namespace });
  await members.start();
  membership.members = members;
  const institutionOf = async (account: string) => {
    await institutions.affiliations.learn(account);
    return institutions.nameOf(account);
  };
  return {
    isOwnUser: async (account) => (await institutionOf(account)) === name,
    async isAdministeredElsewhere(account) {
      const institution = await institutionOf(account);
      return institution !== name && members.list().some((member) => member.name === institution);
    },
    fetch: async () => false,
    async fetchAll(onIncomplete) {
      onIncomplete?.();
      return () => false;
    },
  };
}
