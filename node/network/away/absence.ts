/**
 * This folder takes a node offline temporarily (`galaxy-node away`), for a reboot or an update. This file runs the
 * procedure. The node is expected back, so it moves only active users and copies only data that no other node has:
 * 1. Notify the coordinator.
 * 2. Hand over the accounts of active users, and those with downloads. No step waits for a download.
 * 3. Flush logs and files to peers, while briefly waiting for those users' jobs, which otherwise outlive the node. All
 * steps must fit in `TEMPORARY_SHUTDOWN_TIMEOUT_MS`, because a supervisor is waiting. Remaining data stays on this disk
 * and is reported. If the coordinator is unreachable or too old, no account moves, and the node only flushes its data
 * and stops.
 */

import { ABSENCE_ACCOUNT_HANDOVER_TIMEOUT_MS } from '../../../protocol/calls/handover.js';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { runWithTimeout, startDeadline, waitAtMost } from '../../../protocol/runtime/waiting/deadline.js';
import { Listeners } from '../../../protocol/runtime/waiting/listeners.js';
import { Semaphore } from '../../../protocol/runtime/waiting/semaphore.js';
import type { DrainIncomingDataGate } from '../drain/gate.js';
import { countUploadsInProcess } from '../drain/transfers.js';
import type { DrainJobControl } from '../drain/uploads.js';
import {
  type AccountHandoverDeps,
  type AssignedHomeNode,
  handOverAccount,
  reopenAfterFailedHandover,
} from '../homes/hand-over.js';

export interface UnreplicatedChangeAndBlobCounts {
  changes: number;
  objects: number;
  bytes: number;
}

/** Counts of everything that exists only on this node: changes, files, uploads and job outcomes. */
export interface UnreplicatedWorkCounts extends UnreplicatedChangeAndBlobCounts {
  /** Number of uploads that a job has accepted but not yet turned into datasets. */
  uploads: number;
  /** Number of uploads, finished or not, that no job has used yet. */
  unusedUploads: number;
  /** Number of job outcomes that their account's home node has not acknowledged. */
  outcomes: number;
}

export function countUnreplicatedWork(deps: {
  onlyHere: () => UnreplicatedChangeAndBlobCounts;
  jobs: Pick<DrainJobControl, 'uploadsLeft' | 'undelivered'>;
  uploads: { readonly unused: number };
}): UnreplicatedWorkCounts {
  const { onlyHere, jobs, uploads } = deps;
  return { ...onlyHere(), uploads: jobs.uploadsLeft, unusedUploads: uploads.unused, outcomes: jobs.undelivered };
}

export interface TemporaryNodeShutdownDeps extends AccountHandoverDeps {
  uploads: AccountHandoverDeps['uploads'] & { readonly unused: number };
  coordinator: {
    /**
     * Announces the absence to the coordinator. Returns when this node is expected back, in ms since the Unix epoch.
     */
    away(forMs: number, signal: AbortSignal): Promise<number>;
    rehome(account: string, signal: AbortSignal): Promise<AssignedHomeNode>;
  };
  /** The leases of all accounts that this node serves, including failed-over accounts. */
  guests: AccountHandoverDeps['leases'];
  /** Returns the accounts of active users, most recently active first, and then those with paused uploads. */
  atWork: () => string[];
  gate: Pick<DrainIncomingDataGate, 'close'>;
  jobs: Omit<DrainJobControl, 'running' | 'resumeTaking' | 'abandon'> & {
    running(): { account: string; job: string; isUpload: boolean }[];
  };
  onlyHere: () => UnreplicatedChangeAndBlobCounts;
  /** Lifts `replication.paused` and the default bandwidth limits until the next start. */
  endPause: () => void;
  /** Flushes data to peers, and waits until they have all of it or cannot accept more. */
  bringAway: (
    waitMs: number,
    onLeft: (left: UnreplicatedChangeAndBlobCounts) => void,
    signal: AbortSignal,
  ) => Promise<unknown>;
  clock: Clock;
  logger: Logger;
}

/** The result of `galaxy-node away`. None of its values counts as a failure. */
export interface TemporaryShutdownResult {
  /** When the network expects this node back. Undefined if the coordinator could not be notified. */
  until: number | undefined;
  /** The reason why the coordinator could not be notified of the absence. */
  problem: string | undefined;
  /** Number of accounts that were handed over to other nodes. */
  moved: number;
  /** Number of active accounts that could not be handed over. */
  stayed: number;
  /**
   * Number of jobs that keep running while the node is stopped, by whether another node or this node serves the
   * account.
   */
  runs: { elsewhere: number; here: number };
  /** Number of downloads that this node had when it began to leave. */
  transfers: number;
  /** Counts of the data that still exists only on this node's disk. */
  waiting: UnreplicatedWorkCounts;
}

