/**
 * This folder drains a node: it hands all accounts and data over so that the node can leave its network permanently.
 * This file is the state machine:
 * serving → draining (the steps in procedure.ts) → drained (only redirects, until no page polls) → exit
 * draining → serving (cancelled before a receipt can have been issued, or rejected at the start)
 * Steps are known only through `NodeDrainStep`, and each is journalled before the next begins. After a restart, the
 * restrictions of completed steps are reapplied immediately and all steps run again from the first. Steps are
 * idempotent and cheap when already satisfied, so the exact point of a crash does not matter. Resuming after the last
 * journalled step would be unsafe: leases may have returned, or the coordinator may have forgotten the drain.
 * A blocked step (coordinator down, peers full) waits and reports why. At the deadline the drain reports the unsafe
 * data and continues, unless `--abandon` makes the process exit with a failure.
 */
import type { Cancel, Clock } from '../../../protocol/runtime/clock.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import type { LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { Random } from '../../../protocol/runtime/random.js';
import type { KeyValueStore } from '../../../protocol/runtime/store/store.js';
import { runWithTimeout, startDeadline } from '../../../protocol/runtime/waiting/deadline.js';
import { Listeners } from '../../../protocol/runtime/waiting/listeners.js';
import { Semaphore } from '../../../protocol/runtime/waiting/semaphore.js';
import { WakeupSignal } from '../../../protocol/runtime/waiting/wakeup.js';
import { drainErrors } from './errors.js';
import type { UnderReplicatedDataSummary } from './handover.js';
import { NodeDrainStateStore, type PersistedDrainState } from './journal.js';
import type { DrainLeftoverName } from './leftovers/kinds.js';
import { type DrainLeftover, type DrainLeftoverReview, findDrainLeftoverError } from './leftovers/leftovers.js';
import type { DrainProcedure } from './procedure.js';
import { DRAIN_BROWSER_IDLE_WAIT_MS_MAX } from './quiet.js';
import type { DrainReceiptStore } from './receipt-file.js';
import type { DrainProgress, DrainStatus } from './report.js';
import { type DrainRunnerDeps, reapplyDrainRestrictions, runDrainSteps } from './run-steps.js';
import { DrainProgressTracker } from './view.js';

export type DrainState = 'serving' | 'draining' | 'drained';

export interface DrainRequest {
  acceptCopies?: number;
  /** The kinds of leftovers whose present items may become unreachable. */
  accept?: readonly DrainLeftoverName[];
  abandon?: boolean;
  /** Whether to ignore bandwidth limits and replication hours until the drain finishes or is cancelled. */
  now?: boolean;
}

/** The final result of a drain, reported once to each waiting caller. */
export type DrainOutcome =
  | { is: 'drained'; receipt: string }
  /**
   * The drain's deadline has passed. `unsafe` lists the data with too few copies, or is undefined if the coordinator
   * has verified nothing yet.
   */
  | {
      is: 'unsafe';
      unsafe: UnderReplicatedDataSummary | undefined;
      doing: string;
      waiting: string | undefined;
      abandoned: boolean;
    }
  | { is: 'called-off' }
  | { is: 'stopped' }
  | { is: 'refused'; error: unknown; leftovers?: DrainLeftover[] };

/** How the process should exit after a drain. `safe` is false if the drain was abandoned, which is a failure. */
export interface DrainExitStatus {
  safe: boolean;
  unsafe?: UnderReplicatedDataSummary;
}

export interface NodeDrainServiceDeps {
  store: Pick<KeyValueStore, 'get' | 'commit'>;
  /** Returns the drain's steps and planner, or undefined on a standalone node. */
  leaving: () => DrainProcedure | undefined;
  receipts: DrainReceiptStore;
  /** Called when a drained node starts again. Awaited before the drain journal is cleared. */
  onReturn: () => Promise<void>;
  /** Resolves when no browser session polls this node any more. The drain waits at most a minute for it. */
  quiet: (signal: AbortSignal) => Promise<void>;
  /** Called when the drain state changes. The coordinator learns the state from the next heartbeat. */
  onState?: (state: DrainState) => void;
  clock: Clock;
  random: Random;
  logger: Logger;
}

export interface NodeDrainServiceOptions {
  deadlineMs: number;
}

const ALLOWED_TRANSITIONS: Record<DrainState, readonly DrainState[]> = {
  serving: ['draining'],
  draining: ['serving', 'drained'],
  drained: [],
};
const CANCEL_MS = 10_000;
/** Maximum delay of a single timer. Longer waits re-arm the timer. */
const TIMER_MAX_MS = 2 ** 30;
const WAITERS_MAX = 1000;

