/** Builds the rules that decide which jobs a volunteer may see. Part of the composition root. */
import { getInstitutionRoleGroupQuotaLogId, isRoleGroupQuotaLogId } from '../../protocol/trust/institution.js';
import { findLibraryContributor } from '../jobs/rules/data-owners.js';
import { VolunteerConsent } from '../jobs/rules/volunteer-consent.js';
import type { NodeCore } from './core.js';

export function createVolunteerRules(core: NodeCore): Pick<VolunteerConsent, 'whyNot' | 'whyKept'> {
  const { options, live, log, institutions, membership, neighbours, placement } = core;
  const ownName = () => membership.record?.name ?? 'this node';
  const institutionOfNode = (peer: string) =>
    peer === core.key.peerId ? ownName() : placement.institutionOfPeer(peer);
  return new VolunteerConsent(
    {
      placement,
      institutionOfNode,
      async institutionOf(account) {
        if (membership.record === undefined || account === institutions.id) return ownName();
        if (isRoleGroupQuotaLogId(account))
          return membership.members?.list().find(({ name }) => getInstitutionRoleGroupQuotaLogId(name) === account)
            ?.name;
        await institutions.affiliations.learn(account);
        return institutions.nameOf(account);
      },
      async ownerOf(dataset) {
        const owner = (await log.ownerOf(dataset)) ?? (await neighbours.now.otherHomes.ownerOf(dataset));
        if (owner === undefined || !isRoleGroupQuotaLogId(owner)) return owner;
        return (await findLibraryContributor(log, owner, dataset)) ?? owner;
      },
      async confirm(account) {
        if (!isRoleGroupQuotaLogId(account)) return (await neighbours.now.otherHomes.currentAmong([account])).size > 0;
        await institutions.refresh(account);
        return !institutions.isUnconfirmed(account);
      },
      view: (account) => log.view(account),
      clock: core.runtime.clock,
    },
    live.follow(() => ({
      keptTools: [...options['jobs.keepFromVolunteers'], ...(options['tools.container']?.networkFor ?? [])],
    })),
  );
}