export interface TemporaryShutdownProgress extends Record<string, unknown> {
  step: 'tell' | 'accounts' | 'data';
  say: string;
  objectsLeft?: number;
  bytesLeft?: number;
  /** Time until the node gives up sending. */
  msLeft?: number;
}

/** Monotonic deadlines: `soonMs` for running jobs to finish, and `endMs` for the whole procedure. */
interface Deadlines {
  soonMs: number;
  endMs: number;
}

/** Time limit of `galaxy-node away`, chosen so that the process exits within two minutes, including the shutdown. */
export const TEMPORARY_SHUTDOWN_TIMEOUT_MS = 90_000;
const NOTIFY_TIMEOUT_MS = 5000;
const CONCURRENT_HANDOVERS_MAX = 8;
/** How long to wait for nearly finished jobs, so that their outcomes are reported before the node stops. */
const JOB_WAIT_MS = 10_000;
/**
 * How long the node stays up after a handover, so that open pages poll and are redirected, and the new home learns
 * which files this node holds and does not copy them again.
 */
const LINGER_MS = 5000;
const POLL_MS = 100;
/** Carried files are sent before the node stops, so larger finished downloads are left to be fetched again. */
const CARRY_LIMITS = { timeMs: 3000, finishedBytesMax: 8 * 2 ** 20 };

export class TemporaryNodeShutdown {
  private going: Promise<TemporaryShutdownResult> | undefined;
  private readonly controller = new AbortController();
  /** Whether the handover succeeded, for each account for which one was attempted. */
  private readonly handoverResults = new Map<string, boolean>();
  private readonly reporters = new Listeners<TemporaryShutdownProgress>();
  private lingerUntilMs = 0;

  constructor(private readonly deps: TemporaryNodeShutdownDeps) {}

  get isGoing(): boolean {
    return this.going !== undefined;
  }

  /** Starts the temporary shutdown, or joins the one in progress. Rejects only if `stop` is called. */
  go(forMs: number, report: (progress: TemporaryShutdownProgress) => void): Promise<TemporaryShutdownResult> {
    this.reporters.add(report);
    this.going ??= this.leave(forMs, (progress) => this.reporters.tell(progress));
    return this.going;
  }

  async stop(): Promise<void> {
    this.controller.abort(new Error('the node is stopping'));
    await this.going?.catch(() => {});
  }

  private async leave(
    forMs: number,
    report: (progress: TemporaryShutdownProgress) => void,
  ): Promise<TemporaryShutdownResult> {
    const { gate, jobs, clock, logger } = this.deps;
    const { signal } = this.controller;
    const endMs = clock.monotonic() + TEMPORARY_SHUTDOWN_TIMEOUT_MS;
    report({ step: 'tell', say: 'notifying the coordinator that this node is going offline temporarily' });
    const transfers = jobs.transfers.count();
    gate.close({ temporarily: true });
    this.deps.endPause();
    jobs.stopTaking({ keepUploads: true });
    const announcement = await this.notifyCoordinator(forMs, signal);
    // An account that is not handed over by this deadline gets a new home at its user's next request.
    const handoverDeadline =
      announcement.until === undefined ? undefined : startDeadline(clock, ABSENCE_ACCOUNT_HANDOVER_TIMEOUT_MS, signal);
    try {
      if (handoverDeadline) {
        report({ step: 'accounts', say: 'handing over the accounts of active users to other nodes' });
        await this.handOverAll(handoverDeadline.signal);
      }
      const soonMs = Math.min(endMs, clock.monotonic() + JOB_WAIT_MS);
      // Repeat while accounts keep moving, because each one may leave more jobs and files behind.
      for (let before = -1; before < this.moved;) {
        before = this.moved;
        await this.handOverDuring(this.flushAll({ soonMs, endMs }, report), handoverDeadline?.signal);
      }
    } finally {
      handoverDeadline?.cancel();
    }
    const end: TemporaryShutdownResult = {
      ...announcement,
      moved: this.moved,
      stayed: this.handoverResults.size - this.moved,
      runs: { elsewhere: this.foreignRuns().length, here: this.ownRuns().length },
      transfers,
      waiting: countUnreplicatedWork(this.deps),
    };
    logger.info({ ...end }, 'node is going offline temporarily');
    return end;
  }

