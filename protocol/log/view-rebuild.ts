/**
 * Rebuilds an account's records and indexes from its entries, in batches whose size does not depend on the account
 * (docs/design/decisions/145-batched-rebuilds.md). Each commit includes a checkpoint, from which an interrupted rebuild
 * continues. The steps are:
 * - `clear`: deletes the rows of an earlier attempt that cannot be continued.
 * - `replay`: applies the entries to staged records (rebuild-rows.ts).
 * - `survey`: reads the stored records, and stages the removal of those that the log no longer produces. Up to here the
 *   stored view is untouched, so the release that wrote it can still use it.
 * - `switch`: marks the account as outdated for every release. Then it replaces each record in the same commit as its
 *   blob references and sharing rows, so that no row ever shows a partly replayed record.
 * - `index`: writes the record index, the change times and the totals.
 * - `tidy`: deletes the rebuild's rows. Only its last commit marks the account as current.
 */

import { hash } from 'node:crypto';
import { interpretLogEntry } from '../account/entries.js';
import { type AccountLogEntry, getWriteStamp, type JsonValue } from '../account/entry.js';
import type { StampedAccountRecord } from '../account/patch.js';
import { EventLoopYielder } from '../runtime/event-loop-yielder.js';
import type { KeyValueWriteOp } from '../runtime/store/store.js';
import type { AccountLogSegmentState } from './account-state.js';
import { createUnreadBlobRow, findBlobsInUnknownFields, rebuildRecordBlobRows } from './blob-needs.js';
import { canonicalJson } from './canonical.js';
import { createStoredEntryReader, walkEntries } from './entry-walk.js';
import { HYBRID_TIME_ZERO } from './hybrid-clock.js';
import { joinLongEntry } from './long-entries.js';
import { mergeAccountRecordPatch } from './merge.js';
import { ACCOUNT_LOG_DB_NAMESPACES, keyRangeUnder } from './namespaces.js';
import { type RebuildStore, RebuildWriteBuffer } from './rebuild-buffer.js';
import { RecordIndexBuilder } from './rebuild-index.js';
import { REBUILD_STEPS, type RebuildCheckpoint, RebuildRows, RecentRecords } from './rebuild-rows.js';
import { ACCOUNT_LOG_REDUCER_VERSION, REDUCER_NEEDS_REBUILD } from './reduce.js';
import { type AccountLogRowParser, type AccountLogSummaryRow, createJsonPutOp, createRecordPutOp } from './rows.js';
import { toHex } from './segment.js';
import { createSharingIndexOps } from './shareable.js';

export interface RebuildSupervisor {
  /** Throws if the rebuild must write nothing more. It is called between batches, and directly before each commit. */
  assertWanted(): void;
  /** Reports the finished part of the work, from 0 to 1. */
  onProgress(share: number): void;
}

export interface ViewRebuildRequest {
  account: string;
  row: AccountLogSummaryRow | undefined;
  segments: ReadonlyMap<string, AccountLogSegmentState>;
  /** The lowest change time that a changed record may get. */
  applied: number;
  /** If false, the store is only read, and the rebuilt rows stay in memory. */
  save: boolean;
  supervisor: RebuildSupervisor;
}

export interface ViewRebuildResult {
  row: AccountLogSummaryRow;
  /** The number of records that were changed or removed. */
  changes: number;
  /** The store from which the rebuilt view can be read. */
  store: RebuildStore;
}

interface ViewRebuildDeps {
  store: RebuildStore;
  rows: AccountLogRowParser;
}

type Step = RebuildCheckpoint['step'];

/** The part of the work that is done when each step begins and ends. */
const STEP_SHARES: Record<Step, readonly [from: number, to: number]> = {
  clear: [0, 0],
  replay: [0, 0.55],
  survey: [0.55, 0.6],
  switch: [0.6, 0.8],
  index: [0.8, 1],
  tidy: [1, 1],
};
/** Size of an entry that takes as long to replay as one step of an `EventLoopYielder`. */
const ENTRY_BYTES_PER_STEP = 2048;

const NS = ACCOUNT_LOG_DB_NAMESPACES;

/** @throws `log/corrupt`, store errors, or whatever the supervisor throws */
export function rebuildView(deps: ViewRebuildDeps, request: ViewRebuildRequest): Promise<ViewRebuildResult> {
  return new ViewRebuild(deps, request).run();
}

