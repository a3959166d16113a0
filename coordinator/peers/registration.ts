/**
 * This folder is the coordinator's libp2p adapter: the protocol handlers and clients with which it talks to nodes.
 * This file serves `/galaxy/register/1`, each node's long-lived stream to the coordinator.
 */

import { tryFetchMemberList } from '../../protocol/calls/fetch-members.js';
import {
  type CoordinatorAccountCommand,
  type CoordinatorToNodeMessage,
  type NodeRegistrationHelloMessage,
  nodeRegistrationChannel,
  type PeerStatus,
  reportLag,
} from '../../protocol/calls/register.js';
import { nodeRegistrationErrors } from '../../protocol/calls/register-errors.js';
import type { DataPlacementRuleExchange } from '../../protocol/placement/exchange.js';
import type { ReleaseGate } from '../../protocol/releases/gate.js';
import type { Cancel, Clock } from '../../protocol/runtime/clock.js';
import { asError, isDomainError, sanitiseForDisplay } from '../../protocol/runtime/errors.js';
import { BackgroundTasks } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import { packageVersion } from '../../protocol/runtime/package.js';
import { runWithTimeout } from '../../protocol/runtime/waiting/deadline.js';
import { KeyedMutex } from '../../protocol/runtime/waiting/keyed-mutex.js';
import { Listeners } from '../../protocol/runtime/waiting/listeners.js';
import { withPatience } from '../../protocol/runtime/waiting/loop-lag.js';
import type { NextPass } from '../../protocol/runtime/waiting/supervised-loop.js';
import { MEMBER_CREDENTIAL_GRACE_MS } from '../../protocol/trust/credential.js';
import type { Signer } from '../../protocol/trust/identity.js';
import type { NodeMembershipList } from '../../protocol/trust/members.js';
import { type MessageChannel, serveChannel } from '../../protocol/wire/channel.js';
import { LIBP2P_PROTOCOL_LIMITS } from '../../protocol/wire/limits.js';
import { type CoordinatorAccountDirectory, getFailbackTarget } from '../directory/directory.js';
import type { CoordinatorRestoreDetector } from '../directory/terms.js';
import { decideNodeRegistration, type NodeRegistrationDecision } from '../members/admission.js';
import type { DepartureTracker } from '../members/departures.js';
import { hearEndedMembers } from '../members/ended-members.js';
import type { MemberNodeRegistry } from '../members/registry.js';
import { getOtherNodeVersions } from '../members/versions.js';
import type { CoordinatorAccountErasureService } from '../repository/erasures.js';
import type { NodeAccountLogPositionTracker } from '../repository/heads.js';
import type { NodeToCoordinatorLogWatermarks } from '../repository/reports.js';
import { CoordinatorToNodeCommandSender, describeFailedCommands, type StatusAudience } from './commands.js';
import { CredentialRenewer, type RenewableRegistration } from './credential-renewer.js';
import { FIELDS_FOR_PREVIOUS_RELEASE } from './previous-release.js';
import type { NodeReachabilityChecker } from './reachability.js';
import { NodeRedialler } from './redialler.js';
import { PeerStatusBroadcaster, toPeerStatus } from './status-broadcaster.js';
import { MemberPublicUrlVerifier } from './url-checks.js';

type Channel = MessageChannel<typeof nodeRegistrationChannel.down, typeof nodeRegistrationChannel.up>;

interface Session extends RenewableRegistration {
  channel: Channel;
  bootNonce: string;
  boot: number;
  /** Whether the response that accepts the node's registration has been sent. No other message may precede it. */
  isWelcome: boolean;
  /** The coordinator list last sent to this node. */
  roster?: string | undefined;
  /** Listeners notified on each heartbeat from the node, which proves that its process is alive. */
  digests: Listeners;
  /** Monotonic time at which to fetch the node's member list again. Undefined once the list has been merged. */
  listDueAtMs?: number | undefined;
  /** The failing background tasks that the node's last heartbeat named. */
  failingTasks?: readonly string[] | undefined;
  /** Wall-clock time since which a task or command has been failing at the node. */
  problemSince?: number | undefined;
}