export class NodeDrainService implements LifecycleService {
  private readonly journal: NodeDrainStateStore;
  private readonly view: DrainProgressTracker;
  private readonly wakeup: WakeupSignal;
  private readonly outcomes = new Listeners<DrainOutcome>();
  private current: DrainState = 'serving';
  private run: { controller: AbortController; ended: Promise<void> } | undefined;
  /** Serialises `begin`, `cancel` and `stop`. */
  private readonly mutex = new Semaphore(1);
  private isRefusing = false;
  /** Ends the search for leftovers, which a stop must not wait for. */
  private search: AbortController | undefined;
  private cancelDeadline: Cancel | undefined;
  private finish: (end: DrainExitStatus) => void = () => {};
  /**
   * Resolves when the process should exit: it is drained and idle, the drain was abandoned, or the node is standalone.
   */
  readonly done: Promise<DrainExitStatus>;

  /** Creates the drain and loads its journal, so that `state` is correct from the first read. */
  static async open(deps: NodeDrainServiceDeps, options: NodeDrainServiceOptions): Promise<NodeDrainService> {
    const drain = new NodeDrainService(deps, options);
    await drain.load();
    return drain;
  }

  private constructor(
    private readonly deps: NodeDrainServiceDeps,
    private readonly options: NodeDrainServiceOptions,
  ) {
    this.journal = new NodeDrainStateStore(deps);
    this.view = new DrainProgressTracker(deps);
    this.wakeup = new WakeupSignal(deps.clock);
    this.done = new Promise((resolve) => {
      this.finish = resolve;
    });
  }

  get state(): DrainState {
    return this.current;
  }

  /** Resumes a drain that a previous run left unfinished. Must be called before the node accepts connections. */
  async start(): Promise<void> {
    const { record } = this.journal;
    if (record === undefined || this.current !== 'draining' || this.run !== undefined) return;
    if (this.deps.leaving() === undefined) {
      this.deps.logger.warn({}, 'discarding the journalled drain because this node is not in a network');
      await this.journal.clear();
      this.transition('serving');
      return;
    }
    const now = this.deps.clock.now();
    if (record.deadlineAt <= now) {
      const deadlineAt = now + this.options.deadlineMs;
      await this.journal.update(() => ({ ...record, deadlineAt, abandon: false }));
    }
    this.deps.logger.info({ done: record.done }, 'resuming an unfinished drain');
    await reapplyDrainRestrictions(this.walkDeps());
    this.launch();
  }

  async stop(): Promise<void> {
    this.search?.abort(drainErrors('interrupted'));
    await this.mutex.run(async () => {
      await this.halt();
      this.outcomes.tell({ is: 'stopped' });
    });
  }

  /** Starts a drain, or updates the given settings of the drain in progress. Resets the deadline in both cases. */
  async begin(request: DrainRequest = {}): Promise<void> {
    await this.mutex.run(() => this.beginNow(request));
  }

  /** Starts a drain unless one is in progress, whose settings and deadline then stay unchanged. Used on SIGTERM. */
  async ensure(): Promise<void> {
    await this.mutex.run(async () => {
      if (this.journal.record === undefined || this.run === undefined) await this.beginNow({});
    });
  }

  /** Lists the leftovers, and what would be accepted after `drain --accept` with these names. */
  reviewLeftovers(accept: readonly DrainLeftoverName[], signal: AbortSignal): Promise<DrainLeftoverReview> {
    const { record } = this.journal;
    const accepted = record?.accepted ?? {};
    return this.leaving().leftovers.review({ accept, accepted, isStarted: (record?.done.length ?? 0) > 0, signal });
  }

  private async beginNow(request: DrainRequest): Promise<void> {
    const { accept = [] } = request;
    const isNew = this.journal.record === undefined;
    if (isNew) await this.leaving().assertMayBegin();
    this.search = new AbortController();
    const isSearched = isNew || (accept.length > 0 && this.current === 'draining');
    const review = isSearched ? await this.reviewLeftovers(accept, this.search.signal) : undefined;
    // A new drain is rejected before anything has changed. One in progress waits at its next check.
    const error = isNew && review && findDrainLeftoverError(review.leftovers);
    if (error) return this.outcomes.tell({ is: 'refused', error, leftovers: review.leftovers });
    const before = this.journal.record;
    const accepted = review?.accepted ?? before?.accepted ?? {};
    const acceptCopies = request.acceptCopies ?? before?.acceptCopies;
    const abandon = request.abandon ?? before?.abandon ?? false;
    const isUrgent = request.now ?? before?.now;
    const hasSameTerms =
      before !== undefined && before.acceptCopies === acceptCopies && before.now === isUrgent && accept.length === 0;
    const isSame = hasSameTerms && this.run !== undefined && !this.isRefusing;
    if (!isSame) await this.halt();
    if (this.journal.record?.phase === 'drained') return this.lingerAgain();
    const now = this.deps.clock.now();
    try {
      await this.journal.update((known) => ({
        phase: 'draining',
        startedAt: known?.startedAt ?? now,
        deadlineAt: now + this.options.deadlineMs,
        abandon,
        accepted,
        ...(isUrgent === undefined ? {} : { now: isUrgent }),
        done: known?.done ?? [],
        begun: known?.begun ?? {},
        ...(acceptCopies === undefined ? {} : { acceptCopies }),
      }));
    } catch (error) {
      if (!isSame && this.current === 'draining') this.launch();
      throw error;
    }
    if (this.current === 'serving') this.transition('draining');
    this.view.late(false);
    if (isSame) this.armDeadline();
    else this.launch();
  }

