/**
 * Writes changes of any size without holding others up (docs/decisions/051-slices.md).
 *
 * A change that fits one slice is one append. A larger one is first planned and checked whole, in slices, and nothing is
 * written if that refuses it. Then the later slices are stored, the batch of the first one says that the change has begun, and each
 * later batch removes the slice that it writes. So after a crash or a failed write the store says exactly what is left, and that is written
 * as soon as it can be. What is left is dropped when the account has had another home since: its owner may have gone on there.
 *
 * Namespace `changes`: `account/change/0` → `storedHead`; `account/change/number` → `storedSlice`. Slices without a head never began.
 */
import { isHomeOnly } from '../../../protocol/account/home-only.js';
import type { AccountView } from '../../../protocol/account/records.js';
import type { AccountLog, LeaseSource } from '../../../protocol/log/account-log.js';
import { checkDraft } from '../../../protocol/log/draft-check.js';
import { logErrors } from '../../../protocol/log/errors.js';
import { below, numberKey } from '../../../protocol/log/namespaces.js';
import { type Clock, nextTurn, sleep } from '../../../protocol/runtime/clock.js';
import { defineErrors, describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import { Background, type Part } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { Slices, STEPS_PER_TURN } from '../../../protocol/runtime/slices.js';
import { readJson, type Store, type StoreOp } from '../../../protocol/runtime/store/store.js';
import { NODE_NAMESPACE } from '../../namespaces.js';
import {
  completesTheOneBefore,
  draftsOf,
  isCreationOf,
  markedDeleted,
  type Plan,
  SLICE_WEIGHT,
  type Step,
  storedHead,
  storedSlice,
  weightOf,
} from './plan.js';

const changeErrors = defineErrors('changes', {
  'cut-short': {
    kind: 'no-space',
    say: 'The disk is full, and only a part of the change is saved.',
    mend: 'Free some space. The node then finishes what it has begun: look at the result before you send anything again.',
  },
});

export interface ChangeWriter {
  /** Resolves when all of it is fsynced. Errors: what the plan throws, `changes/cut-short`, and those of `AccountLog.append`. */
  write(account: string, plan: Plan): Promise<AccountView>;
}

/** For parts that are used without a node around them: one append, however large. */
export function writerOf(deps: { log: Pick<AccountLog, 'append'>; changes?: ChangeWriter | undefined }): ChangeWriter {
  const whole = (plan: Plan) => (now: AccountView) =>
    draftsOf(
      now,
      [...plan.steps(now)].filter((step) => step !== undefined),
    );
  return deps.changes ?? { write: async (account, plan) => (await deps.log.append(account, whole(plan))).view };
}

export interface ChangesDeps {
  log: Pick<AccountLog, 'append'>;
  store: Pick<Store, 'iterate' | 'get' | 'commit'>;
  leases: LeaseSource;
  /** Errors: `homes/moved`, and others while that is not known. */
  whenHere(account: string): Promise<void>;
  ids: { next(): string };
  clock: Clock;
  logger: Logger;
}

/** A plan that has turned out to be larger than a slice. */
interface Begun {
  steps: Iterable<Step | undefined>;
  firstHid: number;
}

const NS = NODE_NAMESPACE.changes;
const AGAIN_MS = 5000;
/** Other users' commits wait for one that stores slices, so it has about so much text at most. */
const STORED_AT_ONCE_CHARS = 512 * 1024;

export class Changes implements ChangeWriter, Part {
  private readonly background: Background;
  /** What an earlier process left, as `account/change`. */
  private readonly left = new Set<string>();
  /** Large changes that are being planned or written, each with its account. */
  private readonly underWay = new Map<Promise<void>, string>();

  constructor(private readonly deps: ChangesDeps) {
    this.background = new Background({ log: deps.logger });
  }

  async start(): Promise<void> {
    for await (const [key] of this.deps.store.iterate(NS)) this.left.add(key.slice(0, key.lastIndexOf('/')));
  }

  /** Call it once the node knows which accounts are still at home here. */
  open(): void {
    for (const change of this.left) this.finishLater(change, 0);
    this.left.clear();
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  async write(account: string, plan: Plan): Promise<AccountView> {
    let begun: Begun | undefined;
    let end = () => {};
    const appended = this.deps.log.append(account, (now) => {
      const steps = plan.steps(now)[Symbol.iterator]();
      const { taken, isAll } = firstOf(steps);
      if (isAll) return draftsOf(now, taken);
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

  /** Resolves when no large change of the account is under way any more. Undefined: none is. */
  whenWritten(account: string): Promise<void> | undefined {
    const ofAccount = () => [...this.underWay].flatMap(([work, owner]) => (owner === account ? [work] : []));
    const wait = async () => {
      for (let all = ofAccount(); all.length > 0; all = ofAccount()) {
        await Promise.all(all);
        // Its request may go on with another.
        await nextTurn();
      }
    };
    return ofAccount().length === 0 ? undefined : wait();
  }

  /** Resolves when the large changes that are under way now have ended, in all accounts. */
  async whenAllWritten(): Promise<void> {
    await Promise.all(this.underWay.keys());
  }

  /** What it returns ends it. */
  private begin(account: string): () => void {
    let end = () => {};
    const ended = new Promise<void>((resolve) => {
      end = resolve;
    });
    this.underWay.set(ended, account);
    return () => {
      this.underWay.delete(ended);
      end();
    };
  }

  private async writeSlices(account: string, plan: Plan, { steps, firstHid }: Begun): Promise<AccountView> {
    const { log, leases, ids } = this.deps;
    const slices = new Slices(plan.name);
    await slices.pause();
    const { first, later } = await this.cut(account, plan, steps, slices);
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
        return { drafts: draftsOf(now, first, shift), also: [...rest, ...begun] };
      }));
      for (const [index, key] of keys.entries()) {
        await slices.pause();
        const done = key === keys.at(-1) ? [key, head] : [key];
        view = await this.writeSlice(account, done, JSON.parse(later[index] as string) as Step[], shift);
      }
      return view;
    } catch (error) {
      this.finishLater(change, AGAIN_MS);
      const isCutShort = view !== undefined && isDomainError(error) && error.kind === 'no-space';
      throw isCutShort ? changeErrors('cut-short', {}, { cause: error }) : error;
    }
  }

  /** Returns the last rows, which are few enough to go with the first slice. */
  private async storeMost(rows: readonly (StoreOp & { value: string })[]): Promise<StoreOp[]> {
    let some: StoreOp[] = [];
    let chars = 0;
    for (const row of rows) {
      if (chars >= STORED_AT_ONCE_CHARS) {
        await this.deps.store.commit(some);
        [some, chars] = [[], 0];
      }
      some.push(row);
      chars += row.value.length;
    }
    return some;
  }

  /** Errors: what the plan throws, `log/invalid-entry`, `log/too-large`, `log/home-only`. */
  private async cut(account: string, { makes }: Plan, steps: Iterable<Step | undefined>, slices: Slices) {
    const isGuest = this.deps.leases.current(account)?.standIn !== undefined;
    const texts: string[] = [];
    let opening: Step[] = [];
    let slice: Step[] = [];
    let weight = 0;
    for (const step of steps) {
      const cost = step === undefined ? 1 : weightOf(checkDraft(step).bytes.byteLength);
      if (step !== undefined && isGuest && isHomeOnly(step)) throw logErrors('home-only');
      if (step !== undefined && isCreationOf(makes, step)) opening = [step, ...markedDeleted(makes, true)];
      else if (step !== undefined) {
        if (weight + cost > SLICE_WEIGHT && slice.length > 0 && !completesTheOneBefore(step)) {
          texts.push(JSON.stringify(slice));
          [slice, weight] = [[], 0];
        }
        slice.push(step);
        weight += cost;
      }
      if (slices.isDue(cost)) await slices.pause();
    }
    const [first = '[]', ...later] = [...texts, JSON.stringify([...slice, ...markedDeleted(makes, false)])];
    await slices.pause();
    return { first: [...opening, ...(JSON.parse(first) as Step[])], later };
  }

  /** The rows with the keys `done` go in the same batch. */
  private async writeSlice(account: string, done: readonly string[], steps: readonly Step[], shift: number) {
    const { view } = await this.deps.log.append(account, (now) => ({
      drafts: draftsOf(now, steps, shift),
      also: done.map(removal),
    }));
    return view;
  }

  private finishLater(change: string, afterMs: number): void {
    const { clock, logger } = this.deps;
    const [account = ''] = change.split('/');
    this.background.run(FINISHING, async (signal) => {
      for (let waitMs = afterMs; ; waitMs = AGAIN_MS) {
        await sleep(clock, waitMs, signal);
        try {
          return await this.finish(account, change, signal).finally(this.begin(account));
        } catch (error) {
          signal.throwIfAborted();
          logger.warn({ account, reason: describeError(error) }, 'a large change is not finished yet; tried again');
        }
      }
    });
  }

  private async finish(account: string, change: string, signal: AbortSignal): Promise<void> {
    const { store, leases, logger } = this.deps;
    const slices = new Slices(FINISHING);
    // Only after a write that succeeded does the store know what became of one that failed.
    await store.commit([removal(change)]);
    const head = keyOf(change, 0);
    const keys: string[] = [];
    for await (const [key] of store.iterate(NS, below(change))) if (key !== head) keys.push(key);
    const begun = await store.get(NS, head);
    if (begun === undefined) return keys.length === 0 ? undefined : store.commit(keys.map(removal));
    const { epoch, shift } = storedHead.parse(readJson(begun));
    for (const [index, key] of keys.entries()) {
      const bytes = await store.get(NS, key);
      if (bytes === undefined) continue;
      await slices.pause();
      signal.throwIfAborted();
      const steps = storedSlice.parse(readJson(bytes));
      try {
        await this.deps.whenHere(account);
        if (leases.current(account)?.epoch !== epoch) throw logErrors('not-home', { account });
        await this.writeSlice(account, key === keys.at(-1) ? [key, head] : [key], steps, shift);
      } catch (error) {
        if (!FINAL.some((code) => isDomainError(error, code))) throw error;
        await store.commit([head, ...keys.slice(index)].map(removal));
        return logger.warn({ account, reason: describeError(error) }, 'the rest of a large change was dropped');
      }
    }
    logger.info({ account }, 'a large change that was cut short is finished');
  }
}

const FINISHING = 'finishing a large change';
/** Trying again would not help. */
const FINAL = ['homes/moved', 'log/not-home', 'log/home-only', 'log/invalid-entry', 'log/too-large'];

function keyOf(change: string, index: number): string {
  return `${change}/${numberKey(index)}`;
}

function removal(key: string): StoreOp {
  return { ns: NS, key, delete: true };
}

function nextHid(view: AccountView, { numbersIn }: Plan): number {
  return numbersIn === undefined ? 0 : view.nextHid(numbersIn);
}

/** As many steps as one turn has time for. */
function firstOf(steps: Iterator<Step | undefined>): { taken: Step[]; isAll: boolean } {
  const taken: Step[] = [];
  for (let looked = 0, weight = 0; looked <= 2 * STEPS_PER_TURN && weight <= SLICE_WEIGHT; looked++) {
    const { done, value } = steps.next();
    if (done) return { taken, isAll: true };
    if (value === undefined) continue;
    taken.push(value);
    weight += weightOf(JSON.stringify(value.payload).length);
  }
  return { taken, isAll: false };
}

function* resumed(taken: readonly Step[], rest: Iterator<Step | undefined>): Iterable<Step | undefined> {
  yield* taken;
  for (let next = rest.next(); !next.done; next = rest.next()) yield next.value;
}
