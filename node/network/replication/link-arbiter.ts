/**
 * Shares the node's link among its transfers, in the order of copy-order.ts. The most urgent transfer leads, and less
 * urgent ones pause between two packets, whichever holder they go to. A brief or stalled transfer does not lead. So
 * that nothing starves, small files may pass the leader, and whatever has waited longest gets a turn.
 */
import { SMALL_BLOB_BYTES_MAX } from '../../../protocol/blobs/blob-index.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { WakeupSignal } from '../../../protocol/runtime/waiting/wakeup.js';
import { type CopyClass, compareCopies, isFirstCopy } from './copy-order.js';
import type { TransferRateLimiter } from './holders.js';

/** A small transfer that ends within this time waits for round trips, and leaves the link mostly free. */
const BRIEF_MS = 1000;
const BRIEF_BYTES_MAX = 4 * 2 ** 20;
/** A transfer counts as stalled this long after its bytes would have crossed even a slow link. */
const STALL_MS = 3000;
const SLOW_BYTES_PER_MS = 100;
const BUFFERED_MS_MAX = 30_000;
/** A paused transfer sends one piece after this time, so that neither side closes its stream as idle. */
const KEEP_ALIVE_MS = 20_000;
const TURN_INTERVAL_MS = 20_000;
const TURN_MS = 2500;
/** The share of the leaders' bytes that smaller files may use to pass them. */
const PASSING_SHARE = 1 / 8;
const PASSING_BYTES_MAX = 64 * 2 ** 20;

/** A queue or a transfer that wants the link. */
export interface LinkClaim extends CopyClass {
  peer: string;
  waitingSince?: number | undefined;
}

export interface LinkTransfer extends LinkClaim {
  readonly isPassing: boolean;
  readonly leadsFrom: number;
  /** The time by which the bytes written so far should have arrived. */
  arrivesBy: number;
  /** Whether it waits for this node, in which case the holder is not to blame. */
  isPaced: boolean;
  readonly resumed: WakeupSignal;
}

export class LinkArbiter {
  private readonly transfers = new Set<LinkTransfer>();
  private leader: LinkTransfer | undefined;
  private turn: (LinkClaim & { until: number }) | undefined;
  private nextTurnAt = 0;
  private passingBytes = 0;

  constructor(
    private readonly deps: {
      clock: Clock;
      /** Whether the node is stopping or draining. Nothing may then delay a first copy. */
      isDeparting: () => boolean;
    },
  ) {}

  /** Returns how many bytes a new transfer may have: any number, none, or those with which it may pass the leader. */
  allowBytes(claim: LinkClaim): number {
    if (this.maySend(claim)) return Number.POSITIVE_INFINITY;
    claim.waitingSince ??= this.deps.clock.monotonic();
    return !this.isStrict && claim.sizeClass < (this.leader?.sizeClass ?? 0) ? this.passingBytes : 0;
  }

