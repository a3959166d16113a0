/**
 * Shares the node's link among its transfers, in the order of copy-order.ts. The most urgent transfer leads, and less
 * urgent ones pause, whichever holder they go to. A brief or stalled transfer does not lead. So that nothing starves,
 * small files may pass the leader, and the queue that has waited longest gets a turn.
 */
import { SMALL_BLOB_BYTES_MAX } from '../../../protocol/blobs/blob-index.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { WakeupSignal } from '../../../protocol/runtime/waiting/wakeup.js';
import { type CopyClass, compareCopies, isFirstCopy, isRepairCopy } from './copy-order.js';
import type { TransferRateLimiter } from './holders.js';

/** A small transfer that ends within this time waits for round trips, and leaves the link mostly free. */
const BRIEF_MS = 1000;
const BRIEF_BYTES_MAX = 4 * 2 ** 20;
/** A transfer counts as stalled this long after its bytes would have crossed even a slow link. */
const STALL_MS = 3000;
const SLOW_BYTES_PER_MS = 100;
const BUFFERED_MS_MAX = 30_000;
/** A turn lasts this long, and at least for a whole chunk, which the holder keeps. */
const TURN = { ms: 2500, bytes: 1.25 * 2 ** 20 };
/** The leaders get this much between two turns, unless that takes longer than `msMax`. */
const TURN_INTERVAL = { ms: 20_000, bytes: 10 * 2 ** 20, msMax: 120_000 };
/** A turn at this multiple of the leader's speed shows that the link is not what slows the leader, and goes on. */
const RENEWING_SPEED_FACTOR = 2;
/** A departing node tries another holder if its leader needs longer than this, because a stop would not wait. */
const HOPELESS_MS = 70_000;
/** The share of the leaders' bytes that smaller files may use to pass them. */
const PASSING_SHARE = 1 / 8;
const PASSING_BYTES_MAX = 64 * 2 ** 20;

/** A queue or a transfer that wants the link. */
export interface LinkClaim extends CopyClass {
  peer: string;
  waitingSince?: number | undefined;
}

/** The bytes that were sent since a monotonic time. */
interface Progress {
  since: number;
  sentBytes: number;
}

export interface LinkTransfer extends LinkClaim, Progress {
  readonly bytes: number;
  readonly isPassing: boolean;
  readonly leadsFrom: number;
  /** The time by which the bytes written so far should have arrived. */
  arrivesBy: number;
  /** Whether it waits for this node, in which case the holder is not to blame. */
  isPaced: boolean;
  readonly resumed: WakeupSignal;
}

type Turn = LinkClaim & Progress;

export class LinkArbiter {
  private readonly transfers = new Set<LinkTransfer>();
  private readonly turns = new Set<Turn>();
  /** The holders that a departing node has tried, and found no faster than its leader's. */
  private readonly triedPeers = new Set<string>();
  private leader: LinkTransfer | undefined;
  /** What the leaders have sent since the last turn, or since uploads took the lead. */
  private led: Progress = { since: 0, sentBytes: 0 };
  private lastTurnAt = 0;
  private pressedAt = Number.NEGATIVE_INFINITY;
  private passingBytes = 0;

  constructor(
    private readonly deps: {
      clock: Clock;
      /** Whether the node is stopping or draining. Nothing may then delay a first copy. */
      isDeparting: () => boolean;
    },
  ) {}

  get isLedByFirstCopy(): boolean {
    return this.leader !== undefined && isFirstCopy(this.leader.rank);
  }

  /** Returns how many bytes a new transfer may have: any number, none, or those with which it may pass the leader. */
  allowBytes(claim: LinkClaim): number {
    if (this.maySend(claim)) return Number.POSITIVE_INFINITY;
    claim.waitingSince ??= this.deps.clock.monotonic();
    return !this.isStrict && claim.sizeClass < (this.leader?.sizeClass ?? 0) ? this.passingBytes : 0;
  }

