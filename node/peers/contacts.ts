/**
 * The connections of this node to other members: kept to its contacts (protocol/membership/contacts.ts), made to anybody else
 * when something is to be said there, and ended when that was long ago. In a network of up to fifty all are contacts.
 */
import { type Candidate, chooseContacts } from '../../protocol/membership/contacts.js';
import type { Cancel, Clock } from '../../protocol/runtime/clock.js';
import { describeError } from '../../protocol/runtime/errors.js';
import { Background, type Part } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { ByteStream, Host } from '../../protocol/runtime/p2p/host.js';
import type { Random } from '../../protocol/runtime/random.js';
import { backoffMs, pauseAfter } from '../../protocol/runtime/waiting/backoff.js';
import { orAborted, within } from '../../protocol/runtime/waiting/deadline.js';
import { Listeners } from '../../protocol/runtime/waiting/listeners.js';
import { Wakeup } from '../../protocol/runtime/waiting/wakeup.js';

const DIAL_MS = 8000;
const DIALS_AT_ONCE = 8;
/** The first try after a connection was lost. */
export const REDIAL_MS = 250;
/** Somebody who is no contact and could not be reached is left alone for longer each time. */
const REST = { firstMs: 1000, mostMs: 600_000 };
/** After so many failed dials in a row another member stands in for a contact. */
const FAILURES_MAX = 3;
const IDLE_MS = 300_000;
/** A connection that the other side made again is left alone for so long. Its contacts change, so not for ever. */
const WANTED_MS = 6 * 3_600_000;
const LOOK_MS = 60_000;
const USES_LOOKED_AT = 100;

/** A stream that is open, or was. */
type Use = Pick<ByteStream, 'closed'>;

export interface Dialled extends Candidate {
  addresses: readonly string[];
}

export interface ContactsDeps {
  host: Pick<Host, 'connect' | 'isConnected' | 'onPeer' | 'peerId'> & Partial<Pick<Host, 'disconnect'>>;
  clock: Clock;
  random: Random;
  log: Logger;
  /** This node's institution. */
  domain: () => string;
  /** Members that may be dialled. */
  members: () => readonly Dialled[];
  /** A connection was made or lost, or somebody may be tried again. */
  onChange: () => void;
}

interface Line {
  failures: number;
  nextDialAt: number;
  /** The connection ended, and since then no try has succeeded or failed. */
  isLost: boolean;
  usedAt: number;
  /** Streams and calls under way. */
  uses: Set<Use>;
  wantedUntil: number;
  endedAt: number;
}

/** Its connection ended, and could not be made again. */
export interface LostContact {
  peer: string;
  /** A machine answered there, and the process is gone. */
  isRefused: boolean;
}

export class Contacts implements Part {
  private readonly lines = new Map<string, Line>();
  /** Dials under way. Callers share one, so that it counts as one failure however many wait for it. */
  private readonly dials = new Map<string, Promise<void>>();
  /** Members that are no contacts and are left alone after a failed dial, with the timer that ends it. */
  private readonly resting = new Map<string, Cancel>();
  private readonly background: Background;
  private readonly wakeup: Wakeup;
  private readonly releases: Cancel[] = [];
  private readonly losses = new Listeners<LostContact>();
  private readonly choices = new Listeners<readonly string[]>();
  private members = new Map<string, Dialled>();
  private chosen: ReadonlySet<string> = new Set();

  constructor(private readonly deps: ContactsDeps) {
    this.background = new Background({ log: deps.log });
    this.wakeup = new Wakeup(deps.clock);
  }

  async start(): Promise<void> {
    const { host, clock } = this.deps;
    this.choose();
    this.releases.push(
      host.onPeer(({ peer, connected }) => {
        if (connected) this.isConnected(peer);
        else this.hasEnded(peer);
        this.deps.onChange();
        this.wakeup.wake();
      }),
      clock.every(LOOK_MS, () => this.endIdle()),
    );
    this.background.run('keep connected', (signal) => this.keepConnected(signal));
  }

  async stop(): Promise<void> {
    for (const release of this.releases.splice(0)) release();
    await this.background.stop();
    for (const cancel of this.resting.values()) cancel();
    this.resting.clear();
  }

  /** Members, or what is known of them, changed. Who is back or has other addresses is tried at once, as are the `moved`. */
  choose(moved: readonly string[] = []): void {
    const { host, domain } = this.deps;
    const before = this.members;
    this.members = new Map(this.deps.members().map((member) => [member.peer, member]));
    for (const [peer, line] of this.lines) {
      const member = this.members.get(peer);
      if (member === undefined) this.lines.delete(peer);
      else if (moved.includes(peer) || isWorthAnotherTry(before.get(peer), member)) line.nextDialAt = 0;
    }
    const candidates = [...this.members.values()].map((member) =>
      this.isOutOfReach(member.peer) ? { ...member, isWell: false } : member,
    );
    const chosen = chooseContacts({ peer: host.peerId, domain: domain() }, candidates);
    const isSame = chosen.length === this.chosen.size && chosen.every((peer) => this.chosen.has(peer));
    if (!isSame) {
      this.chosen = new Set(chosen);
      this.choices.tell(chosen);
    }
    this.wakeup.wake();
  }

