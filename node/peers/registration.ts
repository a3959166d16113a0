/**
 * Maintains the registration stream to the coordinator. The node sends a hello, then a heartbeat (`digest`) every
 * second and after writes; the coordinator sends updates and commands. A broken stream is reopened with backoff, and no
 * essential state depends on it alone.
 * A rejection is stored for display and retried slowly, because most (wrong clock, version too old) need an operator's
 * action.
 */
import type { z } from 'zod';
import type { PublicUrlReachability } from '../../protocol/calls/join.js';
import {
  type AccountErasureSyncDigest,
  type CoordinatorAccountCommand,
  type CoordinatorToNodeMessage,
  HEARTBEAT_FAILING_TASKS_MAX,
  type NodeRegistrationHelloMessage,
  nodeRegistrationChannel,
  type nodeRegistrationWelcomeSchema,
  type nodeToCoordinatorHeartbeatSchema,
  type nodeToCoordinatorSchema,
  type PeerStatus,
  reportLag,
} from '../../protocol/calls/register.js';
import type { Cancel, Clock } from '../../protocol/runtime/clock.js';
import {
  asError,
  type DomainError,
  describeError,
  errorFromCode,
  isDomainError,
} from '../../protocol/runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import type { Random } from '../../protocol/runtime/random.js';
import { getJitteredBackoffMs } from '../../protocol/runtime/waiting/backoff.js';
import { raceWithAbortSignal, startDeadline } from '../../protocol/runtime/waiting/deadline.js';
import { Listeners } from '../../protocol/runtime/waiting/listeners.js';
import { getLagMs, getPatienceMs, withPatience } from '../../protocol/runtime/waiting/loop-lag.js';
import type { LoopProgress, NextPass } from '../../protocol/runtime/waiting/supervised-loop.js';
import { WakeupSignal } from '../../protocol/runtime/waiting/wakeup.js';
import type { NodeMembershipList } from '../../protocol/trust/members.js';
import { type MessageChannel, openChannel } from '../../protocol/wire/channel.js';
import { LIBP2P_PROTOCOL_LIMITS } from '../../protocol/wire/limits.js';
import { EarlyHeartbeats } from './early-heartbeats.js';
import { nodeRegistrationClientErrors } from './registration-errors.js';
import { isCopiedFolderRejection, RejectionTracker } from './rejection-tracker.js';

export { nodeRegistrationClientErrors };

export type RegistrationHello = Omit<NodeRegistrationHelloMessage, 'kind' | 'time' | 'members'>;
export type RegistrationWelcome = z.output<typeof nodeRegistrationWelcomeSchema>;
export type NodeHeartbeatFields = Omit<z.input<typeof nodeToCoordinatorHeartbeatSchema>, 'kind' | 'sequence'>;
type Channel = MessageChannel<typeof nodeToCoordinatorSchema, typeof nodeRegistrationChannel.down>;

export interface NodeRegistrationClientDeps {
  host: Pick<P2pHost, 'peerId' | 'connect' | 'openStream' | 'isConnected'> & Partial<Pick<P2pHost, 'disconnect'>>;
  members: NodeMembershipList;
  clock: Clock;
  random: Random;
  log: Logger;
  coordinator: string;
  /** Returns the coordinator's addresses. Called for each connection attempt. */
  addresses: () => readonly string[];
  /**
   * Builds the registration request. `requestedStart` identifies an earlier process start that the coordinator wants
   * listed, to check that the data folder is not a copy.
   */
  hello: (requestedStart?: string) => RegistrationHello | Promise<RegistrationHello>;
  digest: () => NodeHeartbeatFields;
  /** Throws if a registration response or heartbeat comes from a coordinator that has been replaced. */
  checkTerm: (from: Pick<RegistrationWelcome, 'term' | 'roster'>) => Promise<void>;
  hasStandby: () => boolean;
  onWelcome: (welcome: RegistrationWelcome) => Promise<void>;
  /**
   * Called when a registration attempt fails, so that the node falls back on local state. Not called if the data folder
   * was rejected as a copy.
   */
  onAway: () => void;
  onErasures: (news: AccountErasureSyncDigest) => void;
  /** Called with each message that says that the network has an imported Galaxy server. */
  onImports?: () => void;
  onReportsWanted: (at: number) => void;
  onPeers: (peers: PeerStatus[]) => void;
  /**
   * Called with the coordinator's signed progress record. The node returns it at its next registration, so that the
   * coordinator can detect its own restore from backup.
   */
  onWitness: (witness: string) => void;
  /** Called with the result of the coordinator's check of this node's public URL. */
  onReachable: (url: PublicUrlReachability) => void;
  /** Called when the coordinator rejects this data folder as a copy. Two processes must not run with the same key. */
  onClone: (refusal: DomainError) => void;
  /**
   * Asks the coordinator, at its address for non-members, whether this node has been revoked, and updates `members`.
   * Returns false if there was no response.
   */
  askStanding: (signal: AbortSignal) => Promise<boolean>;
  /** Executes a coordinator command. It is acknowledged afterwards, with the error code if this throws. */
  onCommand: (command: CoordinatorAccountCommand) => Promise<void>;
}

