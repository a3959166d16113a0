/**
 * Builds the services that only a member node has, and defines their start order. member.ts implements the network
 * client on top of them.
 */

import type { Command, ErasureNews } from '../../protocol/calls/register.js';
import { Lifecycle, type Part } from '../../protocol/runtime/lifecycle.js';
import { checkLease } from '../../protocol/trust/lease.js';
import { Elsewhere } from '../jobs/handover/remote-runs.js';
import { Absence } from '../network/away/absence.js';
import { AtWork } from '../network/away/at-work.js';
import { WrittenUntil } from '../network/deletion/written-until.js';
import type { Leaving } from '../network/drain/leaving.js';
import { Assignments } from '../network/homes/assignments.js';
import { Homecoming } from '../network/homes/failback.js';
import { Homes } from '../network/homes/homes.js';
import type { OtherHomes } from '../network/homes/other-homes.js';
import type { Prefetch } from '../network/homes/prefetch.js';
import { Waiting } from '../network/homes/waiting.js';
import { WaitingIds } from '../network/homes/waiting-ids.js';
import { BlobReplicator } from '../network/replication/blob-replicator.js';
import { bringAway } from '../network/replication/bring-away.js';
import { HolderWatch } from '../network/replication/holder-watch.js';
import { servingDomains } from '../network/replication/holders.js';
import { Inventories } from '../network/replication/inventories.js';
import { LogReplicator } from '../network/replication/log-replicator.js';
import { RestoredHolders } from '../network/replication/restored-holders.js';
import { AccountCalls } from '../peers/account-calls.js';
import { ErasureClient } from '../peers/erasure-client.js';
import { HandoverClient } from '../peers/handover-client.js';
import { JobCalls } from '../peers/job-calls.js';
import type { Network } from '../peers/network.js';
import { Providing } from '../peers/providing.js';
import type { Welcome } from '../peers/registration.js';
import { Adoption, createPrefetch } from './member-adoption.js';
import { createBundles, type MemberBundles } from './member-bundles.js';
import { createMemberDrain } from './member-drain.js';
import { createDetours, type JoinedDetours } from './member-failover.js';
import { createFit, type Fit } from './member-fit.js';
import { createAdministration, createInstitutionParts } from './member-institutions.js';
import { createLending } from './member-lending.js';
import { createOrphanedEntries } from './member-orphans.js';
import { DHT_BLOB_BYTES_MIN, type JoinedDeps, type NetworkListener } from './member-peers.js';
import { createPlacement, type MemberPlacement } from './member-placement.js';
import { createSharedReads, type SharedReads } from './member-sharing.js';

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

export class JoinedParts implements NetworkListener, Part {
  readonly network: Network;
  readonly homes: Homes;
  readonly homecoming: Homecoming;
  readonly fit: Fit;
  readonly detour: JoinedDetours;
  readonly logReplicator: LogReplicator;
  readonly blobReplicator: BlobReplicator;
  readonly holders: HolderWatch;
  readonly bundles: MemberBundles;
  readonly leaving: Leaving;
  readonly absence: Absence;
  readonly jobCalls: JobCalls;
  readonly accountCalls: AccountCalls;
  readonly administration: ReturnType<typeof createAdministration>;
  readonly otherHomes: OtherHomes;
  readonly inventories: Inventories;
  readonly placement: MemberPlacement;
  readonly erasures: ErasureClient | undefined;
  private readonly writtenUntil: WrittenUntil;
  /** The repository's PeerId and store id, from the last registration with the coordinator. */
  private repository: { peer: string; storeId: string } | undefined;
  private readonly institutions: ReturnType<typeof createInstitutionParts>;
  private readonly sharedReads: SharedReads;
  private readonly adoption: Adoption;
  private readonly prefetch: Prefetch;
  private readonly assignments: Assignments;
  readonly atWork: AtWork;
  readonly waiting: Waiting;
  readonly waitingIds: WaitingIds;
  private readonly remoteJobs: Elsewhere;
  private readonly lifecycle: Lifecycle;