  begin(claim: LinkClaim, bytes: number): LinkTransfer {
    const { clock } = this.deps;
    const { peer, rank, sizeClass } = claim;
    const now = clock.monotonic();
    const isPassing = !this.maySend(claim);
    const isBrief = bytes <= (this.isPressing(claim) ? SMALL_BLOB_BYTES_MAX : BRIEF_BYTES_MAX);
    if (isPassing) this.passingBytes -= bytes;
    const transfer: LinkTransfer = {
      peer,
      rank,
      sizeClass,
      bytes,
      isPassing,
      since: now,
      sentBytes: 0,
      leadsFrom: isBrief ? now + BRIEF_MS : now,
      arrivesBy: now,
      isPaced: false,
      resumed: new WakeupSignal(clock),
    };
    claim.waitingSince = undefined;
    this.transfers.add(transfer);
    this.chooseLeader();
    return transfer;
  }

  /** Paused transfers stay paused until `resume`, so that the leader's next push can start before they do. */
  end(transfer: LinkTransfer): void {
    this.transfers.delete(transfer);
  }

  /** Returns the transfer's rate limiter, which waits for its place in the order, and then for `limit`. */
  pace(transfer: LinkTransfer, limit: TransferRateLimiter, signal: AbortSignal): TransferRateLimiter {
    return (bytes, _signal, packetBytes = bytes) => {
      const isFree = (transfer.isPassing && !this.isStrict) || this.maySend(transfer);
      const permit = isFree ? limit(bytes, signal) : this.pause(transfer, signal).then(() => limit(bytes, signal));
      // During a turn, packets go in pieces, because a whole one would outlast the turn on a slow link.
      if (permit === undefined && !this.findTurn(transfer)) return void this.noteSent(transfer, packetBytes);
      transfer.isPaced = true;
      return Promise.resolve(permit).finally(() => {
        transfer.isPaced = false;
        this.noteSent(transfer, bytes);
      });
    };
  }

  noteSent(transfer: LinkTransfer, bytes: number): void {
    const now = this.deps.clock.monotonic();
    transfer.arrivesBy = Math.min(Math.max(transfer.arrivesBy, now) + bytes / SLOW_BYTES_PER_MS, now + BUFFERED_MS_MAX);
    transfer.sentBytes += bytes;
    const turn = this.findTurn(transfer);
    if (turn !== undefined) turn.sentBytes += bytes;
    if (transfer !== this.leader) return;
    this.led.sentBytes += bytes;
    this.passingBytes = Math.min(PASSING_BYTES_MAX, this.passingBytes + bytes * PASSING_SHARE);
  }

  isStalled({ isPaced, arrivesBy }: LinkTransfer): boolean {
    return !isPaced && this.deps.clock.monotonic() > arrivesBy + STALL_MS;
  }

  /** Chooses the leader again, and ends and gives turns. `queues` are those that could start a transfer. */
  review(queues: readonly LinkClaim[]): void {
    const now = this.deps.clock.monotonic();
    this.chooseLeader();
    for (const turn of this.turns) this.reviewTurn(turn, now);
    const waitedMs = (queue: LinkClaim) => now - (queue.waitingSince ?? now);
    const [longest] = queues
      .filter((queue) => waitedMs(queue) >= TURN_INTERVAL.ms && (!this.isStrict || this.isWorthTrying(queue, now)))
      .sort((a, b) => waitedMs(b) - waitedMs(a));
    if (longest === undefined) return;
    const hasSentEnough = this.isStrict || this.led.sentBytes >= TURN_INTERVAL.bytes;
    const isEarned = hasSentEnough && now - this.led.since >= TURN_INTERVAL.ms;
    if (!isEarned && Math.min(waitedMs(longest), now - this.lastTurnAt) < TURN_INTERVAL.msMax) return;
    const { peer, rank, sizeClass } = longest;
    this.turns.add({ peer, rank, sizeClass, since: now, sentBytes: 0 });
    this.led = { since: now, sentBytes: 0 };
    this.lastTurnAt = now;
  }

