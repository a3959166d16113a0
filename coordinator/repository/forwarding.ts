/**
 * Entries that the repository has and an account's home may lack are forwarded to that home. Their writer usually gives them
 * to it (node/network/homes/tails.ts), but it may be drained or lost before the two meet.
 *
 * A home can fall behind the repository in two ways: entries arrive that it did not write under its present lease, or the
 * account gets a new lease. The batch that stores either also marks the account, so no crash comes between. The mark goes when
 * the home has everything. An account without a mark costs nothing. See docs/decisions/030.
 */
import type { Cancel, Clock } from '../../protocol/runtime/clock.js';
import { describeError } from '../../protocol/runtime/errors.js';
import { Background, type Part } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { Store, StoreOp } from '../../protocol/runtime/store/store.js';
import { pauseAfter } from '../../protocol/runtime/waiting/backoff.js';
import { within } from '../../protocol/runtime/waiting/deadline.js';
import { Limit } from '../../protocol/runtime/waiting/limit.js';
import { Turns } from '../../protocol/runtime/waiting/turns.js';
import { NAMESPACES } from '../namespaces.js';

/** Entries come in bursts, which are forwarded together. A new home first gets time to fetch the log by itself. */
const DELAY_MS = { entries: 1000, lease: 30_000 };
const RETRY = { firstMs: 1000, mostMs: 60_000 };
/** What has arrived by then stays, and the next try goes on from there. */
const OFFER_MS = 60_000;
const HOMES_AT_ONCE = 16;
/** A row in `meta`, which a store lacks that was written without marks. */
const KEEPS_MARKS = 'forwarding';
/** After this write, the next start marks every account. */
export const FORWARD_ALL: StoreOp = { ns: NAMESPACES.meta, key: KEEPS_MARKS, delete: true };
const MARKS_PER_BATCH = 1000;

export interface ForwardingDeps {
  store: Pick<Store, 'get' | 'iterate' | 'commit'>;
  /** Every account of which the repository has entries. */
  accounts: () => AsyncIterable<string>;
  homeOf: (account: string) => Promise<string | undefined>;
  isReachable: (peer: string) => boolean;
  onPeerChange: (listener: (peer: string) => void) => () => void;
  /** Gives the peer what it lacks of the account; resolves with the number of entries. */
  offer: (peer: string, account: string, signal: AbortSignal) => Promise<number>;
  clock: Clock;
  log: Logger;
}

interface Mark {
  /** When the next try is due, monotonic. Undefined: the try under way covers everything, or the home is waited for. */
  dueAt: number | undefined;
  cancel?: Cancel;
  isUnderWay: boolean;
  failures: number;
}

export class Forwarding implements Part {
  private readonly marks = new Map<string, Mark>();
  /** Accounts that wait for a home to be reachable, by its PeerId. */
  private readonly parked = new Map<string, Set<string>>();
  /** One account at a time for each home, so that a home which hangs takes one place only. */
  private readonly turns = new Turns();
  private readonly places = new Limit(HOMES_AT_ONCE);
  private readonly background: Background;
  private release: (() => void) | undefined;

  constructor(private readonly deps: ForwardingDeps) {
    this.background = new Background(deps);
  }

  async start(): Promise<void> {
    const { store, onPeerChange } = this.deps;
    if ((await store.get(NAMESPACES.meta, KEEPS_MARKS)) === undefined) await this.markAll();
    this.release = onPeerChange((peer) => this.unpark(peer));
    for await (const [account] of store.iterate(NAMESPACES.forwarding)) this.schedule(account, DELAY_MS.entries);
  }

  async stop(): Promise<void> {
    this.release?.();
    for (const { cancel } of this.marks.values()) cancel?.();
    await this.background.stop();
  }

  /** The caller commits what this returns without a wait in between, in the batch that stores the cause. */
  mark(account: string, cause: keyof typeof DELAY_MS): StoreOp[] {
    this.schedule(account, DELAY_MS[cause]);
    return [markOp(account)];
  }

  private async markAll(): Promise<void> {
    const { store, accounts } = this.deps;
    const ops: StoreOp[] = [];
    for await (const account of accounts()) {
      if (ops.push(markOp(account)) === MARKS_PER_BATCH) await store.commit(ops.splice(0));
    }
    await store.commit([...ops, { ns: NAMESPACES.meta, key: KEEPS_MARKS, value: '' }]);
  }

  private schedule(account: string, delayMs: number): void {
    const mark = this.marks.get(account) ?? { dueAt: undefined, isUnderWay: false, failures: 0 };
    this.marks.set(account, mark);
    const dueAt = this.deps.clock.monotonic() + delayMs;
    if (mark.dueAt !== undefined && mark.dueAt <= dueAt) return;
    mark.dueAt = dueAt;
    this.setTimer(account, mark);
  }

  private setTimer(account: string, mark: Mark): void {
    const { clock } = this.deps;
    mark.cancel?.();
    if (mark.isUnderWay || mark.dueAt === undefined || this.background.signal.aborted) return;
    mark.cancel = clock.after(Math.max(0, mark.dueAt - clock.monotonic()), () =>
      this.background.run('forward entries to a home', (signal) => this.attempt(account, mark, signal)),
    );
  }

  private async attempt(account: string, mark: Mark, signal: AbortSignal): Promise<void> {
    const { store, homeOf, log } = this.deps;
    mark.dueAt = undefined;
    mark.isUnderWay = true;
    try {
      // Batches are saved in order: behind this one, whatever set the mark can be read.
      await store.commit([markOp(account)]);
      // An account that the directory does not know is marked again when the directory is reminded of it.
      const home = await homeOf(account);
      const isDone = home === undefined || (await this.forward(account, home, signal));
      mark.failures = 0;
      if (!isDone || mark.dueAt !== undefined) return;
      await store.commit([{ ns: NAMESPACES.forwarding, key: account, delete: true }]);
      if (mark.dueAt === undefined) this.marks.delete(account);
    } catch (error) {
      if (signal.aborted) return;
      const level = mark.failures === 0 ? 'info' : 'debug';
      log[level]({ account, reason: describeError(error) }, 'entries could not be forwarded to their home yet');
      this.schedule(account, pauseAfter(mark.failures++, RETRY));
    } finally {
      mark.isUnderWay = false;
      this.setTimer(account, mark);
    }
  }

  /** False when the home is out of reach: the account waits for it, or for its next lease. */
  private forward(account: string, home: string, signal: AbortSignal): Promise<boolean> {
    const { clock, offer, isReachable, log } = this.deps;
    return this.turns.take(home, async () => {
      signal.throwIfAborted();
      if (!isReachable(home)) {
        this.parked.set(home, (this.parked.get(home) ?? new Set<string>()).add(account));
        return false;
      }
      const entries = await this.places.run(() =>
        within(clock, OFFER_MS, signal, (limit) => offer(home, account, limit)),
      );
      if (entries > 0) log.info({ account, home, entries }, 'entries were forwarded to their home');
      return true;
    });
  }

  private unpark(home: string): void {
    const accounts = this.parked.get(home);
    if (accounts === undefined || !this.deps.isReachable(home)) return;
    this.parked.delete(home);
    for (const account of accounts) if (this.marks.has(account)) this.schedule(account, DELAY_MS.entries);
  }
}

function markOp(account: string): StoreOp {
  return { ns: NAMESPACES.forwarding, key: account, value: '' };
}
