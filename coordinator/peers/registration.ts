/**
 * `/galaxy/register/1`: each node's open line to the coordinator, and what the coordinator makes of its end.
 *
 * A stream that ends is followed by one redial: when it is refused the process is gone, and the node gets no more users
 * within a second. When it is answered, only the stream broke, and the node comes back by itself.
 */

import { bringMembers } from '../../protocol/calls/bring-members.js';
import {
  type Command,
  type HelloMessage,
  type PeerStatus,
  type RegisterDown,
  registerChannel,
} from '../../protocol/calls/register.js';
import { registerErrors } from '../../protocol/calls/register-errors.js';
import type { Cancel, Clock } from '../../protocol/runtime/clock.js';
import { asError, isDomainError } from '../../protocol/runtime/errors.js';
import { Background } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { Host } from '../../protocol/runtime/p2p/host.js';
import { packageVersion } from '../../protocol/runtime/package.js';
import { within } from '../../protocol/runtime/waiting/deadline.js';
import { Listeners } from '../../protocol/runtime/waiting/listeners.js';
import { Turns } from '../../protocol/runtime/waiting/turns.js';
import { CREDENTIAL_GRACE_MS, issueCredential } from '../../protocol/trust/credential.js';
import type { Signer } from '../../protocol/trust/identity.js';
import type { MemberList } from '../../protocol/trust/members.js';
import { type MessageChannel, serveChannel } from '../../protocol/wire/channel.js';
import { LIMITS } from '../../protocol/wire/limits.js';
import { type Directory, preferredElsewhere } from '../directory/directory.js';
import type { Terms } from '../directory/terms.js';
import { type Admission, admit } from '../members/admission.js';
import type { Peer } from '../members/peer.js';
import type { Registry } from '../members/registry.js';
import { othersThere } from '../members/versions.js';
import type { Erasures } from '../repository/erasures.js';
import type { Heads } from '../repository/heads.js';
import type { Reports } from '../repository/reports.js';
import { type Audience, Commands, commandProblem } from './commands.js';
import { PeerNews, statusOf } from './peer-news.js';
import type { ReachabilityCheck } from './reachability.js';
import { UrlChecks } from './url-checks.js';

type Channel = MessageChannel<typeof registerChannel.down, typeof registerChannel.up>;

interface Line {
  peer: string;
  channel: Channel;
  bootNonce: string;
  boot: number;
  /** Nothing goes to a node before its welcome. */
  isWelcome: boolean;
  /** The roster that was last sent. */
  roster?: string | undefined;
  /** Called at the next digest: proof that the process is alive. */
  digests: Listeners;
  /** The date less the monotonic time when the two clocks were compared. It changes only when the date is set. */
  dateOffsetMs: number;
}

export interface RegistrationsDeps {
  host: Pick<Host, 'handle' | 'connect' | 'disconnect' | 'isConnected' | 'onPeer' | 'openStream' | 'peerId'>;
  terms: Pick<Terms, 'announce' | 'hear' | 'news' | 'term' | 'storeId' | 'witness'>;
  rosters?: {
    current(): string | undefined;
    /** Takes the place of `terms.hear`. It rejects if another coordinator has taken over. */
    hear(peer: string, name: string, hello: HelloMessage, signal: AbortSignal): Promise<void>;
  };
  registry: Registry;
  members: MemberList;
  directory: Directory;
  reachability: ReachabilityCheck;
  heads: Pick<Heads, 'observe'>;
  reports?: Pick<Reports, 'observe'>;
  erasures?: Pick<Erasures, 'news'>;
  signer: Signer;
  clock: Clock;
  log: Logger;
}

export interface RegistrationsOptions {
  network: string;
  versionMin: string;
  requireReachableUrl: boolean;
  redialMs: number;
  networkUrl: () => string;
}

const TICK_MS = 1000;
const DIGEST_INTERVAL_MS = 1000;
/** A second registration under one key waits this long for a sign of life of the first before it replaces it. */
const RIVAL_MS = 2500;
/** A node that says nothing for this long loses its line. */
const SILENT_LINE_MS = 60_000;
/** A node that does not tell its member list is registered all the same. */
const MEMBERS_MS = 5000;
/** A date that has moved further ahead than this since a hello is not trusted with a credential. */
const DATE_JUMP_MS = 5000;
const TOKENS_PER_MESSAGE = 200;
const STATUSES_PER_MESSAGE = 500;

export class Registrations {
  private readonly lines = new Map<string, Line>();
  private readonly background: Background;
  private readonly hungUpOn = new Set<string>();
  private readonly noRedialUntil = new Map<string, number>();
  private readonly turns = new Turns();
  private readonly undo: Cancel[] = [];
  private readonly commands: Commands;
  private readonly urls: UrlChecks;
  private readonly news: PeerNews;

