/** Builds a member node's drain from the services whose work the drain hands over. */

import { packageVersion } from '../../protocol/runtime/package.js';
import { pluralise } from '../../protocol/runtime/text/amounts.js';
import { describeAccountOwner } from '../network/drain/leftovers/account-scan.js';
import { summarizeLinkedInPlaceFiles } from '../network/drain/linked-files.js';
import { createDrainProcedure, type DrainProcedure } from '../network/drain/procedure.js';
import { withoutIntermediates } from '../network/drain/without-intermediates.js';
import type { AccountHomeManager } from '../network/homes/homes.js';
import type { BlobReplicator } from '../network/replication/blob-replicator.js';
import type { HolderAbsenceMonitor } from '../network/replication/holder-watch.js';
import type { HolderBlobInventoryAuditor } from '../network/replication/inventories.js';
import type { Replicators } from '../network/replication/replicators.js';
import type { DrainAndAccountMoveClient } from '../peers/handover-client.js';
import type { NodePeerNetwork } from '../peers/network.js';
import type { ToolAndDataBundleServices } from './member-bundles.js';
import type { ProxyAndFallbackRoutingServices } from './member-failover.js';
import type { ToolReportingServices } from './member-fit.js';
import { createDrainLeftoverFinders } from './member-leftovers.js';
import type { JoinedNodeServicesDeps } from './member-peers.js';
import type { NodeDataPlacementServices } from './member-placement.js';

interface DrainedServices {
  network: NodePeerNetwork;
  homes: AccountHomeManager;
  detour: ProxyAndFallbackRoutingServices;
  holders: HolderAbsenceMonitor;
  blobReplicator: BlobReplicator;
  bundles: ToolAndDataBundleServices;
  fit: ToolReportingServices;
  placement: NodeDataPlacementServices;
  replicators: Replicators;
  inventories: HolderBlobInventoryAuditor;
}

export function createNodeDrainProcedure(
  deps: JoinedNodeServicesDeps,
  parts: DrainedServices,
  handover: DrainAndAccountMoveClient,
): DrainProcedure {
  const { core, ledger, record } = deps;
  const { jobs, uploads } = deps.domain;
  const { judge } = deps.domain.intermediates;
  const { options, live, log, blobs, leases } = core;
  const { clock, logger } = core.runtime;
  const { directory, lanes } = parts.network;
  const { blobRules } = parts.placement;
  return createDrainProcedure(
    {
      bundles: parts.bundles.leaving,
      references: deps.domain.capabilities.references,
      handover,
      gate: deps.gate,
      uploads,
      jobs,
      homes: parts.homes,
      log,
      leases,
      closeGuests: (signal) => parts.detour.guide.standIn.closeAll(signal),
      assigned: async function* () {
        for await (const { account } of directory.leases()) yield account;
      },
      blobs: withoutIntermediates(blobs, {
        judge,
        isDraining: () => deps.gate.isClosedForGood,
        producersOf: (blob) => jobs.across.producersOf(blob),
        clock,
      }),
      ledger,
      lane: lanes,
      offerAccount: (peer, account, signal) => lanes.offerAccount(peer, account, signal),
      holders: parts.holders,
      copies: {
        setCopies: (...wanted) => parts.blobReplicator.setCopies(...wanted),
        // Account handovers wait for log replication, so a drain resumes it together with blob replication.
        setPaused: (paused) => parts.replicators.setPaused(paused),
        isPaused: () => parts.replicators.isPaused(),
        recount: () => parts.blobReplicator.recount(),
        refusals: () => parts.blobReplicator.refusals(),
        bytesPerSecond: () => parts.blobReplicator.bytesPerSecond(),
      },
      unserved: parts.fit.unserved,
      blobRules,
      listDoubtedHolders: (signal) => parts.inventories.listDoubtedHolders(signal),
      leftovers: createDrainLeftoverFinders(deps, parts),
      assertMayBegin: () => deps.domain.imports.assertFinished('drain'),
      nameAccount: (account) =>
        log.view(account, { inPassing: true, kinds: ['account'] }).then(describeAccountOwner, () => account),
      listWarnings: () => listDrainWarnings(deps, parts),
      staying: (signal) => summarizeLinkedInPlaceFiles(log, core.key.peerId, signal),
      clock,
      logger,
    },
    live.follow(() => ({
      node: core.key.peerId,
      coordinator: record.coordinator,
      boot: core.info.boot,
      copies: options['replication.copies'],
      limits: { hours: options['replication.hours'], maxBytesPerSecond: options['replication.maxBytesPerSecond'] },
      deadlineMs: options['drain.deadlineMinutes'] * 60_000,
    })),
  );
}

function listDrainWarnings({ domain }: JoinedNodeServicesDeps, { network }: DrainedServices): string[] {
  const warnings: string[] = [];
  const older = network.peers.findOlderThan(packageVersion());
  if (older !== undefined)
    warnings.push(`accounts may move to a node with an older version, such as ${older.name} (${older.version})`);
  const volunteers = domain.volunteers.list().filter(({ standing }) => standing !== 'revoked');
  if (volunteers.length > 0) {
    const running = volunteers.reduce((sum, one) => sum + one.running, 0);
    warnings.push(
      `this node has ${pluralise(volunteers.length, 'volunteer')}, running ${pluralise(running, 'job')}. Volunteers do not move with the accounts: they wait for this node to return, and need a new invitation and folder to work for another`,
    );
  }
  return warnings;
}
