/**
 * What a node has more of once it belongs to a network: the network's door, its accounts' comings and goings, and
 * replication to others. Part of the composition root (node.ts); built at start, or when a running node joins.
 */

import type { AccountView } from '../protocol/account/records.js';
import type { OnComing } from '../protocol/blobs/blob.js';
import { type DomainError, isDomainError } from '../protocol/runtime/errors.js';
import type { ByteStream } from '../protocol/runtime/host.js';
import { Lifecycle, type Part } from '../protocol/runtime/lifecycle.js';
import { within } from '../protocol/runtime/waiting/deadline.js';
import { checkLease } from '../protocol/trust/lease.js';
import type { Reachability } from '../protocol/wire/calls/join.js';
import type { Command } from '../protocol/wire/calls/register.js';
import { LIMITS } from '../protocol/wire/limits.js';
import type { Directory } from './accounts/directory.js';
import type { HomeGate } from './accounts/home-gate.js';
import { Homecoming } from './accounts/homecoming.js';
import { Homes } from './accounts/homes.js';
import { OtherHomes } from './accounts/other-homes.js';
import { describeWaiting, Waiting } from './accounts/waiting.js';
import { Assignments } from './assignments.js';
import { Absence } from './away/absence.js';
import { AtWork } from './away/at-work.js';
import type { NodeCore } from './core.js';
import type { OtherJudge } from './deletion/node-judges.js';
import { WrittenUntil } from './deletion/written-until.js';
import type { Domain } from './domain.js';
import type { DrainGate } from './drain/gate.js';
import { createLeaving, type Leaving } from './drain/leaving.js';
import { filesThatStay } from './drain/staying.js';
import { lastExecutor } from './jobs/across-homes.js';
import { Elsewhere, type RunsElsewhere } from './jobs/elsewhere.js';
import { createDetours, type JoinedDetours } from './joined-detours.js';
import { createLending } from './joined-lending.js';
import type { NetworkNeighbours, Preference } from './neighbours.js';
import type { NetworkRecord } from './network-record.js';
import { writeNetworkRecord } from './network-record.js';
import type { NetworkFacts } from './node-status.js';
import { AccountCalls } from './peers/account-calls.js';
import { askMayDelete } from './peers/deletion.js';
import { HandoverClient } from './peers/handover-client.js';
import { JobCalls } from './peers/job-calls.js';
import type { FetchCounts } from './peers/lanes.js';
import { Network, type NodeLoad } from './peers/network.js';
import { Providing } from './peers/providing.js';
import type { Welcome } from './peers/registration.js';
import { isHeldElsewhere } from './replication/blob-finder.js';
import { BlobReplicator } from './replication/blob-replicator.js';
import { bringAway } from './replication/bring-away.js';
import { HolderWatch } from './replication/holder-watch.js';
import { Inventories } from './replication/inventories.js';
import type { Ledger } from './replication/ledger.js';
import { LogReplicator } from './replication/log-replicator.js';
import type { Replication } from './replication/replication.js';
import { RestoredHolders } from './replication/restored-holders.js';

export interface JoinedDeps {
  core: NodeCore;
  domain: Domain;
  record: NetworkRecord;
  ledger: Ledger;
  replication: Replication;
  gate: DrainGate;
  digest: () => NodeLoad;
  acceptTunnel: (stream: ByteStream) => Promise<void>;
  onClone: (refusal: DomainError) => void;
}

/** A push of blobs may be a terabyte; what counts is that bytes flow, which the lane itself watches. */
const BLOB_PUSH_MS = 24 * 3600 * 1000;
/** From this size on a blob has a provider record of its own in the DHT. */
export const DHT_BLOB_BYTES_MIN = 64 * 2 ** 20;
const LOG_PARTNERS_MIN = 2;
/** With two, the users of a node that dies are shared out, and one of them may be down as well. */
const LOG_SIBLINGS = 2;
/** Somebody waits for the prompt, or a supervisor for the process. */
const BRING_AWAY_MS = 10_000;
/** And then their users: nobody serves them while the last changes leave. */
const LAST_CHANGES_MS = 3000;