  constructor(
    private readonly deps: RegistrationsDeps,
    private readonly options: RegistrationsOptions,
  ) {
    this.background = new Background({ log: deps.log });
    const { clock, log, directory } = deps;
    this.commands = new Commands({
      send: (peer, id, command) => this.sendCommand(peer, id, command),
      isMeant: (peer, { what, account }) => (directory.homeOf(account) === peer) === (what === 'adopt'),
      clock,
      log,
    });
    this.urls = new UrlChecks({
      ...deps,
      background: this.background,
      tell: (peer, url) => {
        const line = this.lines.get(peer);
        if (line) this.send(line, { kind: 'reachable', url });
      },
    });
    this.news = new PeerNews({
      clock,
      listeners: () => this.lines.size,
      tell: (statuses) => this.sendPeers(this.welcomed(), statuses),
    });
  }

  async start(): Promise<void> {
    const { deps } = this;
    this.undo.push(
      deps.members.onChange(({ tokens, peers }) => this.membersChanged(tokens, peers)),
      deps.registry.onChange((peer) => this.hangUpOnTheDead(peer)),
      deps.registry.onChange((peer) => this.news.changed(peer)),
      deps.directory.onRehomed(({ account, from, to, epoch }) => {
        if (from !== to) this.commands.give(from, { what: 'seal', account, to, epoch });
        this.background.run('telling the new home', async () => {
          const moved = await deps.directory.byId(account);
          if (moved?.home !== to) return;
          const adopt = { what: 'adopt', account, from, lease: deps.directory.lease(moved) } as const;
          this.commands.give(to, { ...adopt, ...preferredElsewhere(moved) });
        });
      }),
      deps.host.onPeer(({ peer, connected }) => {
        // A member that is connected to another coordinator ends each connection at once, which must not start a loop.
        const wasRefused = deps.clock.monotonic() < (this.noRedialUntil.get(peer) ?? 0);
        if (!connected && !this.lines.has(peer) && !wasRefused && deps.registry.get(peer)) this.redial(peer);
      }),
      deps.clock.every(TICK_MS, () => this.tick()),
    );
    await serveChannel(deps, registerChannel, (channel) => this.converse(channel));
  }

  async stop(): Promise<void> {
    for (const undo of this.undo.splice(0)) undo();
    this.news.stop();
    this.commands.stop();
    for (const line of this.lines.values()) line.channel.abort(new Error('the coordinator stops'));
    this.lines.clear();
    await this.background.stop();
  }

  /** What a node was told and could not do; null: nothing. */
  problemOf(peer: string, audience: Audience): string | null {
    return commandProblem(this.commands.failures(peer), audience);
  }

  isRegistered(peer: string): boolean {
    return this.lines.has(peer);
  }

  /** Only a welcome names the repository's store. A node whose line ends comes back by itself, and loses nothing. */
  welcomeAgain(): void {
    for (const line of this.welcomed()) line.channel.abort(new Error('the repository is another store'));
  }

  private sendCommand(peer: string, id: number, command: Command): boolean {
    const line = this.lines.get(peer);
    if (!line?.isWelcome) return false;
    this.send(line, { kind: 'command', id, do: command });
    return true;
  }

  private async converse(channel: Channel): Promise<void> {
    const hello = await this.receive(channel, LIMITS.register.deadlineMs);
    if (hello?.kind !== 'hello') throw registerErrors('not-a-member');
    await this.hearOut(channel.peer, hello);
    // One at a time per key: two copies that say hello at once must not both be judged by what was before either.
    const line = await this.turns.take(channel.peer, () => this.enter(channel, hello));
    if (line === undefined) return;
    try {
      await this.welcome(line, hello);
      this.urls.check(line.peer);
      await this.listen(line);
    } finally {
      if (this.lines.get(line.peer) === line) {
        this.lines.delete(line.peer);
        this.commands.lost(line.peer);
        if (!this.background.signal.aborted) {
          this.deps.registry.closed(line.peer);
          this.redial(line.peer);
        }
      }
    }
  }

  /** What this coordinator has said and may have forgotten: before it decides anything for this node. */
  private async hearOut(peer: string, hello: HelloMessage): Promise<void> {
    const { terms, registry, rosters, clock } = this.deps;
    const { witness, members } = hello;
    const name = registry.get(peer)?.record.name ?? peer;
    if (rosters !== undefined) {
      await within(clock, LIMITS.register.deadlineMs, this.background.signal, (limit) =>
        rosters.hear(peer, name, hello, limit),
      );
    } else if (witness !== undefined) await terms.hear(witness, name);
    if (members.digest === this.deps.members.version().digest) return;
    await within(this.deps.clock, MEMBERS_MS, this.background.signal, (limit) => bringMembers(this.deps, peer, limit));
  }

