/**
 * Delivers each job outcome to the account's home node exactly once, despite failures.
 *
 * On the home node, the outcome is appended to the account log in the batch that removes the job's queue record.
 * Otherwise it is stored durably and sent until it is acknowledged. Duplicates are ignored (ranked-outcome.ts).
 *
 * A home node may be lost before it replicates the entry. A delivered outcome is therefore retained for a day, and
 * resent if the next home node queries the job. That node stops querying if this one is unreachable for long, so all
 * retained outcomes are also resent on reconnecting. This avoids having to wait until the entry is safe.
 */

import { createDraftEntry, getReferencedBlobs, type JobOutcome } from '../../../protocol/account/entries.js';
import { withoutPeek } from '../../../protocol/account/peeks.js';
import type { StoredRowSealer } from '../../../protocol/account/url-secrets.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import { DAY_MS } from '../../../protocol/deletion/decision.js';
import type { AccountLog, AccountLogWriteLeaseSource } from '../../../protocol/log/account-log.js';
import { extractBlobIds } from '../../../protocol/log/blob-needs.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { type KeyValueStore, type KeyValueWriteOp, parseStoredJson } from '../../../protocol/runtime/store/store.js';
import { getExponentialDelayMs } from '../../../protocol/runtime/waiting/backoff.js';
import { raceWithAbortSignal } from '../../../protocol/runtime/waiting/deadline.js';
import { createDeferred } from '../../../protocol/runtime/waiting/deferred.js';
import { Listeners } from '../../../protocol/runtime/waiting/listeners.js';
import type { NextPass } from '../../../protocol/runtime/waiting/supervised-loop.js';
import { fitOutcomeToLog, mapOutputs } from '../../data/datasets/outcome-size.js';
import { jobErrors } from '../errors.js';
import { JOB_DB_NAMESPACES } from '../namespaces.js';
import { listDiscoveredFiles, readDiscoveredOutputList } from '../outputs/discovered-list.js';
import { buildOutcomeWithoutRun } from '../outputs/outcome.js';
import { assignOutcomeRank } from '../rules/ranked-outcome.js';
import { recordOutcome } from './outcome-entries.js';
import { REMOTE_JOB_RECLAIM_DELAY_MS_MAX } from './remote-runs.js';

/** Sends job reports to an account's home node. The composition root injects the network adapter. */
export interface HomeNodeJobReportClient {
  /** Sends a job outcome. Resolves once the home node has fsynced it. */
  deliver(account: string, outcome: JobOutcome, signal: AbortSignal): Promise<void>;
  /** Reports that this node has abandoned the job. Resolves once the home node has received the report. */
  gaveUp(account: string, job: string, reason: string, signal: AbortSignal): Promise<void>;
}

/** Error codes that mean the outcome can never be written, so retrying is pointless. */
const PERMANENT_ERRORS = ['jobs/bad-outcome', 'log/too-large', 'log/invalid-entry', 'wire/too-large'];

/** How long delivered outcomes are retained for resending. */
export const SENT_JOB_OUTCOME_RETENTION_MS = DAY_MS;
/** Maximum number of delivered job outcomes to retain for resending. The oldest are evicted first. */
export const RETAINED_SENT_JOB_OUTCOMES_MAX = 1000;
const REPEAT_PAUSE = { firstMs: 1000, mostMs: 60_000 };

/** The client used by a standalone node. Every call fails, so outcomes stay in the outbox until the account returns. */
export const alwaysFailingJobReportClient: HomeNodeJobReportClient = {
  deliver: (_account, outcome) => Promise.reject(jobErrors('no-home', { job: outcome.id })),
  gaveUp: (_account, job) => Promise.reject(jobErrors('no-home', { job })),
};

export interface JobOutcomeOutboxDeps {
  log: AccountLog;
  leases: AccountLogWriteLeaseSource;
  store: KeyValueStore;
  secrets: StoredRowSealer | undefined;
  blobs: Pick<BlobStore, 'read' | 'put'>;
  clock: Clock;
  logger: Logger;
  home: Pick<HomeNodeJobReportClient, 'deliver'>;
  /** Called when the outcome of a run in a lent slot has left the outbox. */
  onLoanEnded?: (account: string) => void;
}

export interface JobOutcomeOutboxOptions {
  retryMs: number;
  retryMaxMs: number;
}

interface PendingOutcome {
  account: string;
  outcome: JobOutcome;
  /** Whether the job ran in a lent slot. The outcome may then be dropped, since the home node can rerun the job. */
  isLoan?: true;
}

/** An acknowledged outcome. `deliveredAt` is in Unix milliseconds. */
type DeliveredOutcome = PendingOutcome & { deliveredAt: number };