  /** Resumes the paused transfers that may send again. */
  resume(): void {
    for (const transfer of this.transfers) {
      if (transfer.waitingSince === undefined || !this.maySend(transfer)) continue;
      // The pause says nothing about its speed.
      transfer.since += this.deps.clock.monotonic() - transfer.waitingSince;
      transfer.waitingSince = undefined;
      transfer.resumed.wake();
    }
  }

  private get isStrict(): boolean {
    return this.isLedByFirstCopy && this.deps.isDeparting();
  }

  private isPressing({ rank }: LinkClaim): boolean {
    return rank === 'first-upload' || (isFirstCopy(rank) && this.deps.isDeparting());
  }

  private chooseLeader(): void {
    const now = this.deps.clock.monotonic();
    [this.leader] = [...this.transfers]
      .filter((transfer) => transfer.leadsFrom <= now && !this.isStalled(transfer))
      .sort((a, b) => compareCopies(a, b, this.deps.isDeparting()));
    if (this.leader === undefined || !this.isPressing(this.leader)) return;
    // What others have earned behind less urgent leaders is not spent at this one's expense.
    if (now - this.pressedAt > BRIEF_MS) {
      this.passingBytes = 0;
      this.turns.clear();
      this.led = { since: now, sentBytes: 0 };
    }
    this.pressedAt = now;
  }

  private reviewTurn(turn: Turn, now: number): void {
    const isInUse = [...this.transfers].some((transfer) => this.findTurn(transfer) === turn);
    if (now - turn.since < TURN.ms || (isInUse && turn.sentBytes < TURN.bytes)) return;
    const isFaster = this.leader && speedOf(turn, now) > RENEWING_SPEED_FACTOR * speedOf(this.leader, now);
    if (isFaster) Object.assign(turn, { since: now, sentBytes: 0 });
    else this.turns.delete(turn);
    if (!isFaster && isInUse && this.isStrict) this.triedPeers.add(turn.peer);
  }

  /** Whether the leader's holder, rather than a bandwidth limit, is too slow, and the queue may take its files to another. */
  private isWorthTrying({ peer, rank, sizeClass }: LinkClaim, now: number): boolean {
    const { leader } = this;
    if (leader === undefined || leader.isPaced || leader.peer === peer || now - leader.since < TURN.ms) return false;
    if (isRepairCopy(rank) || sizeClass !== leader.sizeClass || this.triedPeers.has(peer)) return false;
    return (leader.bytes - leader.sentBytes) / speedOf(leader, now) > HOPELESS_MS;
  }

  private maySend(claim: LinkClaim): boolean {
    const { leader } = this;
    if (leader === undefined || leader === claim || this.findTurn(claim) !== undefined) return true;
    const order = compareCopies(claim, leader, this.deps.isDeparting());
    // Two large files that share the link would both be unfinished when the time is up.
    if (this.isStrict) return order < 0 || (order === 0 && claim.sizeClass === 0);
    // A response may be waiting for a small first copy, just as for the log.
    return order <= 0 || (leader.rank === 'log' && isFirstCopy(claim.rank) && claim.sizeClass === 0);
  }

  private findTurn({ peer, rank, sizeClass }: LinkClaim): Turn | undefined {
    return [...this.turns].find((turn) => turn.peer === peer && turn.rank === rank && turn.sizeClass === sizeClass);
  }

  private async pause(transfer: LinkTransfer, signal: AbortSignal): Promise<void> {
    transfer.waitingSince = this.deps.clock.monotonic();
    await transfer.resumed.wait(signal);
    signal.throwIfAborted();
  }
}

/** Returns bytes per millisecond. */
function speedOf({ since, sentBytes }: Progress, now: number): number {
  return sentBytes / Math.max(1, now - since);
}
