/**
 * Brings each outcome to its account's home, once, whatever fails meanwhile.
 *
 * Here at home: appended to the log, in one batch with the removal of the job's note. Elsewhere: kept in the store
 * first, then delivered until it is acknowledged; what is kept survives a restart. Delivered twice is harmless: the
 * same outcome is not appended again (ranked-outcome.ts).
 *
 * A home may be lost before any other node has its entry. So a delivered outcome stays for a day, and goes out again when
 * the next home asks about the job. That home stops asking when this node is out of reach for long, so all of them are
 * also repeated when this node is back in the network.
 * Rejected: to ask the home when its entry is safe, which is one more thing to wait for.
 */

import { blobsNamedBy, draftOf, type JobOutcome } from '../../../protocol/account/entries.js';
import type { Draft } from '../../../protocol/account/entry.js';
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import { DAY_MS } from '../../../protocol/deletion/verdict.js';
import type { AccountLog, LeaseSource } from '../../../protocol/log/account-log.js';
import { blobIdsIn } from '../../../protocol/log/blob-needs.js';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { Background, type Part } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { readJson, type Store, type StoreOp } from '../../../protocol/runtime/store/store.js';
import { pauseAfter } from '../../../protocol/runtime/waiting/backoff.js';
import { jobErrors } from '../errors.js';
import { isFenced } from '../lending/fence.js';
import { JOB_NAMESPACES } from '../namespaces.js';
import { blobsOfFound, type FoundList, foundDrafts, readFound } from '../outputs/found.js';
import { withoutRun } from '../outputs/outcome.js';
import { withNewAccess } from '../submit/new-access.js';
import { isOutranked, rankedOutcome } from './ranked-outcome.js';
import { GRACE_MAX_MS } from './remote-runs.js';

/** The way to the node that is an account's home; the root injects the door. */
export interface HomeLine {
  /** Resolves when the home has the outcome fsynced. */
  deliver(account: string, outcome: JobOutcome, signal: AbortSignal): Promise<void>;
  /** Resolves when the home has heard that there will be none from this node. */
  gaveUp(account: string, job: string, reason: string, signal: AbortSignal): Promise<void>;
}

/** Refusals that no later try would change: the outcome cannot be written as it is. */
const FOR_EVER = ['jobs/bad-outcome', 'log/too-large', 'log/invalid-entry', 'wire/too-large'];

/** How long delivered outcomes stay, and how many at most: the oldest make room. */
export const DELIVERED_KEPT_MS = DAY_MS;
export const DELIVERED_MAX = 1000;
const REPEAT_PAUSE = { firstMs: 1000, mostMs: 60_000 };

/** A node that knows no other: an outcome of a foreign account stays until it is home again. */
export const noOtherHome: HomeLine = {
  deliver: (_account, outcome) => Promise.reject(jobErrors('no-home', { job: outcome.id })),
  gaveUp: (_account, job) => Promise.reject(jobErrors('no-home', { job })),
};

export interface OutboxDeps {
  log: AccountLog;
  leases: LeaseSource;
  store: Store;
  blobs: Pick<BlobStore, 'read'>;
  clock: Clock;
  logger: Logger;
  home: Pick<HomeLine, 'deliver'>;
  /** An outcome of a run in a lent slot is no longer here. */
  onLoanEnded?: (account: string) => void;
}

export interface OutboxOptions {
  retryMs: number;
  retryMaxMs: number;
}

interface Kept {
  account: string;
  outcome: JobOutcome;
  /** The job ran in a lent slot. Its home can run it again, so it is not kept at any price. */
  isLoan?: true;
}

/** `deliveredAt`: ms since 1970. */
type Delivered = Kept & { deliveredAt: number };

export class Outbox implements Part {
  private readonly background: Background;
  private readonly kept = new Map<string, Kept>();
  private readonly delivered = new Map<string, Delivered>();
  /** A home asks for an outcome's files one by one, so reading their list each time would take quadratic time. */
  private readonly files = new WeakMap<JobOutcome, Promise<ReadonlySet<string>>>();
  /** Keys of delivered outcomes that are to be repeated, and until when that is tried (monotonic). */
  private repeating: { keys: Set<string>; until: number } | undefined;
  /** Ends the pause before the next try. */
  private wake = new AbortController();

