/**
 * Divides an account's usage among its histories. Their own sizes do not add up to it: each counts the files that it
 * shares with others, and library data. No I/O.
 */
import { NO_QUOTA_SOURCE } from '../../../protocol/account/kinds/dataset.js';
import { type AccountView, type HistoryRecord, listUnpurged } from '../../../protocol/account/records.js';
import type { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { findDiscardedDatasets } from './discarded-datasets.js';

export interface HistoryUsageShare {
  history: HistoryRecord;
  bytes: number;
  /** The part of `bytes` that only discarded datasets have. */
  discardedBytes: number;
}

/** Returns the usage of all quota sources together. */
export function getTotalUsage(view: AccountView): number {
  const others = [...(view.usageBySource?.() ?? [])].filter(([source]) => source !== NO_QUOTA_SOURCE);
  return others.reduce((sum, [, bytes]) => sum + bytes, view.usage().bytes);
}

/**
 * Counts each file where it is likely to stay longest: in the oldest active history that has it, else in an archived
 * one, else among discarded datasets, else in a deleted history.
 */
export async function divideUsage(view: AccountView, slices: EventLoopYielder): Promise<HistoryUsageShare[]> {
  const discarded = new Set<string>();
  await slices.each(await findDiscardedDatasets(view, slices), ({ id }) => discarded.add(id));
  const shares: HistoryUsageShare[] = [];
  await slices.each(listUnpurged(view, 'history'), (history) => shares.push({ history, bytes: 0, discardedBytes: 0 }));
  const counted = new Set<string>();
  function* count(share: HistoryUsageShare, ofDiscarded: boolean): Generator<void> {
    for (const id of view.itemIds(share.history.id, 'dataset')) {
      for (const { key, size } of discarded.has(id) === ofDiscarded ? (view.countedFilesOf?.(id) ?? []) : []) {
        if (counted.has(key)) continue;
        counted.add(key);
        share.bytes += size;
        if (ofDiscarded) share.discardedBytes += size;
      }
      yield;
    }
  }
  const stateOf = ({ history }: HistoryUsageShare) =>
    history.deleted ? 'deleted' : history.archived ? 'archived' : 'active';
  const byState = Object.groupBy(shares, stateOf);
  const order = [
    ['active', false],
    ['archived', false],
    ['active', true],
    ['deleted', false],
    ['deleted', true],
  ] as const;
  for (const [state, ofDiscarded] of order)
    for (const share of byState[state] ?? []) await slices.run(count(share, ofDiscarded));
  return shares;
}