export interface NodeRegistrationServerDeps {
  host: Pick<P2pHost, 'handle' | 'connect' | 'disconnect' | 'isConnected' | 'onPeer' | 'openStream' | 'peerId'>;
  terms: Pick<CoordinatorRestoreDetector, 'announce' | 'news' | 'term' | 'storeId' | 'witness'>;
  rosters: {
    current(): string | undefined;
    /**
     * Checks the coordinator terms in a node's registration request. Rejects if another coordinator has taken over.
     */
    hear(peer: string, name: string, hello: NodeRegistrationHelloMessage, signal: AbortSignal): Promise<void>;
  };
  registry: MemberNodeRegistry;
  members: NodeMembershipList;
  departures: Pick<DepartureTracker, 'publish' | 'hear'>;
  ruleExchange: Pick<DataPlacementRuleExchange, 'tellAgain'>;
  directory: CoordinatorAccountDirectory;
  reachability: NodeReachabilityChecker;
  heads: Pick<NodeAccountLogPositionTracker, 'observe'>;
  reports: Pick<NodeToCoordinatorLogWatermarks, 'observe' | 'wantedAt'>;
  erasures: Pick<CoordinatorAccountErasureService, 'news'>;
  releaseGate: Pick<ReleaseGate, 'oldest'>;
  /** Whether the repository records an imported Galaxy server. */
  hasImports(): boolean;
  signer: Signer;
  clock: Clock;
  log: Logger;
}

export interface NodeRegistrationServerOptions {
  network: string;
  requireReachableUrl: boolean;
  redialMs: number;
  networkUrl: () => string;
}

const TICK_MS = 1000;
const DIGEST_INTERVAL_MS = 1000;
/** How long a second registration with the same key waits for a heartbeat from the first before replacing it. */
const RIVAL_MS = 2500;
/** A registration stream is closed after this long without a message. */
const IDLE_TIMEOUT_MS = 60_000;
/** Timeout for fetching a node's member list. Registration continues without it. */
const MEMBERS_MS = 5000;
const MEMBERS_RETRY_MS = 10_000;
const TOKENS_PER_MESSAGE = 200;
const STATUSES_PER_MESSAGE = 500;

export class NodeRegistrationServer {
  private readonly sessions = new Map<string, Session>();
  private readonly background: BackgroundTasks;
  private readonly locks = new KeyedMutex();
  private readonly undo: Cancel[] = [];
  private readonly commands: CoordinatorToNodeCommandSender;
  private readonly urls: MemberPublicUrlVerifier;
  private readonly broadcaster: PeerStatusBroadcaster;
  private readonly renewer: CredentialRenewer;
  private readonly redialler: NodeRedialler;

  constructor(
    private readonly deps: NodeRegistrationServerDeps,
    private readonly options: NodeRegistrationServerOptions,
  ) {
    this.background = new BackgroundTasks({ log: deps.log });
    const { clock, log, directory } = deps;
    this.commands = new CoordinatorToNodeCommandSender({
      send: (peer, id, command) => this.sendCommand(peer, id, command),
      isMeant: (peer, { what, account }) => (directory.homeOf(account) === peer) === (what === 'adopt'),
      clock,
      log,
    });
    this.urls = new MemberPublicUrlVerifier({
      ...deps,
      background: this.background,
      tell: (peer, url) => {
        const session = this.sessions.get(peer);
        if (session) this.send(session, { kind: 'reachable', url });
      },
    });
    this.renewer = new CredentialRenewer(deps);
    this.redialler = new NodeRedialler({ ...deps, background: this.background }, options);
    this.broadcaster = new PeerStatusBroadcaster({
      clock,
      listeners: () => this.sessions.size,
      tell: (statuses) => this.sendPeers(this.welcomed(), statuses),
    });
  }

  async start(): Promise<void> {
    const { deps } = this;
    this.undo.push(
      deps.members.onChange(({ tokens, peers }) => this.membersChanged(tokens, peers)),
      deps.registry.onChange((peer) => this.redialler.disconnectIfDead(peer)),
      deps.registry.onChange((peer) => this.broadcaster.changed(peer)),
      deps.directory.onRehomed(({ account, from, to, epoch }) => {
        if (from !== to) this.commands.give(from, { what: 'seal', account, to, epoch });
        this.background.retry('notify the new home node', {
          clock: deps.clock,
          details: { account },
          attempt: async () => {
            const moved = await deps.directory.byId(account);
            if (moved?.home !== to) return;
            const adopt = { what: 'adopt', account, from, lease: deps.directory.lease(moved) } as const;
            this.commands.give(to, { ...adopt, ...getFailbackTarget(moved) });
          },
        });
      }),
      deps.host.onPeer(({ peer, connected }) => {
        if (!connected && !this.sessions.has(peer)) this.redialler.redialUnregistered(peer);
      }),
    );
    const loop = { clock: deps.clock, firstDelayMs: TICK_MS };
    // Nodes give up a silent coordinator within seconds, so the heartbeat does not back off.
    this.background.repeat('send heartbeats to nodes', { ...loop, retryMs: () => TICK_MS, pass: () => this.tick() });
    this.background.repeat('renew credentials', {
      ...loop,
      pass: () => this.renewer.renewNext(this.welcomed()).then(() => TICK_MS),
    });
    await serveChannel(deps, nodeRegistrationChannel, (channel) => this.handleStream(channel));
  }

