/** Builds the survey of idle members for `pool status` and `job explain`. Part of the composition root. */
import { fingerprintToolOrReference } from '../../protocol/account/catalog.js';
import { toolAndReferenceCatalogCalls } from '../../protocol/calls/catalog.js';
import { packageVersion } from '../../protocol/runtime/package.js';
import { callPeer } from '../../protocol/wire/rpc.js';
import { IdleMemberSurvey, type IdleMemberSurveyDeps } from '../jobs/lending/idle-members.js';
import type { JoinedNetworkRecord } from '../network/network-record.js';
import type { NodePeerNetwork } from '../peers/network.js';
import type { NodeCore } from './core.js';
import type { NodeFeatureServices } from './services.js';

export function createIdleMemberSurvey(
  deps: { core: NodeCore; domain: NodeFeatureServices; record: JoinedNetworkRecord; network: NodePeerNetwork },
  line: IdleMemberSurveyDeps['line'],
): IdleMemberSurvey {
  const { core, domain, record } = deps;
  const { host, peers } = deps.network;
  return new IdleMemberSurvey(
    {
      side: domain.jobs.jobSide,
      line,
      whyNotPlaced: (account, peer) => core.placement.whyNot(account, peer),
      peers: { list: () => peers.statuses().map((status) => ({ ...status, name: peers.nameOf(status.peerId) })) },
      listAdvertisers: async (need, signal) => {
        const request = { needs: [fingerprintToolOrReference(need)] };
        return (await callPeer(host, record.coordinator, toolAndReferenceCatalogCalls.nodesWith, request, signal))
          .nodes;
      },
      listFreeSlots: async (signal) =>
        (await callPeer(host, record.coordinator, toolAndReferenceCatalogCalls.freeSlots, {}, signal)).nodes,
      volunteerRules: domain.volunteerRules,
    },
    core.live.follow(() => ({
      isOffloading: core.options['jobs.offload'],
      maySendTo: core.options['replication.maySendTo'],
      institution: record.name,
      version: packageVersion(),
    })),
  );
}
