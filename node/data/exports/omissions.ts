/** Collects what an export archive lacks, and decides whether it may be written all the same. No I/O. */
import type { AccountView } from '../../../protocol/account/records.js';
import type { ComputedHistoryItemState } from '../datasets/item-info.js';
import type { ExportArchiveFile } from '../model-store/export.js';
import { exportErrors } from './errors.js';

const NOTE_PATH = 'NOT_INCLUDED.txt';
export const UNFINISHED_STATES = new Set(['new', 'upload', 'queued', 'running', 'setting_metadata']);

export class ArchiveOmissions {
  private readonly lines: string[] = [];
  private withheld = 0;
  /** The number of omissions that the user may not expect. */
  private notable = 0;
  /** Whether purging the history would destroy content, or a result to come, that the archive lacks. */
  isLossy = false;

  constructor(private readonly options: { ignoresErrors: boolean }) {}

  /** Notes an item that the user may not read. */
  addWithheld(): void {
    this.withheld += 1;
    this.isLossy = true;
  }

  /**
   * Notes a requested item whose content the archive cannot have.
   * @throws `exports/unfinished`, `exports/no-data`
   */
  add(item: ComputedHistoryItemState): void {
    const what = `${item.kind === 'dataset' ? 'Dataset' : 'Collection'} ${item.hid} (${item.record.name})`;
    const isPurged = item.kind === 'dataset' && item.purged;
    const isWaiting = item.kind === 'dataset' || (item.population.is === 'new' && !item.jobs.paused);
    let reason = item.kind === 'dataset' ? `its state is "${item.state}"` : 'its elements are unknown';
    if (isPurged) reason = 'it was purged';
    else if (item.kind === 'dataset' && item.isLost)
      throw exportErrors('no-data', { what, reason: 'its file is lost' });
    else if (item.kind === 'dataset' && item.staysAt !== undefined) {
      reason = `it is a linked file at ${item.staysAt}`;
      if (!this.options.ignoresErrors) throw exportErrors('no-data', { what, reason });
      this.isLossy = true;
    } else if (isWaiting && UNFINISHED_STATES.has(item.state)) {
      if (!this.options.ignoresErrors) throw exportErrors('unfinished', { what, awaited: item.job?.id });
      this.isLossy = true;
    }
    // A failed job can leave useful output, which archives never have.
    if (item.kind === 'dataset' && !item.deleted && item.state === 'error' && item.size > 0) this.isLossy = true;
    this.lines.push(`${what.replace(/\s/g, ' ')}: ${reason}`);
    if (!item.deleted) this.notable += 1;
  }

  /** Notes an item that the user chose to leave out. */
  addUnwanted(item: ComputedHistoryItemState, isRepeatable: boolean): void {
    // A conversion can be repeated, and the user has given up a deleted dataset.
    const hasContent = item.kind === 'dataset' && item.size > 0 && !isRepeatable;
    if (!item.deleted && (hasContent || UNFINISHED_STATES.has(item.state))) this.isLossy = true;
  }

  /** The warning for the user, if the archive lacks more than deleted items. */
  get warning(): string | undefined {
    const count = this.notable + this.withheld;
    if (count === 0) return undefined;
    return `The archive lacks the content of ${count} ${count === 1 ? 'item' : 'items'}; see ${NOTE_PATH} in it.`;
  }

  /** Returns the note that keeps an incomplete archive from looking complete, if it needs one. */
  listNotes(): ExportArchiveFile[] {
    const lines = [...this.lines, ...(this.withheld > 0 ? [`Items that you may not read: ${this.withheld}`] : [])];
    return buildOmissionNote(lines);
  }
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