  get contacts(): ReadonlySet<string> {
    return this.chosen;
  }

  get hasConnection(): boolean {
    for (const peer of this.chosen) if (this.deps.host.isConnected(peer)) return true;
    return false;
  }

  /** Several dials in a row have failed. */
  isOutOfReach(peer: string): boolean {
    return (this.lines.get(peer)?.failures ?? 0) >= FAILURES_MAX && !this.deps.host.isConnected(peer);
  }

  /** Not one that is connected only while something is sent. */
  isLasting(peer: string): boolean {
    return this.chosen.has(peer) || !this.members.has(peer);
  }

  /** Whether something can be sent there now. Who is no contact is dialled then, and counted on until that has failed. */
  canReach(peer: string): boolean {
    if (this.deps.host.isConnected(peer)) return true;
    const member = this.members.get(peer);
    if (member === undefined || this.chosen.has(peer) || !member.isWell || member.addresses.length === 0) return false;
    return (this.lines.get(peer)?.nextDialAt ?? 0) <= this.deps.clock.monotonic();
  }

  /** Before a stream is opened. Contacts are dialled by themselves: one that is not connected cannot be reached. */
  async reach(peer: string, signal: AbortSignal): Promise<void> {
    const { host } = this.deps;
    const member = this.members.get(peer);
    if (host.isConnected(peer) || member === undefined || !this.canReach(peer)) return;
    // The dial outlasts an impatient caller: else a machine that never answers would be counted on for ever.
    await orAborted(this.dials.get(peer) ?? this.dial(member), signal);
  }

  /** A connection over which something goes is not idle. */
  use(peer: string, use: Use): void {
    const line = this.lines.get(peer);
    if (line === undefined) return;
    line.usedAt = this.deps.clock.monotonic();
    line.uses.add(use);
    if (line.uses.size > USES_LOOKED_AT) forgetEnded(line.uses);
  }

  unuse(peer: string, use: Use): void {
    this.lines.get(peer)?.uses.delete(use);
  }

  onLost(listener: (lost: LostContact) => void): Cancel {
    return this.losses.add(listener);
  }

  /** Called at once, and at each change. */
  onChosen(listener: (contacts: readonly string[]) => void): Cancel {
    listener([...this.chosen]);
    return this.choices.add(listener);
  }

  private line(peer: string): Line {
    const known = this.lines.get(peer);
    if (known !== undefined) return known;
    const line: Line = {
      failures: 0,
      nextDialAt: 0,
      isLost: false,
      usedAt: this.deps.clock.monotonic(),
      uses: new Set(),
      wantedUntil: 0,
      endedAt: Number.NEGATIVE_INFINITY,
    };
    if (this.members.has(peer)) this.lines.set(peer, line);
    return line;
  }

  private isConnected(peer: string): void {
    const line = this.line(peer);
    const now = this.deps.clock.monotonic();
    line.failures = 0;
    line.isLost = false;
    line.usedAt = now;
    line.nextDialAt = 0;
    if (now - line.endedAt < LOOK_MS && !this.dials.has(peer)) line.wantedUntil = now + WANTED_MS;
  }

  private hasEnded(peer: string): void {
    const line = this.line(peer);
    line.uses.clear();
    // Other connections end because they are idle, and a log partner must not count as out of reach for that.
    if (!this.chosen.has(peer)) return;
    line.isLost = true;
    line.nextDialAt = this.deps.clock.monotonic() + REDIAL_MS;
  }

