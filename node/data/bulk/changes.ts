/**
 * This folder applies bulk changes to an account's data. This file writes a change of any size in slices, so that other
 * requests are not blocked (docs/design/decisions/051-slices.md).
 * A change that fits in one slice is a single append. A larger change is first planned and validated completely;
 * nothing is written if validation fails. The later slices are then saved in the store, the first slice's batch records
 * that the change has started, and each later batch deletes the slice that it writes. After a crash or a failed write,
 * the store therefore holds exactly the remaining slices, which are written as soon as possible. They are dropped if
 * the account has had another home node since, because the user may have made newer changes there. Namespace `changes`:
 * `account/change/0` → `startedBulkChangeRowSchema`; `account/change/number` → `pendingBulkChangeBatchSchema`. Slices
 * without a header row belong to a change that never started.
 */

import { requiresHomeNode } from '../../../protocol/account/home-only.js';
import type { AccountView } from '../../../protocol/account/records.js';
import type { StoredRowSealer } from '../../../protocol/account/url-secrets.js';
import type { AccountLog, AccountLogWriteLeaseSource } from '../../../protocol/log/account-log.js';
import { validateDraftEntry } from '../../../protocol/log/draft-check.js';
import { accountLogErrors } from '../../../protocol/log/errors.js';
import { keyRangeUnder, toSortableKey } from '../../../protocol/log/namespaces.js';
import { type Clock, sleep, yieldToEventLoop } from '../../../protocol/runtime/clock.js';
import { defineErrors, describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import { EventLoopYielder, ITERATIONS_PER_EVENT_LOOP_YIELD } from '../../../protocol/runtime/event-loop-yielder.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { type KeyValueStore, type KeyValueWriteOp, parseStoredJson } from '../../../protocol/runtime/store/store.js';
import { NODE_DATABASE_NAMESPACES } from '../../namespaces.js';
import {
  type AccountLogBulkChangePlan,
  BULK_CHANGE_BATCH_WRITE_COST_MAX,
  type BulkChangeDraftLogEntry,
  buildDeletedFlagLogDrafts,
  convertBulkChangeToLogDrafts,
  getLogEntryWriteCost,
  isItemCreationEntry,
  mustBatchWithPreviousEntry,
  pendingBulkChangeBatchSchema,
  startedBulkChangeRowSchema,
} from './plan.js';

const changeErrors = defineErrors('changes', {
  'cut-short': {
    kind: 'no-space',
    say: 'The disk is full, so only part of the change was saved.',
    mend: 'Ask the administrator to free disk space, for example with `galaxy-node storage reclaim`. The node then completes the change by itself, so check the result before you try again.',
  },
});

export interface BulkAccountLogWriter {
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
  return deps.changes ?? { write: async (account, plan) => (await deps.log.append(account, whole(plan))).view };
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
  steps: Iterable<BulkChangeDraftLogEntry | undefined>;
  firstHid: number;
}

const NS = NODE_DATABASE_NAMESPACES.changes;
const RETRY_DELAY_MS = 5000;
/**
 * Approximate maximum length of a bulk change's pending log entries, as JSON, saved in one commit. Other users' commits
 * wait for that commit.
 */
const CHARS_PER_COMMIT = 512 * 1024;

export class BulkAccountLogWriteService implements BulkAccountLogWriter, LifecycleService {
  private readonly background: BackgroundTasks;
  /** Bulk changes that an earlier process left partly written, as `account/change` keys. */
  private readonly unfinished = new Set<string>();
  /** Completion promises of the bulk changes being planned or written, mapped to their account ids. */
  private readonly inProgress = new Map<Promise<void>, string>();

  constructor(private readonly deps: BulkAccountLogWriteServiceDeps) {
    this.background = new BackgroundTasks({ log: deps.logger });
  }

  async start(): Promise<void> {
    for await (const [key] of this.deps.store.iterate(NS)) this.unfinished.add(key.slice(0, key.lastIndexOf('/')));
  }

  /**
   * Resumes the bulk changes that an earlier process left partly written. Call this once the node knows for which
   * accounts it is still the home node.
   */
  open(): void {
    for (const change of this.unfinished) this.finishLater(change, 0);
    this.unfinished.clear();
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  async write(account: string, plan: AccountLogBulkChangePlan): Promise<AccountView> {
    let begun: StartedPlan | undefined;
    let end = () => {};
    const appended = this.deps.log.append(account, (now) => {
      const steps = plan.steps(now)[Symbol.iterator]();
      const { taken, isAll } = takeFirstSlice(steps);
      if (isAll) return convertBulkChangeToLogDrafts(now, taken);
      begun = { steps: resumed(taken, steps), firstHid: nextHid(now, plan) };
      end = this.begin(account);
      return [];
    });
    try {
      const { view } = await appended;
      return begun === undefined ? view : await this.writeSlices(account, plan, begun);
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

  private async writeSlices(
    account: string,
    plan: AccountLogBulkChangePlan,
    { steps, firstHid }: StartedPlan,
  ): Promise<AccountView> {
    const { log, leases, ids } = this.deps;
    const slices = new EventLoopYielder(plan.name);
    await slices.pause();
    const { first, later } = await this.splitIntoSlices(account, plan, steps, slices);
    if (plan.checkSlice) return this.writeCheckedSlices(account, plan, { first, later }, slices);
    const change = `${account}/${ids.next()}`;
    const head = keyOf(change, 0);
    const keys = later.map((_, index) => keyOf(change, index + 1));
    let shift = 0;
    let view: AccountView | undefined;
    try {
      const rest = await this.storeMost(later.map((value, index) => ({ ns: NS, key: keys[index] as string, value })));
      ({ view } = await log.append(account, (now) => {
        const epoch = leases.current(account)?.epoch ?? -1;
        shift = nextHid(now, plan) - firstHid;
        const begun = later.length === 0 ? [] : [{ ns: NS, key: head, value: JSON.stringify({ epoch, shift }) }];
        return { drafts: convertBulkChangeToLogDrafts(now, first, shift), also: [...rest, ...begun] };
      }));
      for (const [index, key] of keys.entries()) {
        await slices.pause();
        const done = key === keys.at(-1) ? [key, head] : [key];
        view = await this.writeSlice(account, done, this.openSlice(JSON.parse(later[index] as string)), shift);
      }
      return view;
    } catch (error) {
      this.finishLater(change, RETRY_DELAY_MS);
      const isCutShort = view !== undefined && isDomainError(error) && error.kind === 'no-space';
      throw isCutShort ? changeErrors('cut-short', {}, { cause: error }) : error;
    }
  }

  private async writeCheckedSlices(
    account: string,
    plan: AccountLogBulkChangePlan,
    { first, later }: { first: BulkChangeDraftLogEntry[]; later: string[] },
    slices: EventLoopYielder,
  ): Promise<AccountView> {
    const append = (steps: readonly BulkChangeDraftLogEntry[]) =>
      this.deps.log.append(account, (now) => {
        plan.checkSlice?.(now);
        return convertBulkChangeToLogDrafts(now, steps);
      });
    let { view } = await append(first);
    for (const text of later) {
      await slices.pause();
      ({ view } = await append(this.openSlice(JSON.parse(text))));
    }
    return view;
  }

  /**
   * Commits the store rows in batches. The last batch is returned instead, to be committed with the bulk change's first
   * log entries.
   */
  private async storeMost(rows: readonly (KeyValueWriteOp & { value: string })[]): Promise<KeyValueWriteOp[]> {
    let some: KeyValueWriteOp[] = [];
    let chars = 0;
    for (const row of rows) {
      if (chars >= CHARS_PER_COMMIT) {
        await this.deps.store.commit(some);
        [some, chars] = [[], 0];
      }
      some.push(row);
      chars += row.value.length;
    }
    return some;
  }

  /**
   * Validates all steps and splits them into the first slice and the later slices (as JSON).
   * @throws `log/invalid-entry`, `log/too-large`, `log/home-only`, and any error from the plan
   */
  private async splitIntoSlices(
    account: string,
    { makes }: AccountLogBulkChangePlan,
    steps: Iterable<BulkChangeDraftLogEntry | undefined>,
    slices: EventLoopYielder,
  ) {
    const isFailedOver = this.deps.leases.current(account)?.standIn !== undefined;
    const texts: string[] = [];
    let opening: BulkChangeDraftLogEntry[] = [];
    let slice: BulkChangeDraftLogEntry[] = [];
    let weight = 0;
    for (const step of steps) {
      const cost = step === undefined ? 1 : getLogEntryWriteCost(validateDraftEntry(step).bytes.byteLength);
      if (step !== undefined && isFailedOver && requiresHomeNode(step)) throw accountLogErrors('home-only');
      if (step !== undefined && isItemCreationEntry(makes, step))
        opening = [step, ...buildDeletedFlagLogDrafts(makes, true)];
      else if (step !== undefined) {
        if (weight + cost > BULK_CHANGE_BATCH_WRITE_COST_MAX && slice.length > 0 && !mustBatchWithPreviousEntry(step)) {
          texts.push(this.formatSlice(slice));
          [slice, weight] = [[], 0];
        }
        slice.push(step);
        weight += cost;
      }
      if (slices.isDue(cost)) await slices.pause();
    }
    const [first = '[]', ...later] = [
      ...texts,
      this.formatSlice([...slice, ...buildDeletedFlagLogDrafts(makes, false)]),
    ];
    await slices.pause();
    return { first: [...opening, ...this.openSlice<BulkChangeDraftLogEntry[]>(JSON.parse(first))], later };
  }

  private formatSlice(slice: readonly BulkChangeDraftLogEntry[]): string {
    return this.deps.secrets?.sealRow(slice) ?? JSON.stringify(slice);
  }

  private openSlice<T>(stored: T): T {
    return this.deps.secrets?.openRow(stored) ?? stored;
  }

  /** Appends one slice to the account log, and deletes the store rows with the keys `done` in the same batch. */
  private async writeSlice(
    account: string,
    done: readonly string[],
    steps: readonly BulkChangeDraftLogEntry[],
    shift: number,
  ) {
    const { view } = await this.deps.log.append(account, (now) => ({
      drafts: convertBulkChangeToLogDrafts(now, steps, shift),
      also: done.map(removal),
    }));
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
        await this.finish(account, change, signal).finally(this.begin(account));
        return 'done' as const;
      },
    });
  }

  private async finish(account: string, change: string, signal: AbortSignal): Promise<void> {
    const { store, leases, logger } = this.deps;
    const slices = new EventLoopYielder(FINISHING);
    // Commit a no-op first: the store only learns the outcome of a failed write after a later write succeeds.
    await store.commit([removal(change)]);
    const head = keyOf(change, 0);
    const keys: string[] = [];
    for await (const [key] of store.iterate(NS, keyRangeUnder(change))) if (key !== head) keys.push(key);
    const begun = await store.get(NS, head);
    if (begun === undefined) return keys.length === 0 ? undefined : store.commit(keys.map(removal));
    const { epoch, shift } = startedBulkChangeRowSchema.parse(parseStoredJson(begun));
    for (const [index, key] of keys.entries()) {
      const bytes = await store.get(NS, key);
      if (bytes === undefined) continue;
      await slices.pause();
      signal.throwIfAborted();
      const steps = pendingBulkChangeBatchSchema.parse(this.openSlice(parseStoredJson(bytes)));
      try {
        await this.deps.whenHere(account);
        if (leases.current(account)?.epoch !== epoch) throw accountLogErrors('not-home', { account });
        await this.writeSlice(account, key === keys.at(-1) ? [key, head] : [key], steps, shift);
      } catch (error) {
        if (!PERMANENT_ERRORS.some((code) => isDomainError(error, code))) throw error;
        await store.commit([head, ...keys.slice(index)].map(removal));
        return logger.warn(
          { account, reason: describeError(error) },
          'dropped the remainder of an interrupted bulk change',
        );
      }
    }
    logger.info({ account }, 'finished an interrupted bulk change');
  }
}

const FINISHING = 'finishing a bulk change';
/** Error codes for which a retry would not help. */
const PERMANENT_ERRORS = ['homes/moved', 'log/not-home', 'log/home-only', 'log/invalid-entry', 'log/too-large'];

function keyOf(change: string, index: number): string {
  return `${change}/${toSortableKey(index)}`;
}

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
): Iterable<BulkChangeDraftLogEntry | undefined> {
  yield* taken;
  for (let next = rest.next(); !next.done; next = rest.next()) yield next.value;
}
