/**
 * Derives an account's record index, change times and totals from its stored records, one record at a time. The result
 * is the same as that of a `MaterialisedAccountView` of all records, but only one page of each kind is in memory.
 */
import type { ProducedFilesByJobOutputName } from '../account/kind.js';
import type { StampedAccountRecord } from '../account/patch.js';
import { type AccountTotals, addRecordToTotals, createEmptyAccountTotals } from './account-totals.js';
import { BlobSizeTotal } from './blob-size-total.js';
import { ACCOUNT_LOG_DB_NAMESPACES } from './namespaces.js';
import type { RebuildWriteBuffer } from './rebuild-buffer.js';
import type { RecentRecords } from './rebuild-rows.js';
import { getCountedFiles } from './record-index.js';
import {
  type AccountRecordIndexEntry,
  isHistoryItemKind,
  listRecordSources,
  toRecordIndexEntry,
} from './record-index-entry.js';
import { createIndexPagePutOp, getIndexPageSize } from './record-index-rows.js';

interface OpenPage {
  start: number;
  entries: AccountRecordIndexEntry[];
}

export class RecordIndexBuilder {
  private readonly pages = new Map<string, OpenPage>();
  private readonly tally = createEmptyAccountTotals();
  private readonly blobs: BlobSizeTotal;

  constructor(
    private readonly deps: { buffer: RebuildWriteBuffer; records: RecentRecords },
    expectedDatasets: number,
  ) {
    this.blobs = new BlobSizeTotal(expectedDatasets);
  }

  /** Indexes the next record. It yields after each record that it reads, since a collection may have any number. */
  *add(record: StampedAccountRecord): Generator<void> {
    const { kind, id } = record;
    const entry = this.toEntry(record);
    addRecordToTotals(this.tally, record, 1);
    if (kind === 'dataset') this.blobs.count(getCountedFiles(entry), 1);
    const page = this.pages.get(kind) ?? { start: 0, entries: [] };
    this.pages.set(kind, page);
    if (page.entries.push(entry) === getIndexPageSize(kind)) this.writePage(kind, page);
    const changedAt = Math.max(record.applied, yield* this.findLastChange(entry.from ?? []));
    if (kind === 'history' || kind === 'collection') this.advanceChangeTime(`${kind}/${id}`, changedAt);
    if (entry.history !== undefined) this.advanceChangeTime(`history/${entry.history}`, changedAt);
    yield;
  }

  /** Writes the last page of each kind, and returns the account's totals. */
  finish(): AccountTotals {
    for (const [kind, page] of this.pages) if (page.entries.length > 0) this.writePage(kind, page);
    return { ...this.tally, bytes: this.blobs.bytes };
  }

  private toEntry(record: StampedAccountRecord): AccountRecordIndexEntry {
    const jobOf = (job: string) => this.deps.records.storedOf('job', job);
    const outcomeOf = (job: string) => jobOf(job)?.best.outcome?.value as ProducedFilesByJobOutputName | undefined;
    return toRecordIndexEntry(record, outcomeOf, jobOf);
  }

  /** Returns the last change of the given records, and of all from which they derive. */
  private *findLastChange(sources: readonly string[]): Generator<void, number> {
    let last = 0;
    // Iterating a `Set` also visits values added meanwhile, and deduplication stops cycles of collections.
    const names = new Set(sources);
    for (const name of names) {
      const known = name.startsWith('collection/') ? this.readChangeTime(name) : 0;
      const record = known > 0 ? undefined : this.deps.records.get(name);
      last = Math.max(last, known);
      if (record !== undefined && (record.kind === 'job' || isHistoryItemKind(record.kind))) {
        last = Math.max(last, record.applied);
        for (const source of listRecordSources(record)) names.add(source);
      }
      yield;
    }
    return last;
  }

  private readChangeTime(name: string): number {
    const bytes = this.deps.buffer.getSync(ACCOUNT_LOG_DB_NAMESPACES.changed, `${this.deps.records.account}/${name}`);
    return bytes === undefined ? 0 : Number(Buffer.from(bytes).toString('latin1'));
  }

  private advanceChangeTime(name: string, time: number): void {
    if (time <= this.readChangeTime(name)) return;
    const key = `${this.deps.records.account}/${name}`;
    this.deps.buffer.add([{ ns: ACCOUNT_LOG_DB_NAMESPACES.changed, key, value: String(time) }]);
  }

  private writePage(kind: string, page: OpenPage): void {
    this.deps.buffer.add([createIndexPagePutOp(this.deps.records.account, kind, page.start, page.entries)]);
    page.start += page.entries.length;
    page.entries = [];
  }
}