  async stop(): Promise<void> {
    for (const undo of this.undo.splice(0)) undo();
    this.broadcaster.stop();
    this.commands.stop();
    for (const session of this.sessions.values()) session.channel.abort(new Error('the coordinator is stopping'));
    this.sessions.clear();
    await this.background.stop();
  }

  /**
   * Describes the commands that a node failed to carry out and, for the operator, its failing background tasks. Returns
   * null if there are none.
   */
  problemOf(peer: string, audience: StatusAudience): string | null {
    const commands = describeFailedCommands(this.commands.failures(peer), audience);
    const names = this.sessions.get(peer)?.failingTasks ?? [];
    if (audience !== 'operator' || names.length === 0) return commands;
    const tasks = `background tasks keep failing: ${sanitiseForDisplay(names.map((name) => `"${name}"`).join(', '))}`;
    return commands === null ? tasks : `${commands}; ${tasks}`;
  }

  problemSince(peer: string): number | undefined {
    return this.sessions.get(peer)?.problemSince;
  }

  /** Whether a registered node's member list has been merged. After a recovery from the key, members are missing until then. */
  hasMergedMemberList(): boolean {
    return [...this.sessions.values()].some(({ isWelcome, listDueAtMs }) => isWelcome && listDueAtMs === undefined);
  }

  isRegistered(peer: string): boolean {
    return this.sessions.has(peer);
  }

  /** Closes all registration streams, so that nodes register again and learn the repository's new store id. */
  welcomeAgain(): void {
    for (const session of this.welcomed()) session.channel.abort(new Error("the repository's store id has changed"));
  }

  private sendCommand(peer: string, id: number, command: CoordinatorAccountCommand): boolean {
    const session = this.sessions.get(peer);
    if (!session?.isWelcome) return false;
    this.send(session, { kind: 'command', id, do: command });
    return true;
  }

  private async handleStream(channel: Channel): Promise<void> {
    const hello = await this.receive(channel, LIBP2P_PROTOCOL_LIMITS.register.deadlineMs);
    if (hello?.kind !== 'hello') throw nodeRegistrationErrors('not-a-member');
    const hasList = await this.recoverState(channel.peer, hello);
    await this.sendRules(channel.peer);
    // Serialise by PeerId, so that two clones registering together are not both checked against the same earlier state.
    const session = await this.locks.take(channel.peer, () => this.enter(channel, hello));
    if (session === undefined) return;
    if (!hasList) session.listDueAtMs = this.deps.clock.monotonic();
    try {
      await this.deps.departures.publish(session.peer);
      await this.welcome(session, hello);
      this.urls.check(session.peer);
      await this.listen(session);
    } finally {
      if (this.sessions.get(session.peer) === session) {
        this.sessions.delete(session.peer);
        this.commands.lost(session.peer);
        if (!this.background.signal.aborted) {
          this.deps.registry.closed(session.peer);
          this.redialler.redial(session.peer);
        }
      }
    }
  }

  /**
   * Recovers any coordinator state (terms, member list) that the node has and this coordinator lost. Runs before
   * admission. Returns whether the node's member list was merged.
   */
  private async recoverState(peer: string, hello: NodeRegistrationHelloMessage): Promise<boolean> {
    const { registry, rosters, members, clock } = this.deps;
    const name = registry.get(peer)?.record.name ?? peer;
    await runWithTimeout(
      withPatience(clock),
      LIBP2P_PROTOCOL_LIMITS.register.deadlineMs,
      this.background.signal,
      (limit) => rosters.hear(peer, name, hello, limit),
    );
    return hello.members.digest === members.version().digest || this.fetchList(peer);
  }

  private fetchList(peer: string): Promise<boolean> {
    return runWithTimeout(withPatience(this.deps.clock), MEMBERS_MS, this.background.signal, (limit) =>
      tryFetchMemberList(this.deps, peer, limit),
    );
  }

