/**
 * Blobs that this node became answerable for without having had them in its hands: an account taken over. First holders
 * are asked what they have, because the former home has placed its copies; only what then lacks copies is brought here to
 * be placed anew. Asking costs one question for thousands of blobs, bringing costs the bytes.
 */
import type { BlobId } from '../../../protocol/blobs/blob.js';
import { isBatched } from '../../../protocol/blobs/fetch-many.js';
import { type Clock, nextTurn } from '../../../protocol/runtime/clock.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import type { Background } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { Random } from '../../../protocol/runtime/random.js';
import { backoffMs } from '../../../protocol/runtime/waiting/backoff.js';
import { within } from '../../../protocol/runtime/waiting/deadline.js';
import { Limit } from '../../../protocol/runtime/waiting/limit.js';
import type { Allowance } from './allowance.js';
import { type BlobLane, canReach, type Holder, type Holders, reachableHolders } from './holders.js';
import type { Ledger } from './ledger.js';
import { likelyHolders } from './placement.js';

const ASKED_AT_ONCE = 4096;
const ASK_MS = 20_000;
/** Up to so many holders are all asked about every blob; and no more are asked at a time. */
const HOLDERS_ASKED_MAX = 32;
/** Among more, the repository and so many nodes: those with whom the blob would be placed. */
const LIKELY_MAX = 16;
/** Each holder costs a hash for each blob. After so many, everything else has its turn. */
const HASHES_PER_TURN = 5000;
const FETCHES_AT_ONCE = 4;
/** Small blobs share streams, so each takes only this part of a place. */
const SMALL_SHARE = 1 / 32;
const WAITING_MAX = 20_000;

export interface BlobFinderDeps {
  blobs: { has(blob: BlobId): boolean };
  ledger: Pick<Ledger, 'confirmBlobs'>;
  lane: Pick<BlobLane, 'have' | 'fetch'>;
  holders: Holders;
  clock: Clock;
  random: Random;
  logger: Logger;
  background: Background;
  allowance: Pick<Allowance, 'fetchInMs' | 'chargeFetch'>;
  /** Still lacks copies, and this node is answerable for it. */
  isWanted: (blob: BlobId) => boolean | Promise<boolean>;
  /** Asked for, or brought: to be looked at again. */
  onFound: (blobs: readonly BlobId[]) => void;
}

export class BlobFinder {
  private readonly toAsk = new Set<BlobId>();
  private asking = false;
  /** Asked for since the holders last changed, and not here. */
  private readonly asked = new Set<BlobId>();
  private readonly toBring = new Map<BlobId, number | undefined>();
  /** These wait for the cap of repairs, with their sizes, and take no place from others meanwhile. */
  private readonly toRepair = new Map<BlobId, number>();
  private readonly fetching = new Set<BlobId>();
  private placesTaken = 0;
  /** Could not be fetched; tried again by and by. */
  private readonly resting = new Map<BlobId, { failures: number; until: number; repairBytes: number | undefined }>();
  private restsUntil = Number.POSITIVE_INFINITY;

  constructor(
    private readonly deps: BlobFinderDeps,
    private readonly options: { fetchDeadlineMs: number },
  ) {}

  /** Whether what holders have of it is just being found out. */
  isAsking(blob: BlobId): boolean {
    return this.toAsk.has(blob);
  }

  get waiting(): number {
    return this.toAsk.size + this.toBring.size + this.toRepair.size;
  }

  /** So many wait that no more should be looked for. */
  get isFull(): boolean {
    return this.waiting >= WAITING_MAX;
  }

  ask(blobs: Iterable<BlobId>): void {
    for (const blob of blobs) this.toAsk.add(blob);
  }

  /** Not here: holders are asked first, then it is brought. `repairBytes` is its size, if the cap of repairs holds for it. */
  find(blob: BlobId, repairBytes?: number, size?: number): void {
    const rest = this.resting.get(blob);
    if (rest !== undefined) rest.repairBytes = repairBytes;
    if (this.fetching.has(blob) || rest !== undefined) return;
    if (this.asked.has(blob)) this.queue(blob, repairBytes, size);
    else this.toAsk.add(blob);
  }

  /** Other holders are there now. */
  forgetAsked(): void {
    this.asked.clear();
    this.toBring.clear();
    this.toRepair.clear();
    this.resting.clear();
    this.restsUntil = Number.POSITIVE_INFINITY;
  }

  /** Begins what can be begun. Milliseconds until there is something to begin by itself; undefined: nothing waits. */
  step(): number | undefined {
    if (this.toAsk.size > 0 && !this.asking) {
      this.asking = true;
      this.deps.background.run('ask holders for blobs', (signal) => this.askAll(signal));
    }
    this.wakeRested();
    for (const [blob, size] of this.toBring) {
      if (this.placesTaken >= FETCHES_AT_ONCE) break;
      this.toBring.delete(blob);
      if (this.deps.blobs.has(blob)) this.deps.onFound([blob]);
      else this.bring(blob, size);
    }
    const waitMs = Math.min(this.bringRepairs(), this.restsUntil - this.deps.clock.monotonic());
    return Number.isFinite(waitMs) ? Math.max(0, waitMs) : undefined;
  }

  private queue(blob: BlobId, repairBytes: number | undefined, size?: number): void {
    if (repairBytes === undefined) {
      this.toRepair.delete(blob);
      this.toBring.set(blob, size);
    } else {
      this.toBring.delete(blob);
      this.toRepair.set(blob, repairBytes);
    }
  }