class ViewRebuild {
  private readonly buffer: RebuildWriteBuffer;
  private readonly staged: RebuildRows;
  private readonly yielder = new EventLoopYielder('rebuilding an account');
  private readonly logDigest: string;
  private readonly state: RebuildCheckpoint;

  constructor(
    private readonly deps: ViewRebuildDeps,
    private readonly request: ViewRebuildRequest,
  ) {
    const { account, row, segments } = request;
    this.buffer = new RebuildWriteBuffer(deps.store);
    this.staged = new RebuildRows({ buffer: this.buffer, rows: deps.rows }, account);
    const ends = Array.from(segments.values(), ({ text, chain }) => `${text} ${toHex(chain.hash)}`);
    this.logDigest = hash('sha256', ends.join());
    const basis = this.getBasis();
    const saved = this.staged.readCheckpoint();
    const counts = { entries: 0, records: 0, datasets: 0, changes: 0, applied: 0 };
    this.state =
      saved?.basis === basis ? saved : { basis, step: 'clear', clock: row?.clock ?? HYBRID_TIME_ZERO, ...counts };
    this.state.applied = Math.max(this.state.applied, request.applied, (row?.applied ?? 0) + 1);
  }

  async run(): Promise<ViewRebuildResult> {
    const { state, staged, buffer } = this;
    const { account, save } = this.request;
    const steps: Record<Step, () => Promise<void>> = {
      clear: () => this.deleteUnder(NS.changed, staged.prefix),
      replay: () => this.replayEntries(),
      survey: () => this.surveyRecords(),
      switch: () => this.switchRecords(),
      index: () => this.indexRecords(),
      tidy: () => this.deleteUnder(NS.changed, `${staged.prefix}/order`),
    };
    const first = REBUILD_STEPS.indexOf(state.step);
    // Each process verifies the hash chains before it serves the account, which the replay would otherwise have done.
    if (first > REBUILD_STEPS.indexOf('replay')) await this.replayEntries();
    for (const step of REBUILD_STEPS.slice(first)) {
      state.step = step;
      await steps[step]();
    }
    const { clock, applied, tally, changes } = state;
    const row: AccountLogSummaryRow = { reducer: ACCOUNT_LOG_REDUCER_VERSION, clock, applied, outlines: 1, tally };
    staged.putCheckpoint(undefined);
    buffer.add([createJsonPutOp(NS.account, account, row)]);
    await this.flush();
    return { row, changes, store: save ? this.deps.store : buffer };
  }

  private async replayEntries(): Promise<void> {
    const { state, staged } = this;
    const { account, segments } = this.request;
    let total = 0;
    for (const { chain } of segments.values()) total += chain.seq;
    const batch = new Map<string, StampedAccountRecord>();
    let added: string[] = [];
    const replay = (stored: AccountLogEntry) => {
      const entry = joinLongEntry(stored, createStoredEntryReader(this.deps, stored));
      const { known, patches } = interpretLogEntry(entry.type, entry.payload);
      this.addLookupRows(findBlobsInUnknownFields(entry, known).map((blob) => createUnreadBlobRow(account, blob)));
      if (entry.time > state.clock) state.clock = entry.time;
      const stamp = getWriteStamp(entry);
      for (const patch of patches) {
        const name = `${patch.kind}/${patch.id}`;
        const before = batch.get(name) ?? staged.readStaged(name);
        if (before === undefined) added.push(name);
        batch.set(name, mergeAccountRecordPatch(before, patch, stamp));
      }
      state.entries += 1;
    };
    const stageBatch = () => {
      for (const [name, record] of batch) staged.stage(name, record);
      if (added.length > 0) staged.putOrder(state.records, added);
      state.records += added.length;
      state.datasets += added.filter((name) => name.startsWith('dataset/')).length;
      batch.clear();
      added = [];
    };
    let walked = 0;
    await walkEntries(this.deps, account, segments, {
      visit: (decode, size) => {
        walked += 1;
        if (walked > state.entries) replay(decode());
        if (!this.yielder.isDue(1 + size / ENTRY_BYTES_PER_STEP)) return undefined;
        stageBatch();
        return this.endBatch(state.step === 'replay' ? state.entries / total : 0);
      },
    });
    stageBatch();
  }