  private async notifyCoordinator(
    forMs: number,
    signal: AbortSignal,
  ): Promise<Pick<TemporaryShutdownResult, 'until' | 'problem'>> {
    const { clock, coordinator, logger } = this.deps;
    try {
      const until = await runWithTimeout(clock, NOTIFY_TIMEOUT_MS, signal, (limit) => coordinator.away(forMs, limit));
      return { until, problem: undefined };
    } catch (error) {
      signal.throwIfAborted();
      const problem = describeError(error);
      logger.warn({ reason: problem }, 'failed to notify the coordinator of the temporary absence; stopping anyway');
      return { until: undefined, problem };
    }
  }

  private get moved(): number {
    return [...this.handoverResults.values()].filter(Boolean).length;
  }

  private async flushAll(times: Deadlines, report: (progress: TemporaryShutdownProgress) => void): Promise<void> {
    const { clock, bringAway } = this.deps;
    const { signal } = this.controller;
    const say = 'replicating data that exists only on this node';
    report({ step: 'data', say });
    const msLeft = () => Math.max(0, times.endMs - clock.monotonic());
    const onLeft = ({ changes, objects, bytes }: UnreplicatedChangeAndBlobCounts) =>
      report({ step: 'data', say, objectsLeft: changes + objects, bytesLeft: bytes, msLeft: msLeft() });
    const flush = () => bringAway(msLeft(), onLeft, signal);
    await Promise.all([this.waitForJobs(times, signal), flush()]);
    // Flush again, because jobs that have just finished wrote their outcomes to the log.
    await flush();
    signal.throwIfAborted();
    if (clock.monotonic() < this.lingerUntilMs) await sleep(clock, this.lingerUntilMs - clock.monotonic(), signal);
  }

  /**
   * Awaits `work` while handing over accounts that become active, because the coordinator still routes users to this
   * node.
   */
  private async handOverDuring(work: Promise<void>, handoverDeadline: AbortSignal | undefined): Promise<void> {
    let isOver = false;
    const end = () => {
      isOver = true;
    };
    const ended = work.then(end, end);
    while (!isOver && handoverDeadline?.aborted === false) {
      await waitAtMost(this.deps.clock, POLL_MS, ended);
      await this.handOverAll(handoverDeadline);
    }
    await work;
  }

  private async handOverAll(signal: AbortSignal): Promise<void> {
    const { atWork, jobs, leases, clock } = this.deps;
    const semaphore = new Semaphore(CONCURRENT_HANDOVERS_MAX);
    // Skip accounts with epoch 0: they exist only on this node and are not in the directory.
    const accounts = [...new Set([...atWork(), ...jobs.transfers.listAccounts()])].filter(
      (account) => !this.handoverResults.has(account) && (leases.current(account)?.epoch ?? 0) > 0,
    );
    const hand = async (account: string) => {
      const isGone = await this.handOverOne(account, signal);
      this.handoverResults.set(account, isGone);
      if (isGone) this.lingerUntilMs = clock.monotonic() + LINGER_MS;
    };
    await Promise.all(accounts.map((account) => semaphore.run(() => hand(account))));
  }

  private async handOverOne(account: string, signal: AbortSignal): Promise<boolean> {
    const { coordinator, logger } = this.deps;
    if (signal.aborted) return false;
    try {
      await this.deps.jobs.transfers.carry(account, CARRY_LIMITS, signal);
      const { home, name, epoch } = await handOverAccount(
        this.deps,
        account,
        (id, at) => coordinator.rehome(id, at),
        signal,
      );
      logger.info({ account, home, name, epoch }, 'moved an account to another node temporarily');
      return true;
    } catch (error) {
      reopenAfterFailedHandover(this.deps, account);
      if (!this.controller.signal.aborted)
        logger.warn({ account, reason: describeError(error) }, 'failed to hand over an account');
      return false;
    }
  }

  private async waitForJobs({ soonMs, endMs }: Deadlines, signal: AbortSignal): Promise<void> {
    const { jobs, clock } = this.deps;
    for (;;) {
      const now = clock.monotonic();
      // Wait longest for uploads, whose content exists only on this node. Jobs and undelivered outcomes survive a stop.
      const isBusy =
        countUploadsInProcess(jobs) > 0 || ((this.foreignRuns().length > 0 || jobs.undelivered > 0) && now < soonMs);
      if (!isBusy || now >= endMs) return;
      await sleep(clock, POLL_MS, signal);
    }
  }

  private foreignRuns() {
    return this.deps.jobs.running().filter(({ account, isUpload }) => !isUpload && !this.isServedLocally(account));
  }

  private ownRuns() {
    return this.deps.jobs.running().filter(({ account, isUpload }) => !isUpload && this.isServedLocally(account));
  }

  private isServedLocally(account: string): boolean {
    return this.deps.guests.current(account) !== undefined;
  }
}