  begin(claim: LinkClaim, bytes: number): LinkTransfer {
    const { clock, isDeparting } = this.deps;
    const { peer, rank, sizeClass } = claim;
    const now = clock.monotonic();
    const isPassing = !this.maySend(claim);
    const isPressing = rank === 'first-upload' || (isDeparting() && isFirstCopy(rank));
    const isBrief = bytes <= (isPressing ? SMALL_BLOB_BYTES_MAX : BRIEF_BYTES_MAX);
    if (isPassing) this.passingBytes -= bytes;
    else if (isPressing && !isBrief) {
      // What others have earned behind an earlier leader is not spent at this one's expense.
      this.passingBytes = 0;
      if (this.leader?.rank !== rank) this.turn = undefined;
    }
    const transfer: LinkTransfer = {
      peer,
      rank,
      sizeClass,
      isPassing,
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
  pace(transfer: LinkTransfer, limit: TransferRateLimiter): TransferRateLimiter {
    return (bytes, signal, packetBytes = bytes) => {
      const isFree = (transfer.isPassing && !this.isStrict) || this.maySend(transfer);
      const permit = isFree ? limit(bytes, signal) : this.pause(transfer, signal).then(() => limit(bytes, signal));
      // During a turn, packets go in pieces, because a whole one would outlast the turn on a slow link.
      if (permit === undefined && !this.hasTurn(transfer)) return void this.noteSent(transfer, packetBytes);
      transfer.isPaced = true;
      return Promise.resolve(permit).finally(() => {
        transfer.isPaced = false;
        this.noteSent(transfer, bytes);
      });
    };
  }

  isStalled({ isPaced, arrivesBy }: LinkTransfer): boolean {
    return !isPaced && this.deps.clock.monotonic() > arrivesBy + STALL_MS;
  }

  /** Chooses the leader again, and gives a turn if one is due. `queues` are those that could start a transfer. */
  review(queues: readonly LinkClaim[]): void {
    const now = this.deps.clock.monotonic();
    this.chooseLeader();
    if (this.turn !== undefined && this.turn.until <= now) this.turn = undefined;
    if (now < this.nextTurnAt) return;
    const sinceOf = (claim: LinkClaim) => claim.waitingSince ?? now;
    const [longest] = [...this.transfers, ...queues]
      .filter((claim) => now - sinceOf(claim) >= TURN_INTERVAL_MS)
      .sort((a, b) => sinceOf(a) - sinceOf(b));
    if (longest === undefined) return;
    this.turn = { peer: longest.peer, rank: longest.rank, sizeClass: longest.sizeClass, until: now + TURN_MS };
    this.nextTurnAt = now + TURN_INTERVAL_MS;
  }

  /** Resumes the paused transfers that may send again. */
  resume(): void {
    for (const transfer of this.transfers) {
      if (transfer.waitingSince === undefined || !this.maySend(transfer)) continue;
      transfer.waitingSince = undefined;
      transfer.resumed.wake();
    }
  }

  private get isStrict(): boolean {
    return this.leader !== undefined && isFirstCopy(this.leader.rank) && this.deps.isDeparting();
  }

  private noteSent(transfer: LinkTransfer, bytes: number): void {
    const now = this.deps.clock.monotonic();
    transfer.arrivesBy = Math.min(Math.max(transfer.arrivesBy, now) + bytes / SLOW_BYTES_PER_MS, now + BUFFERED_MS_MAX);
    if (transfer !== this.leader) return;
    this.passingBytes = Math.min(PASSING_BYTES_MAX, this.passingBytes + bytes * PASSING_SHARE);
  }

  private chooseLeader(): void {
    const now = this.deps.clock.monotonic();
    [this.leader] = [...this.transfers]
      .filter((transfer) => transfer.leadsFrom <= now && !this.isStalled(transfer))
      .sort((a, b) => compareCopies(a, b, this.deps.isDeparting()));
  }

  private maySend(claim: LinkClaim): boolean {
    const { leader } = this;
    if (leader === undefined || leader === claim) return true;
    const order = compareCopies(claim, leader, this.deps.isDeparting());
    // Two large files that share the link would both be unfinished when the time is up.
    if (this.isStrict) return order < 0 || (order === 0 && claim.sizeClass === 0);
    // A response may be waiting for a small first copy, just as for the log.
    if (order <= 0 || (leader.rank === 'log' && isFirstCopy(claim.rank) && claim.sizeClass === 0)) return true;
    return this.hasTurn(claim);
  }

  private hasTurn({ peer, rank, sizeClass }: LinkClaim): boolean {
    const { turn } = this;
    return turn?.peer === peer && turn.rank === rank && turn.sizeClass === sizeClass;
  }

  private async pause(transfer: LinkTransfer, signal = new AbortController().signal): Promise<void> {
    transfer.waitingSince ??= this.deps.clock.monotonic();
    await transfer.resumed.wait(signal, KEEP_ALIVE_MS);
    signal.throwIfAborted();
  }
}
