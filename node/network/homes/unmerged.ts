/**
 * Entries of other nodes that this home has stored and not merged yet (merges.ts). Whoever sent them was told that they are
 * here and never sends them again, so they are noted in the batch that stores them, and a start takes them up.
 */
import { z } from 'zod';
import { type Entry, type SegmentKey, segmentKeyText } from '../../../protocol/account/entry.js';
import type { AccountLog, LeaseSource } from '../../../protocol/log/account-log.js';
import { entryKey } from '../../../protocol/log/namespaces.js';
import { segmentKeySchema } from '../../../protocol/log/segment.js';
import { readJson, type Store, type StoreOp } from '../../../protocol/runtime/store/store.js';
import { NODE_NAMESPACE } from '../../namespaces.js';

const ns = NODE_NAMESPACE.unmerged;
const runSchema = z.object({ key: segmentKeySchema, from: z.number().int(), count: z.number().int() });

/** A run of entries is named by its first one. */
export type RunStart = SegmentKey & { seq: number };

export class Unmerged {
  constructor(private readonly deps: { store: Pick<Store, 'iterate' | 'commit'>; leases: LeaseSource }) {}

  /** Only a home merges. A node that becomes the home later looks at the whole account. */
  note(key: SegmentKey, entries: readonly Entry[]): StoreOp[] {
    const [first] = entries;
    if (first === undefined || this.deps.leases.current(key.account) === undefined) return [];
    return [{ ns, key: nameOf(first), value: JSON.stringify({ key, from: first.seq, count: entries.length }) }];
  }

  merged(runs: readonly RunStart[]): Promise<void> {
    return this.deps.store.commit(runs.map((start) => ({ ns, key: nameOf(start), delete: true })));
  }

  /** What earlier starts left. Notes of accounts that have gone elsewhere are dropped. */
  async *left(log: Pick<AccountLog, 'entry'>): AsyncIterable<{ account: string; entries: Entry[] }> {
    const gone: RunStart[] = [];
    for await (const [, row] of this.deps.store.iterate(ns)) {
      const { key, from, count } = runSchema.parse(readJson(row));
      if (this.deps.leases.current(key.account) === undefined) {
        gone.push({ ...key, seq: from });
        continue;
      }
      const entries: Entry[] = [];
      for (let seq = from; seq < from + count; seq++) {
        const entry = await log.entry(key, seq);
        if (entry !== undefined) entries.push(entry);
      }
      yield { account: key.account, entries };
    }
    await this.merged(gone);
  }
}

function nameOf(start: RunStart): string {
  return entryKey(segmentKeyText(start), start.seq);
}
