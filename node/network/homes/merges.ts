/**
 * Merges the entries that other nodes wrote for accounts whose home is this node. Resolves duplicate history item
 * numbers in favour of the item that the user already sees, and notifies the listeners. Each account has one merge at a
 * time. Failures are retried, because the client hides one of two items with the same number.
 */
import { getReferencedBlobs } from '../../../protocol/account/entries.js';
import type { AccountLogEntry } from '../../../protocol/account/entry.js';
import type { BlobReferencedByLogEntry } from '../../../protocol/account/kind.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { NextPass } from '../../../protocol/runtime/waiting/supervised-loop.js';
import { iterateHistoryRecords } from '../../data/histories/item-walk.js';
import { resolveHidCollisions } from './hid-collisions.js';
import type { LogEntryRangeStart, UnmergedAccountLogEntryTracker } from './unmerged.js';

const RETRY_MS = 2000;

export interface RemoteLogEntryMergerDeps {
  log: Pick<AccountLog, 'append' | 'view'>;
  /** Durable record of the received log entries that await merging. Without it, pending merges are lost in a crash. */
  unmerged: Pick<UnmergedAccountLogEntryTracker, 'left' | 'merged' | 'listStaged'>;
  /** Whether this node is the account's home and has finished taking it over. */
  isHere: (account: string) => boolean;
  /** Called after log entries from other nodes are merged, with the blobs that those entries refer to. */
  onMerged: (account: string, blobs: readonly BlobReferencedByLogEntry[]) => Promise<void>;
  clock: Clock;
  logger: Logger;
}

/** The histories, items and blobs affected by received entries that are waiting to be merged. */
interface PendingMerge {
  runs: LogEntryRangeStart[];
  histories: Set<string>;
  /** The history items that another node created or numbered. */
  items: Set<string>;
  /** The blobs that the entries refer to, by id, with the size if an entry gives it. */
  blobs: Map<string, BlobReferencedByLogEntry>;
}

const NUMBERING = new Set(['dataset.created', 'collection.created', 'item.hid']);

export class RemoteLogEntryMerger implements LifecycleService {
  private readonly background: BackgroundTasks;
  private readonly waiting = new Map<string, PendingMerge>();
  private readonly merging = new Set<string>();

  constructor(private readonly deps: RemoteLogEntryMergerDeps) {
    this.background = new BackgroundTasks({ log: deps.logger });
  }

  async stop(): Promise<void> {
    await this.background.stop();
  }

  /** Resumes merging the log entries that this node received and stored, but did not merge, before it restarted. */
  resume(log: Pick<AccountLog, 'entry'>): void {
    this.background.retry('resume merges', {
      clock: this.deps.clock,
      attempt: async (signal) => {
        for await (const { account, entries } of this.deps.unmerged.left(log)) {
          if (signal.aborted) return;
          this.cameIn(account, entries);
        }
      },
    });
  }

  /** Queues received entries for merging. `entries` must be consecutive entries of one segment. */
  cameIn(account: string, entries: readonly AccountLogEntry[]): void {
    const pending: PendingMerge = this.waiting.get(account) ?? {
      runs: [],
      histories: new Set(),
      items: new Set(),
      blobs: new Map(),
    };
    pending.runs.push(...entries.slice(0, 1));
    for (const entry of entries) {
      const { payload } = entry;
      for (const named of getReferencedBlobs(entry))
        if (named.size || !pending.blobs.has(named.blob)) pending.blobs.set(named.blob, named);
      if (typeof payload.history === 'string') pending.histories.add(payload.history);
    }
    for (const id of listNumberedItems(entries)) pending.items.add(id);
    this.waiting.set(account, pending);
    this.go(account);
  }

  /**
   * Drops the account's pending merge of received log entries, because this node is about to take over the account and
   * check all of it.
   */
  forget(account: string): void {
    this.waiting.delete(account);
  }

  /**
   * Starts merging the account's received log entries, if any are waiting, for example once the account has moved to
   * this node or become writable again.
   */
  go(account: string): void {
    if (this.merging.has(account) || !this.waiting.has(account)) return;
    this.merging.add(account);
    this.background.repeat('merge received entries', {
      clock: this.deps.clock,
      retryMs: () => RETRY_MS,
      failureMessage: 'failed to merge account entries; will retry',
      details: { account },
      pass: () => this.mergeNext(account),
    });
  }

  private async mergeNext(account: string): Promise<NextPass> {
    const pending = this.deps.isHere(account) ? this.waiting.get(account) : undefined;
    if (pending !== undefined) {
      this.waiting.delete(account);
      try {
        await this.settle(account, pending.histories, pending.items);
        await this.deps.onMerged(account, [...pending.blobs.values()]);
        await this.deps.unmerged.merged(pending.runs);
        this.deps.logger.info({ account }, 'the account log of another node was merged');
        return 'again';
      } catch (error) {
        const since = this.waiting.get(account);
        this.waiting.set(account, {
          runs: [...pending.runs, ...(since?.runs ?? [])],
          histories: new Set([...pending.histories, ...(since?.histories ?? [])]),
          items: new Set([...pending.items, ...(since?.items ?? [])]),
          blobs: new Map([...pending.blobs, ...(since?.blobs ?? [])]),
        });
        // Stop if the account's writes are blocked for a handover. Its next home merges the received entries, or this
        // node does if the account stays.
        if (!isDomainError(error, 'log/sealed')) throw error;
      }
    }
    this.merging.delete(account);
    return 'done';
  }

  /** Starts merging the received log entries of every account that has some waiting. */
  goAll(): void {
    for (const account of [...this.waiting.keys()]) this.go(account);
  }

  /** Renumbers duplicate hids in the given histories, and in those that contain the received `items`. */
  async settle(account: string, histories: ReadonlySet<string>, items: ReadonlySet<string> = new Set()): Promise<void> {
    if (histories.size === 0 && items.size === 0) return;
    const view = await this.deps.log.view(account);
    const slices = new EventLoopYielder('loading records for a merge');
    const all = new Set(histories);
    // A renumbering entry names only its item, so look up the item's history.
    await slices.each(items, (id) => {
      const history = view.get('dataset', id)?.history ?? view.get('collection', id)?.history;
      if (history !== undefined) all.add(history);
    });
    // Preload the records in batches, because the renumbering itself runs without yielding.
    for (const history of all) await slices.each(iterateHistoryRecords(view, history, 'dataset'), () => {});
    await this.deps.log.append(account, (now) => {
      // Later batches are in the view before their own merge, and the user has not seen their items either.
      const waiting = this.waiting.get(account)?.items ?? [];
      const staged = listNumberedItems(this.deps.unmerged.listStaged(account));
      return resolveHidCollisions(now, all, new Set([...items, ...waiting, ...staged]));
    });
  }
}

function listNumberedItems(entries: readonly AccountLogEntry[]): string[] {
  return entries.flatMap(({ type, payload }) =>
    NUMBERING.has(type) && typeof payload.id === 'string' ? payload.id : [],
  );
}