export class JobOutcomeOutbox implements LifecycleService {
  private readonly background: BackgroundTasks;
  private readonly pending = new Map<string, PendingOutcome>();
  private readonly delivered = new Map<string, DeliveredOutcome>();
  /** Cache of each outcome's blobs. A home node requests them one by one, so rereading the list would be quadratic. */
  private readonly files = new WeakMap<JobOutcome, Promise<ReadonlySet<string>>>();
  /** Keys of the delivered outcomes to resend, and the monotonic deadline for doing so. */
  private repeating: { keys: Set<string>; until: number } | undefined;
  private readonly kicks = new Listeners();

  constructor(
    private readonly deps: JobOutcomeOutboxDeps,
    private readonly options: JobOutcomeOutboxOptions,
  ) {
    this.background = new BackgroundTasks({ log: deps.logger });
  }

  async start(): Promise<void> {
    for await (const [key, bytes] of this.deps.store.iterate(JOB_DB_NAMESPACES.outbox)) {
      const stored = parseStoredJson<PendingOutcome | DeliveredOutcome>(bytes);
      const open = <T>(row: T) => this.deps.secrets?.openRow(row) ?? row;
      if (stored && 'deliveredAt' in stored) this.delivered.set(key, open(stored));
      else if (stored) this.enqueue(key, open(stored));
    }
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  /** Number of job outcomes that their home nodes have not acknowledged. */
  get size(): number {
    return this.pending.size;
  }

  /** Returns the unacknowledged outcomes of runs in lent slots. */
  ofLoans(): { account: string; job: string; attempt: number }[] {
    const loans = [...this.pending.values()].filter(({ isLoan }) => isLoan);
    return loans.map(({ account, outcome }) => ({ account, job: outcome.id, attempt: outcome.attempt }));
  }

  /** Discards the outcome of a run in a lent slot, if any. This node then reports the job as unknown. */
  async dropLoan(job: string): Promise<void> {
    for (const [key, { account, outcome, isLoan }] of this.pending) {
      if (!isLoan || outcome.id !== job) continue;
      await this.deps.store.commit([removal(key)]);
      this.pending.delete(key);
      this.deps.onLoanEnded?.(account);
    }
  }

  /** Drops the outcomes of an erased account, after `onOutputs` has saved the ids of their files. */
  async erase(account: string, onOutputs: (blobs: Iterable<string>) => Promise<void>): Promise<void> {
    for (const [key, { account: owner, outcome }] of [...this.pending, ...this.delivered]) {
      if (owner !== account) continue;
      await onOutputs(await listOutcomeBlobs(this.deps.blobs, outcome));
      await this.deps.store.commit([removal(key)]);
      this.pending.delete(key);
      this.delivered.delete(key);
    }
  }

  /** Yields the accounts that have an outcome in the outbox which refers to the blob. */
  async *producersOf(blob: string): AsyncIterable<string> {
    for (const { account, outcome } of [...this.pending.values(), ...this.delivered.values()]) {
      const files = this.files.get(outcome) ?? this.readFiles(outcome);
      this.files.set(outcome, files);
      if ((await files).has(blob)) yield account;
    }
  }

  private async readFiles(outcome: JobOutcome): Promise<ReadonlySet<string>> {
    // Evict a failed read from the cache, so that the next request retries.
    const found = await readDiscoveredOutputList(this.deps.blobs, outcome).catch(() => void this.files.delete(outcome));
    const named = getReferencedBlobs(createDraftEntry('job.outcome', outcome)).map(({ blob }) => blob);
    return new Set([...named, ...listDiscoveredFiles(found).map(({ blob }) => blob)]);
  }

  /**
   * Yields the start times (Unix milliseconds) of the runs in the outbox, whose outputs may not be in any account log.
   * A delivered outcome counts for `deliveredMs`.
   */
  *startsOfRuns(deliveredMs = SENT_JOB_OUTCOME_RETENTION_MS): Iterable<number> {
    const delivered = [...this.delivered.values()].filter((one) => !this.isExpired(one, deliveredMs));
    for (const { outcome } of [...this.pending.values(), ...delivered]) yield outcome.startedAt ?? outcome.endedAt;
  }

  /**
   * Returns which of the jobs have an outcome in the outbox. Resends delivered ones: a query about them means that the
   * home node which received them was lost.
   */
  brings(account: string, jobs: Iterable<string>): ReadonlySet<string> {
    const lacking = new Set(jobs);
    const isLacking = (one: PendingOutcome) => one.account === account && lacking.has(one.outcome.id);
    for (const [key, one] of this.delivered) {
      if (isLacking(one) && !this.isExpired(one)) this.enqueue(key, { account, outcome: one.outcome });
    }
    return new Set([...this.pending.values()].filter(isLacking).map(({ outcome }) => outcome.id));
  }

  /**
   * Durably records the outcome, in the account log or the outbox, together with `also`. Drops an outranked outcome,
   * and replaces one that the log permanently rejects with an error outcome. Retries failed writes, for example on a
   * full disk, and rejects only when the node stops.
   */
  async post(account: string, whole: JobOutcome, also: readonly KeyValueWriteOp[], isLoan = false): Promise<void> {
    const made = fitOutcomeToLog(this.deps.log, whole);
    let outcome = made;
    const write = async (): Promise<void> => {
      try {
        if (this.deps.leases.current(account) !== undefined) return await this.record(account, outcome, also, isLoan);
      } catch (error) {
        if (!isNotHomeError(error)) {
          const replacement = outcome === made ? await this.replacementFor(account, outcome, error) : undefined;
          if (replacement === undefined) throw error;
          outcome = replacement;
          return write();
        }
      }
      await this.store({ account, outcome, ...(isLoan ? { isLoan } : {}) }, also);
    };
    // The first attempt is not a background task, so that a job can still finish while the node stops.
    await write().catch((error: unknown) => this.retryWrite(made.id, error, write));
  }

  private async record(account: string, outcome: JobOutcome, also: readonly KeyValueWriteOp[], isLoan = false) {
    const found = await readDiscoveredOutputList(this.deps.blobs, outcome);
    await recordOutcome(this.deps, account, outcome, found, also, isLoan);
  }

  private async store(entry: PendingOutcome, also: readonly KeyValueWriteOp[]): Promise<void> {
    const { account, outcome } = entry;
    const known = (await this.deps.log.view(account)).get('job', outcome.id);
    if (assignOutcomeRank(outcome, known) === undefined) return this.deps.store.commit([...also]);
    const key = `${outcome.id}-${outcome.attempt}`;
    await this.deps.store.commit([this.toRow(key, entry), ...also]);
    this.enqueue(key, entry);
  }

  private toRow(key: string, entry: PendingOutcome): KeyValueWriteOp {
    return { ns: JOB_DB_NAMESPACES.outbox, key, value: this.deps.secrets?.sealRow(entry) ?? JSON.stringify(entry) };
  }

  /** Repeats a write that has failed with `error`. Rejects if the node stops before it succeeds. */
  private retryWrite(job: string, error: unknown, write: () => Promise<void>): Promise<void> {
    const { ended, end } = createDeferred();
    this.background.repeat('recording a job outcome', {
      clock: this.deps.clock,
      retryMs: (failures) => this.getDelayMs(failures - 1),
      failureMessage: 'failed to record a job outcome, will retry',
      details: { job },
      pass: async (_signal, { failures }) => {
        // Report the first error like the later ones, and back off after it.
        if (failures === 0) throw error;
        await write();
        end();
        return 'done' as const;
      },
    });
    return raceWithAbortSignal(ended, this.background.signal);
  }

  /** Retries pending deliveries now, for example because the route to a home node has changed. */
  kick(): void {
    this.kicks.tell();
  }

  /**
   * Resends delivered outcomes after a reconnect, in case a home node was lost. They do not count towards `size`,
   * because their home nodes almost always have them.
   */
  repeatDelivered(): void {
    if (this.delivered.size === 0) return;
    const round = {
      keys: new Set(this.delivered.keys()),
      until: this.deps.clock.monotonic() + SENT_JOB_OUTCOME_RETENTION_MS,
    };
    this.repeating = round;
    const { clock } = this.deps;
    let misses = 0;
    this.background.repeat('resending delivered job outcomes', {
      clock,
      pass: async (signal) => {
        if (this.repeating !== round || clock.monotonic() >= round.until) return 'done';
        await this.repeat(round.keys, signal);
        return round.keys.size === 0 ? 'done' : getExponentialDelayMs(misses++, REPEAT_PAUSE);
      },
    });
  }

  /**
   * Resends the job outcomes in `keys`, leaving there those that could not be sent. After one send fails, skips that
   * account's remaining outcomes.
   */
  private async repeat(keys: Set<string>, signal: AbortSignal): Promise<void> {
    const { leases, home, store, logger } = this.deps;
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
        else await this.record(account, outcome, []);
        if (this.isExpired(one) && this.delivered.delete(key)) await store.commit([removal(key)]);
      } catch (error) {
        if (isDomainError(error) && PERMANENT_ERRORS.includes(error.code)) continue;
        logger.debug({ job: outcome.id, err: error }, 'failed to resend a job outcome, will retry');
        failed.add(account);
        // Requeue this job outcome at the end, so that it does not block resending the remaining ones.
        keys.add(key);
      }
    }
  }

  private enqueue(key: string, entry: PendingOutcome): void {
    if (this.pending.has(key)) return;
    this.delivered.delete(key);
    this.pending.set(key, entry);
    const delivery = { outcome: entry.outcome, misses: 0 };
    this.background.repeat('delivering a job outcome', {
      clock: this.deps.clock,
      wakeOn: [(wake) => this.kicks.add(wake)],
      retryMs: (failures) => this.getDelayMs(failures - 1),
      details: { job: entry.outcome.id },
      pass: (signal) => (this.pending.has(key) ? this.deliver(key, entry, delivery, signal) : 'done'),
    });
  }

  /** Makes one attempt. `delivery.outcome` is the stored outcome, or the error outcome that has replaced it. */
  private async deliver(
    key: string,
    { account, outcome: made, isLoan }: PendingOutcome,
    delivery: { outcome: JobOutcome; misses: number },
    signal: AbortSignal,
  ): Promise<NextPass> {
    const { outcome } = delivery;
    const isHome = this.deps.leases.current(account) !== undefined;
    try {
      if (isHome) await this.record(account, outcome, [removal(key)], isLoan);
      else await this.deps.home.deliver(account, outcome, signal);
    } catch (error) {
      signal.throwIfAborted();
      const isPermanent = isDomainError(error) && PERMANENT_ERRORS.includes(error.code);
      if (isLoan && (isPermanent || this.deps.clock.now() - made.endedAt > REMOTE_JOB_RECLAIM_DELAY_MS_MAX)) {
        await this.dropLoan(made.id);
        return 'done';
      }
      // The error outcome that replaces a rejected job outcome need not be stored: after a restart, the original is
      // rejected and replaced again.
      const replacement = outcome === made ? await this.replacementFor(account, outcome, error) : undefined;
      if (replacement !== undefined) {
        delivery.outcome = replacement;
        return 'again';
      }
      if (isHome && !isNotHomeError(error)) throw error;
      this.deps.logger.debug({ job: outcome.id, err: error }, 'failed to deliver a job outcome, will retry');
      return this.getDelayMs(delivery.misses++);
    }
    if (isLoan) await this.dropLoan(made.id);
    else if (!isHome && this.pending.has(key))
      await this.markDelivered(key, { account, outcome: this.toRetained(made), deliveredAt: this.deps.clock.now() });
    this.pending.delete(key);
    return 'done';
  }

  /** A delivered outcome can stay for longer than a purged dataset's files. A volunteer's result still has its peeks. */
  private toRetained(outcome: JobOutcome): JobOutcome {
    return mapOutputs(outcome, withoutPeek);
  }

  /** Marks an outcome as delivered, and evicts expired and excess outcomes in the same write. */
  private async markDelivered(key: string, one: DeliveredOutcome): Promise<void> {
    const { delivered } = this;
    const excess = delivered.size + 1 - RETAINED_SENT_JOB_OUTCOMES_MAX;
    const over = [...delivered].filter(([, old], index) => index < excess || this.isExpired(old)).map(([old]) => old);
    await this.deps.store.commit([this.toRow(key, one), ...over.map(removal)]);
    for (const old of over) delivered.delete(old);
    delivered.set(key, one);
  }

  private isExpired({ deliveredAt }: DeliveredOutcome, afterMs = SENT_JOB_OUTCOME_RETENTION_MS): boolean {
    return this.deps.clock.now() - deliveredAt > afterMs;
  }

  /** Returns an error outcome to replace a permanently rejected one, or undefined if the error is temporary. */
  private async replacementFor(account: string, outcome: JobOutcome, error: unknown): Promise<JobOutcome | undefined> {
    if (!isDomainError(error) || !PERMANENT_ERRORS.includes(error.code)) return undefined;
    const view = await this.deps.log.view(account);
    const job = view.get('job', outcome.id);
    if (job === undefined) return undefined;
    this.deps.logger.warn({ job: outcome.id, err: error }, 'job outcome was permanently rejected, failing the job');
    return buildOutcomeWithoutRun(view, job, outcome, 'error', `The outputs could not be saved: ${error.message}`);
  }

  private getDelayMs(failures: number): number {
    return getExponentialDelayMs(failures, { firstMs: this.options.retryMs, mostMs: this.options.retryMaxMs });
  }
}

/** Returns the ids of an outcome's files, for an erasure. An unreadable list of discovered outputs is skipped. */
export async function listOutcomeBlobs(blobs: Pick<BlobStore, 'read'>, outcome: JobOutcome): Promise<Iterable<string>> {
  const found = await readDiscoveredOutputList(blobs, outcome).catch(() => undefined);
  return extractBlobIds(JSON.stringify([outcome, found]));
}

function removal(key: string): KeyValueWriteOp {
  return { ns: JOB_DB_NAMESPACES.outbox, key, delete: true };
}

function isNotHomeError(error: unknown): boolean {
  return isDomainError(error, 'log/not-home') || isDomainError(error, 'log/sealed');
}
