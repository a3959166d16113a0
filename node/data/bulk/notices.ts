/**
 * Tells the user how a long bulk change has ended. No I/O.
 * A node that crashes or loses the account cannot report that. The warning is therefore written with the first slice,
 * to be published later. Further slices postpone it, and the last one replaces it.
 */
import { createDraftEntry } from '../../../protocol/account/entries.js';
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import { buildWorkNotice } from '../notice.js';
import { INCOMPLETE_NAME_PREFIX, type StartedBulkChange } from './plan.js';

/** The number of entries from which a change takes long enough for its user to leave the page. */
export const NOTIFIED_CHANGE_ENTRIES_MIN = 5000;
export const INTERRUPTION_NOTICE_DELAY_MS = 60_000;
const POSTPONE_INTERVAL_MS = INTERRUPTION_NOTICE_DELAY_MS / 3;
const SOURCE = 'galaxy_change';

export class BulkChangeNotices {
  private postponedAt: number | undefined;

  constructor(
    private readonly change: string,
    private readonly notice: StartedBulkChange['notice'],
  ) {}

  /** Returns the entries to write with a slice. */
  buildDrafts(now: number, { isLast }: { isLast: boolean }): DraftLogEntry[] {
    if (this.notice === undefined) return [];
    const { title, makesHistory } = this.notice;
    // The title contains a name that the user chose, and a subject has one line.
    const subject = title.replace(/\s+/g, ' ');
    const warning = { id: deriveEntityId(this.change, 'interrupted'), source: SOURCE };
    if (isLast) {
      const done = { id: deriveEntityId(this.change, 'finished'), source: SOURCE, publishedAt: now };
      return [
        createDraftEntry('notification.updated', { id: warning.id, deleted: true }),
        buildWorkNotice({ ...done, variant: 'info', subject: `${subject} is done`, text: `${title} is done.` }),
      ];
    }
    if (this.postponedAt !== undefined && Math.abs(now - this.postponedAt) < POSTPONE_INTERVAL_MS) return [];
    this.postponedAt = now;
    const remedy = makesHistory
      ? `Purge the deleted history whose name begins with "${INCOMPLETE_NAME_PREFIX.trim()}", and start again.`
      : 'Check the history, and repeat the action.';
    const text = `${title} was interrupted, and only a part was saved. ${remedy}`;
    const publishedAt = now + INTERRUPTION_NOTICE_DELAY_MS;
    return [
      buildWorkNotice({ ...warning, variant: 'urgent', subject: `${subject} was interrupted`, text, publishedAt }),
    ];
  }
}
