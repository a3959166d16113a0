/**
 * Builds the services that only a member node has, each from earlier ones, and defines their start order. member.ts
 * implements the network client on top of them.
 */

import type { AccountErasureSyncDigest, CoordinatorAccountCommand } from '../../protocol/calls/register.js';
import { type LifecycleService, ServiceLifecycleManager } from '../../protocol/runtime/lifecycle.js';
import { checkLease } from '../../protocol/trust/lease.js';
import { ANNOUNCED_SIGN_UP_OPTIONS } from '../accounts/admission/policy.js';
import { MovedRunFollower } from '../jobs/handover/moved-runs.js';
import { RemoteJobMonitor } from '../jobs/handover/remote-runs.js';
import { countUnreplicatedWork, TemporaryNodeShutdown } from '../network/away/absence.js';
import { ActiveUserTracker } from '../network/away/active-users.js';
import { StopHandover } from '../network/away/stop-handover.js';
import { CoordinatorSync } from '../network/coordinator-sync.js';
import { lookUpHome } from '../network/failover/home-lookup.js';
import { HomeAssignmentSync } from '../network/homes/assignments.js';
import { AccountFailback } from '../network/homes/failback.js';
import { AccountHomeManager } from '../network/homes/homes.js';
import type { RemoteAccountReader } from '../network/homes/other-homes.js';
import { StrandedAccountChangesTracker } from '../network/homes/stranded-changes.js';
import { UnreachableNodeItemDetector } from '../network/homes/waiting-ids.js';
import { AccountRpcEndpoint } from '../peers/account-calls.js';
import type { ServedToolCatalog } from '../peers/catalog-calls.js';
import { AccountErasureSyncClient } from '../peers/erasure-client.js';
import { DrainAndAccountMoveClient } from '../peers/handover-client.js';
import { JobHandoverRpcEndpoint } from '../peers/job-calls.js';
import { createLogCopyHandler } from '../peers/log-copy-call.js';
import type { NodePeerNetwork } from '../peers/network.js';
import { DhtProviderPublisher } from '../peers/providing.js';
import type { RegistrationWelcome } from '../peers/registration.js';
import { SuspectMarkExchange } from '../peers/suspect-marks.js';
import { AccountHomeChangeHandler, createBlobPrefetcher } from './member-adoption.js';
import { createToolAndDataBundleServices } from './member-bundles.js';
import { createNodeDrainProcedure } from './member-drain.js';
import { createProxyAndFallbackRouting } from './member-failover.js';
import { createAccountMover, createToolReportingServices } from './member-fit.js';
import { createCleanupNetwork, createCourseCalls, createRemoteUserAdmin } from './member-institutions.js';
import { createJobLendingServices } from './member-lending.js';
import { createLostNodeAccountLogForwarder } from './member-orphans.js';
import {
  DHT_ANNOUNCED_BLOB_BYTES_MIN,
  type JoinedNodeServicesDeps,
  type PeerNetworkCallbacks,
} from './member-peers.js';
import { createMemberReplication, type MemberReplicationServices } from './member-replication.js';
import { createRemoteSharingServices } from './member-sharing.js';

