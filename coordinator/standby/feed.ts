/**
 * An in-memory queue of changes that the standby has not confirmed. After a restart or overflow the feed gets a new id,
 * and the standby does a full comparison.
 */

import type {
  ChangedAccountLogOrBlobRef,
  CoordinatorDirectoryRow,
  StandbyChangeFeedPollRequest,
  StandbyFeedCursor,
  StandbyFeedLag,
} from '../../protocol/calls/standby.js';
import { STANDBY_SYNC_PAGE_ITEMS, takeFirstStandbySyncPage } from '../../protocol/calls/standby.js';
import { EVICTED_ACCOUNT_LOGS_NAMESPACE } from '../../protocol/placement/eviction.js';
import { DATA_PLACEMENT_RULES_DB_NAMESPACE } from '../../protocol/placement/rules.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { Random } from '../../protocol/runtime/random.js';
import { randomHex } from '../../protocol/runtime/random.js';
import type { KeyValueWriteOp } from '../../protocol/runtime/store/store.js';
import { runWithTimeout } from '../../protocol/runtime/waiting/deadline.js';
import { Listeners } from '../../protocol/runtime/waiting/listeners.js';
import { isRowReplicatedToStandby, toStandbyReplicatedRow } from './rows.js';

const ITEMS_MAX = 100_000;
/** Long-poll timeout. The empty response doubles as the heartbeat between the two machines. */
const POLL_MS = 2000;
/** The other coordinator machine counts as disconnected after this long without contact. */
export const STANDBY_SILENCE_TIMEOUT_MS = 5000;

export class UnconfirmedStandbyChangeQueue<T> {
  private name: string | undefined;
  private items: { item: T; atMs: number }[] = [];
  /** The feed position just before the first queued change. Positions keep increasing when the queue is reset. */
  private base = 1;
  private confirmed = 0;
  private polledAtMs: number | undefined;
  private readonly changes = new Listeners();

  constructor(private readonly deps: { clock: Clock; random: Random }) {}

  /** Whether a standby has polled this feed. Changes are recorded only from then on. */
  get isOpen(): boolean {
    return this.name !== undefined;
  }

  get isFollowed(): boolean {
    return this.polledAtMs !== undefined && this.deps.clock.monotonic() - this.polledAtMs < STANDBY_SILENCE_TIMEOUT_MS;
  }

  get lag(): StandbyFeedLag {
    if (this.confirmed < this.base) return null;
    const now = this.deps.clock.monotonic();
    return { changes: this.items.length, ms: Math.round(now - (this.items[0]?.atMs ?? now)) };
  }

  add(item: T): void {
    if (!this.isOpen) return;
    if (this.items.push({ item, atMs: this.deps.clock.monotonic() }) > ITEMS_MAX) this.reset();
    this.changes.tell();
  }

  reset(): void {
    this.base = this.head + 1;
    this.items = [];
    this.name = undefined;
    this.changes.tell();
  }

  async poll(
    { after, isStored }: StandbyChangeFeedPollRequest,
    signal: AbortSignal,
  ): Promise<{ items: T[] | null; next: StandbyFeedCursor; more: boolean }> {
    this.polledAtMs = this.deps.clock.monotonic();
    if (this.knows(after) && isStored) {
      this.items.splice(0, after.position - this.base);
      this.base = after.position;
      this.confirmed = after.position;
      this.changes.tell();
      await this.until(() => this.head > after.position, POLL_MS, signal);
    }
    signal.throwIfAborted();
    if (!this.knows(after)) {
      this.reset();
      this.name = randomHex(this.deps.random, 16);
      return { items: null, next: { feed: this.name, position: this.head }, more: true };
    }
    const from = after.position - this.base;
    const items = await takeFirstStandbySyncPage(
      this.items.slice(from, from + STANDBY_SYNC_PAGE_ITEMS).map(({ item }) => item),
    );
    const position = after.position + items.length;
    return { items, next: { feed: after.feed, position }, more: position < this.head };
  }

  /** Whether the standby confirms all changes so far within `ms`. */
  isConfirmedWithin(ms: number, signal?: AbortSignal): Promise<boolean> {
    const { head } = this;
    return this.until(() => this.confirmed >= head, ms, signal);
  }

  private get head(): number {
    return this.base + this.items.length;
  }

  private knows(cursor: StandbyFeedCursor | undefined): cursor is StandbyFeedCursor {
    return (
      cursor !== undefined && cursor.feed === this.name && cursor.position >= this.base && cursor.position <= this.head
    );
  }

  private async until(holds: () => boolean, ms: number, signal: AbortSignal | undefined): Promise<boolean> {
    await runWithTimeout(this.deps.clock, ms, signal, async (limit) => {
      while (!holds() && !limit.aborted) await this.changes.next(limit).catch(() => {});
    });
    return holds();
  }
}

/** The change feeds for the standby. The directory has its own, so that a large file never delays a sign-up. */
export class StandbyChangeFeeds {
  readonly directory: UnconfirmedStandbyChangeQueue<CoordinatorDirectoryRow>;
  readonly repository: UnconfirmedStandbyChangeQueue<ChangedAccountLogOrBlobRef>;

  constructor(deps: { clock: Clock; random: Random }) {
    this.directory = new UnconfirmedStandbyChangeQueue(deps);
    this.repository = new UnconfirmedStandbyChangeQueue(deps);
  }

  reset(): void {
    this.directory.reset();
    this.repository.reset();
  }

  /**
   * Queues the changes that the standby needs from a committed store batch in the directory and repository change
   * feeds.
   */
  record(ops: readonly KeyValueWriteOp[]): void {
    if (!this.directory.isOpen && !this.repository.isOpen) return;
    for (const op of ops) {
      const { ns, key } = op;
      if (isRowReplicatedToStandby(op))
        this.directory.add(toStandbyReplicatedRow(ns, key, 'value' in op ? op.value : undefined));
      if (ns === EVICTED_ACCOUNT_LOGS_NAMESPACE) this.repository.add({ kind: 'log', id: key });
      if (ns !== DATA_PLACEMENT_RULES_DB_NAMESPACE) continue;
      // A placement rule for a whole node can affect any account, so the standby must compare all accounts again.
      const [, account] = key.split('/');
      if (account) this.repository.add({ kind: 'log', id: account });
      else this.repository.reset();
    }
  }
}