  private async enter(channel: Channel, hello: NodeRegistrationHelloMessage): Promise<Session | undefined> {
    const admission = await this.admission(channel.peer, hello);
    if (!admission.admitted) {
      await this.refuse(channel, admission);
      return undefined;
    }
    const session: Session = {
      peer: channel.peer,
      channel,
      boot: hello.boot,
      bootNonce: hello.bootNonce,
      isWelcome: false,
      digests: new Listeners(),
      dateOffsetMs: this.deps.clock.now() - this.deps.clock.monotonic(),
    };
    if (admission.isNewStore) await this.deps.directory.renewHomes(channel.peer);
    await this.deps.registry.admitted(
      channel.peer,
      { ...hello, ...FIELDS_FOR_PREVIOUS_RELEASE.peerRecord },
      admission.resumed,
    );
    this.sessions.get(channel.peer)?.channel.abort(new Error('replaced by a newer registration'));
    this.commands.lost(channel.peer);
    this.sessions.set(channel.peer, session);
    this.deps.log.info({ peer: session.peer, boot: hello.boot, reasons: admission.reasons }, 'node registered');
    return session;
  }

  private async admission(peer: string, hello: NodeRegistrationHelloMessage): Promise<NodeRegistrationDecision> {
    const { registry, clock } = this.deps;
    const arrivedAtMs = clock.now();
    const rival = this.sessions.get(peer);
    const isRival = rival !== undefined && (rival.boot !== hello.boot || rival.bootNonce !== hello.bootNonce);
    // A crashed node's registration stream looks open for a while, so only a new heartbeat on it proves that a second
    // process is running with the same key.
    const live = isRival && (await this.isAlive(rival));
    const record = registry.admissionRecord(peer, live);
    if (record !== undefined && this.options.requireReachableUrl) {
      const check = await this.deps.reachability.url(hello.publicUrl, peer, this.background.signal);
      record.reachable = check.verified;
      record.reachableReason = check.reason;
    }
    return decideNodeRegistration(
      {
        peerId: peer,
        boot: hello.boot,
        bootNonce: hello.bootNonce,
        storeId: hello.storeId,
        starts: hello.starts,
        nowMs: hello.time,
        version: hello.version,
        oldest: hello.oldest,
      },
      record,
      {
        nowMs: arrivedAtMs,
        graceMs: MEMBER_CREDENTIAL_GRACE_MS,
        versionMin: this.deps.releaseGate.oldest,
        version: packageVersion(),
        members: getOtherNodeVersions(registry.list(), peer),
        requireReachableUrl: this.options.requireReachableUrl,
      },
    );
  }

  private isAlive(session: Session): Promise<boolean> {
    const next = runWithTimeout(this.deps.clock, RIVAL_MS, undefined, (limit) => session.digests.next(limit));
    return next.then(
      () => true,
      () => false,
    );
  }

  private async refuse(
    channel: Channel,
    admission: Extract<NodeRegistrationDecision, { admitted: false }>,
  ): Promise<void> {
    const error = nodeRegistrationErrors(admission.code, admission.data);
    this.deps.log.warn({ peer: channel.peer, code: error.code, reasons: admission.reasons }, 'registration rejected');
    const data = Object.fromEntries(
      Object.entries(admission.data).filter(
        (pair): pair is [string, string | number | boolean] => pair[1] !== undefined,
      ),
    );
    await channel.send({ kind: 'refused', code: error.code, data, message: error.message.slice(0, 500) });
    await channel.close();
  }

  /** A node must know the placement rules before it gets accounts, whose data it would otherwise copy anywhere. */
  private async sendRules(peer: string): Promise<void> {
    try {
      await this.deps.ruleExchange.tellAgain(peer, this.background.signal);
    } catch (error) {
      // A full node takes no data either, and must register so that its users can delete some.
      if (!isDomainError(error, 'store/full')) throw error;
    }
  }

  private async welcome(session: Session, hello: NodeRegistrationHelloMessage): Promise<void> {
    const { members, clock, terms } = this.deps;
    const credential = await this.renewer.renewIfDue(session.peer);
    await terms.announce();
    const version = members.version();
    const welcomed = session.channel.send({
      kind: 'welcome',
      version: packageVersion(),
      ...(credential !== undefined ? { credential } : {}),
      digestIntervalMs: DIGEST_INTERVAL_MS,
      networkUrl: this.options.networkUrl(),
      repository: this.deps.host.peerId,
      repositoryStore: terms.storeId,
      term: terms.term,
      witness: terms.witness(),
      roster: this.takeRosterUpdate(session),
      erasures: this.deps.erasures.news(),
      ...(this.deps.hasImports() && { hasImports: true }),
      time: clock.now(),
      members: version,
      ...reportLag(clock),
    });
    session.isWelcome = true;
    await welcomed;
    if (hello.members.digest !== members.version().digest) await this.sendMembers(session, members.tokens());
    this.sendPeers([session], this.deps.registry.list().map(toPeerStatus));
  }