  /** Milliseconds until the cap lets the next one come. */
  private bringRepairs(): number {
    for (const [blob, bytes] of this.toRepair) {
      if (this.placesTaken >= FETCHES_AT_ONCE) break;
      const waitMs = this.deps.allowance.fetchInMs();
      if (waitMs > 0) return waitMs;
      this.toRepair.delete(blob);
      if (this.deps.blobs.has(blob)) this.deps.onFound([blob]);
      else this.bring(blob, bytes, bytes);
    }
    return Number.POSITIVE_INFINITY;
  }

  private async askAll(signal: AbortSignal): Promise<void> {
    try {
      while (this.toAsk.size > 0 && !signal.aborted) {
        const blobs = firstOf(this.toAsk, ASKED_AT_ONCE);
        const places = new Limit(HOLDERS_ASKED_MAX);
        const questions = await this.questions(blobs, signal);
        await Promise.all([...questions].map(([peer, some]) => places.run(() => this.askOne(peer, some, signal))));
        for (const blob of blobs) {
          this.toAsk.delete(blob);
          if (!this.deps.blobs.has(blob)) this.asked.add(blob);
        }
        this.deps.onFound(blobs);
      }
    } finally {
      this.asking = false;
    }
  }

  /** Which holder is asked about which of them. */
  private async questions(blobs: readonly BlobId[], signal: AbortSignal): Promise<Map<string, readonly BlobId[]>> {
    const holders = reachableHolders(this.deps.holders);
    if (holders.length <= HOLDERS_ASKED_MAX) return new Map(holders.map(({ peer }) => [peer, blobs]));
    const questions = new Map<string, BlobId[]>();
    const blobsPerTurn = Math.ceil(HASHES_PER_TURN / holders.length);
    for (const [index, blob] of blobs.entries()) {
      if (signal.aborted) break;
      for (const { peer } of toBeAsked(blob, holders)) {
        const some = questions.get(peer) ?? [];
        some.push(blob);
        questions.set(peer, some);
      }
      if ((index + 1) % blobsPerTurn === 0) await nextTurn();
    }
    return questions;
  }

  private async askOne(peer: string, blobs: readonly BlobId[], signal: AbortSignal): Promise<void> {
    if (signal.aborted) return;
    const { clock, lane, ledger } = this.deps;
    try {
      const { storeId, held } = await within(clock, ASK_MS, signal, (limit) => lane.have(peer, blobs, limit));
      await ledger.confirmBlobs(peer, storeId, held);
    } catch (error) {
      if (!signal.aborted) {
        this.deps.logger.info({ peer, reason: describeError(error) }, 'a holder could not be asked what it has');
      }
    }
  }

  private bring(blob: BlobId, size: number | undefined, repairBytes?: number): void {
    // The ledger records an unknown size as 0.
    const share = isBatched(size || undefined) ? SMALL_SHARE : 1;
    this.placesTaken += share;
    this.fetching.add(blob);
    const refund = repairBytes === undefined ? undefined : this.deps.allowance.chargeFetch(repairBytes);
    this.deps.background.run(`fetch ${blob}`, async (signal) => {
      const { clock, lane, holders, logger } = this.deps;
      const spared = sparedPeers(holders);
      try {
        if (await this.deps.isWanted(blob)) {
          await within(clock, this.options.fetchDeadlineMs, signal, (limit) =>
            lane.fetch(blob, limit, undefined, spared),
          );
        } else refund?.();
        this.asked.delete(blob);
        this.resting.delete(blob);
      } catch (error) {
        if (signal.aborted) return;
        refund?.();
        const failures = (this.resting.get(blob)?.failures ?? 0) + 1;
        const until = this.deps.clock.monotonic() + backoffMs(failures, this.deps.random.float());
        this.resting.set(blob, { failures, until, repairBytes });
        this.restsUntil = Math.min(this.restsUntil, until);
        logger[spared.size > 0 ? 'debug' : 'warn'](
          { blob, reason: describeError(error), failures },
          'a blob could not be fetched',
        );
      } finally {
        this.fetching.delete(blob);
        this.placesTaken -= share;
        this.deps.onFound([blob]);
      }
    });
  }

  private wakeRested(): void {
    const now = this.deps.clock.monotonic();
    if (this.restsUntil > now) return;
    this.restsUntil = Number.POSITIVE_INFINITY;
    for (const [blob, { until, repairBytes }] of this.resting) {
      if (until > now) this.restsUntil = Math.min(this.restsUntil, until);
      else if (!this.fetching.has(blob)) this.queue(blob, repairBytes);
    }
  }
}

/** A node that drains sends its copies itself, within its caps and hours. A background fetch from it would get around those. */
export function sparedPeers(holders: Holders): Set<string> {
  const leavers = holders.list().filter((holder) => !holder.serving && canReach(holder));
  return new Set(leavers.map(({ peer }) => peer));
}

/** Whether a holder says now that it has the blob. One that does not answer has not said so. */
export async function isHeldElsewhere(
  { lane, holders, clock }: Pick<BlobFinderDeps, 'lane' | 'holders' | 'clock'>,
  blob: BlobId,
  signal: AbortSignal,
): Promise<boolean> {
  for (const { peer } of toBeAsked(blob, reachableHolders(holders))) {
    const answer = await within(clock, ASK_MS, signal, (limit) => lane.have(peer, [blob], limit)).catch(
      () => undefined,
    );
    signal.throwIfAborted();
    if (answer?.held.includes(blob)) return true;
  }
  return false;
}

function toBeAsked(blob: BlobId, holders: readonly Holder[]): readonly Holder[] {
  if (holders.length <= HOLDERS_ASKED_MAX) return holders;
  return [...holders.filter(({ kind }) => kind === 'repository'), ...likelyHolders(blob, holders, LIKELY_MAX)];
}

function firstOf<T>(all: Iterable<T>, count: number): T[] {
  const first: T[] = [];
  for (const one of all) {
    if (first.length >= count) break;
    first.push(one);
  }
  return first;
}
