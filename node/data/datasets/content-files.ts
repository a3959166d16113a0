/**
 * Splits a dataset's file list into log entries. The first files are stored inline with the content, and the rest in
 * separate entries. No I/O.
 */
import { type ContentFile, draftOf, type EntryPayload } from '../../../protocol/account/entries.js';
import type { Draft } from '../../../protocol/account/entry.js';
import { portions } from './portions.js';

/** Maximum number of files in one log entry, as allowed by the schemas in entries.ts. */
const FILES_PER_PART = 1000;
/** Maximum number of files listed inline in a dataset's content. */
const FILES_INLINE = 50;
export const FILES_INLINE_BYTES = 16 * 1024;
/** Lowest precedence, for files known when the dataset is created: files reported later by a job override them. */
const AT_CREATION = { epoch: 0, attempt: 0 };

/** Splits each `dataset.created` draft that lists too many files, moving the excess to `dataset.files` drafts. */
export function withFileDrafts(drafts: readonly Draft[]): Draft[] {
  return drafts.flatMap((draft) => {
    if (draft.type !== 'dataset.created') return [draft];
    const payload = draft.payload as EntryPayload<'dataset.created'>;
    const { id, content, made = AT_CREATION } = payload;
    if (content === undefined) return [draft];
    const [files = [], ...more] = portions(content.files, FILES_INLINE, FILES_INLINE_BYTES);
    if (more.length === 0) return [draft];
    const first = draftOf('dataset.created', { ...payload, made, content: { ...content, files } });
    return [first, ...fileDrafts(id, more.flat(), made)];
  });
}

export function fileDrafts(id: string, files: readonly ContentFile[], made: typeof AT_CREATION): Draft[] {
  return portions(files, FILES_PER_PART).map((portion, part) =>
    draftOf('dataset.files', { id, part, ...made, files: portion }),
  );
}