  private async listen(session: Session): Promise<void> {
    for (;;) {
      const message = await this.receive(session.channel, IDLE_TIMEOUT_MS);
      if (message === undefined) return;
      if (this.sessions.get(session.peer) !== session) return;
      if (message.kind === 'digest') {
        const before = this.deps.registry.get(session.peer)?.record.publicUrl;
        this.deps.registry.heard(session.peer, message, message);
        this.deps.heads.observe(session.peer, message.heads);
        this.hearResumptions(session, message.resumptions ?? []);
        hearEndedMembers(this.deps, session.peer, message.ended ?? []);
        this.deps.reports.observe(session.peer, message.written, message.delivery);
        session.failingTasks = message.failingTasks;
        const hasProblem = this.problemOf(session.peer, 'operator') !== null;
        session.problemSince = hasProblem ? (session.problemSince ?? this.deps.clock.now()) : undefined;
        session.digests.tell();
        if (before !== message.publicUrl) this.urls.check(session.peer);
      } else if (message.kind === 'done') this.commands.done(session.peer, message.command, message.code);
    }
  }

  /** Passes on what a node knows of resumptions. Its member list is part of that, so a failed fetch is repeated. */
  private hearResumptions(session: Session, resumptions: readonly string[]): void {
    const { departures, clock } = this.deps;
    if (session.listDueAtMs === undefined) departures.hear(session.peer, resumptions);
    else if (clock.monotonic() >= session.listDueAtMs) {
      session.listDueAtMs = clock.monotonic() + MEMBERS_RETRY_MS;
      this.background.run("fetch a node's member list", async () => {
        if (await this.fetchList(session.peer)) session.listDueAtMs = undefined;
      });
    }
  }

  private receive(channel: Channel, ms: number) {
    return runWithTimeout(withPatience(this.deps.clock), ms, this.background.signal, (limit) => channel.receive(limit));
  }

  private membersChanged(tokens: string[], peers: string[]): void {
    for (const session of this.welcomed()) {
      this.background.run('sending members', () => this.sendMembers(session, tokens));
    }
    for (const peer of peers) {
      if (this.deps.members.revocationOf(peer) === undefined) continue;
      const session = this.sessions.get(peer);
      this.background.run('closing the connections of a revoked node', async () => {
        const { code, message } = nodeRegistrationErrors('revoked');
        // Tell the node that it was revoked, on a best-effort basis.
        await session?.channel.send({ kind: 'refused', code, data: {}, message }).catch(() => {});
        session?.channel.abort(nodeRegistrationErrors('revoked'));
        await this.deps.host.disconnect(peer);
      });
    }
  }

  private async sendMembers(session: Session, tokens: readonly string[]): Promise<void> {
    const version = this.deps.members.version();
    for (let at = 0; at < tokens.length; at += TOKENS_PER_MESSAGE) {
      this.send(session, { kind: 'members', version, tokens: tokens.slice(at, at + TOKENS_PER_MESSAGE) });
    }
  }

  private welcomed(): Session[] {
    return [...this.sessions.values()].filter(({ isWelcome }) => isWelcome);
  }

  private sendPeers(lines: readonly Session[], statuses: readonly PeerStatus[]): void {
    for (let at = 0; at < statuses.length; at += STATUSES_PER_MESSAGE) {
      const peers = statuses.slice(at, at + STATUSES_PER_MESSAGE);
      for (const session of lines) this.send(session, { kind: 'peers', peers });
    }
  }

  private tick(): NextPass {
    const { clock } = this.deps;
    const [time, monotonic] = [clock.now(), clock.monotonic()];
    const witness = this.deps.terms.news();
    const erasures = this.deps.erasures.news();
    for (const session of this.welcomed()) {
      this.send(session, {
        kind: 'beat',
        time,
        erasures,
        reportsWantedAt: this.deps.reports.wantedAt,
        ...(this.deps.hasImports() && { hasImports: true }),
        roster: this.takeRosterUpdate(session),
        ...(witness === undefined ? {} : { witness }),
        ...reportLag(clock),
      });
      this.urls.checkIfDue(session.peer, monotonic);
    }
    return TICK_MS;
  }

  private takeRosterUpdate(session: Session): string | undefined {
    const sent = session.roster;
    session.roster = this.deps.rosters.current();
    return session.roster === sent ? undefined : session.roster;
  }

  /** Sends a message. On failure the stream is closed, so that the node reconnects. */
  private send(session: Session, message: CoordinatorToNodeMessage): void {
    session.channel.send(message).catch((error: unknown) => {
      if (!session.channel.closed && !isDomainError(error, 'stream/closed')) {
        this.deps.log.warn({ peer: session.peer, err: error }, 'failed to send a message to a node');
      }
      session.channel.abort(asError(error));
    });
  }
}