  constructor(
    private readonly deps: OutboxDeps,
    private readonly options: OutboxOptions,
  ) {
    this.background = new Background({ log: deps.logger });
  }

  async start(): Promise<void> {
    for await (const [key, bytes] of this.deps.store.iterate(JOB_NAMESPACES.outbox)) {
      const kept = readJson<Kept | Delivered>(bytes);
      if (kept && 'deliveredAt' in kept) this.delivered.set(key, kept);
      else if (kept) this.keep(key, kept);
    }
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  /** Outcomes that no home has acknowledged. */
  get size(): number {
    return this.kept.size;
  }

  /** Those of `size` that are of runs in lent slots. */
  ofLoans(): { account: string; job: string; attempt: number }[] {
    const loans = [...this.kept.values()].filter(({ isLoan }) => isLoan);
    return loans.map(({ account, outcome }) => ({ account, job: outcome.id, attempt: outcome.attempt }));
  }

  /** Gives up such an outcome, if there is one. Asked about the job, this node then knows nothing of it. */
  async dropLoan(job: string): Promise<void> {
    for (const [key, { account, outcome, isLoan }] of this.kept) {
      if (!isLoan || outcome.id !== job) continue;
      await this.deps.store.commit([removal(key)]);
      this.kept.delete(key);
      this.deps.onLoanEnded?.(account);
    }
  }

  /** Drops the outcomes of an erased account, after `onOutputs` has saved the ids of their files. */
  async erase(account: string, onOutputs: (blobs: Iterable<string>) => Promise<void>): Promise<void> {
    for (const [key, { account: owner, outcome }] of [...this.kept, ...this.delivered]) {
      if (owner !== account) continue;
      const found = await readFound(this.deps.blobs, outcome).catch(() => undefined);
      await onOutputs(blobIdsIn(JSON.stringify([outcome, found])));
      await this.deps.store.commit([removal(key)]);
      this.kept.delete(key);
      this.delivered.delete(key);
    }
  }

  /** The accounts that have an outcome here with that blob among its files. */
  async *producersOf(blob: string): AsyncIterable<string> {
    for (const { account, outcome } of [...this.kept.values(), ...this.delivered.values()]) {
      const files = this.files.get(outcome) ?? this.readFiles(outcome);
      this.files.set(outcome, files);
      if ((await files).has(blob)) yield account;
    }
  }

  private async readFiles(outcome: JobOutcome): Promise<ReadonlySet<string>> {
    // After a failed read, the next request tries again.
    const found = await readFound(this.deps.blobs, outcome).catch(() => void this.files.delete(outcome));
    const named = blobsNamedBy(draftOf('job.outcome', outcome)).map(({ blob }) => blob);
    return new Set([...named, ...blobsOfFound(found)]);
  }

  /** When their runs began, ms since 1970: what these made is in no log yet, or may be in none any more. */
  *startsOfRuns(): Iterable<number> {
    const delivered = [...this.delivered.values()].filter((one) => !this.isOver(one));
    for (const { outcome } of [...this.kept.values(), ...delivered]) yield outcome.startedAt ?? outcome.endedAt;
  }

  /**
   * Those of an account's jobs whose outcome is here, and on its way to a home that lacks it. One that was delivered goes out
   * again: the home that had it was lost.
   */
  brings(account: string, jobs: Iterable<string>): ReadonlySet<string> {
    const lacking = new Set(jobs);
    const isLacking = (one: Kept) => one.account === account && lacking.has(one.outcome.id);
    for (const [key, one] of this.delivered) {
      if (isLacking(one) && !this.isOver(one)) this.keep(key, { account, outcome: one.outcome });
    }
    return new Set([...this.kept.values()].filter(isLacking).map(({ outcome }) => outcome.id));
  }

  /**
   * Resolves when the outcome and `also` are durable: in the log, or kept here for delivery; one that loses against the
   * outcome in the log is dropped. One that the log can never take is replaced by one that says so. A store that cannot
   * write (full disk) is tried again until it can; rejects only when the node stops.
   */
  async post(account: string, made: JobOutcome, also: readonly StoreOp[], isLoan = false): Promise<void> {
    let outcome = made;
    let failures = 0;
    for (;;) {
      try {
        if (this.deps.leases.current(account) !== undefined) {
          const found = await readFound(this.deps.blobs, outcome);
          await appendOutcome(this.deps.log, account, outcome, found, also);
          return;
        }
      } catch (error) {
        if (!isElsewhere(error)) {
          const instead = outcome === made ? await this.instead(account, outcome, error) : undefined;
          if (instead !== undefined) {
            outcome = instead;
            continue;
          }
          this.deps.logger.warn({ job: outcome.id, err: error }, 'an outcome could not be recorded yet');
          await this.pause(failures++);
          continue;
        }
      }
      const key = `${outcome.id}-${outcome.attempt}`;
      const kept: Kept = { account, outcome, ...(isLoan ? { isLoan } : {}) };
      try {
        const known = (await this.deps.log.view(account)).get('job', outcome.id);
        if (rankedOutcome(outcome, known) === undefined) {
          await this.deps.store.commit([...also]);
          return;
        }
        await this.deps.store.commit([{ ns: JOB_NAMESPACES.outbox, key, value: JSON.stringify(kept) }, ...also]);
        this.keep(key, kept);
        return;
      } catch (error) {
        this.deps.logger.warn({ job: outcome.id, err: error }, 'an outcome could not be kept for delivery yet');
        await this.pause(failures++);
      }
    }
  }

  /** The way to a home may have changed: try again now. */
  kick(): void {
    this.wake.abort();
    this.wake = new AbortController();
  }

  /**
   * This node is back in the network, and homes may have been lost meanwhile. Nothing waits for these outcomes (`size`):
   * their homes almost always have them.
   */
  repeatDelivered(): void {
    if (this.delivered.size === 0) return;
    const round = { keys: new Set(this.delivered.keys()), until: this.deps.clock.monotonic() + DELIVERED_KEPT_MS };
    this.repeating = round;
    this.background.run('repeating delivered outcomes', async (signal) => {
      const { clock } = this.deps;
      for (let failures = 0; this.repeating === round && clock.monotonic() < round.until; failures++) {
        await this.repeat(round.keys, signal);
        if (round.keys.size === 0) return;
        await sleep(clock, pauseAfter(failures, REPEAT_PAUSE), signal);
      }
    });
  }

  /** Leaves in `keys` what has to be tried again. A home that does not answer is asked once, however many it is owed. */
  private async repeat(keys: Set<string>, signal: AbortSignal): Promise<void> {
    const { leases, log, blobs, home, store, logger } = this.deps;
    const failed = new Set<string>();
    for (const key of [...keys]) {
      if (signal.aborted || this.repeating?.keys !== keys) return;
      const one = this.delivered.get(key);
      if (one !== undefined && failed.has(one.account)) continue;
      keys.delete(key);
      if (one === undefined) continue;
      const { account, outcome } = one;
      try {
        if (leases.current(account) === undefined) await home.deliver(account, outcome, signal);
        else await appendOutcome(log, account, outcome, await readFound(blobs, outcome), []);
        if (this.isOver(one) && this.delivered.delete(key)) await store.commit([removal(key)]);
      } catch (error) {
        if (isDomainError(error) && FOR_EVER.includes(error.code)) continue;
        logger.debug({ job: outcome.id, err: error }, 'an outcome could not be repeated yet');
        failed.add(account);
        // It goes to the end, so that it keeps no other back.
        keys.add(key);
      }
    }
  }

  private keep(key: string, kept: Kept): void {
    if (this.kept.has(key)) return;
    this.delivered.delete(key);
    this.kept.set(key, kept);
    this.background.run('delivering an outcome', (signal) => this.deliver(key, kept, signal));
  }

  private async deliver(key: string, { account, outcome: made, isLoan }: Kept, signal: AbortSignal): Promise<void> {
    let outcome = made;
    let failures = 0;
    for (;;) {
      signal.throwIfAborted();
      if (!this.kept.has(key)) return;
      try {
        if (this.deps.leases.current(account) !== undefined) {
          const found = await readFound(this.deps.blobs, outcome);
          await appendOutcome(this.deps.log, account, outcome, found, [removal(key)]);
        } else {
          await this.deps.home.deliver(account, outcome, signal);
          if (!isLoan && this.kept.has(key))
            await this.setAside(key, { account, outcome: made, deliveredAt: this.deps.clock.now() });
        }
        if (isLoan) await this.dropLoan(made.id);
        this.kept.delete(key);
        return;
      } catch (error) {
        signal.throwIfAborted();
        const isHopeless = isDomainError(error) && FOR_EVER.includes(error.code);
        if (isLoan && (isHopeless || this.deps.clock.now() - made.endedAt > GRACE_MAX_MS))
          return this.dropLoan(made.id);
        // Not kept: after a restart the other one is refused again.
        const instead = outcome === made ? await this.instead(account, outcome, error) : undefined;
        if (instead !== undefined) {
          outcome = instead;
          continue;
        }
        this.deps.logger.debug({ job: outcome.id, err: error }, 'an outcome was not delivered yet');
      }
      await this.pause(failures++);
    }
  }

  /** Its home has it. Those that have been here for long, or are too many, go in the same write. */
  private async setAside(key: string, one: Delivered): Promise<void> {
    const { delivered } = this;
    const excess = delivered.size + 1 - DELIVERED_MAX;
    const over = [...delivered].filter(([, old], index) => index < excess || this.isOver(old)).map(([old]) => old);
    const value = JSON.stringify(one);
    await this.deps.store.commit([{ ns: JOB_NAMESPACES.outbox, key, value }, ...over.map(removal)]);
    for (const old of over) delivered.delete(old);
    delivered.set(key, one);
  }

  private isOver({ deliveredAt }: Delivered): boolean {
    return this.deps.clock.now() - deliveredAt > DELIVERED_KEPT_MS;
  }

  /** The end of a job whose outcome was refused for ever; undefined while it may still be taken. */
  private async instead(account: string, outcome: JobOutcome, error: unknown): Promise<JobOutcome | undefined> {
    if (!isDomainError(error) || !FOR_EVER.includes(error.code)) return undefined;
    const view = await this.deps.log.view(account);
    const job = view.get('job', outcome.id);
    if (job === undefined) return undefined;
    this.deps.logger.warn(
      { job: outcome.id, err: error },
      'an outcome can never be recorded: its job ends with an error',
    );
    return withoutRun(view, job, outcome, 'error', `The outputs could not be saved: ${error.message}`);
  }

  private async pause(failures: number): Promise<void> {
    const { signal } = this.background;
    const { retryMs, retryMaxMs } = this.options;
    const ms = pauseAfter(failures, { firstMs: retryMs, mostMs: retryMaxMs });
    signal.throwIfAborted();
    await sleep(this.deps.clock, ms, AbortSignal.any([signal, this.wake.signal])).catch(() => signal.throwIfAborted());
  }

  /** @deprecated Kept for programs written against 0.1.0. Whether the job's outcome awaits delivery. */
  holds(job: string): boolean {
    return [...this.kept.values()].some(({ outcome }) => outcome.id === job);
  }
}

function removal(key: string): StoreOp {
  return { ns: JOB_NAMESPACES.outbox, key, delete: true };
}

/**
 * Appends an outcome, with the things that its run found, unless it adds nothing to the job; `also` is committed in
 * any case.
 */
export async function appendOutcome(
  log: AccountLog,
  account: string,
  outcome: JobOutcome,
  found: FoundList | undefined,
  also: readonly StoreOp[],
): Promise<void> {
  await log.append(account, (view) => ({
    drafts: isFenced(view.get('job', outcome.id), outcome) ? [] : outcomeDrafts(view, outcome, found),
    also: [...also],
  }));
}

export function outcomeDrafts(view: AccountView, reported: JobOutcome, found: FoundList | undefined): Draft[] {
  const job = view.get('job', reported.id);
  const outcome = rankedOutcome(reported, job);
  if (outcome === undefined) return [];
  // A second good result gets its datasets from result-conflicts.ts.
  const made = isOutranked(outcome, job?.outcome) ? [] : withNewAccess(view, foundDrafts(view, outcome, found));
  // The outcome comes last, so that a node with only a part of the log never shows the job as ended without its datasets.
  return [...made, draftOf('job.outcome', outcome)];
}

/** Whether an outcome changes nothing any more. */
export function isTooLate(outcome: JobOutcome, job: JobRecord | undefined): boolean {
  return rankedOutcome(outcome, job) === undefined || isFenced(job, outcome);
}

function isElsewhere(error: unknown): boolean {
  return isDomainError(error, 'log/not-home') || isDomainError(error, 'log/sealed');
}
