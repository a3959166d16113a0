/**
 * Builds the services that only a member node has, and defines their start order. member.ts implements the network
 * client on top of them.
 */

import type { AccountErasureSyncDigest, CoordinatorAccountCommand } from '../../protocol/calls/register.js';
import { type LifecycleService, ServiceLifecycleManager } from '../../protocol/runtime/lifecycle.js';
import { checkLease } from '../../protocol/trust/lease.js';
import { RemoteJobMonitor } from '../jobs/handover/remote-runs.js';
import { TemporaryNodeShutdown } from '../network/away/absence.js';
import { ActiveUserTracker } from '../network/away/active-users.js';
import { AccountLogSyncWatermarkTracker } from '../network/deletion/log-watermark.js';
import type { DrainProcedure } from '../network/drain/procedure.js';
import { HomeAssignmentSync } from '../network/homes/assignments.js';
import { AccountFailback } from '../network/homes/failback.js';
import { AccountHomeManager } from '../network/homes/homes.js';
import type { RemoteAccountReader } from '../network/homes/other-homes.js';
import type { RecentFilePrefetcher } from '../network/homes/prefetch.js';
import { StrandedAccountChangesTracker } from '../network/homes/stranded-changes.js';
import { UnreachableNodeItemDetector } from '../network/homes/waiting-ids.js';
import { BlobReplicator } from '../network/replication/blob-replicator.js';
import { waitUntilPeersHoldAllData } from '../network/replication/flush-to-peers.js';
import { HolderAbsenceMonitor } from '../network/replication/holder-watch.js';
import { createServingFailureDomainLookup } from '../network/replication/holders.js';
import { HolderBlobInventoryAuditor } from '../network/replication/inventories.js';
import { AccountLogReplicator } from '../network/replication/log-replicator.js';
import { HolderBackupRestoreDetector } from '../network/replication/restored-holders.js';
import { AccountRpcEndpoint } from '../peers/account-calls.js';
import { AccountErasureSyncClient } from '../peers/erasure-client.js';
import { DrainAndAccountMoveClient } from '../peers/handover-client.js';
import { JobHandoverRpcEndpoint } from '../peers/job-calls.js';
import { createLogCopyHandler } from '../peers/log-copy-call.js';
import type { NodePeerNetwork } from '../peers/network.js';
import { DhtProviderPublisher } from '../peers/providing.js';
import type { RegistrationWelcome } from '../peers/registration.js';
import { AccountHomeChangeHandler, createBlobPrefetcher } from './member-adoption.js';
import { createToolAndDataBundleServices, type ToolAndDataBundleServices } from './member-bundles.js';
import { createNodeDrainProcedure } from './member-drain.js';
import { createProxyAndFallbackRouting, type ProxyAndFallbackRoutingServices } from './member-failover.js';
import { type AccountToolMatchingServices, createAccountToolMatchingServices } from './member-fit.js';
import { createRemoteUserAdmin, createRoleGroupQuotaSyncServices } from './member-institutions.js';
import { createJobLendingServices } from './member-lending.js';
import { createLostNodeAccountLogForwarder } from './member-orphans.js';
import {
  DHT_ANNOUNCED_BLOB_BYTES_MIN,
  type JoinedNodeServicesDeps,
  type PeerNetworkCallbacks,
} from './member-peers.js';
import { createDataPlacementServices, type NodeDataPlacementServices } from './member-placement.js';
import { createRemoteSharingServices, type RemoteSharingServices } from './member-sharing.js';

/**
 * Timeout of one blob push. It is long because a push may be a terabyte; the transfer channel detects stalls itself.
 */
const BLOB_PUSH_TIMEOUT_MS = 24 * 3600 * 1000;
const LOG_PARTNERS_MIN = 2;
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