/** Time without a message after which the coordinator is considered down. It sends a heartbeat every second. */
const SILENCE_MS = 6000;
/** Time to respond to a hello. A second handshake and hello would only make a busy coordinator busier. */
const BUSY_COORDINATOR_MS = 60_000;
/** Delay before retrying a registration that the coordinator rejected. */
const REFUSED_PAUSE_MS = 10_000;

/**
 * Returns the earlier start of this node's process that the coordinator, in rejecting a registration, asks to see in
 * the next one. A registration lists only some past starts, and a coordinator restored from backup may know none of
 * them.
 */
function getRequestedStart(message: CoordinatorToNodeMessage | undefined): string | undefined {
  if (message?.kind !== 'refused' || message.code !== 'register/restored') return undefined;
  const { start } = message.data;
  return typeof start === 'string' ? start : undefined;
}

export class NodeRegistrationClient implements LifecycleService {
  private readonly background: BackgroundTasks;
  private readonly listeners = new Listeners<boolean>();
  private readonly wakeup: WakeupSignal;
  private readonly rejections: RejectionTracker;
  private dialling: AbortController | undefined;
  private sequence = 0;
  /** The sign-up rules that the current stream has carried, as JSON. */
  private sentSignUpRules: string | undefined;
  private markTried: () => void = () => {};
  /** Resolves when the first registration attempt has succeeded or failed. */
  readonly tried = new Promise<void>((resolve) => {
    this.markTried = resolve;
  });
  private isRegistered = false;
  private isPausing = false;
  /** Whether the coordinator accepted the current or most recent registration attempt. */
  private isWelcome = false;
  /** Whether `onAway` has been called during the current attempt. */
  private hasFallenBack = false;
  private lastMessageAt = 0;
  /** Time of the last message from the coordinator, on the monotonic clock. */
  private lastMessageMonotonic = 0;
  private earlyHeartbeats: EarlyHeartbeats | undefined;
  private failures = 0;
  private coordinatorLagMs: number | undefined;
  private lastFailure: string | undefined;
  private aheadMs: number | undefined;
  private remoteVersion: string | undefined;

  constructor(
    private readonly deps: NodeRegistrationClientDeps,
    private readonly options: { heartbeatMs: number },
  ) {
    this.background = new BackgroundTasks({ log: deps.log });
    this.wakeup = new WakeupSignal(deps.clock);
    this.rejections = new RejectionTracker({
      self: deps.host.peerId,
      members: deps.members,
      clock: deps.clock,
      askStanding: (signal) => deps.askStanding(signal),
      contact: () => ({ isRegistered: this.isRegistered, wasHeard: this.lastMessageAt !== 0 }),
    });
  }

  async start(): Promise<void> {
    this.background.repeat('register with the coordinator', {
      clock: this.deps.clock,
      wakeup: this.wakeup,
      retryMs: (failures) => this.getPauseMs(failures),
      pass: (signal, progress) => this.register(signal, progress),
    });
  }

  async stop(): Promise<void> {
    await this.background.stop();
    this.setRegistered(false);
  }

  get registered(): boolean {
    return this.isRegistered;
  }

  /** Time of the last message from the coordinator, in ms since the Unix epoch; 0 if there was none. */
  get heardAt(): number {
    return this.lastMessageAt;
  }

  /** The coordinator's version at the last registration. Undefined before the first. */
  get coordinatorVersion(): string | undefined {
    return this.remoteVersion;
  }

  /** The error with which the coordinator currently rejects this node, if it does. */
  get refusal(): DomainError | undefined {
    return this.rejections.refusal;
  }

  /** Why this node is no longer a member, and so learns nothing of moves, revoked keys and erasures. */
  get exclusion(): DomainError | undefined {
    return this.rejections.exclusion;
  }

  /** Takes the credential of a new invitation, forgets the rejections of the old one, and registers at once. */
  async useCredential(credential: string): Promise<void> {
    await this.rejections.useCredential(credential);
    this.retryNow();
  }

