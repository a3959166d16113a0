/** Builds a member node's replication and placement services, each from earlier ones. Part of the composition root. */

import { BlobUseReader } from '../../protocol/log/blob-uses.js';
import { isRoleGroupQuotaLogId } from '../../protocol/trust/institution.js';
import type { ActiveUserTracker } from '../network/away/active-users.js';
import { AccountLogSyncWatermarkTracker } from '../network/deletion/log-watermark.js';
import { trackAdoptedBlobs } from '../network/replication/adopted-blobs.js';
import { BlobReplicator } from '../network/replication/blob-replicator.js';
import { DeliveryReporter } from '../network/replication/delivery-report.js';
import { FileCensus } from '../network/replication/file-census.js';
import { FileWorthTracker } from '../network/replication/file-worth.js';
import { HolderAbsenceMonitor } from '../network/replication/holder-watch.js';
import { HolderBlobInventoryAuditor } from '../network/replication/inventories.js';
import { AccountLogReplicator } from '../network/replication/log-replicator.js';
import { getAccountLogReplicaPeerCount, Replicators } from '../network/replication/replicators.js';
import { RepositoryStore } from '../network/replication/repository-store.js';
import { HolderBackupRestoreDetector } from '../network/replication/restored-holders.js';
import type { NodePeerNetwork } from '../peers/network.js';
import { createRoleGroupQuotaSyncServices } from './member-institutions.js';
import type { JoinedNodeServicesDeps } from './member-peers.js';
import { createBlobRules, createDataPlacementServices } from './member-placement.js';
import { isServedBy, isStoredBy } from './missing-files.js';

/**
 * Timeout of one blob push. It is long because a push may be a terabyte; the transfer channel detects stalls itself.
 */
const BLOB_PUSH_TIMEOUT_MS = 24 * 3600 * 1000;
/**
 * Number of log partners in this node's own institution. With two, a dead node's users can be spread out, and one
 * partner may be down as well.
 */
const SAME_INSTITUTION_PARTNERS = 2;
const REPLICATION_OPTIONS = [
  'replication.copies',
  'replication.maySendTo',
  'replication.hours',
  'replication.maxBytesPerSecond',
  'replication.busyBytesPerSecond',
  'replication.repairBytesPerSecond',
] as const;

export type MemberReplicationServices = ReturnType<typeof createMemberReplication>;

export function createMemberReplication(
  deps: JoinedNodeServicesDeps,
  network: NodePeerNetwork,
  atWork: ActiveUserTracker,
) {
  const { core, ledger, replication } = deps;
  const { options, live, log, blobs } = core;
  const { clock, random, logger } = core.runtime;
  const grace = live.follow(() => ({ graceMs: options['replication.graceMinutes'] * 60_000 }));
  const holders = new HolderAbsenceMonitor({ peers: network.peers, clock, log: logger }, grace);
  const repository = new RepositoryStore({ ledger });
  const blobRules = createBlobRules(deps, network);
  const isAsked = () => atWork.isAskedNow();
  const onMissed = (blob: string) => deps.domain.missingFiles.suspect(blob);
  const uses = new BlobUseReader(core.store);
  const hasMoved = (account: string) =>
    core.guests.current(account) === undefined &&
    !isRoleGroupQuotaLogId(account) &&
    !core.placement.isLocalOnly(account);
  const fileWorth = new FileWorthTracker({ uses, accountLog: log, isServed: isServedBy(core), hasMoved, logger });
  const speedTo = (peer: string) => network.lanes.speeds.bytesPerSecond(peer);
  const blobReplicator = new BlobReplicator(
    {
      blobs,
      ledger,
      lane: network.lanes,
      holders,
      isAsked,
      onMissed,
      blobRules,
      fileWorth,
      speedTo,
      clock,
      random,
      logger,
    },
    live.follow(() => ({
      maySendTo: options['replication.maySendTo'],
      copies: options['replication.copies'],
      hours: options['replication.hours'],
      maxBytesPerSecond: options['replication.maxBytesPerSecond'],
      repairBytesPerSecond: options['replication.repairBytesPerSecond'],
      busyBytesPerSecond: options['replication.busyBytesPerSecond'],
      pushDeadlineMs: BLOB_PUSH_TIMEOUT_MS,
      paused: options['replication.paused'],
    })),
  );
  const fileCensus = new FileCensus(
    {
      ledger,
      blobs,
      isStored: isStoredBy(core),
      holders,
      getDomains: () => replication.blobDomains(),
      fileWorth,
      blobReplicator,
      onUnlocated: onMissed,
      clock,
      logger,
    },
    live.follow(() => ({ copies: options['replication.copies'] })),
  );
  network.lanes.watchLogPushes((peer, push, bytes) => blobReplicator.yieldToLog(peer, push, bytes));
  const institutions = createRoleGroupQuotaSyncServices(deps, network, holders, (_id, needed) =>
    trackAdoptedBlobs({ replication, blobReplicator }, needed),
  );
  const placement = createDataPlacementServices({ ...deps, leases: institutions.custody }, network, {
    blobRules,
    blobReplicator,
    repository,
    holders,
  });
  const { separate } = placement;
  const logReplicator = new AccountLogReplicator(
    {
      log,
      ledger,
      leases: institutions.custody,
      lane: network.lanes,
      holders: network.peers,
      separate,
      clock,
      random,
      logger,
    },
    live.follow(() => ({
      maySendTo: options['replication.maySendTo'],
      peerId: core.key.peerId,
      partners: getAccountLogReplicaPeerCount(options['replication.copies']),
      siblings: options['storage.sharedFolder'] === null ? 0 : SAME_INSTITUTION_PARTNERS,
      paused: options['replication.paused'],
    })),
  );
  const replicators = new Replicators({
    blobReplicator,
    logReplicator,
    separate,
    replication,
    ledger,
    holders,
    clock,
    logger,
  });
  live.onChange(REPLICATION_OPTIONS, () => replicators.applyOptions());
  const inventories = new HolderBlobInventoryAuditor(
    { store: core.store, ledger, lane: network.lanes, holders, clock, logger },
    live.follow(() => ({
      self: core.key.peerId,
      intervalMs: Math.ceil(options['replication.compareHours'] * 3_600_000),
    })),
  );
  const watermark = new AccountLogSyncWatermarkTracker({
    log,
    ledger,
    repository: () => repository.current,
    hasForeign: (peer) => logReplicator.hasForeign(peer),
    releasedAt: deps.domain.releasedAt,
    releaseNow: deps.domain.releaseNow,
    clock,
    logger,
  });
  const deliveryReporter = new DeliveryReporter({
    repository,
    ledger,
    journalEnds: () => replication.journalEnds,
    hasForeign: (peer) => logReplicator.hasForeign(peer),
    hasFilesFor: (peer) => blobReplicator.hasFilesFor(peer),
    clock,
  });
  const restoredHolders = new HolderBackupRestoreDetector({ holders: network.peers, ledger, clock, log: logger });
  return {
    holders,
    repository,
    blobReplicator,
    institutions,
    placement,
    logReplicator,
    replicators,
    inventories,
    watermark,
    fileWorth,
    fileCensus,
    deliveryReporter,
    restoredHolders,
  };
}
