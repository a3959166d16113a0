/**
 * The files of a dataset as entries small enough for the log: the first stand with its content, the rest in entries of
 * their own. Pure.
 */
import { type ContentFile, draftOf, type EntryPayload } from '../../../protocol/account/entries.js';
import type { Draft } from '../../../protocol/account/entry.js';
import { portions } from './portions.js';

/** As many as the schemas of entries.ts take. */
const FILES_PER_PART = 1000;
/** One content says so much of its files. */
const FILES_INLINE = 50;
export const FILES_INLINE_BYTES = 16 * 1024;
/** Files that are known when their dataset is made: whatever a run says later stands above them. */
const AT_CREATION = { epoch: 0, attempt: 0 };

/** The same drafts; datasets that are new with more files than an entry has room for tell of these after it. */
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