export class MemberNodeServices implements PeerNetworkCallbacks, LifecycleService {
  readonly network: NodePeerNetwork;
  readonly homes: AccountHomeManager;
  readonly homecoming: AccountFailback;
  readonly fit: AccountToolMatchingServices;
  readonly detour: ProxyAndFallbackRoutingServices;
  readonly logReplicator: AccountLogReplicator;
  readonly blobReplicator: BlobReplicator;
  readonly holders: HolderAbsenceMonitor;
  readonly bundles: ToolAndDataBundleServices;
  readonly leaving: DrainProcedure;
  readonly absence: TemporaryNodeShutdown;
  readonly jobCalls: JobHandoverRpcEndpoint;
  readonly accountCalls: AccountRpcEndpoint;
  readonly administration: ReturnType<typeof createRemoteUserAdmin>;
  readonly otherHomes: RemoteAccountReader;
  readonly inventories: HolderBlobInventoryAuditor;
  readonly placement: NodeDataPlacementServices;
  readonly erasures: AccountErasureSyncClient | undefined;
  private readonly writtenUntil: AccountLogSyncWatermarkTracker;
  /** The repository's PeerId and store id, from the last registration with the coordinator. */
  private repository: { peer: string; storeId: string } | undefined;
  private readonly institutions: ReturnType<typeof createRoleGroupQuotaSyncServices>;
  private readonly sharedReads: RemoteSharingServices;
  private readonly adoption: AccountHomeChangeHandler;
  private readonly prefetch: RecentFilePrefetcher;
  private readonly assignments: HomeAssignmentSync;
  readonly atWork: ActiveUserTracker;
  readonly waiting: StrandedAccountChangesTracker;
  readonly waitingIds: UnreachableNodeItemDetector;
  private readonly remoteJobs: RemoteJobMonitor;
  private readonly lifecycle: ServiceLifecycleManager;