export class Joined implements NetworkNeighbours, Part {
  readonly network: Network;
  readonly homes: Homes;
  readonly homecoming: Homecoming;
  readonly detour: JoinedDetours;
  readonly logReplicator: LogReplicator;
  readonly blobReplicator: BlobReplicator;
  readonly holders: HolderWatch;
  readonly leaving: Leaving;
  readonly absence: Absence;
  readonly jobCalls: JobCalls;
  readonly accountCalls: AccountCalls;
  readonly otherHomes: OtherHomes;
  private readonly inventories: Inventories;
  private readonly writtenUntil: WrittenUntil;
  /** As the coordinator named it last. */
  private repository: { peer: string; storeId: string } | undefined;
  /** Accounts that are on their way here from a home that was lost. */
  private readonly inherited = new Set<string>();
  private readonly assignments: Assignments;
  private readonly atWork: AtWork;
  private readonly waiting: Waiting;
  private readonly elsewhere: Elsewhere;
  private readonly lifecycle: Lifecycle;

  static async create(deps: JoinedDeps): Promise<Joined> {
    const { core, record } = deps;
    const { options, runtime, key, store, log, blobs, leases, info } = core;
    const heldFrom = options['replication.mayHoldFrom'];
    let joined: Joined | undefined;
    const self = () => {
      if (joined === undefined) throw new Error('the network was used before it was built');
      return joined;
    };
    const network = await Network.create(
      {
        key,
        store,
        clock: runtime.clock,
        random: runtime.random,
        log: runtime.logger,
        createHost: runtime.createHost,
        accountLog: log,
        blobs,
        leases,
        originOf: (account) => core.origins.of(account),
        gate: deps.gate,
        info,
        lineage: core.lineage,
        peersFile: core.folder.file('peers.json'),
        record,
        digest: () => {
          const written = joined?.writtenUntil.written;
          return { ...deps.digest(), ...(written === undefined ? {} : { written }) };
        },
        logPartners: () => joined?.logReplicator.partners() ?? [],
        isLarge: async (blob) => ((await deps.ledger.blob(blob))?.size ?? 0) >= DHT_BLOB_BYTES_MIN,
        acceptTunnel: deps.acceptTunnel,
        onRegistered: (welcome) => self().onWelcome(welcome),
        takesDetours: () => self().takesDetours,
        onAway: () => {
          self().homes.endCheck();
          self().detour.guide.missCoordinator();
        },
        onCommand: (command) => self().onCommand(command),
        onClone: deps.onClone,
        saveRecord: async (next) => {
          await writeNetworkRecord(store, next);
          core.membership.join(next);
        },
      },
      {
        listen: options['network.listen'],
        announce: options['network.announce'],
        publicUrl: options.publicUrl,
        heartbeatMs: options['network.heartbeatMs'],
        capacityBytes: options['storage.capacityBytes'] ?? blobs.usage().freeBytes,
        // Nodes that share a folder follow each other's logs.
        mayHoldFrom: heldFrom && options['storage.sharedFolder'] !== null ? [...heldFrom, record.name] : heldFrom,
        maySendTo: options['replication.maySendTo'],
      },
    );
    joined = new Joined(deps, network);
    return joined;
  }

