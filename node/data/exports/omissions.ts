/** Collects what an export archive lacks, and decides whether it may be written all the same. No I/O. */
import type { AccountView } from '../../../protocol/account/records.js';
import type { ComputedHistoryItemState } from '../datasets/item-info.js';
import type { ExportArchiveFile } from '../model-store/export.js';
import type { PreparedContents } from '../model-store/prepared-contents.js';
import { exportErrors } from './errors.js';

export const NOTE_PATH = 'NOT_INCLUDED.txt';
export const GONE_INTERMEDIATE_REASON = 'it is an intermediate, and no node provides its file';
export const UNFINISHED_STATES = new Set(['new', 'upload', 'queued', 'running', 'setting_metadata']);

export class ArchiveOmissions {
  private readonly lines: string[] = [];
  private readonly remarks: string[] = [];
  private promised: ReadonlySet<string> | undefined;
  private withheld = 0;
  /** The number of omissions that the user may not expect. */
  private notable = 0;
  /** Whether purging the history would destroy content, or a result to come, that the archive lacks. */
  isLossy = false;

  /** A user who deleted an item after `requestedAt` may have believed that the archive had it. */
  constructor(
    private readonly options: { ignoresErrors: boolean },
    private readonly requestedAt = Number.POSITIVE_INFINITY,
  ) {}

  /** Returns the listener for a download, which cannot wait for a job, and must not lack a file that was prepared. */
  static forDownload(prepared: PreparedContents | undefined): ArchiveOmissions {
    const omissions = new ArchiveOmissions({ ignoresErrors: true });
    omissions.promised = prepared?.withFiles;
    return omissions;
  }

  /** Notes an item that the user may not read. Only the owner's own item is given, and named. */
  addWithheld(own?: ComputedHistoryItemState): void {
    if (own) {
      this.addLine(
        own,
        `it ${own.kind === 'dataset' ? 'is' : 'has'} a copy of restricted data that you may no longer read`,
      );
      this.notable += 1;
    } else this.withheld += 1;
    this.isLossy = true;
  }

  /**
   * Notes a requested item whose content the archive cannot have.
   * @throws `exports/unfinished`, `exports/no-data`, `exports/changed`
   */
  add(item: ComputedHistoryItemState): void {
    const what = labelHistoryItem(item);
    requireNotLost([item]);
    const isPurged = item.kind === 'dataset' && item.purged;
    const isWaiting = item.kind === 'dataset' || (item.population.is === 'new' && !item.jobs.paused);
    let reason = item.kind === 'dataset' ? `its state is "${item.state}"` : 'its elements are unknown';
    if (isPurged) reason = 'it was purged';
    else if (item.kind === 'dataset' && item.staysAt !== undefined) {
      reason = `it is a linked file at ${item.staysAt}`;
      if (!this.options.ignoresErrors) throw exportErrors('no-data', { what, reason });
      this.isLossy = true;
    } else if (isWaiting && UNFINISHED_STATES.has(item.state)) {
      if (!this.options.ignoresErrors) throw exportErrors('unfinished', { what, awaited: item.job?.id });
      this.isLossy = true;
    }
    // A failed job can leave useful output, which may come back if it is lost.
    if (item.kind === 'dataset' && !item.deleted && item.state === 'error' && item.size > 0) this.isLossy = true;
    this.addLine(item, reason);
    if (!item.deleted) this.notable += 1;
  }

  /** The user chose not to keep it, so the archive is not lossy without it. */
  addGoneIntermediate(item: ComputedHistoryItemState): void {
    this.addLine(item, GONE_INTERMEDIATE_REASON);
    this.notable += 1;
  }

  /** Notes an item that the user chose to leave out. */
  addUnwanted(item: ComputedHistoryItemState, isRepeatable: boolean): void {
    // A conversion can be repeated, and the user has given up a deleted dataset.
    const hasContent = item.kind === 'dataset' && item.size > 0 && !isRepeatable;
    if (!item.deleted && (hasContent || UNFINISHED_STATES.has(item.state))) this.isLossy = true;
    this.addUnlisted(item);
  }

  /** Notes a hidden or deleted item that the archive does not even list. */
  addUnlisted(item: ComputedHistoryItemState): void {
    this.addLine(item, explainUnrequested(item));
  }

  /** Notes an omission that concerns the whole archive. */
  addRemark(text: string): void {
    this.remarks.push(text);
  }

  /** The warning for the user, if the archive lacks more than the items that were deleted or hidden at the request. */
  get warning(): string | undefined {
    const count = this.notable + this.withheld;
    if (count === 0) return undefined;
    return `The archive lacks the content of ${count} ${count === 1 ? 'item' : 'items'}; see ${NOTE_PATH} in it.`;
  }

  /** Returns the note that keeps an incomplete archive from looking complete, if it needs one. */
  listNotes(): ExportArchiveFile[] {
    const withheld = this.withheld > 0 ? [`Items that you may not read: ${this.withheld}`] : [];
    return buildOmissionNote([...this.remarks, ...this.lines, ...withheld]);
  }

  private addLine(item: ComputedHistoryItemState, reason: string): void {
    // The item has changed while the archive was planned.
    if (this.promised?.has(item.id)) throw exportErrors('changed');
    this.lines.push(`${labelHistoryItem(item)}: ${reason}`);
    if (item.deleted && item.record.writtenAt > this.requestedAt) this.notable += 1;
  }
}

export function labelHistoryItem({ kind, hid, record }: ComputedHistoryItemState): string {
  return `${kind === 'dataset' ? 'Dataset' : 'Collection'} ${hid} (${record.name.replace(/\s/g, ' ')})`;
}

/** Returns why an export with the default options leaves an item out. */
export function explainUnrequested(item: ComputedHistoryItemState): string {
  if (item.kind === 'dataset' && item.purged) return 'it was purged';
  if (item.deleted) return 'it is deleted';
  return item.visible ? 'its collection is hidden or deleted' : 'it is hidden';
}

/**
 * Rejects an archive before its first byte, if it would fail at a lost file. The lost file of a failed job is left out.
 * @throws `exports/no-data`
 */
export function requireNotLost(items: readonly ComputedHistoryItemState[]): void {
  const lost = items.find((item) => item.kind === 'dataset' && item.isLost && item.state !== 'error');
  if (lost) throw exportErrors('no-data', { what: labelHistoryItem(lost), reason: 'its file is lost' });
}

export function buildOmissionNote(lines: readonly string[]): ExportArchiveFile[] {
  if (lines.length === 0) return [];
  const text = Buffer.from(`This archive lacks the content of these items.\n\n${lines.join('\n')}\n`);
  return [{ path: NOTE_PATH, size: text.length, text }];
}

/** @throws `exports/no-data` */
export function requireUnpurged(view: AccountView, history: string): void {
  const { purged, name } = view.get('history', history) ?? {};
  if (purged) throw exportErrors('no-data', { what: `The history "${name}"`, reason: 'it was purged' });
}