  /**
   * The reason why the last registration attempt failed, and how far this machine's clock was last ahead of the
   * coordinator's.
   */
  get diagnosis(): { failure: string | null; clockAheadMs: number | null } {
    return { failure: this.isRegistered ? null : (this.lastFailure ?? null), clockAheadMs: this.aheadMs ?? null };
  }

  onChange(listener: (registered: boolean) => void): () => void {
    return this.listeners.add(listener);
  }

  /** Schedules an early heartbeat to report new writes. Calls in the meantime share it. */
  news(canWait = false): void {
    this.earlyHeartbeats?.schedule(canWait);
  }

  /** Sends a heartbeat at once, because what the coordinator tells visitors about this node has changed. */
  reportNow(): void {
    this.earlyHeartbeats?.sendNow();
  }

  /** Skips the backoff and any outdated dial, because the coordinator has connected or has new addresses. */
  retryNow(): void {
    if (this.deps.host.isConnected(this.deps.coordinator)) this.dialling?.abort();
    if (this.isPausing && this.rejections.problem === undefined) this.wakeup.wake();
  }

  /** Resolves when this node is registered. Rejects if the coordinator rejects the node or `signal` aborts. */
  async whenRegistered(signal: AbortSignal): Promise<void> {
    while (!this.isRegistered) {
      signal.throwIfAborted();
      if (this.rejections.problem) throw this.rejections.problem;
      await this.listeners.next(signal);
    }
  }

  /** Registers, and stays registered until the stream breaks. `diagnosis` reports the reason. */
  private async register(signal: AbortSignal, progress: LoopProgress): Promise<NextPass> {
    this.isPausing = false;
    try {
      await this.runSession(signal, () => {
        this.failures = 0;
        progress.markRecovered();
      });
    } catch (error) {
      if (signal.aborted) return 'done';
      this.failures += 1;
      // A revocation must be known before the node falls back on its own leases.
      if (isDomainError(error, 'host/refused')) await this.rejections.noteRefusedConnection(error, signal);
      if (!this.isWelcome && !this.hasFallenBack && !isCopiedFolderRejection(error)) this.deps.onAway();
      const reason = describeError(this.refusal ?? error);
      this.lastFailure = reason;
      this.deps.log.warn({ reason, failures: this.failures }, 'not registered with the coordinator');
    } finally {
      if (!signal.aborted) {
        this.setRegistered(false);
        this.markTried();
      }
    }
    this.isPausing = true;
    return this.getPauseMs(this.failures);
  }

  private getPauseMs(failures: number): number {
    return this.rejections.problem
      ? REFUSED_PAUSE_MS
      : Math.min(5000, getJitteredBackoffMs(failures, this.deps.random.float()));
  }

  private async runSession(signal: AbortSignal, onRegistered: () => void): Promise<void> {
    const { host, coordinator, members, clock } = this.deps;
    const { deadlineMs } = LIBP2P_PROTOCOL_LIMITS.register;
    let limit = startDeadline(withPatience(clock), deadlineMs, signal);
    let isConnected = false;
    this.isWelcome = false;
    this.hasFallenBack = false;
    let channel: Channel | undefined;
    let welcomed: Promise<void> | undefined;
    const stop: Cancel[] = [];
    const onAbort = () => channel?.abort(new Error('stopping'));
    signal.addEventListener('abort', onAbort, { once: true });
    try {
      await this.connect(limit.signal);
      isConnected = true;
      limit.cancel();
      // A standby may take over, so each of the two machines first gets only the usual time.
      const isHurried = this.deps.hasStandby() && this.failures < 2;
      limit = startDeadline(withPatience(clock), isHurried ? deadlineMs : BUSY_COORDINATOR_MS, signal);
      const cancelFallback = isHurried ? () => {} : withPatience(clock).after(deadlineMs, () => this.fallBack());
      stop.push(cancelFallback);
      const greet = async (requestedStart?: string): Promise<[Channel, CoordinatorToNodeMessage | undefined]> => {
        const opened = await openChannel(host, coordinator, nodeRegistrationChannel, limit.signal, clock);
        channel = opened;
        const hello = await this.deps.hello(requestedStart);
        await opened.send({
          kind: 'hello',
          time: clock.now(),
          members: members.version(),
          ...hello,
          ...reportLag(clock),
        });
        return [opened, await opened.receive(limit.signal)];
      };
      let [stream, first] = await greet();
      const requestedStart = getRequestedStart(first);
      if (requestedStart !== undefined) {
        stream.abort(new Error('the coordinator requested an earlier start record of this node'));
        [stream, first] = await greet(requestedStart);
      }
      limit.cancel();
      cancelFallback();
      if (first?.kind === 'refused') throw this.refusedBy(first);
      if (first?.kind !== 'welcome')
        throw nodeRegistrationClientErrors('lost', { reason: 'the coordinator did not confirm the registration' });
      await this.deps.checkTerm(first);
      this.remoteVersion = first.version;
      this.rejections.noteWelcome();
      this.isWelcome = true;
      if (first.hasImports) this.deps.onImports?.();
      this.aheadMs = clock.now() - first.time;
      this.noteLag(first.lagMs);
      this.recordMessage();
      stop.push(...this.keepAlive(stream, first.digestIntervalMs));
      // Keep exchanging messages meanwhile, because the post-registration work can exceed the coordinator's heartbeat
      // timeout.
      welcomed = this.welcome(first, stream, onRegistered);
      for await (const message of stream.messages()) {
        this.recordMessage();
        await this.handleMessage(message, stream);
      }
      throw nodeRegistrationClientErrors('lost', { reason: 'the coordinator closed it' });
    } catch (error) {
      // A dial that outlasts this attempt is left to finish, for the next one.
      const isLate = isConnected && limit.signal.aborted && !signal.aborted;
      if (isLate || isDomainError(error, 'standby/superseded')) this.disconnect();
      throw error;
    } finally {
      limit.cancel();
      for (const cancel of stop) cancel();
      signal.removeEventListener('abort', onAbort);
      channel?.abort(new Error('the registration ended'));
      // Wait for the post-registration work, so that the next attempt does not run it concurrently.
      await welcomed;
    }
  }

