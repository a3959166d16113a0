/**
 * Reads every blob again from time to time, because disks lose bits silently: what does not match its name is moved aside,
 * no longer served, and fetched again from others. On nodes as in the repository.
 *
 * The last good copy is never condemned. Wrong bytes are believed at the second reading. A file that cannot be read may be
 * whole, so it stays and is tried again; it makes way only when another holder has it. What was moved aside and cannot be
 * fetched is read once more, and put back if it is whole.
 *
 * A round goes through all blobs in order of id and takes most of the time that it may, so that nobody notices it; where
 * it stands is noted, for the next start. It rests while the machine has more to do, unless it would come too late.
 */

import { z } from 'zod';
import { type Clock, sleep } from '../runtime/clock.js';
import { describeError, isDomainError } from '../runtime/errors.js';
import { Background, type Part } from '../runtime/lifecycle.js';
import type { Logger } from '../runtime/logging/logger.js';
import { readJson, type Store } from '../runtime/store/store.js';
import { Wakeup } from '../runtime/waiting/wakeup.js';
import type { BlobId, BlobStore, KeptBlob } from './blob.js';
import { errnoOf } from './disk.js';
import { matchesId } from './integrity.js';

export interface ScrubStatus {
  /** Not served until they were fetched again. */
  damaged: { objects: number; bytes: number };
  /** Files that could not be read. They stay in place and are tried again. */
  unreadable: number;
  /** Fetched again since the start. */
  healed: number;
  /** How long ago the last round over every file ended; null: none has. */
  checkedAgoMs: number | null;
}

export interface ScrubDeps {
  blobs: Pick<BlobStore, 'list' | 'read' | 'has' | 'quarantine' | 'reinstate' | 'damaged' | 'usage'>;
  store: Pick<Store, 'get' | 'commit'>;
  /** Brings a blob from whoever has it. */
  heal: (blob: BlobId, signal: AbortSignal) => Promise<unknown>;
  /** Whether another holder says now that it has the blob. */
  isElsewhere?: (blob: BlobId, signal: AbortSignal) => Promise<boolean>;
  /** The machine has more to do now. */
  isBusy: () => boolean;
  clock: Clock;
  log: Logger;
}

const NAMESPACE = 'scrub';
const AT_ONCE = 100;
/** What opening a file costs, as bytes: many small ones are spread as well. */
const FILE_BYTES = 64 * 1024;
/** A late round is no reason to take the whole disk. */
const BYTES_PER_SECOND_MAX = 32 * 2 ** 20;
/** A round aims at this share of its time. */
const AIM = 0.8;
const BUSY_MS = 10_000;
const SAVED_MS = 60_000;
const RETRY_MS = 60_000;
const HEAL_MS = 10 * 60_000;
/** With so many unreadable files the whole disk is at fault, and the round waits. */
const UNREADABLE_MAX = 1000;
const IDLE_MS = 3_600_000;

const stored = z.object({
  /** When the round began, how much of it is done, and its last blob. */
  begunAt: z.number(),
  done: z.number(),
  after: z.string().optional(),
  checkedAt: z.number().nullable(),
  unreadable: z.array(z.string()).optional(),
});
type Round = z.output<typeof stored>;

export interface Progress {
  now: number;
  begunAt: number;
  withinMs: number;
  /** Bytes, a file's cost included. */
  done: number;
  total: number;
  isBusy: boolean;
}

/** How long to rest before the next bytes are read. Pure. */
export function restMs({ now, begunAt, withinMs, done, total, isBusy }: Progress): number {
  const share = Math.min(1, done / Math.max(1, total));
  const aheadMs = begunAt + withinMs * AIM * share - now;
  const isLate = begunAt + withinMs * share < now;
  return Math.max(0, aheadMs, isBusy && !isLate ? BUSY_MS : 0);
}

export class Scrub implements Part {
  private readonly background: Background;
  private readonly wakeup: Wakeup;
  private round: Round;
  private savedAt = 0;
  private healed = 0;
  private unreadable = new Set<BlobId>();
  /** Damaged files that were read once more and are wrong indeed. */
  private readonly beyondDoubt = new Set<BlobId>();

  constructor(
    private readonly deps: ScrubDeps,
    private readonly options: { withinMs: number },
  ) {
    this.background = new Background({ log: deps.log });
    this.wakeup = new Wakeup(deps.clock);
    this.round = { begunAt: deps.clock.now(), done: 0, checkedAt: null };
  }

