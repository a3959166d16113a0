/**
 * Who of the others is there, as the members find out among themselves (protocol/membership/detector.ts): probes over the open
 * connections, gossip of changes, and what two members compare. While the coordinator is heard its word counts; while it is
 * away, this is what `PeerBook` says.
 */
import {
  type Announcement,
  changesTopic,
  decodeChange,
  encodeChange,
  isOtherSpace,
  issueAnnouncement,
  openAnnouncement,
} from '../../protocol/membership/announcement.js';
import { DETECTOR_TICK_MS, Detector, type Effect, PROBE_MS, type Word } from '../../protocol/membership/detector.js';
import type { Liveness } from '../../protocol/membership/liveness.js';
import { Standings, standingsCall } from '../../protocol/membership/standings.js';
import { type Cancel, type Clock, sleep } from '../../protocol/runtime/clock.js';
import { describeError, isDomainError } from '../../protocol/runtime/errors.js';
import { Background, type Part } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { GossipVerdict, Host } from '../../protocol/runtime/p2p/host.js';
import type { Random } from '../../protocol/runtime/random.js';
import { within } from '../../protocol/runtime/waiting/deadline.js';
import { Listeners } from '../../protocol/runtime/waiting/listeners.js';
import type { Signer } from '../../protocol/trust/identity.js';
import type { MemberList } from '../../protocol/trust/members.js';
import { type AnsweredCall, answer, call } from '../../protocol/wire/rpc.js';
import type { Contacts } from './contacts.js';

/** Served by every host: a member of any version answers it. */
const PING = '/ipfs/ping/1.0.0';
const PING_BYTES = 32;
/** A late answer is one, too: the detector decides what is late. */
const PING_WAIT_MS = 10 * PROBE_MS;
const LOOK_MS = 1000;
/** Free space alone is told no more often. */
const SPACE_EVERY_MS = 60_000;
const FAREWELL_MS = 500;
const TOLD_OF_STOP = 3;
/** Who is told by a call hands it on to everybody once more, so gossip gets the time to be there first. */
const GOSSIP_FIRST_MS = 100;
/** Of one comparison; the rest comes with the next. */
const ANSWERS_MAX = 40;

export type Saying = Omit<Announcement, 'peer' | 'refutation' | 'sequence' | 'leaves'>;

export interface DetectionDeps {
  host: Pick<Host, 'peerId' | 'clock' | 'subscribe' | 'publish' | 'openStream' | 'onPeer' | 'connectedPeers'>;
  signer: Signer;
  members: Pick<MemberList, 'admits' | 'get' | 'onChange'>;
  contacts: Pick<Contacts, 'onChosen' | 'onLost'>;
  clock: Clock;
  random: Random;
  log: Logger;
  /** What this node says of itself. */
  saying: () => Saying;
}

export class Detection implements Part {
  private readonly detector: Detector;
  private readonly standings = new Standings();
  private readonly background: Background;
  private readonly cancels: Cancel[] = [];
  private readonly listeners = new Listeners<string>();
  private sequence = 0;
  private refutation = 0;
  private isLeaving = false;
  private said: { saying: Saying; token: string; at: number } | undefined;

  constructor(
    private readonly deps: DetectionDeps,
    private readonly options: { network: string },
  ) {
    this.background = new Background({ log: deps.log });
    const random = () => deps.random.float();
    this.detector = new Detector({ self: deps.host.peerId, random }, deps.clock.monotonic());
  }

  async start(): Promise<void> {
    const { host, members, contacts, clock } = this.deps;
    host.subscribe(
      changesTopic(this.options.network),
      (from, bytes) => this.judge(from, bytes),
      (from, bytes) => this.take(from, bytes),
    );
    const isConnected = (peer: string) => {
      if (members.get(peer) !== undefined) this.carryOut(this.detector.connected(peer));
    };
    for (const peer of host.connectedPeers()) isConnected(peer);
    this.cancels.push(
      host.onPeer(({ peer, connected }) => (connected ? isConnected(peer) : this.detector.disconnected(peer))),
      contacts.onChosen((chosen) => this.detector.watch(chosen)),
      contacts.onLost(({ peer, isRefused }) =>
        this.carryOut(this.detector.lost(peer, isRefused ? 'refused' : 'silent')),
      ),
      members.onChange(({ peers }) => {
        for (const peer of peers) if (members.get(peer) === undefined) this.forget(peer);
      }),
      clock.every(DETECTOR_TICK_MS, () => this.carryOut(this.detector.tick(clock.monotonic()))),
      clock.every(LOOK_MS, () => this.sayChanges()),
    );
  }