  /**
   * Cancels the drain and returns the node to serving.
   * @throws `drain/not-draining`, `drain/receipt-issued`, `drain/receipt-pending`
   */
  async cancel(): Promise<void> {
    await this.mutex.run(async () => {
      if (this.current === 'serving') throw drainErrors('not-draining');
      if (this.current === 'drained') throw drainErrors('receipt-issued');
      const leaving = this.leaving();
      await this.halt();
      // The drain may have received its receipt, or been rejected, just before it was halted.
      if (this.journal.record?.phase === 'drained') {
        this.lingerAgain();
        throw drainErrors('receipt-issued');
      }
      if (this.journal.record === undefined) return;
      try {
        if (leaving.steps.some((step) => step.binding?.() === true)) throw drainErrors('receipt-pending');
        await this.notifyCancelled(leaving);
        await this.reopen();
      } catch (error) {
        this.launch();
        throw error;
      }
      this.outcomes.tell({ is: 'called-off' });
    });
  }

  /** Lets a standalone node exit successfully, since it has no peers to hand data over to. */
  endAlone(): void {
    this.finish({ safe: true });
  }

  /** Makes a waiting drain retry now, for example because the coordinator is reachable again. */
  wake(): void {
    this.wakeup.wake();
  }

  /**
   * Waits for the outcome of the current or next drain. Aborting `signal` rejects the promise but does not stop the
   * drain.
   */
  outcome(signal: AbortSignal): Promise<DrainOutcome> {
    if (this.outcomes.size >= WAITERS_MAX) throw new Error('too many callers are waiting for the drain outcome');
    return this.outcomes.next(signal);
  }

  onChange(listener: () => void): () => void {
    return this.view.onChange(listener);
  }

  /** Returns the drain's current progress, for one line of command output. */
  progress(): DrainProgress {
    return this.view.progress();
  }

  status(): DrainStatus {
    return this.view.status(this.current, this.deps.leaving()?.steps ?? [], this.journal.record);
  }

  private async load(): Promise<void> {
    await this.journal.load();
    const { record } = this.journal;
    if (record === undefined) return;
    // Any saved receipt belongs to a previous run, and does not cover data that is written from now on.
    this.deps.receipts.retire();
    if (record.phase === 'drained') {
      await this.deps.onReturn();
      this.deps.logger.info({}, 'this drained node is a member again; its receipt is no longer valid');
      await this.journal.clear();
    } else this.current = 'draining';
  }

  private launch(): void {
    const controller = new AbortController();
    this.armDeadline();
    const ended = this.runToCompletion(controller.signal).catch((error: unknown) => {
      if (!controller.signal.aborted) this.deps.logger.error({ err: error }, 'drain failed with an internal error');
    });
    this.run = { controller, ended };
  }

  private async halt(): Promise<void> {
    this.cancelDeadline?.();
    const { run } = this;
    this.run = undefined;
    run?.controller.abort(new Error('the drain was halted'));
    await run?.ended;
  }

  private async runToCompletion(signal: AbortSignal): Promise<void> {
    const end = await runDrainSteps(this.walkDeps(), signal);
    if ('receipt' in end) {
      this.logSummary(end.receipt);
      return this.linger(end.receipt, signal);
    }
    this.cancelDeadline?.();
    this.run = undefined;
    this.outcomes.tell({ is: 'refused', error: end.refused });
  }

  /**
   * Logs the drain's summary, including the accepted leftovers, for operators who started the drain with a signal.
   */
  private logSummary(receipt: string): void {
    const { logger } = this.deps;
    try {
      logger.info(
        { said: this.leaving().explain(receipt, 'without names') },
        'drain completed: all data is handed over and verified',
      );
    } catch (error) {
      logger.warn({ err: error }, 'drain completed, but its summary could not be built');
    }
  }