/** Builds the services that take over and release accounts, and those that they notify. */
function createHomeServices(
  deps: JoinedNodeServicesDeps,
  network: NodePeerNetwork,
  { institutions, replicators, blobReplicator }: MemberReplicationServices,
  atWork: ActiveUserTracker,
) {
  const { core, domain, record } = deps;
  const { options, live, log, leases } = core;
  const { clock, logger } = core.runtime;
  const { jobs, uploads } = domain;
  const { coordinator } = record;
  const { registration, directory, peers, host } = network;
  const self = core.key.peerId;
  const homes = new AccountHomeManager({
    self,
    isOwnClaim: (token) => checkLease(token, { coordinator }).origin === self,
    log,
    leases,
    unmerged: core.unmerged,
    changes: domain.changes,
    courier: network.lanes,
    holders: peers,
    followers: [],
    fetchRightsOf: institutions.fetchRightsOf,
    flushLog: (signal) => replicators.flushLog(signal),
    clock,
    logger,
  });
  const fit = createToolReportingServices(deps, network);
  const handover = new DrainAndAccountMoveClient({
    host,
    coordinator,
    registered: () => registration.registered,
    beforeMove: (signal) => fit.reporter.flush(signal),
  });
  const moving = { leases, homes, uploads, coordinator: handover, clock, logger };
  const onlyHere = () => deps.replication.onlyHere();
  const stopHandover = new StopHandover({
    blobReplicator,
    replicators,
    defaultLimits: live.follow(() => ({
      repair: live.isDefault('replication.repairBytesPerSecond'),
      busy: live.isDefault('replication.busyBytesPerSecond'),
    })),
    countWaiting: () => countUnreplicatedWork({ onlyHere, jobs, uploads }),
    countLocalOnly: () => deps.replication.shownStatus().localOnly,
    reportStop: (waiting, signal) => handover.stopped(core.info.boot, waiting, signal),
    clock,
    logger,
  });
  const absence = new TemporaryNodeShutdown({
    ...moving,
    gate: deps.gate,
    jobs,
    guests: core.guests,
    endPause: () => {
      stopHandover.begin();
      replicators.setPaused(false);
    },
    // An upload may be paused for days, and can continue only at a node that has its bytes.
    atWork: () => [...new Set([...atWork.accounts(), ...uploads.listUnusedOwners()])],
    onlyHere,
    bringAway: (waitMs, onLeft, signal) => stopHandover.send({ waitMs, onLeft, signal }),
  });
  const isLeaving = () => deps.digest().state !== 'serving' || absence.isGoing;
  const isAsking = (account: string) => atWork.isAsking(account);
  const homecoming = new AccountFailback(
    {
      ...moving,
      log,
      isLeaving,
      onHosted: (account) => fit.reporter.repeat(account),
      isAsking: (account) => isAsking(account) || domain.interactive?.runsFor(account) === true,
    },
    live.follow(() => ({ quietMs: options['network.quietMinutes'] * 60_000 })),
  );
  const mover = createAccountMover(deps, { fit, homes, homecoming, isAsking, isLeaving });
  const assignments = new HomeAssignmentSync({ core, coordinator, homes, homecoming, uploads, directory });
  const waiting = new StrandedAccountChangesTracker({
    ask: (account) => directory.waiting(account),
    onCame: (account) => homes.catchUp(account),
    clock,
    logger,
  });
  return { homes, fit, handover, stopHandover, absence, isLeaving, homecoming, mover, assignments, waiting };
}

type HomeServices = ReturnType<typeof createHomeServices>;