  constructor(
    private readonly deps: JoinedNodeServicesDeps,
    network: NodePeerNetwork,
  ) {
    const { core, ledger, replication, record } = deps;
    const { jobs, uploads, passwords, entrance, landings, releasedAt } = deps.domain;
    const { options, live, runtime, log, blobs, leases } = core;
    const { clock, random, logger } = runtime;
    this.network = network;
    this.lifecycle = new ServiceLifecycleManager({ log: logger });
    const grace = live.follow(() => ({ graceMs: options['replication.graceMinutes'] * 60_000 }));
    this.holders = new HolderAbsenceMonitor({ peers: network.peers, clock, log: logger }, grace);
    this.institutions = createRoleGroupQuotaSyncServices(deps, network, this.holders, (id, blobs) =>
      this.adoption.answerFor(id, blobs),
    );
    this.placement = createDataPlacementServices({ ...deps, leases: this.institutions.custody }, network, {
      blobReplicator: () => this.blobReplicator,
      repositoryStore: () => this.repository?.storeId,
      logPartners: () => getAccountLogReplicaPeerCount(options['replication.copies']),
    });
    const { separate, blobRules } = this.placement;
    this.logReplicator = new AccountLogReplicator(
      {
        log,
        ledger,
        leases: this.institutions.custody,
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
    const isAsked = () => this.atWork.isAskedNow();
    this.blobReplicator = new BlobReplicator(
      { blobs, ledger, lane: network.lanes, holders: this.holders, isAsked, blobRules, clock, random, logger },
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
    live.onChange(REPLICATION_OPTIONS, () => {
      this.blobReplicator.optionsChanged();
      this.logReplicator.assign();
      separate.reviewAll();
    });
    this.inventories = new HolderBlobInventoryAuditor(
      { store: core.store, ledger, lane: network.lanes, holders: this.holders, clock, logger },
      live.follow(() => ({
        self: core.key.peerId,
        intervalMs: Math.ceil(options['replication.compareHours'] * 3_600_000),
      })),
    );
    this.writtenUntil = new AccountLogSyncWatermarkTracker({
      log,
      ledger,
      repository: () => this.repository,
      hasForeign: (peer) => this.logReplicator.hasForeign(peer),
      releasedAt,
      clock,
      logger,
    });
    const { erasure } = deps;
    this.erasures =
      erasure &&
      new AccountErasureSyncClient({
        ...erasure,
        host: network.host,
        coordinator: record.coordinator,
        signer: core.key,
        tombstones: core.tombstones,
        storeWithLogUntil: (time) => this.writtenUntil.storeWithLogUntil(time),
        onProgress: () => erasure.eraser.wake(),
        clock,
        log: logger,
      });
    this.waiting = new StrandedAccountChangesTracker({
      ask: (account) => network.directory.waiting(account),
      onCame: (account) => this.homes.catchUp(account),
      clock,
      logger,
    });
    const member = (node: number) => network.members.list().find(({ nodeNumber }) => nodeNumber === node)?.peerId;
    this.waitingIds = new UnreachableNodeItemDetector({
      self: core.key.peerId,
      log,
      waiting: this.waiting,
      peers: network.peers,
      member,
    });
    this.adoption = new AccountHomeChangeHandler({
      core,
      domain: deps.domain,
      network,
      replication,
      blobReplicator: this.blobReplicator,
      holders: this.holders,
      waiting: this.waiting,
      waitingIds: this.waitingIds,
      reporter: () => this.fit.reporter,
      elsewhere: { look: () => this.remoteJobs.look() },
    });
    this.prefetch = createBlobPrefetcher(core, this);
    this.homes = new AccountHomeManager({
      self: core.key.peerId,
      isOwnClaim: (token) => checkLease(token, { coordinator: record.coordinator }).origin === core.key.peerId,
      log,
      leases,
      unmerged: core.unmerged,
      changes: deps.domain.changes,
      courier: network.lanes,
      holders: network.peers,
      followers: [this.prefetch, this.adoption],
      fetchRightsOf: this.institutions.fetchRightsOf,
      // While replication is paused, skip the flush: the new home receives the unreplicated entries directly.
      flushLog: async (signal) => (this.isPaused() ? undefined : this.logReplicator.flushed(signal)),
      clock,
      logger,
    });
    const { registration, directory, lanes, peers, host } = network;
    const handover = new DrainAndAccountMoveClient({
      host,
      coordinator: record.coordinator,
      registered: () => registration.registered,
      beforeMove: (signal) => this.fit.reporter.flush(signal),
    });
    const isLeaving = () => deps.digest().state !== 'serving' || this.absence.isGoing;
    this.homecoming = new AccountFailback(
      {
        log,
        leases,
        homes: this.homes,
        uploads,
        coordinator: handover,
        clock,
        logger,
        isLeaving,
        onHosted: (account) => this.fit.reporter.repeat(account),
        isAsking: (account) => this.atWork.isAsking(account) || deps.domain.interactive?.runsFor(account) === true,
      },
      live.follow(() => ({ quietMs: options['network.quietMinutes'] * 60_000 })),
    );
    const { homes, homecoming } = this;
    const isAsking = (account: string) => this.atWork.isAsking(account);
    this.fit = createAccountToolMatchingServices(deps, { network, homes, homecoming, isAsking, isLeaving });
    const partners = () => this.logReplicator.partners();
    this.detour = createProxyAndFallbackRouting({ ...deps, network, homes, member, logPartners: partners, isLeaving });
    this.assignments = new HomeAssignmentSync({
      core,
      coordinator: record.coordinator,
      homes,
      homecoming,
      uploads,
      directory,
    });
    this.sharedReads = createRemoteSharingServices(deps, { network, detours: this.detour.calls, member });
    this.otherHomes = this.sharedReads.otherHomes;
    this.jobCalls = new JobHandoverRpcEndpoint({
      host,
      across: jobs.across,
      homeOf: (account) => this.homeOf(account),
      clock,
      log: logger,
    });
    this.administration = createRemoteUserAdmin(deps, network, this.otherHomes, (id) => this.detour.guide.homeOf(id));
    this.accountCalls = new AccountRpcEndpoint({
      administer: this.administration.administer,
      host,
      passwords,
      entrance,
      landings,
      courier: lanes,
      clock,
      log: logger,
      visitors: core.accounts.visitors,
      secondHolder: deps.secondHolder,
      copies: deps.domain.histories.sharing.copies,
      member,
      homeOf: (account) => this.homeOf(account),
      isHome: (account) => core.accounts.isHome(account),
    });
    this.remoteJobs = new RemoteJobMonitor({
      jobs: jobs.across,
      ask: (peer, asked, signal) => this.jobCalls.ask(peer, asked, signal),
      peers,
      coordinator: {
        get registered() {
          return peers.isInformed;
        },
        onChange: (listener) => registration.onChange(listener),
      },
      clock,
      logger,
    });
    this.bundles = createToolAndDataBundleServices(deps, network, (signal) => this.fit.reporter.flushCatalog(signal));
    this.leaving = createNodeDrainProcedure(deps, this, handover);
    this.atWork = new ActiveUserTracker({ clock });
    this.absence = new TemporaryNodeShutdown({
      leases,
      homes,
      uploads,
      coordinator: handover,
      gate: deps.gate,
      jobs,
      clock,
      logger,
      guests: core.guests,
      endPause: () => this.setPaused(false),
      atWork: () => this.atWork.accounts(),
      onlyHere: () => replication.onlyHere(),
      bringAway: (waitMs, onLeft, signal) => this.bring({ waitMs, onLeft, signal }),
    });
  }

  async start(): Promise<void> {
    const { core } = this.deps;
    const { clock, logger: log } = core.runtime;
    const { network } = this;
    try {
      await this.jobCalls.serve([createLogCopyHandler(this.homes, this.deps.record.coordinator)]);
      await this.accountCalls.serve();
      this.lifecycle.add('waiting', this.waiting);
      this.lifecycle.add('homes', this.homes);
      this.lifecycle.add('homecoming', this.homecoming);
      this.lifecycle.add('catalog calls', this.fit.calls);
      this.lifecycle.add('report of tools and needs', this.fit.reporter);
      this.lifecycle.add('digests of open work', this.fit.digests);
      this.lifecycle.add('urgent moves', this.fit.moves);
      this.lifecycle.add('sharing calls', this.sharedReads.calls);
      this.lifecycle.add('checks of copies', this.sharedReads.copies);
      this.lifecycle.add('absence', this.absence);
      this.lifecycle.add('fallback routing calls', this.detour.calls);
      if (this.erasures) this.lifecycle.add('erasures', this.erasures);
      for (const part of this.placement.beforeNetwork) this.lifecycle.add(...part);
      this.lifecycle.add('network', network);
      this.lifecycle.add('detours', this.detour.guide);
      this.lifecycle.add('remote jobs', this.remoteJobs);
      const lending = createJobLendingServices({
        ...this.deps,
        network,
        elsewhere: this.remoteJobs,
        homeOf: (account) => this.homeOf(account),
        bytesPerSecond: () => this.blobReplicator.bytesPerSecond(),
      });
      for (const [name, part] of lending) this.lifecycle.add(name, part);
      for (const [name, part] of this.bundles.parts) this.lifecycle.add(name, part);
      this.lifecycle.add('holder monitor', this.holders);
      for (const part of this.placement.afterNetwork) this.lifecycle.add(...part);
      this.lifecycle.add('log replicator', this.logReplicator);
      const orphaned = createLostNodeAccountLogForwarder(this.deps, this, (account) => this.homeOf(account));
      this.lifecycle.add('entries of lost nodes', orphaned);
      this.lifecycle.add('blob replicator', this.blobReplicator);
      this.lifecycle.add("custody of institutions' logs", this.institutions.custody);
      this.lifecycle.add("follower of institutions' logs", this.institutions.follower);
      this.lifecycle.add('prefetch', this.prefetch);
      this.lifecycle.add('inventories', this.inventories);
      this.lifecycle.add('log watermark', this.writtenUntil);
      this.lifecycle.add(
        'restored holders',
        new HolderBackupRestoreDetector({ holders: network.peers, ledger: this.deps.ledger, clock, log }),
      );
      const { host } = network;
      this.lifecycle.add(
        'provider records',
        new DhtProviderPublisher(
          {
            host,
            blobs: core.blobs,
            homed: () => core.leases.accounts(),
            isLasting: (peer) => network.peers.contacts.isLasting(peer),
            clock,
            log,
          },
          { bytesMin: DHT_ANNOUNCED_BLOB_BYTES_MIN },
        ),
      );
      await this.lifecycle.start();
    } catch (error) {
      await this.stop();
      throw error;
    }
  }

  stop(): Promise<void> {
    return this.lifecycle.stop();
  }

  /** Flushes data that exists only on this node to peers. With `onlyChanges`, waits only for log entries. */
  bring({
    onlyChanges = false,
    ...options
  }: Parameters<typeof waitUntilPeersHoldAllData>[1] & { onlyChanges?: boolean }): Promise<boolean> {
    const { replication, ledger, core } = this.deps;
    const { clock, logger } = core.runtime;
    const isPaused = () => this.isPaused();
    const isStuck = () => this.blobReplicator.isStuck();
    const holders = this.network.peers;
    const onlyHere = () => ({ ...replication.onlyHere(), ...(onlyChanges ? { objects: 0 } : {}) });
    const unplaceable = () => this.placement.separate.unplaceable(createServingFailureDomainLookup(holders));
    return waitUntilPeersHoldAllData(
      { replication: { onlyHere }, ledger, holders, isPaused, isStuck, unplaceable, clock, logger },
      options,
    );
  }

  isPaused(): boolean {
    return this.blobReplicator.isPaused();
  }

  /** Pauses or resumes the replication of both blobs and logs. */
  setPaused(paused: boolean): void {
    this.blobReplicator.setPaused(paused);
    this.logReplicator.setPaused(paused);
    this.placement.separate.reviewAll();
  }

  get written(): AccountLogSyncWatermarkTracker['written'] {
    return this.writtenUntil.written;
  }

  get takesDetours(): boolean {
    return this.detour.guide.isRecent;
  }

  logPartners(): string[] {
    return this.logReplicator.partners();
  }

  followers(): string[] {
    return this.logReplicator.followers();
  }

  onAway(): void {
    this.homes.endCheck();
    this.detour.guide.missCoordinator();
  }

  onErasures(news: AccountErasureSyncDigest): void {
    this.erasures?.onNews(news);
  }

  onCommand(command: CoordinatorAccountCommand): Promise<void> {
    this.adoption.note(command);
    return this.assignments.carryOut(command);
  }

  /** Synchronises with the coordinator after every successful registration, including the first. */
  async onWelcome({ term, repository, repositoryStore, erasures }: RegistrationWelcome): Promise<void> {
    // A repository that was restored from a backup may have lost data that it confirmed.
    if (repositoryStore !== undefined) await this.deps.ledger.lapse(repository, repositoryStore);
    this.repository = repositoryStore === undefined ? undefined : { peer: repository, storeId: repositoryStore };
    this.placement.exchange.resend(repository);
    this.placement.separate.reviewAll();
    await this.erasures?.onWelcome(erasures);
    await this.assignments.compare(term);
    this.detour.guide.ownLeases.confirmed();
    this.deps.domain.jobs.across.backInNetwork();
  }

  /**
   * Returns the account's home node from the directory. While the coordinator is down, uses the last known move or
   * queries the members.
   */
  private async homeOf(account: string): Promise<string | undefined> {
    const lastKnownHome = this.deps.core.leases.movedTo(account)?.home;
    if (!this.network.registration.registered) return lastKnownHome ?? this.detour.guide.homeOf(account);
    return (await this.network.directory.byId(account))?.home ?? lastKnownHome;
  }
}

/**
 * Returns the number of log partners: at least `copies`, because the repository may be down and data is safe only once
 * its log is.
 */
export function getAccountLogReplicaPeerCount(copies: number): number {
  return Math.max(LOG_PARTNERS_MIN, copies);
}