  private async enter(channel: Channel, hello: HelloMessage): Promise<Line | undefined> {
    const admission = await this.admission(channel.peer, hello);
    if (!admission.admitted) {
      await this.refuse(channel, admission);
      return undefined;
    }
    const line: Line = {
      peer: channel.peer,
      channel,
      boot: hello.boot,
      bootNonce: hello.bootNonce,
      isWelcome: false,
      digests: new Listeners(),
      dateOffsetMs: this.deps.clock.now() - this.deps.clock.monotonic(),
    };
    if (admission.isNewStore) await this.deps.directory.renewHomes(channel.peer);
    await this.deps.registry.admitted(channel.peer, hello, admission.resumed);
    this.lines.get(channel.peer)?.channel.abort(new Error('replaced by a newer registration'));
    this.commands.lost(channel.peer);
    this.lines.set(channel.peer, line);
    this.deps.log.info({ peer: line.peer, boot: hello.boot, reasons: admission.reasons }, 'a node registered');
    return line;
  }

  private async admission(peer: string, hello: HelloMessage): Promise<Admission> {
    const { registry, clock } = this.deps;
    const arrivedAtMs = clock.now();
    const rival = this.lines.get(peer);
    const isRival = rival !== undefined && (rival.boot !== hello.boot || rival.bootNonce !== hello.bootNonce);
    // The line of a process that died without a word looks open for a while: only a digest from now on proves a clone.
    const live = isRival && (await this.showsLife(rival));
    const record = registry.admissionRecord(peer, live);
    if (record !== undefined && this.options.requireReachableUrl) {
      const check = await this.deps.reachability.url(hello.publicUrl, peer, this.background.signal);
      record.reachable = check.verified;
      record.reachableReason = check.reason;
    }
    return admit(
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
        graceMs: CREDENTIAL_GRACE_MS,
        versionMin: this.options.versionMin,
        version: packageVersion(),
        members: othersThere(registry.list(), peer),
        requireReachableUrl: this.options.requireReachableUrl,
      },
    );
  }

  private showsLife(line: Line): Promise<boolean> {
    const next = within(this.deps.clock, RIVAL_MS, undefined, (limit) => line.digests.next(limit));
    return next.then(
      () => true,
      () => false,
    );
  }

  private async refuse(channel: Channel, admission: Extract<Admission, { admitted: false }>): Promise<void> {
    const error = registerErrors(admission.code, admission.data);
    this.deps.log.warn(
      { peer: channel.peer, code: error.code, reasons: admission.reasons },
      'a registration was refused',
    );
    const data = Object.fromEntries(
      Object.entries(admission.data).filter(
        (pair): pair is [string, string | number | boolean] => pair[1] !== undefined,
      ),
    );
    await channel.send({ kind: 'refused', code: error.code, data, message: error.message.slice(0, 500) });
    await channel.close();
  }

  private async welcome(line: Line, hello: HelloMessage): Promise<void> {
    const { members, clock, terms } = this.deps;
    const credential = await this.renewed(line.peer);
    await terms.announce();
    const version = members.version();
    const welcomed = line.channel.send({
      kind: 'welcome',
      version: packageVersion(),
      ...(credential !== undefined ? { credential } : {}),
      digestIntervalMs: DIGEST_INTERVAL_MS,
      networkUrl: this.options.networkUrl(),
      repository: this.deps.host.peerId,
      repositoryStore: terms.storeId,
      term: terms.term,
      witness: terms.witness(),
      roster: this.rosterNews(line),
      erasures: this.deps.erasures?.news(),
      time: clock.now(),
      members: version,
    });
    line.isWelcome = true;
    await welcomed;
    if (hello.members.digest !== members.version().digest) await this.sendMembers(line, members.tokens());
    this.sendPeers([line], this.deps.registry.list().map(statusOf));
  }

  /** A new credential when the old one is due; everybody gets it through the member list. */
  private async renewed(peer: string): Promise<string | undefined> {
    const { members, clock, signer } = this.deps;
    const member = members.get(peer);
    if (member === undefined) return undefined;
    if (members.standing(member.credential, clock.now()).state === 'fresh') return undefined;
    const { token } = issueCredential(signer, member.credential, clock.now());
    await members.merge([token]);
    return token;
  }

  private async listen(line: Line): Promise<void> {
    for (;;) {
      const message = await this.receive(line.channel, SILENT_LINE_MS);
      if (message === undefined) return;
      if (this.lines.get(line.peer) !== line) return;
      if (message.kind === 'digest') {
        const before = this.deps.registry.get(line.peer)?.record.publicUrl;
        this.deps.registry.heard(line.peer, message, message);
        this.deps.heads.observe(line.peer, message.heads);
        this.deps.reports?.observe(line.peer, message.written);
        line.digests.tell();
        if (before !== message.publicUrl) this.urls.check(line.peer);
      } else if (message.kind === 'done') this.commands.done(line.peer, message.command, message.code);
    }
  }

  private receive(channel: Channel, ms: number) {
    return within(this.deps.clock, ms, this.background.signal, (limit) => channel.receive(limit));
  }

  private redial(peer: string): void {
    const { host, registry, clock } = this.deps;
    this.background.run('redialling', async (signal) => {
      const addresses = registry.get(peer)?.record.addresses ?? [];
      try {
        await within(clock, this.options.redialMs, signal, (limit) => host.connect(peer, addresses, limit));
        registry.redialed(peer, 'answered');
      } catch (error) {
        if (signal.aborted) return;
        this.deps.log.debug({ peer, err: error }, 'a redial failed');
        this.noRedialUntil.set(peer, clock.monotonic() + TICK_MS);
        registry.redialed(peer, 'refused');
      }
    });
  }

  private membersChanged(tokens: string[], peers: string[]): void {
    for (const line of this.welcomed()) {
      this.background.run('sending members', () => this.sendMembers(line, tokens));
    }
    for (const peer of peers) {
      if (this.deps.members.revocationOf(peer) === undefined) continue;
      const line = this.lines.get(peer);
      this.background.run('closing the connections of a revoked node', async () => {
        const { code, message } = registerErrors('revoked');
        // It is told why, if it still takes a message.
        await line?.channel.send({ kind: 'refused', code, data: {}, message }).catch(() => {});
        line?.channel.abort(registerErrors('revoked'));
        await this.deps.host.disconnect(peer);
      });
    }
  }

  private async sendMembers(line: Line, tokens: readonly string[]): Promise<void> {
    const version = this.deps.members.version();
    for (let at = 0; at < tokens.length; at += TOKENS_PER_MESSAGE) {
      this.send(line, { kind: 'members', version, tokens: tokens.slice(at, at + TOKENS_PER_MESSAGE) });
    }
  }

  /**
   * A line that was cut looks open for minutes. Hung up, what waits on it fails at once: a user's request is sent to her next
   * home, and the node comes back on a new connection.
   */
  private hangUpOnTheDead({ record: { peerId }, presence }: Peer): void {
    if (presence !== 'dead') return void this.hungUpOn.delete(peerId);
    if (this.hungUpOn.has(peerId)) return;
    this.hungUpOn.add(peerId);
    this.background.run('hanging up on a dead node', () => this.deps.host.disconnect(peerId));
  }

  private welcomed(): Line[] {
    return [...this.lines.values()].filter(({ isWelcome }) => isWelcome);
  }

  private sendPeers(lines: readonly Line[], statuses: readonly PeerStatus[]): void {
    for (let at = 0; at < statuses.length; at += STATUSES_PER_MESSAGE) {
      const peers = statuses.slice(at, at + STATUSES_PER_MESSAGE);
      for (const line of lines) this.send(line, { kind: 'peers', peers });
    }
  }

  private tick(): void {
    const { clock } = this.deps;
    const [time, monotonic] = [clock.now(), clock.monotonic()];
    const witness = this.deps.terms.news();
    const erasures = this.deps.erasures?.news();
    for (const line of this.welcomed()) {
      this.send(line, {
        kind: 'beat',
        time,
        erasures,
        roster: this.rosterNews(line),
        ...(witness === undefined ? {} : { witness }),
      });
      this.urls.checkIfDue(line.peer, monotonic);
    }
    // A line may stay open for longer than a credential lives. One a second, because every member is told of each.
    const due = this.welcomed().find(({ peer }) => this.isDue(peer));
    if (due === undefined) return;
    // A credential from the future would shut its node out until that day. A new hello compares the clocks first.
    if (time - monotonic - due.dateOffsetMs > DATE_JUMP_MS) due.channel.abort(new Error('the date has jumped'));
    else this.background.run('renewing a credential', async () => void (await this.renewed(due.peer)));
  }

  private rosterNews(line: Line): string | undefined {
    const sent = line.roster;
    line.roster = this.deps.rosters?.current();
    return line.roster === sent ? undefined : line.roster;
  }

  private isDue(peer: string): boolean {
    const { members, clock } = this.deps;
    const member = members.get(peer);
    return member !== undefined && members.standing(member.credential, clock.now()).state === 'renew';
  }

  /** A node that does not take its messages loses its line and comes back to a fresh one. */
  private send(line: Line, message: RegisterDown): void {
    line.channel.send(message).catch((error: unknown) => {
      if (!line.channel.closed && !isDomainError(error, 'stream/closed')) {
        this.deps.log.warn({ peer: line.peer, err: error }, 'a node does not take its messages');
      }
      line.channel.abort(asError(error));
    });
  }
}