  constructor(
    private readonly deps: JoinedDeps,
    network: Network,
  ) {
    const { core, ledger, replication, record } = deps;
    const { jobs, uploads, passwords, entrance, landings, releasedAt } = deps.domain;
    const { options, live, runtime, log, blobs, leases } = core;
    const { clock, random, logger } = runtime;
    this.network = network;
    this.lifecycle = new Lifecycle({ log: logger });
    const grace = live.follow(() => ({ graceMs: options['replication.graceMinutes'] * 60_000 }));
    this.holders = new HolderWatch({ peers: network.peers, clock, log: logger }, grace);
    this.institutions = createInstitutionParts(deps, network, this.holders, (id, blobs) =>
      this.adoption.answerFor(id, blobs),
    );
    this.placement = createPlacement({ ...deps, leases: this.institutions.custody }, network, {
      blobReplicator: () => this.blobReplicator,
      repositoryStore: () => this.repository?.storeId,
      logPartners: () => logPartners(options['replication.copies']),
    });
    const { separate, blobRules } = this.placement;
    this.logReplicator = new LogReplicator(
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
        partners: logPartners(options['replication.copies']),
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
    this.inventories = new Inventories(
      { store: core.store, ledger, lane: network.lanes, holders: this.holders, clock, logger },
      live.follow(() => ({
        self: core.key.peerId,
        intervalMs: Math.ceil(options['replication.compareHours'] * 3_600_000),
      })),
    );
    this.writtenUntil = new WrittenUntil({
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
      new ErasureClient({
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
    this.waiting = new Waiting({
      ask: (account) => network.directory.waiting(account),
      onCame: (account) => this.homes.catchUp(account),
      clock,
      logger,
    });
    const member = (node: number) => network.members.list().find(({ nodeNumber }) => nodeNumber === node)?.peerId;
    this.waitingIds = new WaitingIds({
      self: core.key.peerId,
      log,
      waiting: this.waiting,
      peers: network.peers,
      member,
    });
    this.adoption = new Adoption({
      ...{ core, domain: deps.domain, network, replication },
      blobReplicator: this.blobReplicator,
      holders: this.holders,
      waiting: this.waiting,
      waitingIds: this.waitingIds,
      reporter: () => this.fit.reporter,
      elsewhere: { look: () => this.remoteJobs.look() },
    });
    this.prefetch = createPrefetch(core, this);
    this.homes = new Homes({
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
    const handover = new HandoverClient({
      host,
      coordinator: record.coordinator,
      registered: () => registration.registered,
      beforeMove: (signal) => this.fit.reporter.flush(signal),
    });
    const isLeaving = () => deps.digest().state !== 'serving' || this.absence.isGoing;
    this.homecoming = new Homecoming(
      {
        ...{ log, leases, homes: this.homes, uploads, coordinator: handover, clock, logger },
        isLeaving,
        onHosted: (account) => this.fit.reporter.repeat(account),
        isAsking: (account) => this.atWork.isAsking(account) || deps.domain.interactive?.runsFor(account) === true,
      },
      live.follow(() => ({ quietMs: options['network.quietMinutes'] * 60_000 })),
    );
    const { homes, homecoming } = this;
    const isAsking = (account: string) => this.atWork.isAsking(account);
    this.fit = createFit(deps, { network, homes, homecoming, isAsking, isLeaving });
    const partners = () => this.logReplicator.partners();
    this.detour = createDetours({ ...deps, network, homes, member, logPartners: partners, isLeaving });
    this.assignments = new Assignments({
      core,
      coordinator: record.coordinator,
      homes,
      homecoming,
      uploads,
      directory,
    });
    this.sharedReads = createSharedReads(deps, { network, detours: this.detour.calls, member });
    this.otherHomes = this.sharedReads.otherHomes;
    this.jobCalls = new JobCalls({
      host,
      across: jobs.across,
      homeOf: (account) => this.homeOf(account),
      clock,
      log: logger,
    });
    this.administration = createAdministration(deps, network, this.otherHomes, (id) => this.detour.guide.homeOf(id));
    this.accountCalls = new AccountCalls({
      administer: this.administration.administer,
      ...{ host, passwords, entrance, landings, courier: lanes, clock, log: logger },
      visitors: core.accounts.visitors,
      secondHolder: deps.secondHolder,
      copies: deps.domain.histories.sharing.copies,
      member,
      homeOf: (account) => this.homeOf(account),
      isHome: (account) => core.accounts.isHome(account),
    });
    this.remoteJobs = new Elsewhere({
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
    this.bundles = createBundles(deps, network, (signal) => this.fit.reporter.flushCatalog(signal));
    this.leaving = createMemberDrain(deps, this, handover);
    this.atWork = new AtWork({ clock });
    this.absence = new Absence({
      ...{ leases, homes, uploads, coordinator: handover, gate: deps.gate, jobs, clock, logger },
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
      await this.jobCalls.serve();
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
      const lending = createLending({
        ...{ ...this.deps, network, elsewhere: this.remoteJobs },
        homeOf: (account) => this.homeOf(account),
        bytesPerSecond: () => this.blobReplicator.bytesPerSecond(),
      });
      for (const [name, part] of lending) this.lifecycle.add(name, part);
      for (const [name, part] of this.bundles.parts) this.lifecycle.add(name, part);
      this.lifecycle.add('holder monitor', this.holders);
      for (const part of this.placement.afterNetwork) this.lifecycle.add(...part);
      this.lifecycle.add('log replicator', this.logReplicator);
      const orphaned = createOrphanedEntries(this.deps, this, (account) => this.homeOf(account));
      this.lifecycle.add('entries of lost nodes', orphaned);
      this.lifecycle.add('blob replicator', this.blobReplicator);
      this.lifecycle.add("custody of institutions' logs", this.institutions.custody);
      this.lifecycle.add("follower of institutions' logs", this.institutions.follower);
      this.lifecycle.add('prefetch', this.prefetch);
      this.lifecycle.add('inventories', this.inventories);
      this.lifecycle.add('log watermark', this.writtenUntil);
      this.lifecycle.add(
        'restored holders',
        new RestoredHolders({ holders: network.peers, ledger: this.deps.ledger, log }),
      );
      const { host } = network;
      this.lifecycle.add(
        'provider records',
        new Providing(
          {
            host,
            blobs: core.blobs,
            homed: () => core.leases.accounts(),
            isLasting: (peer) => network.peers.contacts.isLasting(peer),
            ...{ clock, log },
          },
          { bytesMin: DHT_BLOB_BYTES_MIN },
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
  }: Parameters<typeof bringAway>[1] & { onlyChanges?: boolean }): Promise<boolean> {
    const { replication, ledger, core } = this.deps;
    const { clock, logger } = core.runtime;
    const isPaused = () => this.isPaused();
    const isStuck = () => this.blobReplicator.isStuck();
    const holders = this.network.peers;
    const onlyHere = () => ({ ...replication.onlyHere(), ...(onlyChanges ? { objects: 0 } : {}) });
    const unplaceable = () => this.placement.separate.unplaceable(servingDomains(holders));
    return bringAway(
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

  get written(): WrittenUntil['written'] {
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

  onErasures(news: ErasureNews): void {
    this.erasures?.onNews(news);
  }

  onCommand(command: Command): Promise<void> {
    this.adoption.note(command);
    return this.assignments.carryOut(command);
  }

  /** Synchronises with the coordinator after every successful registration, including the first. */
  async onWelcome({ term, repository, repositoryStore, erasures }: Welcome): Promise<void> {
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
export function logPartners(copies: number): number {
  return Math.max(LOG_PARTNERS_MIN, copies);
}
