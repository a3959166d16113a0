/** Takes over or releases an account's replication, revoked keys, jobs and workflows when its home node changes. */

import type { AccountView } from '../../protocol/account/records.js';
import type { CoordinatorAccountCommand } from '../../protocol/calls/register.js';
import { isDomainError } from '../../protocol/runtime/errors.js';
import { getLastJobExecutorNode } from '../jobs/handover/job-handover.js';
import type { RemoteJobMonitor, RemoteNodesByJobId } from '../jobs/handover/remote-runs.js';
import type { ToolCapabilityReporter } from '../network/fit/reporter.js';
import type { HomeNodeChangeListener } from '../network/homes/homes.js';
import { RecentFilePrefetcher } from '../network/homes/prefetch.js';
import type { StrandedAccountChangesTracker } from '../network/homes/stranded-changes.js';
import type { UnreachableNodeItemDetector } from '../network/homes/waiting-ids.js';
import { trackAdoptedBlobs } from '../network/replication/adopted-blobs.js';
import { listNonServingPeers } from '../network/replication/blob-finder.js';
import type { BlobReplicator } from '../network/replication/blob-replicator.js';
import type { FileCensus } from '../network/replication/file-census.js';
import type { HolderAbsenceMonitor } from '../network/replication/holder-watch.js';
import type { ReplicationDurabilityTracker } from '../network/replication/replication.js';
import type { NodePeerNetwork } from '../peers/network.js';
import type { NodeCore } from './core.js';
import type { NodeFeatureServices } from './services.js';

export interface AccountHomeChangeHandlerDeps {
  core: NodeCore;
  domain: Pick<NodeFeatureServices, 'jobs' | 'scheduler' | 'archiveExports' | 'intermediates'>;
  network: Pick<NodePeerNetwork, 'directory' | 'peers'>;
  replication: Pick<ReplicationDurabilityTracker, 'adopt'>;
  blobReplicator: Pick<BlobReplicator, 'survey'>;
  fileCensus: Pick<FileCensus, 'rescan'>;
  holders: Pick<HolderAbsenceMonitor, 'isLost'>;
  waiting: Pick<StrandedAccountChangesTracker, 'look' | 'forget'>;
  waitingIds: Pick<UnreachableNodeItemDetector, 'arrives' | 'left'>;
  elsewhere: Pick<RemoteJobMonitor, 'look'>;
  reporter: () => Pick<ToolCapabilityReporter, 'adopted' | 'released'>;
}

export class AccountHomeChangeHandler implements HomeNodeChangeListener {
  /** Accounts that are being adopted from a lost home node. */
  private readonly inherited = new Set<string>();

  constructor(private readonly deps: AccountHomeChangeHandlerDeps) {}

  /** Records where an adopted account comes from. Called before each coordinator command is executed. */
  note(command: CoordinatorAccountCommand): void {
    if (command.what === 'adopt') this.deps.waitingIds.arrives(command.account, command.from);
    if (command.what === 'adopt' && this.deps.holders.isLost(command.from)) this.inherited.add(command.account);
    else this.inherited.delete(command.account);
  }

  /** Adds an adopted account's blobs to the ledger, making this node responsible for their replication. */
  answerFor(account: string, blobs: Parameters<ReplicationDurabilityTracker['adopt']>[0]): Promise<void> {
    return trackAdoptedBlobs(this.deps, blobs, this.inherited.delete(account));
  }

  async adopted(account: string, view: AccountView): Promise<void> {
    const { jobs, scheduler } = this.deps.domain;
    this.deps.reporter().adopted(account);
    this.deps.fileCensus.rescan();
    await this.applyRevocations(account);
    await this.deps.waiting.look(account);
    await jobs.across.adopt(account, this.findRemoteRuns(view));
    await scheduler.adopt(account);
    this.deps.domain.archiveExports.adopt(account);
    this.deps.domain.intermediates.purger.adopt(account);
    this.deps.elsewhere.look();
  }

  released(account: string): Promise<void> {
    const { jobs, scheduler } = this.deps.domain;
    this.deps.waitingIds.left(account);
    this.deps.waiting.forget(account);
    this.deps.fileCensus.rescan();
    this.deps.reporter().released(account);
    scheduler.release(account);
    void this.deps.domain.archiveExports.release(account);
    return jobs.across.release(account);
  }

  /** Applies the directory's revocations of API keys and sessions, in case the former home's last entries were lost. */
  private async applyRevocations(account: string): Promise<void> {
    const { accounts, runtime } = this.deps.core;
    try {
      const { directory } = this.deps.network;
      await accounts.takeBack(account, (hashes) => directory.revocations(account, hashes));
    } catch (error) {
      // Serve the account even if the coordinator is unreachable; its gateway rejects revoked keys itself.
      if (!isDomainError(error)) throw error;
      runtime.logger.warn({ account, reason: error.message }, 'failed to fetch revoked keys from the coordinator');
    }
  }

  /**
   * Returns the jobs that another node started, or accepted as a temporary home, and may still be running.
   * jobs/handover/remote-runs.ts polls or waits for that node. Jobs that an unreachable temporary home never started
   * are omitted, so they start on this node.
   */
  private findRemoteRuns(view: AccountView): RemoteNodesByJobId {
    const { peers } = this.deps.network;
    const running = new Map<string, { peer: string; boot: number | undefined; isSilent: boolean }>();
    for (const { id, attempts, standIn } of view.openJobs()) {
      const peer = getLastJobExecutorNode(attempts) ?? standIn;
      if (peer === undefined || peer === this.deps.core.key.peerId) continue;
      const isSilent = !peers.contacts.canReach(peer);
      if (isSilent && Object.keys(attempts).length === 0) continue;
      running.set(id, { peer, boot: peers.status(peer)?.boot, isSilent });
    }
    return running;
  }
}

export function createBlobPrefetcher(
  { log, blobs, tombstones, live, options, runtime }: NodeCore,
  { network, blobReplicator }: { network: NodePeerNetwork; blobReplicator: BlobReplicator },
): RecentFilePrefetcher {
  return new RecentFilePrefetcher(
    {
      log,
      blobs,
      tombstones,
      fetch: ({ blob, size }, signal) =>
        network.lanes.fetch(blob, signal, undefined, listNonServingPeers(network.peers), [], size),
      allowance: blobReplicator.allowance,
      isPaused: () => blobReplicator.isPaused(),
      clock: runtime.clock,
      logger: runtime.logger,
    },
    live.follow(() => ({ bytesMax: options['replication.prefetchBytes'] })),
  );
}