  async start(): Promise<void> {
    const known = stored.safeParse(readJson(await this.deps.store.get(NAMESPACE, 'round')));
    if (known.success) this.round = known.data;
    this.unreadable = new Set(this.round.unreadable);
    this.background.run('read files again', (signal) => this.again(signal, (limit) => this.readSome(limit)));
    this.background.run('fetch damaged files', (signal) => this.again(signal, (limit) => this.healAll(limit)));
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  status(): ScrubStatus {
    const damaged = this.deps.blobs.damaged();
    const { checkedAt } = this.round;
    return {
      damaged: { objects: damaged.length, bytes: damaged.reduce((sum, { size }) => sum + size, 0) },
      unreadable: this.unreadable.size,
      healed: this.healed,
      checkedAgoMs: checkedAt === null ? null : Math.max(0, this.deps.clock.now() - checkedAt),
    };
  }

  private async again(signal: AbortSignal, work: (signal: AbortSignal) => Promise<void>): Promise<void> {
    while (!signal.aborted) {
      try {
        await work(signal);
      } catch (error) {
        if (signal.aborted) return;
        this.deps.log.warn({ reason: describeError(error) }, 'files could not be checked; tried again');
        await sleep(this.deps.clock, RETRY_MS, signal).catch(() => {});
      }
    }
  }

  private async readSome(signal: AbortSignal): Promise<void> {
    const { blobs, clock } = this.deps;
    const some: KeptBlob[] = [];
    for await (const blob of blobs.list(this.round.after)) if (some.push(blob) >= AT_ONCE) break;
    if (some.length === 0) {
      const now = clock.now();
      const isEmpty = this.round.after === undefined;
      await this.save({ begunAt: now, done: 0, checkedAt: now });
      if (isEmpty) await sleep(clock, IDLE_MS, signal);
      return;
    }
    for (const { blob } of some) {
      await this.rest(FILE_BYTES, signal);
      try {
        await this.check(blob, (bytes) => this.rest(bytes, signal), signal);
      } catch (error) {
        if (signal.aborted || this.unreadable.size >= UNREADABLE_MAX) throw error;
        this.deps.log.warn(
          { blob, reason: describeError(error) },
          'a file could not be read; it stays and is tried again',
        );
        this.unreadable.add(blob);
      }
      this.round.after = blob;
      if (clock.monotonic() - this.savedAt >= SAVED_MS) await this.save(this.round);
    }
  }

  /** Rejects when the file cannot be read. */
  private async check(blob: BlobId, rest: (bytes: number) => Promise<void>, signal: AbortSignal): Promise<void> {
    try {
      if (await matchesId(this.deps.blobs, blob, rest)) return;
      if (await matchesId(this.deps.blobs, blob, (bytes) => this.pause(bytes, signal))) return;
      await this.deps.blobs.quarantine(blob, 'its bytes do not match its name any more');
    } catch (error) {
      // Deleted meanwhile.
      if (isDomainError(error, 'blobs/not-found')) return;
      // Moved aside by the store itself: it is too short, or gone.
      if (!isDomainError(error, 'blobs/damaged')) throw error;
    }
    this.wakeup.wake();
  }

  /** A second reading is no part of the round, and keeps only to the highest rate. */
  private pause(bytes: number, signal: AbortSignal): Promise<void> {
    return sleep(this.deps.clock, (bytes * 1000) / BYTES_PER_SECOND_MAX, signal);
  }

  private async rest(bytes: number, signal: AbortSignal): Promise<void> {
    const { blobs, clock, isBusy } = this.deps;
    this.round.done += bytes;
    let pauseMs = (bytes * 1000) / BYTES_PER_SECOND_MAX;
    do {
      await sleep(clock, pauseMs, signal);
      const usage = blobs.usage();
      const total = usage.bytes + usage.blobs * FILE_BYTES;
      const { begunAt, done } = this.round;
      // A timer holds no more than 24 days, and what there is to read changes.
      const due = restMs({ now: clock.now(), begunAt, withinMs: this.options.withinMs, done, total, isBusy: isBusy() });
      pauseMs = Math.min(IDLE_MS, due);
    } while (pauseMs > 0);
  }

  private async save(round: Round): Promise<void> {
    const value = JSON.stringify({ ...round, unreadable: [...this.unreadable] });
    await this.deps.store.commit([{ ns: NAMESPACE, key: 'round', value }]);
    this.round = round;
    this.savedAt = this.deps.clock.monotonic();
  }

  private async readAgain(blob: BlobId, signal: AbortSignal): Promise<void> {
    const { blobs, isElsewhere } = this.deps;
    try {
      await this.check(blob, (bytes) => this.pause(bytes, signal), signal);
    } catch (error) {
      signal.throwIfAborted();
      if (errnoOf(error) !== 'EIO' || !(await isElsewhere?.(blob, signal))) return;
      await blobs.quarantine(blob, 'the disk cannot read it');
    }
    this.unreadable.delete(blob);
  }

  private async reinstate(blob: BlobId): Promise<boolean> {
    if (this.beyondDoubt.has(blob)) return false;
    const found = await this.deps.blobs.reinstate(blob);
    if (found === 'wrong') this.beyondDoubt.add(blob);
    return found === 'whole';
  }

  private async healAll(signal: AbortSignal): Promise<void> {
    const { blobs, heal, log } = this.deps;
    for (const blob of [...this.unreadable]) await this.readAgain(blob, signal);
    for (const blob of this.beyondDoubt) if (blobs.has(blob)) this.beyondDoubt.delete(blob);
    let left = 0;
    let reason: string | undefined;
    for (const { id } of blobs.damaged()) {
      signal.throwIfAborted();
      try {
        await heal(id, signal);
        if (!blobs.has(id)) continue;
        this.healed += 1;
        log.info({ blob: id }, 'a damaged file was fetched again');
      } catch (error) {
        signal.throwIfAborted();
        if (await this.reinstate(id)) continue;
        left += 1;
        reason ??= describeError(error);
      }
    }
    if (left > 0) log.warn({ files: left, reason }, 'damaged files could not be fetched again yet');
    await this.wakeup.wait(signal, HEAL_MS);
  }
}