  /** Says that this node goes, so that nobody has to find out. */
  async stop(): Promise<void> {
    const isRunning = this.cancels.length > 0;
    for (const cancel of this.cancels.splice(0)) cancel();
    if (isRunning) await within(this.deps.clock, FAREWELL_MS, undefined, (limit) => this.takeLeave(limit));
    await this.background.stop();
  }

  /** Gossip may still wait to be sent when the connections end: some are told by a call, and hand it on. */
  private async takeLeave(limit: AbortSignal): Promise<void> {
    const { host, clock } = this.deps;
    this.isLeaving = true;
    this.publishLater(this.announcement());
    // A line that is cut looks open, and an older version would not understand.
    const told = host.connectedPeers().filter((peer) => {
      if (this.deps.members.get(peer) === undefined) return false;
      const known = this.detector.get(peer);
      return known === undefined || (known.liveness === 'alive' && known.word.silenceMs === undefined);
    });
    if (told.length > TOLD_OF_STOP) await sleep(clock, GOSSIP_FIRST_MS);
    await Promise.all(told.slice(0, TOLD_OF_STOP).map((peer) => this.compare(peer, limit)));
  }

  /** What the members say of a peer; undefined: nothing was heard of it. */
  get(peer: string): { liveness: Liveness; reason: string; announcement: Announcement | undefined } | undefined {
    const known = this.detector.get(peer);
    return known && { liveness: known.liveness, reason: known.reason, announcement: this.standings.get(peer) };
  }

  /** A sign of life of a version that announces nothing. */
  heard(word: Pick<Word, 'peer' | 'boot' | 'sequence'> & { silenceMs: number }): void {
    if (this.standings.get(word.peer)?.boot === word.boot) return;
    this.carryOut(this.detector.announced({ ...word, refutation: 0 }));
  }

  onChange(listener: (peer: string) => void): Cancel {
    return this.listeners.add(listener);
  }

  /** To be served with the calls of `/galaxy/members/1`. */
  call(): AnsweredCall {
    return answer(standingsCall, async ({ announcement, accusations, groups }, { peer }) => {
      this.learn(announcement, true);
      for (const one of accusations) this.carryOut(this.detector.accused(peer, one));
      const { announcements, hasMore } = this.standings.beyond(groups);
      return { announcements: [this.own(), ...announcements], accusations: this.detector.accusations(), hasMore };
    });
  }

  private forget(peer: string): void {
    this.detector.forget(peer);
    this.standings.forget(peer);
  }

  private judge(from: string, bytes: Uint8Array): GossipVerdict {
    const { members, clock, host } = this.deps;
    const now = clock.now();
    if (!members.admits(from, now)) return 'ignore';
    try {
      const change = decodeChange(bytes);
      if ('accusation' in change) {
        const { accusation } = change;
        if (accusation.peer !== host.peerId && members.get(accusation.peer) === undefined) return 'ignore';
        return this.detector.isAccusationNews(from, accusation) ? 'accept' : 'ignore';
      }
      if (this.standings.has(change.announcement)) return 'ignore';
      const announcement = openAnnouncement(change.announcement, this.options.network);
      if (announcement.peer === host.peerId || members.get(announcement.peer) === undefined) return 'ignore';
      return this.detector.isNews(announcement) ? 'accept' : 'ignore';
    } catch {
      return 'reject';
    }
  }

  private take(from: string, bytes: Uint8Array): void {
    if (from === this.deps.host.peerId) return;
    const change = decodeChange(bytes);
    if ('accusation' in change) this.carryOut(this.detector.accused(from, change.accusation));
    else this.learn(change.announcement, false);
  }

  /** `isToTell`: it came by a call, and others may not have it. */
  private learn(token: string, isToTell: boolean): void {
    if (this.standings.has(token)) return;
    const announcement = openAnnouncement(token, this.options.network);
    const { members, host } = this.deps;
    if (announcement.peer === host.peerId || members.get(announcement.peer) === undefined) return;
    if (!this.detector.isNews(announcement)) return;
    this.standings.keep(announcement, token);
    this.carryOut(this.detector.announced(announcement));
    this.tell(announcement.peer);
    if (isToTell) this.publishLater(encodeChange({ announcement: token }));
  }