  /** Lets the node work without the coordinator, while its hello is still waiting for a response. */
  private fallBack(): void {
    this.lastFailure = 'the coordinator has not answered the registration yet';
    this.deps.log.warn({ reason: this.lastFailure, failures: this.failures }, 'not registered with the coordinator');
    this.hasFallenBack = true;
    this.deps.onAway();
    this.markTried();
  }

  /** A node slows down with its coordinator, whose work for all members would otherwise time out and be repeated. */
  private noteLag(lagMs: number | undefined): void {
    this.coordinatorLagMs = lagMs;
    this.deps.clock.adoptLag?.(lagMs ?? 0);
  }

  private async connect(signal: AbortSignal): Promise<void> {
    const { host, coordinator } = this.deps;
    if (host.isConnected(coordinator)) return;
    const dialling = new AbortController();
    this.dialling = dialling;
    const dial = host.connect(coordinator, this.deps.addresses(), signal);
    try {
      await raceWithAbortSignal(dial, dialling.signal);
    } catch (error) {
      if (isDomainError(error) && error.code.startsWith('release/')) throw this.noteRejection(error);
      if (!dialling.signal.aborted) throw error;
    } finally {
      this.dialling = undefined;
    }
  }

  /**
   * Runs the post-registration work and then marks the node as registered. On failure, aborts the stream so that it is
   * reopened.
   */
  private async welcome(welcome: RegistrationWelcome, channel: Channel, onRegistered: () => void): Promise<void> {
    try {
      await this.deps.onWelcome(welcome);
    } catch (error) {
      this.deps.log.warn(
        { reason: describeError(error) },
        'failed to synchronise with the coordinator after registering',
      );
      channel.abort(asError(error));
      return;
    }
    if (channel.closed) return;
    onRegistered();
    this.rejections.noteRegistration();
    this.setRegistered(true);
    this.markTried();
  }

  private keepAlive(channel: Channel, digestIntervalMs: number): Cancel[] {
    const { clock } = this.deps;
    this.sentSignUpRules = undefined;
    this.sendDigest(channel);
    let checkedAt = clock.monotonic();
    const checkTimeout = () => {
      const now = clock.monotonic();
      // If this process itself stalled, messages may be waiting in its buffer, so restart the timeout.
      if (now - checkedAt > SILENCE_MS / 2) this.lastMessageMonotonic = now;
      checkedAt = now;
      if (now - this.lastMessageMonotonic <= SILENCE_MS + getPatienceMs(getLagMs(clock), this.coordinatorLagMs)) return;
      channel.abort(new Error('the coordinator stopped sending heartbeats'));
      this.disconnect();
    };
    const early = new EarlyHeartbeats(clock, () => this.sendDigest(channel));
    this.earlyHeartbeats = early;
    return [
      () => {
        this.earlyHeartbeats = undefined;
        early.cancel();
      },
      clock.every(Math.min(digestIntervalMs, this.options.heartbeatMs), () => this.sendDigest(channel)),
      // One periodic check is cheaper than resetting a timer for every message.
      clock.every(SILENCE_MS / 4, checkTimeout),
    ];
  }