  private constructor(
    private readonly deps: JoinedDeps,
    network: Network,
  ) {
    const { core, ledger, replication, record } = deps;
    const { jobs, scheduler, uploads, passwords, entrance, landings, releasedAt } = deps.domain;
    const { options, runtime, log, blobs, leases } = core;
    const { clock, random, logger } = runtime;
    this.network = network;
    this.lifecycle = new Lifecycle({ log: logger });
    const maySendTo = options['replication.maySendTo'];
    this.logReplicator = new LogReplicator(
      { log, ledger, leases: core.guests, lane: network.lanes, holders: network.peers, clock, random, logger },
      {
        maySendTo,
        peerId: core.key.peerId,
        partners: logPartners(options['replication.copies']),
        siblings: options['storage.sharedFolder'] === null ? 0 : LOG_SIBLINGS,
        paused: options['replication.paused'],
      },
    );
    const graceMs = options['replication.graceMinutes'] * 60_000;
    this.holders = new HolderWatch({ peers: network.peers, clock, log: logger }, { graceMs });
    const limits = { hours: options['replication.hours'], maxBytesPerSecond: options['replication.maxBytesPerSecond'] };
    const isAsked = () => this.atWork.isAskedNow();
    this.blobReplicator = new BlobReplicator(
      { blobs, ledger, lane: network.lanes, holders: this.holders, isAsked, clock, random, logger },
      {
        maySendTo,
        copies: options['replication.copies'],
        ...limits,
        repairBytesPerSecond: options['replication.repairBytesPerSecond'],
        busyBytesPerSecond: options['replication.busyBytesPerSecond'],
        pushDeadlineMs: BLOB_PUSH_MS,
        paused: options['replication.paused'],
      },
    );
    this.inventories = new Inventories(
      { store: core.store, ledger, lane: network.lanes, holders: this.holders, clock, logger },
      { self: core.key.peerId, intervalMs: Math.ceil(options['replication.compareHours'] * 3_600_000) },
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
    this.waiting = new Waiting({
      ask: (account) => network.directory.waiting(account),
      onCame: (account) => this.homes.catchUp(account),
      clock,
      logger,
    });
    this.homes = new Homes({
      self: core.key.peerId,
      isOwnClaim: (token) => checkLease(token, { coordinator: record.coordinator }).origin === core.key.peerId,
      log,
      leases,
      unmerged: core.unmerged,
      courier: network.lanes,
      holders: network.peers,
      followers: [
        {
          answerFor: async (account, blobs) => {
            const isHomeLost = this.inherited.delete(account);
            // Its former home has placed copies: who has them is asked before anything is sent again.
            for await (const fresh of replication.adopt(blobs, isHomeLost)) this.blobReplicator.survey(fresh);
          },
          adopted: async (account, view) => {
            await this.takeBack(account);
            await this.waiting.look(account);
            await jobs.across.adopt(account, this.runningElsewhere(view));
            await scheduler.adopt(account);
            this.elsewhere.look();
          },
          released: (account) => {
            scheduler.release(account);
            return jobs.across.release(account);
          },
        },
      ],
      // Nothing goes to log partners in a pause; a new home is given the tail directly.
      flushLog: async (signal) => (this.isPaused() ? undefined : this.logReplicator.flushed(signal)),
      clock,
      logger,
    });
    const { registration, directory, lanes, peers, host } = network;
    const handover = new HandoverClient({
      host,
      coordinator: record.coordinator,
      registered: () => registration.registered,
    });
    const isLeaving = () => deps.digest().state !== 'serving' || this.absence.isGoing;
    const member = (node: number) => network.members.list().find(({ nodeNumber }) => nodeNumber === node)?.peerId;
    this.homecoming = new Homecoming(
      {
        ...{ log, leases, homes: this.homes, uploads, coordinator: handover, clock, logger },
        isLeaving,
        isAsking: (account) => this.atWork.isAsking(account) || deps.domain.interactive?.runsFor(account) === true,
      },
      { quietMs: options['network.quietMinutes'] * 60_000 },
    );
    const { homes, homecoming } = this;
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
    this.otherHomes = new OtherHomes({ self: core.key.peerId, directory, leases, courier: lanes, clock });
    this.jobCalls = new JobCalls({
      host,
      across: jobs.across,
      homeOf: (account) => this.homeOf(account),
      clock,
      log: logger,
    });
    this.accountCalls = new AccountCalls({
      ...{ host, passwords, entrance, landings, courier: lanes, clock, log: logger },
      visitors: core.accounts.visitors,
      member,
      homeOf: (account) => this.homeOf(account),
      isHome: (account) => core.accounts.isHome(account),
    });
    this.elsewhere = new Elsewhere({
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
    this.leaving = createLeaving(
      {
        handover,
        gate: deps.gate,
        uploads,
        jobs,
        homes: this.homes,
        log,
        leases,
        closeGuests: (signal) => this.detour.guide.standIn.closeAll(signal),
        assigned: async function* () {
          for await (const { account } of directory.leases()) yield account;
        },
        blobs,
        ledger,
        lane: lanes,
        offerAccount: (peer, account, signal) => lanes.offerAccount(peer, account, signal),
        holders: this.holders,
        copies: {
          setCopies: (...wanted) => this.blobReplicator.setCopies(...wanted),
          // Hand-overs wait for the log, so a drain lifts its pause too.
          setPaused: (paused) => this.setPaused(paused),
          isPaused: () => this.isPaused(),
          recount: () => this.blobReplicator.recount(),
          refusals: () => this.blobReplicator.refusals(),
          bytesPerSecond: () => this.blobReplicator.bytesPerSecond(),
        },
        staying: (signal) => filesThatStay(log, core.key.peerId, signal),
        clock,
        logger,
      },
      {
        node: core.key.peerId,
        coordinator: record.coordinator,
        boot: core.info.boot,
        copies: options['replication.copies'],
        limits,
        deadlineMs: options['drain.deadlineMinutes'] * 60_000,
      },
    );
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
      this.lifecycle.add('absence', this.absence);
      this.lifecycle.add('calls on detours', this.detour.calls);
      this.lifecycle.add('network', network);
      this.lifecycle.add('detours', this.detour.guide);
      this.lifecycle.add('jobs elsewhere', this.elsewhere);
      const lending = createLending({
        ...{ ...this.deps, network, elsewhere: this.elsewhere },
        homeOf: (account) => this.homeOf(account),
        bytesPerSecond: () => this.blobReplicator.bytesPerSecond(),
      });
      for (const [name, part] of lending) this.lifecycle.add(name, part);
      this.lifecycle.add('watch over holders', this.holders);
      this.lifecycle.add('log replicator', this.logReplicator);
      this.lifecycle.add('blob replicator', this.blobReplicator);
      this.lifecycle.add('inventories', this.inventories);
      this.lifecycle.add('report of the log', this.writtenUntil);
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

  /**
   * What only this node has, before it stops. First while it still serves, because files take their time; then, when
   * nothing writes any more, the changes that came in the meantime.
   */
  async bringAway(what: 'all' | 'last changes'): Promise<void> {
    const isAll = what === 'all';
    // Going away for a while it had its time, or is broken off.
    if (isAll && this.absence.isGoing) return this.absence.stop();
    await this.bring({ waitMs: isAll ? BRING_AWAY_MS : LAST_CHANGES_MS, onlyChanges: !isAll });
  }

  private bring({
    onlyChanges = false,
    ...options
  }: Parameters<typeof bringAway>[1] & { onlyChanges?: boolean }): Promise<boolean> {
    const { replication, ledger, core } = this.deps;
    const { clock, logger } = core.runtime;
    const isPaused = () => this.isPaused();
    const isStuck = () => this.blobReplicator.isStuck();
    const holders = this.network.peers;
    const onlyHere = () => ({ ...replication.onlyHere(), ...(onlyChanges ? { objects: 0 } : {}) });
    return bringAway({ replication: { onlyHere }, ledger, holders, isPaused, isStuck, clock, logger }, options);
  }

  stop(): Promise<void> {
    return this.lifecycle.stop();
  }

  get served(): HomeGate {
    return this.detour.guide;
  }

  get takesDetours(): boolean {
    return this.detour.guide.isRecent;
  }

  get directory(): Directory {
    return this.network.directory;
  }

  isPaused(): boolean {
    return this.blobReplicator.isPaused();
  }

  asks(account: string, isWork: boolean): () => void {
    const end = this.atWork.begin(account);
    return () => {
      end();
      this.homecoming.asked(account, isWork);
    };
  }

  async prefer(account: string, node?: string): Promise<Preference> {
    const { directory, peers } = this.network;
    const self = this.deps.core.key.peerId;
    const preferred = await directory.prefer(account, node);
    this.homecoming.note(account, preferred === self ? undefined : preferred);
    const others = peers.statuses().filter(({ peerId, state }) => state === 'serving' && peerId !== self);
    const nodes = others.map(({ peerId }) => ({ id: peerId, name: peers.nameOf(peerId) }));
    return { preferred, nodes: [{ id: self, name: this.deps.record.name }, ...nodes] };
  }

  setPaused(paused: boolean): void {
    this.blobReplicator.setPaused(paused);
    this.logReplicator.setPaused(paused);
  }

  admits(peer: string): boolean {
    return this.network.members.admits(peer, this.deps.core.runtime.clock.now());
  }

  get networkUrl(): string {
    return this.network.networkUrl;
  }

  addresses(): string[] {
    return this.network.host.addresses();
  }

  get fetched(): FetchCounts {
    return this.network.lanes.fetched;
  }

  get tried(): Promise<void> {
    return this.network.registration.tried;
  }

  whenChecked(): Promise<void> {
    return this.homes.whenChecked();
  }

  async whenRegistered(signal: AbortSignal): Promise<Reachability | undefined> {
    await this.network.registration.whenRegistered(signal);
    // At the join itself this node did not answer for the network yet; now the coordinator has tried for good.
    return this.network.whenReachable(signal);
  }

  /** What the network's door knows, for the node's page. */
  facts(): NetworkFacts {
    const { network } = this;
    return {
      name: this.deps.record.network,
      url: network.networkUrl,
      registered: network.registration.registered,
      heardAt: network.registration.heardAt,
      problem: network.registration.refusal?.message,
      reachable: network.reachable,
      holders: network.peers.list(),
      guests: this.deps.core.guests.owed.size,
      statuses: network.peers.statuses(),
      repair: {
        ...this.blobReplicator.repairCount(),
        missing: this.holders.missing(),
        comparedAgoMs: this.inventories.endedAgoMs(),
      },
      livenessOf: (peer) => network.peers.liveness(peer),
      waitingFor: (account) =>
        this.waiting
          .of(account)
          .map((waiting) => ({ name: waiting.name, changes: waiting.changes, what: describeWaiting(waiting) })),
    };
  }

  /** By the directory's word; while it is away, by what this node was told or the members say. */
  private async homeOf(account: string): Promise<string | undefined> {
    const told = this.deps.core.leases.movedTo(account)?.home;
    if (!this.network.registration.registered) return told ?? this.detour.guide.homeOf(account);
    return (await this.network.directory.byId(account))?.home ?? told;
  }

  /** Keys and sign-ins that were taken back at a former home whose last entries nobody has. */
  private async takeBack(account: string): Promise<void> {
    const { accounts, runtime } = this.deps.core;
    try {
      const { directory } = this.network;
      await accounts.takeBack(account, (hashes) => directory.revocations(account, hashes));
    } catch (error) {
      // Without the coordinator the account is served all the same; the gateway refuses such keys by itself.
      if (!isDomainError(error)) throw error;
      runtime.logger.warn({ account, reason: error.message }, 'revoked keys could not be asked for');
    }
  }

  readonly mayDelete: OtherJudge = (blobs, holder, signal) =>
    within(this.deps.core.runtime.clock, LIMITS.deletion.deadlineMs, signal, (limit) =>
      askMayDelete({ host: this.network.host, coordinator: this.deps.record.coordinator }, blobs, holder, limit),
    );

  isHeldElsewhere(blob: string, signal: AbortSignal): Promise<boolean> {
    const { lanes: lane, peers: holders } = this.network;
    return isHeldElsewhere({ lane, holders, clock: this.deps.core.runtime.clock }, blob, signal);
  }

  bringBlob(blob: string, signal: AbortSignal, onComing?: OnComing, from?: string): Promise<void> {
    const { lanes, peers } = this.network;
    const known = from === undefined ? [] : [{ peer: from, addresses: peers.status(from)?.addresses ?? [] }];
    return lanes.fetch(blob, signal, onComing, undefined, known);
  }

  private onCommand(command: Command): Promise<void> {
    if (command.what === 'adopt' && this.holders.isLost(command.from)) this.inherited.add(command.account);
    else this.inherited.delete(command.account);
    return this.assignments.carryOut(command);
  }

  /** Registered, again or for the first time. */
  private async onWelcome({ term, repository, repositoryStore }: Welcome): Promise<void> {
    // Restored, it has less than it confirmed.
    if (repositoryStore !== undefined) await this.deps.ledger.lapse(repository, repositoryStore);
    this.repository = repositoryStore === undefined ? undefined : { peer: repository, storeId: repositoryStore };
    await this.assignments.compare(term);
    this.detour.guide.ownLeases.confirmed();
    this.deps.domain.jobs.across.backInNetwork();
  }

  /**
   * Jobs that another node has started, or taken as a stand-in, and that may still run there. It is asked soon, or
   * waited for (jobs/elsewhere.ts). What a stand-in that is out of reach has not started, starts here.
   */
  private runningElsewhere(view: AccountView): RunsElsewhere {
    const { peers } = this.network;
    const running = new Map<string, { peer: string; boot: number | undefined; isSilent: boolean }>();
    for (const { id, attempts, standIn } of view.openJobs()) {
      const peer = lastExecutor(attempts) ?? standIn;
      if (peer === undefined || peer === this.deps.core.key.peerId) continue;
      const isSilent = !peers.contacts.canReach(peer);
      if (isSilent && Object.keys(attempts).length === 0) continue;
      running.set(id, { peer, boot: peers.status(peer)?.boot, isSilent });
    }
    return running;
  }
}

/** As many as copies are wanted: the repository may be away, and nothing is safe before its log is. */
export function logPartners(copies: number): number {
  return Math.max(LOG_PARTNERS_MIN, copies);
}
