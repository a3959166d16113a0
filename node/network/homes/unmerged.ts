/**
 * Records the entries from other nodes that this home has stored but not yet merged (merges.ts). Senders never resend
 * acknowledged entries, so the record is written in the same batch as the entries, and merging resumes at startup.
 */
import { z } from 'zod';
import { type AccountLogEntry, type AccountLogSegmentKey, formatSegmentKey } from '../../../protocol/account/entry.js';
import type { AccountLog, AccountLogWriteLeaseSource } from '../../../protocol/log/account-log.js';
import { getAccountLogEntryDbKey } from '../../../protocol/log/namespaces.js';
import { accountLogSegmentKeySchema } from '../../../protocol/log/segment.js';
import { type KeyValueStore, type KeyValueWriteOp, parseStoredJson } from '../../../protocol/runtime/store/store.js';
import { NODE_DATABASE_NAMESPACES } from '../../namespaces.js';

const ns = NODE_DATABASE_NAMESPACES.unmerged;
const runSchema = z.object({ key: accountLogSegmentKeySchema, from: z.number().int(), count: z.number().int() });

/** Identifies a range of consecutive log entries by its segment and first sequence number. */
export type LogEntryRangeStart = AccountLogSegmentKey & { seq: number };

export class UnmergedAccountLogEntryTracker {
  /** Received entries that are already in their account's view, and not yet on disk, by the key of their record. */
  private readonly staged = new Map<string, readonly AccountLogEntry[]>();

  constructor(
    private readonly deps: { store: Pick<KeyValueStore, 'iterate' | 'commit'>; leases: AccountLogWriteLeaseSource },
  ) {}

  /**
   * Returns the store operations that mark received log entries as unmerged. Empty unless this node is the account's
   * home, because a node checks the whole account when it becomes the home.
   */
  note(key: AccountLogSegmentKey, entries: readonly AccountLogEntry[]): KeyValueWriteOp[] {
    const [first] = entries;
    if (first === undefined || this.deps.leases.current(key.account) === undefined) return [];
    this.staged.set(toStoreKey(first), entries);
    return [{ ns, key: toStoreKey(first), value: JSON.stringify({ key, from: first.seq, count: entries.length }) }];
  }

  /** Call it when the log announces received entries. */
  noteStored([first]: readonly AccountLogEntry[]): void {
    if (first !== undefined) this.staged.delete(toStoreKey(first));
  }

  listStaged(account: string): AccountLogEntry[] {
    return [...this.staged.values()].filter(([first]) => first?.account === account).flat();
  }

  merged(runs: readonly LogEntryRangeStart[]): Promise<void> {
    return this.deps.store.commit(runs.map((start) => ({ ns, key: toStoreKey(start), delete: true })));
  }

  /**
   * Yields the received log entries that were still unmerged when this node last stopped. Drops the records of accounts
   * that have moved to another node.
   */
  async *left(log: Pick<AccountLog, 'entry'>): AsyncIterable<{ account: string; entries: AccountLogEntry[] }> {
    const gone: LogEntryRangeStart[] = [];
    for await (const [, row] of this.deps.store.iterate(ns)) {
      const { key, from, count } = runSchema.parse(parseStoredJson(row));
      if (this.deps.leases.current(key.account) === undefined) {
        gone.push({ ...key, seq: from });
        continue;
      }
      const entries: AccountLogEntry[] = [];
      for (let seq = from; seq < from + count; seq++) {
        const entry = await log.entry(key, seq);
        if (entry !== undefined) entries.push(entry);
      }
      yield { account: key.account, entries };
    }
    await this.merged(gone);
  }
}

function toStoreKey(start: LogEntryRangeStart): string {
  return getAccountLogEntryDbKey(formatSegmentKey(start), start.seq);
}
