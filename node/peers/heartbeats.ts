/** Fetches the members' heartbeats from one connected member after another, and serves them in turn. */
import type { MemberNodeAnnouncement, PeerFailureAccusation } from '../../protocol/membership/announcement.js';
import type { SignedAnnouncement } from '../../protocol/membership/announcement-store.js';
import { applyHeartbeatRenewal } from '../../protocol/membership/heartbeat-renewal.js';
import {
  fetchHeartbeatsCall,
  getHeartbeatIntervalMs,
  getHeartbeatRoundMs,
  HeartbeatTable,
  type MemberHeartbeat,
} from '../../protocol/membership/heartbeats.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { describeError } from '../../protocol/runtime/errors.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import type { Random } from '../../protocol/runtime/random.js';
import { getOwnLagMs } from '../../protocol/runtime/waiting/loop-lag.js';
import type { NodeMembershipList } from '../../protocol/trust/members.js';
import { callPeer, defineRpcHandler, type RpcHandler } from '../../protocol/wire/rpc.js';

/** A node with more lag fetches no heartbeats, which leaves its time to probes and users. */
const FETCHING_LAG_MS_MAX = 4000;

export interface HeartbeatExchangeDeps {
  host: Pick<P2pHost, 'peerId' | 'clock' | 'openStream'>;
  members: Pick<NodeMembershipList, 'get' | 'list' | 'size'>;
  clock: Clock;
  random: Random;
  log: Logger;
  /** Returns the connected members that can be asked for heartbeats. */
  listSources(): string[];
  /** Returns the last change that a member announced. */
  getLatestChange(peer: string): MemberNodeAnnouncement | undefined;
  /** @throws The errors of `verifyMemberAnnouncement` */
  verify(token: string): MemberNodeAnnouncement;
  /** Applies any change of status in a heartbeat, with the accusations that the peer `from` knows against its signer. */
  learn(signed: SignedAnnouncement, from: string, accusations: PeerFailureAccusation[]): void;
  listAccusations(): PeerFailureAccusation[];
}

export class HeartbeatExchange {
  private readonly table = new HeartbeatTable();
  /** The members that have been asked since all were last asked. */
  private readonly asked = new Set<string>();
  private nextRoundAt = Number.NEGATIVE_INFINITY;

  constructor(private readonly deps: HeartbeatExchangeDeps) {}

  get(peer: string): MemberHeartbeat | undefined {
    return this.table.get(peer, this.deps.clock.monotonic());
  }

  /** Records a member's heartbeat, which was signed no earlier than the monotonic time `signedAt`. */
  keep(signed: SignedAnnouncement, signedAt: number): void {
    const member = this.deps.members.get(signed.announcement.peer);
    if (member !== undefined) this.table.keep({ ...signed, nodeNumber: member.credential.nodeNumber, signedAt });
  }

  forget(peer: string): void {
    this.table.forget(peer);
    this.asked.delete(peer);
  }

  /** Starts the next round if it is due, and returns the member to ask in it. */
  takeDueSource(): string | undefined {
    const { clock, members, random } = this.deps;
    const now = clock.monotonic();
    if (now < this.nextRoundAt || getOwnLagMs(clock) >= FETCHING_LAG_MS_MAX) return undefined;
    if (this.listWanted().length === 0) return undefined;
    const sources = this.deps.listSources();
    if (sources.every((peer) => this.asked.has(peer))) this.asked.clear();
    const waiting = sources.filter((peer) => !this.asked.has(peer));
    const source = waiting[Math.floor(random.float() * waiting.length)];
    if (source === undefined) return undefined;
    this.asked.add(source);
    const roundMs = getHeartbeatRoundMs(members.size);
    // The caller polls, so counting from the due time keeps the rate. Rounds that were missed are not made up.
    this.nextRoundAt = (now - this.nextRoundAt < roundMs ? this.nextRoundAt : now) + roundMs;
    return source;
  }

  async fetchFrom(source: string, signal: AbortSignal): Promise<void> {
    const { host, clock, log } = this.deps;
    // Ages count from the request, so that neither a slow response nor a pause of this process hides any time.
    const askedAt = clock.monotonic();
    try {
      const due = this.listWanted();
      const earlierTokens = new Map(due.map(({ wanted: [nodeNumber], token }) => [nodeNumber, token]));
      const request = { wanted: due.map(({ wanted }) => wanted) };
      const { heartbeats, accusations } = await callPeer(host, source, fetchHeartbeatsCall, request, signal);
      for (const [nodeNumber, ageMs, content] of heartbeats) {
        const token =
          typeof content === 'string' ? content : applyHeartbeatRenewal(earlierTokens.get(nodeNumber) ?? '', content);
        const signed = { announcement: this.deps.verify(token), token };
        const { peer } = signed.announcement;
        if (peer === host.peerId) continue;
        this.keep(signed, askedAt - ageMs);
        const against = accusations.filter((accusation) => accusation.peer === peer);
        this.deps.learn(signed, source, against);
      }
    } catch (error) {
      log.debug({ peer: source, reason: describeError(error) }, 'failed to fetch heartbeats from a peer');
    }
  }

  call(): RpcHandler {
    return defineRpcHandler(fetchHeartbeatsCall, async ({ wanted }) => {
      const newer = this.table.listNewer(wanted, this.deps.clock.monotonic());
      const signers = new Set(newer.map(({ peer }) => peer));
      return {
        heartbeats: newer.map(({ sent }) => sent),
        accusations: this.deps.listAccusations().filter(({ peer }) => signers.has(peer)),
      };
    });
  }

  private listWanted() {
    const { host, members, clock } = this.deps;
    const time = { now: clock.monotonic(), intervalMs: getHeartbeatIntervalMs(members.size) };
    return members
      .list()
      .filter(({ peerId }) => peerId !== host.peerId)
      .flatMap((member) => this.table.findWanted(member, this.deps.getLatestChange(member.peerId), time) ?? []);
  }
}
