/**
 * Finds the hidden conversions and downloads that go with the purge of their source. No I/O. The generators yield so
 * that their caller can pause. See docs/design/decisions/143-what-cleanup-keeps.md.
 */
import { getPrimaryFile } from '../../../protocol/account/entries.js';
import {
  type AccountView,
  type DatasetRecord,
  getDatasetContent,
  listUnpurged,
} from '../../../protocol/account/records.js';
import type { AccountLogBulkChangePlan } from '../bulk/plan.js';
import { findPossibleIds, iterateReferrers } from './referrers.js';

interface Conversion {
  record: DatasetRecord;
  source: DatasetRecord;
}

/** The conversions among a history's items with numbers below `nextHid`. */
interface ScannedHistory {
  nextHid: number;
  conversions: string[];
}

const scans = new WeakMap<AccountView, Map<string, ScannedHistory>>();

/** Extends a change, so that it also purges the conversions of the datasets that it purges. */
export function withConversionPurges(plan: AccountLogBulkChangePlan): AccountLogBulkChangePlan {
  return {
    ...plan,
    *steps(view) {
      const purged = new Set<string>();
      for (const step of plan.steps(view)) {
        if (step?.type === 'dataset.purged') purged.add(String(step.payload.id));
        yield step;
      }
      const unused = yield* findUnusedConversions(view, purged);
      for (const id of unused.keys()) yield { type: 'dataset.purged', payload: { id } };
    },
  };
}

/** Returns the conversions that nothing uses once these datasets are purged, each with the dataset that it goes with. */
export function* findUnusedConversions(
  view: AccountView,
  datasets: ReadonlySet<string>,
): Generator<undefined, Map<string, string>> {
  const unused = new Map<string, string>();
  if (datasets.size === 0) return unused;
  const conversions = yield* listConversions(view);
  // A conversion can be the source of another, as when a deferred dataset is downloaded and then converted.
  const going = new Set(datasets);
  for (let count = 0; count < going.size;) {
    count = going.size;
    const orphans = yield* findOrphans(view, conversions, going);
    if (orphans.size === 0) break;
    const used = yield* findUsedConversions(view, [...orphans.keys()], conversions, going);
    for (const [{ record }, cause] of orphans) {
      if (used.has(record.id)) continue;
      unused.set(record.id, unused.get(cause) ?? cause);
      going.add(record.id);
    }
  }
  return unused;
}

/** Returns the conversions that lose their source, or a dataset that has shared them since their source was purged. */
function* findOrphans(
  view: AccountView,
  conversions: readonly Conversion[],
  going: ReadonlySet<string>,
): Generator<undefined, Map<Conversion, string>> {
  const orphans = new Map<Conversion, string>();
  let goingByContent: Map<string | undefined, string> | undefined;
  for (const conversion of conversions) {
    const { record, source } = conversion;
    let cause = going.has(source.id) ? source.id : undefined;
    if (going.has(record.id) || (cause === undefined && !source.purged)) continue;
    if (cause === undefined) {
      goingByContent ??= yield* indexByContent(view, going);
      cause = goingByContent.get(getContentKey(view, source));
    }
    if (cause !== undefined) orphans.set(conversion, cause);
    yield;
  }
  return orphans;
}

function* indexByContent(view: AccountView, ids: Iterable<string>): Generator<undefined, Map<string, string>> {
  const index = new Map<string, string>();
  for (const id of ids) {
    const record = view.get('dataset', id);
    // A library's datasets use no conversions.
    const key = record && view.get('history', record.history) && getContentKey(view, record);
    if (key !== undefined) index.set(key, id);
    yield;
  }
  return index;
}

/** Returns the ids of the orphans that something refers to, or that a remaining dataset with the same content shares. */
function* findUsedConversions(
  view: AccountView,
  orphans: readonly Conversion[],
  conversions: readonly Conversion[],
  going: ReadonlySet<string>,
): Generator<undefined, Set<string>> {
  const used = new Set<string>();
  const ownJobs = new Set(orphans.flatMap(({ record }) => record.job ?? []));
  // Workflows name only datasets that their author could select, which a hidden conversion is not.
  for (const [, referrer] of iterateReferrers(view, () => undefined, ownJobs)) {
    for (const id of findPossibleIds(JSON.stringify(referrer) ?? '')) used.add(id);
    yield;
  }
  const hidden = new Set(conversions.map(({ record }) => record.id));
  const sizes = new Set(orphans.map(({ source }) => getPrimaryFile(getDatasetContent(view, source))?.size));
  const remaining = new Set<string | undefined>();
  for (const history of [...listUnpurged(view, 'history')]) {
    for (const id of view.itemIds(history.id, 'dataset')) {
      yield;
      if (going.has(id) || hidden.has(id)) continue;
      // The summary rules out most datasets, whose records then need not be read.
      const { traits, files = [] } = view.summaryOf?.('dataset', id) ?? {};
      if (traits && !traits.content?.deferred && !files.some(([, size]) => sizes.has(size))) continue;
      const record = view.get('dataset', id);
      if (!record?.purged) remaining.add(getContentKey(view, record));
    }
  }
  remaining.delete(undefined);
  for (const { record, source } of orphans) if (remaining.has(getContentKey(view, source))) used.add(record.id);
  return used;
}

/** Datasets with the same key can share a conversion. */
function getContentKey(view: AccountView, record: DatasetRecord | undefined): string | undefined {
  const content = record && getDatasetContent(view, record);
  return content?.deferred === undefined ? getPrimaryFile(content)?.id : JSON.stringify(content.origin);
}

/** Lists the account's conversions that the user has never shown or put into a collection. */
function* listConversions(view: AccountView): Generator<undefined, Conversion[]> {
  const histories = scans.get(view) ?? new Map<string, ScannedHistory>();
  scans.set(view, histories);
  const conversions: Conversion[] = [];
  for (const { id: history } of [...listUnpurged(view, 'history')].filter(({ archived }) => !archived)) {
    const scan = yield* scanHistory(view, history, histories.get(history));
    histories.set(history, scan);
    for (const id of scan.conversions) {
      const conversion = readConversion(view, id);
      if (conversion !== undefined) conversions.push(conversion);
      yield;
    }
  }
  return conversions;
}

/** Continues the last scan, so that purging many datasets one by one does not read the history for each. */
function* scanHistory(
  view: AccountView,
  history: string,
  last: ScannedHistory = { nextHid: 0, conversions: [] },
): Generator<undefined, ScannedHistory> {
  const nextHid = view.nextHid(history);
  if (nextHid === last.nextHid) return last;
  const conversions = new Set(last.conversions);
  for (const id of view.itemIds(history, 'dataset')) {
    const { hid = nextHid, traits } = view.summaryOf?.('dataset', id) ?? {};
    if (hid >= last.nextHid && !traits?.visible && !traits?.purged && readConversion(view, id)) conversions.add(id);
    yield;
  }
  return { nextHid, conversions: [...conversions] };
}

function readConversion(view: AccountView, id: string): Conversion | undefined {
  if (view.collectionsWith?.(id).length) return undefined;
  const record = view.get('dataset', id);
  if (record?.visible !== false || record.purged) return undefined;
  // A result that the user has hidden, or has shown and hidden again, is the user's own.
  if (view.stampOf?.('dataset', id, 'visible') !== view.stampOf?.('dataset', id)) return undefined;
  // Only the stored link is proof. A converter's hidden result can also come from a workflow's step or an archive.
  const source = view.get('dataset', record.derivedFrom ?? '');
  return source && { record, source };
}