  private walkDeps(): DrainRunnerDeps {
    const { journal, view, wakeup } = this;
    const { clock, random, logger } = this.deps;
    return {
      steps: this.leaving().steps,
      journal,
      view,
      wakeup,
      complete: async (receipt) => {
        // Save the receipt before journalling it. After a crash in between, the receipt is requested again.
        this.deps.receipts.save(receipt);
        await journal.update(() => ({ ...this.record, phase: 'drained', receipt }));
      },
      refuse: async () => {
        this.isRefusing = true;
        await this.reopen().finally(() => {
          this.isRefusing = false;
        });
      },
      clock,
      random,
      logger,
    };
  }

  private async linger(receipt: string, signal: AbortSignal): Promise<void> {
    this.cancelDeadline?.();
    this.view.clear();
    if (this.current !== 'drained') this.transition('drained');
    this.outcomes.tell({ is: 'drained', receipt });
    const limit = startDeadline(this.deps.clock, DRAIN_BROWSER_IDLE_WAIT_MS_MAX, signal);
    await this.deps
      .quiet(limit.signal)
      .catch((error: unknown) => {
        if (!limit.signal.aborted)
          this.deps.logger.warn({ err: error }, 'failed to wait for open browser pages to be redirected');
      })
      .finally(() => limit.cancel());
    if (!signal.aborted) this.finish({ safe: true });
  }

  /**
   * Resumes waiting for browser pages to stop polling before the process exits. Used when a request interrupted a drain
   * whose receipt was already issued.
   */
  private lingerAgain(): void {
    const controller = new AbortController();
    const ended = this.linger(this.record.receipt ?? '', controller.signal);
    this.run = { controller, ended };
  }

  private async notifyCancelled(leaving: DrainProcedure): Promise<void> {
    try {
      await runWithTimeout(this.deps.clock, CANCEL_MS, undefined, (limit) => leaving.cancel(limit));
    } catch (error) {
      // Only log the failure: the coordinator also learns of the cancellation from the next heartbeat.
      this.deps.logger.warn(
        { reason: describeError(error) },
        'failed to notify the coordinator that the drain was cancelled',
      );
    }
  }

  /**
   * Returns to serving: clears the journal, then undoes the steps in reverse order. A crash in between has the same
   * result.
   */
  private async reopen(): Promise<void> {
    await this.journal.clear();
    for (const step of [...this.leaving().steps].reverse()) {
      await step.undo?.().catch((error: unknown) => {
        this.deps.logger.error({ step: step.name, err: error }, 'failed to undo a drain step');
      });
    }
    this.view.clear();
    this.transition('serving');
  }

  /** Starts the timer for the drain's deadline. `endMs` is the deadline on the monotonic clock. */
  private armDeadline(endMs = this.deps.clock.monotonic() + this.record.deadlineAt - this.deps.clock.now()): void {
    this.cancelDeadline?.();
    const { clock } = this.deps;
    const remaining = endMs - clock.monotonic();
    this.cancelDeadline = clock.after(Math.max(0, Math.min(remaining, TIMER_MAX_MS)), () => {
      if (clock.monotonic() < endMs) this.armDeadline(endMs);
      else this.onDeadline();
    });
  }

  private onDeadline(): void {
    const { record } = this.journal;
    if (this.current !== 'draining' || record?.phase !== 'draining') return;
    const unsafe = this.view.notSafe;
    this.view.late(true);
    this.deps.logger.warn(
      { objects: unsafe?.objects, bytes: unsafe?.bytes, doing: this.view.doing() },
      'drain deadline has passed',
    );
    const { doing, waiting } = { doing: this.view.doing(), waiting: this.view.waiting };
    this.outcomes.tell({ is: 'unsafe', unsafe, doing, waiting, abandoned: record.abandon });
    if (!record.abandon) return;
    void this.mutex.run(async () => {
      await this.halt();
      if (this.journal.record?.phase === 'drained') this.lingerAgain();
      else this.finish({ safe: false, ...(unsafe === undefined ? {} : { unsafe }) });
    });
  }

  private transition(next: DrainState): void {
    if (!ALLOWED_TRANSITIONS[this.current].includes(next))
      throw new Error(`invalid drain state transition from ${this.current} to ${next}`);
    this.current = next;
    this.deps.logger.info({ state: next }, 'drain state changed');
    this.deps.onState?.(next);
    this.view.tell();
  }

  private leaving(): DrainProcedure {
    const leaving = this.deps.leaving();
    if (leaving === undefined) throw new Error('cannot drain a node that is not in a network');
    return leaving;
  }

  private get record(): Readonly<PersistedDrainState> {
    const { record } = this.journal;
    if (record === undefined) throw new Error('the drain journal has no record');
    return record;
  }
}