/** Builds the services that reach accounts and jobs on other nodes. */
function createRemoteServices(
  deps: JoinedNodeServicesDeps,
  network: NodePeerNetwork,
  { logReplicator }: MemberReplicationServices,
  { homes, isLeaving, waiting }: HomeServices,
) {
  const { core, domain } = deps;
  const { log, leases } = core;
  const { clock, logger } = core.runtime;
  const { jobs, passwords, entrance, landings } = domain;
  const { registration, directory, lanes, peers, host } = network;
  const member = (node: number) => network.members.list().find(({ nodeNumber }) => nodeNumber === node)?.peerId;
  const waitingIds = new UnreachableNodeItemDetector({ self: core.key.peerId, log, waiting, peers, member });
  const logPartners = () => logReplicator.partners();
  const detour = createProxyAndFallbackRouting({ ...deps, network, homes, member, logPartners, isLeaving });
  const searchHome = (account: string) => detour.guide.homeOf(account);
  const homeOf = (account: string) => lookUpHome({ leases, registration, directory, searchHome }, account);
  const sharedReads = createRemoteSharingServices(deps, {
    network,
    detours: detour.calls,
    router: detour.guide,
    member,
  });
  const jobCalls = new JobHandoverRpcEndpoint({ host, across: jobs.across, homeOf, clock, log: logger });
  const administration = createRemoteUserAdmin(deps, network, sharedReads.otherHomes, searchHome);
  const accountCalls = new AccountRpcEndpoint({
    administer: administration.administer,
    host,
    passwords,
    entrance,
    landings,
    courier: lanes,
    clock,
    log: logger,
    visitors: core.accounts.visitors,
    secondHolder: deps.secondHolder,
    copies: domain.histories.sharing.copies,
    member,
    homeOf,
    isHome: (account) => core.accounts.isHome(account),
  });
  const courseCalls = createCourseCalls(deps, network, homeOf);
  const remoteJobs = new RemoteJobMonitor({
    jobs: jobs.across,
    ask: (peer, asked, signal) => jobCalls.ask(peer, asked, signal),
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
  const movedRuns = new MovedRunFollower({
    listAccounts: () => (core.gate.frozen ? [] : jobs.across.listMovedAccounts()),
    refresh: (account) => sharedReads.otherHomes.refresh(account),
    clock,
    logger,
  });
  return {
    waitingIds,
    detour,
    homeOf,
    sharedReads,
    jobCalls,
    administration,
    accountCalls,
    courseCalls,
    remoteJobs,
    movedRuns,
    suspectMarks: new SuspectMarkExchange({ marks: domain.suspects.marks, host, peers, clock, logger }),
  };
}

function createServices(deps: JoinedNodeServicesDeps, network: NodePeerNetwork) {
  const { core, domain, record, erasure } = deps;
  const { clock, logger } = core.runtime;
  const { host, peers } = network;
  const atWork = new ActiveUserTracker({ clock });
  core.live.onChange(ANNOUNCED_SIGN_UP_OPTIONS, () => network.registration.reportNow());
  const replication = createMemberReplication(deps, network, atWork);
  const homeServices = createHomeServices(deps, network, replication, atWork);
  const remote = createRemoteServices(deps, network, replication, homeServices);
  const base = { network, atWork, ...replication, ...homeServices, ...remote };
  const { blobReplicator, holders, placement, watermark, homes, fit, homeOf, remoteJobs } = base;
  const erasures =
    erasure &&
    new AccountErasureSyncClient({
      ...erasure,
      host,
      coordinator: record.coordinator,
      signer: core.key,
      tombstones: core.tombstones,
      storeWithLogUntil: (time) => watermark.storeWithLogUntil(time),
      onProgress: () => erasure.eraser.wake(),
      clock,
      log: logger,
    });
  const prefetch = createBlobPrefetcher(core, base);
  const adoption = new AccountHomeChangeHandler({
    core,
    domain,
    network,
    replication: deps.replication,
    blobReplicator,
    fileCensus: base.fileCensus,
    holders,
    waiting: base.waiting,
    waitingIds: base.waitingIds,
    reporter: () => fit.reporter,
    elsewhere: remoteJobs,
  });
  homes.addFollowers(prefetch, adoption);
  const bundles = createToolAndDataBundleServices(deps, network, (signal) => fit.reporter.flushCatalog(signal));
  const leaving = createNodeDrainProcedure(deps, { ...base, bundles }, base.handover);
  const bytesPerSecond = (peer?: string) =>
    network.lanes.speeds.bytesPerSecond(peer) ?? blobReplicator.bytesPerSecond();
  const lending = createJobLendingServices({ ...deps, network, elsewhere: remoteJobs, homeOf, bytesPerSecond });
  const orphaned = createLostNodeAccountLogForwarder(deps, base, homeOf);
  const providing = new DhtProviderPublisher(
    {
      host,
      blobs: core.blobs,
      homed: () => core.leases.accounts(),
      isLasting: (peer) => peers.contacts.isLasting(peer),
      isConnecting: () => peers.contacts.isConnecting,
      clock,
      log: logger,
    },
    { bytesMin: DHT_ANNOUNCED_BLOB_BYTES_MIN },
  );
  const coordinatorSync = new CoordinatorSync({
    repository: base.repository,
    ruleExchange: placement.exchange,
    separate: placement.separate,
    erasures,
    assignments: base.assignments,
    adoption,
    homes,
    router: base.detour.guide,
    jobs: domain.jobs.across,
  });
  const cleanup = createCleanupNetwork(network, homes, placement.separate, base.institutions.follower);
  return { ...base, cleanup, erasures, prefetch, bundles, leaving, lending, orphaned, providing, coordinatorSync };
}

type Services = ReturnType<typeof createServices>;

function listInStartOrder(
  { core, domain, record }: JoinedNodeServicesDeps,
  services: Services,
): [string, LifecycleService | undefined][] {
  const { homes, fit, isLeaving, sharedReads, detour, placement, institutions } = services;
  const catalog: ServedToolCatalog = {
    catalog: () => fit.reporter.catalog,
    newerDigest: (need) => domain.capabilities.newerDigest(need),
    isLeaving,
  };
  return [
    ['job calls', { start: () => services.jobCalls.serve([createLogCopyHandler(homes, record.coordinator)]) }],
    [
      'account calls',
      { start: () => services.accountCalls.serve([...core.homeCalls.handlers, services.suspectMarks.handler]) },
    ],
    ['course calls', { start: () => services.courseCalls.serve() }],
    ['waiting', services.waiting],
    ['homes', homes],
    ['homecoming', services.homecoming],
    ['assignments', services.assignments],
    ['catalog calls', { start: () => fit.calls.serve(catalog) }],
    ['report of tools and needs', fit.reporter],
    ['digests of open work', fit.digests],
    ['urgent moves', services.mover],
    ['sharing calls', sharedReads.calls],
    ['checks of copies', sharedReads.copies],
    ['absence', services.absence],
    ['fallback routing calls', detour.calls],
    ['erasures', services.erasures],
    ...placement.beforeNetwork,
    ['network', services.network],
    ['detours', detour.guide],
    ['remote jobs', services.remoteJobs],
    ['moved runs', services.movedRuns],
    ['marks of suspect results', services.suspectMarks],
    ...services.lending,
    ...services.bundles.parts,
    ['holder monitor', services.holders],
    ...placement.afterNetwork,
    ['log replicator', services.logReplicator],
    ['entries of lost nodes', services.orphaned],
    ['worth of files', services.fileWorth],
    ['blob replicator', services.blobReplicator],
    ['census of files', services.fileCensus],
    ["custody of institutions' logs", institutions.custody],
    ["follower of institutions' logs", institutions.follower],
    [
      "institution's keys",
      domain.institutionKeys.createSharer({ institution: record.name, members: services.network.members }),
    ],
    ['prefetch', services.prefetch],
    ['inventories', services.inventories],
    ['log watermark', services.watermark],
    ['restored holders', services.restoredHolders],
    ['provider records', services.providing],
  ];
}

export class MemberNodeServices implements PeerNetworkCallbacks, LifecycleService {
  readonly network: Services['network'];
  readonly homes: Services['homes'];
  readonly homecoming: Services['homecoming'];
  readonly fit: Services['fit'];
  readonly mover: Services['mover'];
  readonly detour: Services['detour'];
  readonly logReplicator: Services['logReplicator'];
  readonly blobReplicator: Services['blobReplicator'];
  readonly fileCensus: Services['fileCensus'];
  readonly holders: Services['holders'];
  readonly bundles: Services['bundles'];
  readonly leaving: Services['leaving'];
  readonly absence: Services['absence'];
  readonly stopHandover: Services['stopHandover'];
  readonly jobCalls: Services['jobCalls'];
  readonly accountCalls: Services['accountCalls'];
  readonly courseCalls: Services['courseCalls'];
  readonly administration: Services['administration'];
  readonly inventories: Services['inventories'];
  readonly placement: Services['placement'];
  readonly erasures: Services['erasures'];
  readonly atWork: Services['atWork'];
  readonly cleanup: Services['cleanup'];
  readonly waiting: Services['waiting'];
  readonly waitingIds: Services['waitingIds'];
  readonly otherHomes: RemoteAccountReader;
  readonly remotePeeks: Services['sharedReads']['remotePeeks'];
  readonly owners: Services['sharedReads']['owners'];
  private readonly services: Services;
  private readonly lifecycle: ServiceLifecycleManager;

  constructor(deps: JoinedNodeServicesDeps, network: NodePeerNetwork) {
    const services = createServices(deps, network);
    this.services = services;
    this.network = services.network;
    this.homes = services.homes;
    this.homecoming = services.homecoming;
    this.fit = services.fit;
    this.mover = services.mover;
    this.detour = services.detour;
    this.logReplicator = services.logReplicator;
    this.blobReplicator = services.blobReplicator;
    this.fileCensus = services.fileCensus;
    this.holders = services.holders;
    this.bundles = services.bundles;
    this.leaving = services.leaving;
    this.absence = services.absence;
    this.stopHandover = services.stopHandover;
    this.jobCalls = services.jobCalls;
    this.accountCalls = services.accountCalls;
    this.courseCalls = services.courseCalls;
    this.administration = services.administration;
    this.inventories = services.inventories;
    this.placement = services.placement;
    this.erasures = services.erasures;
    this.atWork = services.atWork;
    this.cleanup = services.cleanup;
    this.waiting = services.waiting;
    this.waitingIds = services.waitingIds;
    this.otherHomes = services.sharedReads.otherHomes;
    this.remotePeeks = services.sharedReads.remotePeeks;
    this.owners = services.sharedReads.owners;
    this.lifecycle = new ServiceLifecycleManager({ log: deps.core.runtime.logger });
    for (const [name, service] of listInStartOrder(deps, services)) if (service) this.lifecycle.add(name, service);
  }

  start(): Promise<void> {
    return this.lifecycle.start();
  }

  stop(): Promise<void> {
    return this.lifecycle.stop();
  }

  isPaused(): boolean {
    return this.services.replicators.isPaused();
  }

  setPaused(paused: boolean): void {
    this.services.replicators.setPaused(paused);
  }

  get written(): PeerNetworkCallbacks['written'] {
    return this.services.watermark.written;
  }

  get delivery(): PeerNetworkCallbacks['delivery'] {
    return this.services.deliveryReporter.report();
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

  onWelcome(welcome: RegistrationWelcome): Promise<void> {
    return this.services.coordinatorSync.onWelcome(welcome);
  }

  onAway(): void {
    this.services.coordinatorSync.onAway();
  }

  onCommand(command: CoordinatorAccountCommand): Promise<void> {
    return this.services.coordinatorSync.onCommand(command);
  }

  onReportsWanted(at: number): void {
    this.services.watermark.hurry(at);
  }

  onErasures(news: AccountErasureSyncDigest): void {
    this.erasures.onNews(news);
  }
}
