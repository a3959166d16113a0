/**
 * This folder applies bulk changes to an account's data. This file writes a change of any size in slices, so that other
 * requests are not blocked (docs/design/decisions/051-slices.md).
 * A change that fits in one slice is a single append. A larger change is first planned and validated completely;
 * nothing is written if validation fails. The later slices are saved in the store meanwhile, the first slice's batch records
 * that the change has started, and each later batch deletes the slice that it writes. After a crash or a failed write,
 * the store therefore holds exactly the remaining slices, which are written as soon as possible. They are dropped if
 * the account has had another home node since, because the user may have made newer changes there. Namespace `changes`:
 * `account/change/0` → `startedBulkChangeRowSchema`; `account/change/number` → `pendingBulkChangeBatchSchema`. Slices
 * without a header row belong to a change that never started, or that its job repeats.
 */

import type { AccountView } from '../../../protocol/account/records.js';
import type { StoredRowSealer } from '../../../protocol/account/url-secrets.js';
import type { AccountLog, AccountLogWriteLeaseSource } from '../../../protocol/log/account-log.js';
import { accountLogErrors } from '../../../protocol/log/errors.js';
import { keyRangeUnder } from '../../../protocol/log/namespaces.js';
import { type Clock, sleep, yieldToEventLoop } from '../../../protocol/runtime/clock.js';
import { defineErrors, describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import { EventLoopYielder, ITERATIONS_PER_EVENT_LOOP_YIELD } from '../../../protocol/runtime/event-loop-yielder.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { type KeyValueStore, type KeyValueWriteOp, parseStoredJson } from '../../../protocol/runtime/store/store.js';
import { SharedSlots } from '../../../protocol/runtime/waiting/shared-slots.js';
import { NODE_DATABASE_NAMESPACES } from '../../namespaces.js';
import { HistoryTurns } from './history-turns.js';
import { InterruptedChanges } from './interrupted-changes.js';
import { BulkChangeNotices, NOTIFIED_CHANGE_ENTRIES_MIN } from './notices.js';
import {
  type AccountLogBulkChangePlan,
  BULK_CHANGE_BATCH_WRITE_COST_MAX,
  type BulkChangeDraftLogEntry,
  convertBulkChangeToLogDrafts,
  getLogEntryWriteCost,
  pendingBulkChangeBatchSchema,
  type StartedBulkChange,
  startedBulkChangeRowSchema,
} from './plan.js';
import { describeWork, ProgressBoard, type ProgressReporter } from './progress.js';
import { BulkChangeSlicer, getSliceKey } from './slices.js';

const changeErrors = defineErrors('changes', {
  'cut-short': {
    kind: 'no-space',
    say: 'The disk is full, so only part of the change was saved.',
    mend: 'Ask the administrator to free disk space, for example with `galaxy-node storage reclaim`. The node then completes the change by itself, so check the result before you try again.',
  },
});

export interface BulkAccountLogWriter {
  readonly progress: ProgressBoard;
  /**
   * Writes the planned change to the account log, and resolves once all entries are fsynced.
   * @throws `changes/cut-short`, and any error from the plan or from `AccountLog.append`
   */
  write(account: string, plan: AccountLogBulkChangePlan): Promise<AccountView>;
}

/** Returns `deps.changes`, or, for services used outside a node, a writer that uses one append for any size. */
export function getBulkAccountLogWriter(deps: {
  log: Pick<AccountLog, 'append'>;
  changes?: BulkAccountLogWriter | undefined;
}): BulkAccountLogWriter {
  const whole = (plan: AccountLogBulkChangePlan) => (now: AccountView) =>
    convertBulkChangeToLogDrafts(
      now,
      [...plan.steps(now)].filter((step) => step !== undefined),
    );
  return (
    deps.changes ?? {
      progress: new ProgressBoard(),
      async write(account, plan) {
        if (plan.prepare) await plan.prepare(() => {});
        return (await deps.log.append(account, whole(plan))).view;
      },
    }
  );
}

export interface BulkAccountLogWriteServiceDeps {
  log: Pick<AccountLog, 'append'>;
  store: Pick<KeyValueStore, 'iterate' | 'get' | 'commit'>;
  secrets: StoredRowSealer | undefined;
  leases: AccountLogWriteLeaseSource;
  /**
   * Resolves once this node is known to be the account's home node.
   * @throws `homes/moved`, or another error while the home node is unknown
   */
  whenHere(account: string): Promise<void>;
  ids: { next(): string };
  clock: Clock;
  logger: Logger;
}

/** A partly evaluated plan of a bulk change that turned out to need more than one slice (a batch of log entries). */
interface StartedPlan {
  steps: Iterator<BulkChangeDraftLogEntry | undefined>;
  firstHid: number;
}

/** A bulk change that a request or a job is waiting for. */
interface RequestedChange {
  account: string;
  /** The change's key: `account/id`. */
  change: string;
  plan: AccountLogBulkChangePlan;
  firstHid: number;
  report: ProgressReporter;
}

/** A bulk change whose first slice is in the account log. */
interface ChangeInWriting extends Pick<StartedBulkChange, 'shift'> {
  account: string;
  change: string;
  notices: BulkChangeNotices;
}

const NS = NODE_DATABASE_NAMESPACES.changes;
const RETRY_DELAY_MS = 5000;
/** The cost of steps from which a change is large. A step that changes nothing costs as much as a small entry. */
export const LARGE_CHANGE_COST_MIN = 50_000;
/** Each large change has the ids of its items in memory, and takes one slice's time from every turn of the event loop. */
const LARGE_CHANGE_LIMITS = { totalMax: 2, perOwnerMax: 1 };

export class BulkAccountLogWriteService implements BulkAccountLogWriter, LifecycleService {
  readonly progress = new ProgressBoard();
  private readonly turns = new HistoryTurns();
  private readonly largeChanges = new SharedSlots(LARGE_CHANGE_LIMITS);
  private readonly background: BackgroundTasks;
  private readonly interrupted = new InterruptedChanges({
    writeRemainder: (change) => {
      const [account = ''] = change.split('/');
      return this.finish(account, change, this.background.signal).finally(this.begin(account));
    },
  });
  /** Completion promises of the bulk changes being planned or written, mapped to their account ids. */
  private readonly inProgress = new Map<Promise<void>, string>();

  constructor(private readonly deps: BulkAccountLogWriteServiceDeps) {
    this.background = new BackgroundTasks({ log: deps.logger });
  }

  async start(): Promise<void> {
    let last: string | undefined;
    for await (const [key, value] of this.deps.store.iterate(NS)) {
      const change = key.slice(0, key.lastIndexOf('/'));
      if (change === last) continue;
      last = change;
      // The header sorts first. A damaged one must not keep the node from starting, and `finish` reports it.
      const header =
        key === getSliceKey(change, 0) ? startedBulkChangeRowSchema.safeParse(parseStoredJson(value)) : undefined;
      this.interrupted.add(change, header?.data?.subject?.histories ?? []);
    }
  }

  /**
   * Resumes the bulk changes that an earlier process left partly written. Call this once the node knows for which
   * accounts it is still the home node.
   */
  open(): void {
    for (const change of this.interrupted.listAll()) this.finishLater(change, 0);
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  async write(account: string, plan: AccountLogBulkChangePlan): Promise<AccountView> {
    const histories = plan.subject?.histories ?? [];
    const turn = this.turns.take(account, histories);
    const { report, end } = this.progress.open(account, plan.subject);
    try {
      if (turn.earlier || this.interrupted.listOf(account, histories).length > 0) {
        if (plan.revoke) await this.deps.log.append(account, plan.revoke);
        report('waiting');
        await turn.earlier;
        for (const change of this.interrupted.listOf(account, histories)) await this.interrupted.finish(change);
      }
      if (plan.prepare) await plan.prepare(report);
      return await this.writeInTurn(account, plan, report);
    } finally {
      end();
      turn.end();
    }
  }

  private async writeInTurn(account: string, plan: AccountLogBulkChangePlan, report: ProgressReporter) {
    let begun: StartedPlan | undefined;
    let end = () => {};
    const appended = this.deps.log.append(account, (now) => {
      const steps = plan.steps(now)[Symbol.iterator]();
      const { taken, isAll } = takeFirstSlice(steps);
      if (isAll) return convertBulkChangeToLogDrafts(now, taken);
      begun = { steps: resumed(taken, steps), firstHid: nextHid(now, plan) };
      end = this.begin(account);
      return plan.revoke?.(now) ?? [];
    });
    try {
      const { view } = await appended;
      return begun === undefined ? view : await this.writeSliced(account, plan, begun, report);
    } finally {
      end();
    }
  }

  /**
   * Resolves when no bulk change to the account's log is being planned or written. Returns undefined if none is now.
   */
  whenWritten(account: string): Promise<void> | undefined {
    const ofAccount = () => [...this.inProgress].flatMap(([work, owner]) => (owner === account ? [work] : []));
    const wait = async () => {
      for (let all = ofAccount(); all.length > 0; all = ofAccount()) {
        await Promise.all(all);
        // Yield before checking again, because the request whose bulk change just finished may start another.
        await yieldToEventLoop();
      }
    };
    return ofAccount().length === 0 ? undefined : wait();
  }

  /** Resolves when the bulk changes that are currently being planned or written, in all accounts, have finished. */
  async whenAllWritten(): Promise<void> {
    await Promise.all(this.inProgress.keys());
  }

  /** Registers a bulk change to the account's log as in progress. Returns a function that marks it as finished. */
  private begin(account: string): () => void {
    let end = () => {};
    const ended = new Promise<void>((resolve) => {
      end = resolve;
    });
    this.inProgress.set(ended, account);
    return () => {
      this.inProgress.delete(ended);
      end();
    };
  }

  private async writeSliced(
    account: string,
    plan: AccountLogBulkChangePlan,
    { steps, firstHid }: StartedPlan,
    report: ProgressReporter,
  ): Promise<AccountView> {
    const { ids, leases } = this.deps;
    const change = `${account}/${ids.next()}`;
    const isTemporaryHome = leases.current(account)?.standIn !== undefined;
    const slicer = new BulkChangeSlicer(this.deps, { change, plan, steps, isTemporaryHome });
    const write = () => this.writeSlices({ account, change, plan, firstHid, report }, slicer);
    try {
      report('preparing');
      if (await slicer.advance(LARGE_CHANGE_COST_MIN)) return await write();
      report('waiting');
      return await this.largeChanges.run(account, plan.signal ?? new AbortController().signal, async () => {
        report('preparing');
        await slicer.advance(Number.POSITIVE_INFINITY, plan.signal);
        return write();
      });
    } catch (error) {
      this.interrupted.add(change, plan.subject?.histories ?? []);
      this.finishLater(change, RETRY_DELAY_MS);
      throw error;
    }
  }

  private async writeSlices(requested: RequestedChange, slicer: BulkChangeSlicer): Promise<AccountView> {
    const { change, plan, report } = requested;
    const { sliceCount } = slicer;
    const yielder = new EventLoopYielder(plan.name);
    let { view, writing } = await this.writeFirstSlice(requested, slicer);
    try {
      for (let index = 1; index < sliceCount; index++) {
        report('saving', index / sliceCount);
        await yielder.pause();
        const key = getSliceKey(change, index);
        const steps = await this.readSlice(key);
        // The account has been erased.
        if (steps === undefined) throw accountLogErrors('not-home', { account: requested.account });
        const check = (now: AccountView) => plan.checkSlice?.(now, index / sliceCount);
        view = await this.writeSlice(writing, { key, steps, isLast: index === sliceCount - 1 }, check);
      }
      return view;
    } catch (error) {
      const isCutShort = !plan.checkSlice && isDomainError(error) && error.kind === 'no-space';
      throw isCutShort ? changeErrors('cut-short', {}, { cause: error }) : error;
    }
  }

  private async writeFirstSlice(
    { account, change, plan, firstHid }: RequestedChange,
    { first, unstored, sliceCount, entryCount, hidMax }: BulkChangeSlicer,
  ): Promise<{ view: AccountView; writing: ChangeInWriting }> {
    const { log, leases, clock } = this.deps;
    const { subject, makes, numbersIn } = plan;
    const isResumable = sliceCount > 1 && !plan.checkSlice;
    let writing!: ChangeInWriting;
    const { view } = await log.append(account, (now) => {
      plan.checkSlice?.(now, 0);
      const shift = nextHid(now, plan) - firstHid;
      const notice =
        subject && isResumable && entryCount >= NOTIFIED_CHANGE_ENTRIES_MIN
          ? { title: describeWork(now, subject), makesHistory: makes?.kind === 'history' }
          : undefined;
      writing = { account, change, shift, notices: new BulkChangeNotices(change, notice) };
      const header: StartedBulkChange = { epoch: leases.current(account)?.epoch ?? -1, shift, subject, notice };
      const reserves = numbersIn !== undefined && makes === undefined && hidMax > 0;
      return {
        drafts: [
          ...writing.notices.buildDrafts(clock.now(), { isLast: false }),
          ...(reserves ? [{ type: 'history.updated', payload: { id: numbersIn, nextHid: hidMax + shift + 1 } }] : []),
          ...convertBulkChangeToLogDrafts(now, first, shift),
        ],
        also: isResumable
          ? [...unstored, { ns: NS, key: getSliceKey(change, 0), value: JSON.stringify(header) }]
          : unstored,
      };
    });
    return { view, writing };
  }

  private async readSlice(key: string): Promise<BulkChangeDraftLogEntry[] | undefined> {
    const bytes = await this.deps.store.get(NS, key);
    const stored = bytes && parseStoredJson(bytes);
    return bytes && pendingBulkChangeBatchSchema.parse(this.deps.secrets?.openRow(stored) ?? stored);
  }

  /** Appends a stored slice to the account log, and deletes its row in the same batch. The last one takes the header. */
  private async writeSlice(
    { account, change, shift, notices }: ChangeInWriting,
    { key, steps, isLast }: { key: string; steps: readonly BulkChangeDraftLogEntry[]; isLast: boolean },
    check?: (now: AccountView) => void,
  ): Promise<AccountView> {
    const { view } = await this.deps.log.append(account, (now) => {
      check?.(now);
      return {
        drafts: [
          ...convertBulkChangeToLogDrafts(now, steps, shift),
          ...notices.buildDrafts(this.deps.clock.now(), { isLast }),
        ],
        also: (isLast ? [key, getSliceKey(change, 0)] : [key]).map(removal),
      };
    });
    return view;
  }

  private finishLater(change: string, afterMs: number): void {
    const { clock } = this.deps;
    const [account = ''] = change.split('/');
    this.background.repeat(FINISHING, {
      clock,
      retryMs: () => RETRY_DELAY_MS,
      failureMessage: 'failed to finish a bulk change; will retry',
      details: { account },
      pass: async (signal, { failures }) => {
        if (failures === 0) await sleep(clock, afterMs, signal);
        await this.interrupted.finish(change);
        return 'done' as const;
      },
    });
  }

  private async finish(account: string, change: string, signal: AbortSignal): Promise<void> {
    const { store, leases, logger } = this.deps;
    const slices = new EventLoopYielder(FINISHING);
    // Commit a no-op first: the store only learns the outcome of a failed write after a later write succeeds.
    await store.commit([removal(change)]);
    const head = getSliceKey(change, 0);
    const keys: string[] = [];
    for await (const [key] of store.iterate(NS, keyRangeUnder(change))) if (key !== head) keys.push(key);
    const begun = await store.get(NS, head);
    if (begun === undefined) return keys.length === 0 ? undefined : store.commit(keys.map(removal));
    const { epoch, shift, subject, notice } = startedBulkChangeRowSchema.parse(parseStoredJson(begun));
    const writing = { account, change, shift, notices: new BulkChangeNotices(change, notice) };
    const { report, end } = this.progress.open(account, subject);
    let written = 0;
    try {
      for (const key of keys) {
        await slices.pause();
        signal.throwIfAborted();
        const steps = await this.readSlice(key);
        await this.deps.whenHere(account);
        if (leases.current(account)?.epoch !== epoch) throw accountLogErrors('not-home', { account });
        report('saving', written / keys.length);
        if (steps) await this.writeSlice(writing, { key, steps, isLast: key === keys.at(-1) });
        written += 1;
      }
    } catch (error) {
      if (!PERMANENT_ERRORS.some((code) => isDomainError(error, code))) throw error;
      await store.commit([head, ...keys.slice(written)].map(removal));
      return logger.warn(
        { account, reason: describeError(error) },
        'dropped the remainder of an interrupted bulk change',
      );
    } finally {
      end();
    }
    logger.info({ account }, 'finished an interrupted bulk change');
  }
}

const FINISHING = 'finishing a bulk change';
/** Error codes for which a retry would not help. */
const PERMANENT_ERRORS = [
  'homes/moved',
  'log/not-home',
  'log/home-only',
  'log/invalid-entry',
  'log/too-large',
  'release/needs-gate',
];

function removal(key: string): KeyValueWriteOp {
  return { ns: NS, key, delete: true };
}

function nextHid(view: AccountView, { numbersIn }: AccountLogBulkChangePlan): number {
  return numbersIn === undefined ? 0 : view.nextHid(numbersIn);
}

/**
 * Takes as many steps of a bulk change as fit in one slice (a batch of log entries) and one event-loop turn. `isAll` is
 * true if no steps remain.
 */
function takeFirstSlice(steps: Iterator<BulkChangeDraftLogEntry | undefined>): {
  taken: BulkChangeDraftLogEntry[];
  isAll: boolean;
} {
  const taken: BulkChangeDraftLogEntry[] = [];
  for (
    let looked = 0, weight = 0;
    looked <= 2 * ITERATIONS_PER_EVENT_LOOP_YIELD && weight <= BULK_CHANGE_BATCH_WRITE_COST_MAX;
    looked++
  ) {
    const { done, value } = steps.next();
    if (done) return { taken, isAll: true };
    if (value === undefined) continue;
    taken.push(value);
    weight += getLogEntryWriteCost(JSON.stringify(value.payload).length);
  }
  return { taken, isAll: false };
}

function* resumed(
  taken: readonly BulkChangeDraftLogEntry[],
  rest: Iterator<BulkChangeDraftLogEntry | undefined>,
): Generator<BulkChangeDraftLogEntry | undefined> {
  yield* taken;
  for (let next = rest.next(); !next.done; next = rest.next()) yield next.value;
}