  private carryOut(effects: readonly Effect[]): void {
    for (const effect of effects) {
      if (effect.do === 'probe') this.background.run('probe', () => this.probe(effect.peer));
      else if (effect.do === 'compare') this.background.run('compare', (signal) => this.compare(effect.peer, signal));
      else if (effect.do === 'accuse') this.publishLater(encodeChange({ accusation: effect.accusation }));
      else if (effect.do === 'refute') this.refute(effect.above);
      else if (effect.do === 'warn') this.refute(this.refutation);
      else {
        const { peer, from, to, reason } = effect;
        const name = this.deps.members.get(peer)?.credential.name;
        if (from !== undefined) this.deps.log.info({ peer, name, from, to, reason }, 'members say that a peer changed');
        this.tell(peer);
      }
    }
  }

  private async probe(peer: string): Promise<void> {
    const { host, clock } = this.deps;
    try {
      await within(clock, PING_WAIT_MS, this.background.signal, async (limit) => {
        const stream = await host.openStream(peer, PING, limit);
        const onLate = () => stream.abort(new Error('no answer'));
        limit.addEventListener('abort', onLate, { once: true });
        try {
          await stream.write(this.deps.random.bytes(PING_BYTES));
          // What comes back is the peer's business; that something does is an answer.
          for await (const _ of stream.source()) break;
        } finally {
          limit.removeEventListener('abort', onLate);
          stream.abort(new Error('answered'));
        }
        limit.throwIfAborted();
      });
      this.carryOut(this.detector.answered(peer));
    } catch {
      // No answer: the detector notices by itself.
    }
  }

  private async compare(peer: string, signal: AbortSignal): Promise<void> {
    const { host, clock, log } = this.deps;
    try {
      for (let answers = 0; answers < ANSWERS_MAX; answers++) {
        const request = {
          announcement: this.own(),
          accusations: this.detector.accusations().filter((one) => one.peer === peer),
          groups: this.standings.groups(),
        };
        const { announcements, accusations, hasMore } = await call(host, peer, standingsCall, request, signal, clock);
        for (const token of announcements) this.learn(token, false);
        for (const one of accusations) this.carryOut(this.detector.accused(peer, one));
        // Where this node knows more than the other, the same question would get the same answer.
        if (!hasMore || this.standings.groups().join() === request.groups.join()) return;
      }
    } catch (error) {
      // An older version does not know the call: its heartbeats say that it is there.
      if (!isDomainError(error, 'wire/unknown-method')) {
        log.debug({ peer, reason: describeError(error) }, 'what members say could not be compared');
      }
    }
  }

  /** Several accuse at once: one refutation is enough for all. */
  private refute(above: number): void {
    if (above < this.refutation) return;
    this.refutation = above + 1;
    this.publishLater(this.announcement());
  }

  private sayChanges(): void {
    const { said } = this;
    const now = this.deps.saying();
    if (said !== undefined) {
      const { freeBytes: toldBytes, ...before } = said.saying;
      const { freeBytes, ...after } = now;
      const isSame = JSON.stringify(before) === JSON.stringify(after);
      const isOther = isOtherSpace(toldBytes, freeBytes) && this.deps.clock.monotonic() - said.at >= SPACE_EVERY_MS;
      if (isSame && !isOther) return;
    }
    this.publishLater(this.announcement());
  }

  /** The last announcement: what this node would say now is said each second if it is another. */
  private own(): string {
    if (this.said === undefined) this.announcement();
    return (this.said as { token: string }).token;
  }

  private announcement(): Uint8Array {
    this.sequence += 1;
    const saying = this.deps.saying();
    const { sequence, refutation, isLeaving: leaves } = this;
    const content = { network: this.options.network, ...saying, refutation, sequence, ...(leaves ? { leaves } : {}) };
    const token = issueAnnouncement(this.deps.signer, content);
    // Others count this node in their digests: without it no two members would ever agree.
    this.standings.keep({ peer: this.deps.host.peerId, ...content }, token);
    this.said = { saying, token, at: this.deps.clock.monotonic() };
    return encodeChange({ announcement: token });
  }

  private publishLater(bytes: Uint8Array): void {
    this.background.run('gossip', async () => {
      try {
        await this.publish(bytes);
      } catch (error) {
        // Who missed it learns it when members compare.
        this.deps.log.debug({ reason: describeError(error) }, 'a change was not gossiped');
      }
    });
  }

  private publish(bytes: Uint8Array): Promise<void> {
    return this.deps.host.publish(changesTopic(this.options.network), bytes);
  }

  private tell(peer: string): void {
    this.listeners.tell(peer);
  }
}