  private async surveyRecords(): Promise<void> {
    const { state, staged } = this;
    const range = keyRangeUnder(this.request.account);
    let done = 0;
    for await (const [key, bytes] of this.buffer.iterate(NS.record, range)) {
      const name = key.slice(range.gte.length);
      state.applied = Math.max(state.applied, this.deps.rows.record(key, bytes).applied + 1);
      if (!staged.hasStaged(name)) staged.stage(name, undefined);
      done += 1;
      if (this.yielder.isDue()) await this.endBatch(done / state.records);
    }
  }

  private async switchRecords(): Promise<void> {
    const { state, staged, buffer } = this;
    const { account } = this.request;
    const { clock, applied } = state;
    buffer.add([createJsonPutOp(NS.account, account, { reducer: REDUCER_NEEDS_REBUILD, clock, applied })]);
    // A dataset's blobs depend on its job. Datasets sort first, so both versions of the job are still there.
    const before = new RecentRecords(account, (name) => staged.readStored(name));
    const after = new RecentRecords(account, (name) => staged.readStaged(name, () => before.get(name)));
    let done = 0;
    for await (const name of staged.listStaged()) {
      const [stored, rebuilt] = [before.get(name), after.get(name)];
      this.addLookupRows(rebuildRecordBlobRows(before, after, name, applied));
      // Index unchanged records too, because older versions had no sharing indexes.
      this.addLookupRows(createSharingIndexOps(account, rebuilt ? undefined : stored, rebuilt));
      if (!hasSameContent(stored, rebuilt)) {
        const removal = { ns: NS.record, key: `${account}/${name}`, delete: true } as const;
        buffer.add([rebuilt ? createRecordPutOp(account, { ...rebuilt, applied }) : removal]);
        state.changes += 1;
      }
      staged.unstage(name);
      done += 1;
      if (this.yielder.isDue(2)) await this.endBatch(done / state.records);
    }
  }

  private async indexRecords(): Promise<void> {
    const { state, staged, buffer } = this;
    const { account } = this.request;
    await this.deleteUnder(NS.outline, account);
    await this.deleteUnder(NS.changed, account, (key) => !key.startsWith(`${staged.prefix}/`));
    const records = new RecentRecords(account, (name) => staged.readStored(name));
    const builder = new RecordIndexBuilder({ buffer, records }, state.datasets);
    let done = 0;
    for await (const names of staged.listOrder()) {
      for (const name of names) {
        const record = records.get(name);
        if (record === undefined) throw this.deps.rows.corrupt(NS.record, `${account}/${name}`, 'it is missing');
        for (const _ of builder.add(record)) if (this.yielder.isDue()) await this.endBatch(done / state.records);
        done += 1;
      }
    }
    state.tally = builder.finish();
  }

  private async deleteUnder(ns: string, parent: string, isDeleted = (_key: string) => true): Promise<void> {
    for await (const [key] of this.buffer.iterate(ns, keyRangeUnder(parent))) {
      if (isDeleted(key)) this.buffer.add([{ ns, key, delete: true }]);
      if (this.yielder.isDue()) await this.endBatch(0);
    }
  }

  /** Adds rows for queries across accounts. The view never reads them, so without saving they would only use memory. */
  private addLookupRows(ops: readonly KeyValueWriteOp[]): void {
    if (this.request.save) this.buffer.add(ops);
  }

  /** Lets other work run, and commits if enough has accumulated. The buffered rows must agree with `state`. */
  private async endBatch(shareOfStep: number): Promise<void> {
    const [from, to] = STEP_SHARES[this.state.step];
    this.request.supervisor.onProgress(from + (to - from) * Math.min(1, shareOfStep));
    await this.yielder.pause();
    this.request.supervisor.assertWanted();
    if (!this.buffer.isFull) return;
    this.staged.putCheckpoint({ ...this.state, basis: this.getBasis() });
    await this.flush();
  }

  private async flush(): Promise<void> {
    this.request.supervisor.assertWanted();
    if (this.request.save) await this.buffer.flush();
  }

  private getBasis(): string {
    const row = this.buffer.getSync(NS.account, this.request.account) ?? '';
    return `${ACCOUNT_LOG_REDUCER_VERSION} ${this.logDigest} ${hash('sha256', row)}`;
  }
}

function hasSameContent(a: StampedAccountRecord | undefined, b: StampedAccountRecord | undefined): boolean {
  if (a === undefined || b === undefined || a === b) return a === b;
  const text = (record: StampedAccountRecord) => canonicalJson({ ...record, applied: 0 } as unknown as JsonValue);
  return text(a) === text(b);
}