  /**
   * Disconnects from the coordinator so that the next attempt redials. A broken connection can look open for minutes.
   */
  private disconnect(): void {
    const { host, coordinator } = this.deps;
    this.background.run('disconnect from the coordinator', async () => host.disconnect?.(coordinator));
  }

  private refusedBy({ code, data, message }: Extract<CoordinatorToNodeMessage, { kind: 'refused' }>): DomainError {
    return this.noteRejection(errorFromCode(code, data, message));
  }

  /** Stores a rejection for display until a registration succeeds. */
  private noteRejection(rejection: DomainError): DomainError {
    const problem = this.rejections.noteRejection(rejection);
    this.listeners.tell(false);
    if (isCopiedFolderRejection(problem)) this.deps.onClone(problem);
    return problem;
  }

  private async handleMessage(message: CoordinatorToNodeMessage, channel: Channel): Promise<void> {
    if (message.kind === 'members') await this.deps.members.merge(message.tokens);
    else if (message.kind === 'peers') this.deps.onPeers(message.peers);
    else if (message.kind === 'beat') {
      this.aheadMs = this.deps.clock.now() - message.time;
      this.noteLag(message.lagMs);
      if (message.roster !== undefined) await this.deps.checkTerm(message);
      if (message.erasures !== undefined) this.deps.onErasures(message.erasures);
      if (message.reportsWantedAt !== undefined) this.deps.onReportsWanted(message.reportsWantedAt);
      if (message.hasImports) this.deps.onImports?.();
      if (message.witness !== undefined) this.deps.onWitness(message.witness);
    } else if (message.kind === 'reachable') this.deps.onReachable(message.url);
    // A rejection can also arrive after a successful registration, if the node's membership is revoked.
    else if (message.kind === 'refused') throw this.refusedBy(message);
    // Run commands in the background, because a takeover may need further messages from this stream.
    else if (message.kind === 'command') {
      const { id, do: command } = message;
      this.background.run('execute a coordinator command', () => this.executeCommand(id, command, channel));
    }
  }

  private async executeCommand(id: number, command: CoordinatorAccountCommand, channel: Channel): Promise<void> {
    const { log } = this.deps;
    let code: string | undefined;
    try {
      await this.deps.onCommand(command);
    } catch (error) {
      code = isDomainError(error) ? error.code : 'registration/failed';
      const what = { command: command.what, account: command.account, reason: describeError(error) };
      log.error(what, 'failed to execute a coordinator command');
    }
    if (channel.closed) return;
    await channel.send({ kind: 'done', command: id, ...(code ? { code } : {}) }).catch((error: unknown) => {
      log.debug({ command: command.what, err: error }, "failed to report a command's result to the coordinator");
    });
  }

  private sendDigest(channel: Channel): void {
    if (channel.closed) return;
    this.sequence += 1;
    const { sequence } = this;
    const failing = this.deps.log.tasks?.listFailing().slice(0, HEARTBEAT_FAILING_TASKS_MAX) ?? [];
    const tasks = failing.length > 0 && { failingTasks: failing.map(({ name }) => name) };
    // Build the heartbeat inside a promise, so that an exception aborts this stream instead of crashing the process.
    const send = async () => {
      const { signUp, ...digest } = this.deps.digest();
      const isNews = JSON.stringify(signUp) !== this.sentSignUpRules;
      this.sentSignUpRules = JSON.stringify(signUp);
      return channel.send({
        kind: 'digest',
        sequence,
        ...digest,
        ...tasks,
        ...reportLag(this.deps.clock),
        ...(isNews && { signUp }),
      });
    };
    send().catch((error: unknown) => {
      if (channel.closed) return;
      this.deps.log.warn({ reason: describeError(error) }, 'failed to send a heartbeat to the coordinator');
      channel.abort(new Error('failed to send a heartbeat to the coordinator'));
    });
  }

  private recordMessage(): void {
    this.lastMessageAt = this.deps.clock.now();
    this.lastMessageMonotonic = this.deps.clock.monotonic();
    this.deps.members.coordinatorHeard(this.lastMessageAt);
  }

  private setRegistered(registered: boolean): void {
    if (this.isRegistered === registered) return;
    this.isRegistered = registered;
    const lost = this.background.signal.aborted
      ? 'unregistered from the coordinator: this node is stopping'
      : 'lost the connection to the coordinator';
    this.deps.log.info({ registered }, registered ? 'registered with the coordinator' : lost);
    this.listeners.tell(registered);
  }
}