  private async keepConnected(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      const now = this.deps.clock.monotonic();
      let next = Number.POSITIVE_INFINITY;
      const due: { member: Dialled; line: Line }[] = [];
      for (const peer of this.chosen) {
        const member = this.members.get(peer);
        if (member === undefined || member.addresses.length === 0) continue;
        if (this.dials.has(peer) || this.deps.host.isConnected(peer)) continue;
        const line = this.line(peer);
        if (line.nextDialAt > now) next = Math.min(next, line.nextDialAt - now);
        else due.push({ member, line });
      }
      // A machine that is off holds its place for the whole deadline. So who has waited longest goes first, and the one
      // redial by which a death is noticed does not wait at all.
      for (const { member, line } of due.sort((a, b) => a.line.nextDialAt - b.line.nextDialAt)) {
        if (line.isLost || this.dials.size < DIALS_AT_ONCE) void this.dial(member);
      }
      await this.wakeup.wait(signal, Number.isFinite(next) ? Math.max(10, next) : undefined);
    }
  }

  /** A failure is noted here, so nobody has to wait for the result. */
  private dial({ peer, addresses }: Dialled): Promise<void> {
    const { clock, host } = this.deps;
    const { signal } = this.background;
    const line = this.line(peer);
    // It begins once it is listed: the connection must be known as this node's own when the host tells of it.
    const dial = Promise.resolve().then(async () => {
      try {
        await within(clock, DIAL_MS, signal, (limit) => host.connect(peer, addresses, limit));
        line.failures = 0;
      } catch (error) {
        if (!signal.aborted) this.failed(peer, line, error);
        throw error;
      } finally {
        this.dials.delete(peer);
        this.wakeup.wake();
      }
    });
    this.dials.set(peer, dial);
    const ended = dial.catch(() => {});
    this.background.run(`dial ${peer}`, () => ended);
    return dial;
  }

  private failed(peer: string, line: Line, error: unknown): void {
    const { clock, random, log } = this.deps;
    // Firewalls and machines that are off are everyday matters: shown as "not connected", tried again.
    log.debug({ peer, reason: describeError(error) }, 'a peer could not be reached');
    line.failures += 1;
    const isContact = this.chosen.has(peer);
    const restMs = pauseAfter(line.failures, REST);
    line.nextDialAt = clock.monotonic() + (isContact ? backoffMs(line.failures + 1, random.float()) : restMs);
    if (line.isLost && isContact) {
      line.isLost = false;
      this.losses.tell({ peer, isRefused: isRefusal(error) });
    }
    // Somebody else may have to stand in for it.
    if (line.failures === FAILURES_MAX && isContact && this.members.size > this.chosen.size) this.choose();
    if (!isContact) this.rest(peer, line, restMs);
    if (!isContact || line.failures === FAILURES_MAX) this.deps.onChange();
  }

  /** Whoever has something for that member is told when it may be tried again. */
  private rest(peer: string, line: Line, ms: number): void {
    this.resting.get(peer)?.();
    const cancel = this.deps.clock.after(ms, () => {
      this.resting.delete(peer);
      line.nextDialAt = 0;
      this.deps.onChange();
    });
    this.resting.set(peer, cancel);
  }

  /** Connections that were made for something that is over. One that the other side makes again is of use to it. */
  private endIdle(): void {
    const { host, clock, log } = this.deps;
    const now = clock.monotonic();
    for (const [peer, line] of this.lines) {
      forgetEnded(line.uses);
      if (this.chosen.has(peer) || now < line.wantedUntil || line.uses.size > 0 || !host.isConnected(peer)) continue;
      if (now - line.usedAt < IDLE_MS) continue;
      line.endedAt = now;
      host.disconnect?.(peer).catch((error: unknown) => log.debug({ peer, err: error }, 'disconnecting failed'));
    }
  }
}

function isWorthAnotherTry(before: Dialled | undefined, now: Dialled): boolean {
  return before === undefined || (now.isWell && !before.isWell) || before.addresses.join() !== now.addresses.join();
}

function forgetEnded(uses: Set<Use>): void {
  for (const use of uses) if (use.closed) uses.delete(use);
}

/** Someone at that address answered, so a machine is there, and the process is not. */
function isRefusal(error: unknown): boolean {
  const seen = new Set<unknown>();
  const look = (one: unknown): boolean => {
    if (!(one instanceof Error) || seen.has(one)) return false;
    seen.add(one);
    if ((one as NodeJS.ErrnoException).code === 'ECONNREFUSED') return true;
    return look(one.cause) || (one instanceof AggregateError && one.errors.some(look));
  };
  return look(error);
}

/** The host that everything above uses: who is not connected is dialled before a stream is opened. */
export function dialOnDemand(host: Host, contacts: () => Pick<Contacts, 'reach' | 'use' | 'unuse'>): Host {
  return {
    peerId: host.peerId,
    clock: host.clock,
    addresses: () => host.addresses(),
    connect: (peer, addresses, signal) => host.connect(peer, addresses, signal),
    disconnect: (peer) => host.disconnect(peer),
    connectedPeers: () => host.connectedPeers(),
    isConnected: (peer) => host.isConnected(peer),
    remoteAddress: (peer) => host.remoteAddress(peer),
    openStream: async (peer, protocol, signal) => {
      await contacts().reach(peer, signal);
      const stream = await host.openStream(peer, protocol, signal);
      contacts().use(peer, stream);
      return stream;
    },
    handle: (protocol, limits, handler) =>
      host.handle(protocol, limits, async (stream, ended) => {
        contacts().use(stream.remotePeer, stream);
        try {
          await handler(stream, ended);
        } finally {
          contacts().unuse(stream.remotePeer, stream);
        }
      }),
    onPeer: (listener) => host.onPeer(listener),
    subscribe: (topic, validate, deliver) => host.subscribe(topic, validate, deliver),
    publish: (topic, bytes) => host.publish(topic, bytes),
    provide: (key, signal) => host.provide(key, signal),
    findProviders: (key, signal) => host.findProviders(key, signal),
    lanes: host.lanes,
    figures: () => host.figures?.(),
    start: () => host.start(),
    stop: () => host.stop(),
  };
}
