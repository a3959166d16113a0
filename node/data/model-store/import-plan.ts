/**
 * Plans the entries with which an import's job creates its history. No I/O.
 *
 * The items' ids derive from the job and the archive, so every attempt at any node writes the same records, and merged
 * attempts give one history. Until the batch that ends the job, the history is deleted and is named as incomplete.
 */
import { createHash } from 'node:crypto';
import { createDraftEntry, type LogEntryPayload } from '../../../protocol/account/entries.js';
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import { clipText } from '../datasets/outcome-size.js';
import { historyErrors } from '../histories/errors.js';
import { applyArchiveAccess } from '../sharing/derivation.js';
import { generateHistoryImport, type ModelStoreImportTarget } from './import.js';
import type { ParsedModelStore } from './read.js';

export const INCOMPLETE_IMPORT_PREFIX = 'Incomplete import: ';

/** Returns a digest of what an archive contains. The bytes of a generated archive differ with each download. */
export async function computeStoreDigest({ datasets, collections, jobs, files }: ParsedModelStore): Promise<string> {
  const hash = createHash('sha256');
  const slices = new EventLoopYielder('reading an archive');
  const add = (value: unknown) => void hash.update(JSON.stringify(value));
  await slices.each(datasets, (one) => add([one.encoded_id, one.hid, one.name, files.get(one.file_name ?? '')?.blob]));
  await slices.each(collections, (one) => add([one.encoded_id, one.hid, one.collection?.elements?.length]));
  await slices.each(jobs, (one) => add([one.encoded_id, one.tool_id]));
  return hash.digest('hex');
}

/** The ids ascend, because jobs with equal times are ordered by them. */
function createIdSequence(job: string, digest: string): () => string {
  let next = BigInt(`0x${deriveEntityId(job, digest)}`);
  return () => BigInt.asUintN(64, next++).toString(16).padStart(16, '0');
}

/**
 * Generates the entries of the history. The last one reveals it.
 * @throws `histories/bad-archive`, `histories/import-changed`, `histories/purged`
 */
export function* generateJobImport(
  view: AccountView,
  job: Pick<JobRecord, 'id' | 'history'>,
  { store, digest }: { store: ParsedModelStore; digest: string },
  options: Pick<ModelStoreImportTarget, 'node' | 'now' | 'discarded' | 'acceptsLongEntries'>,
): Generator<DraftLogEntry | undefined> {
  const id = job.history;
  const begun = view.get('history', id);
  if (begun?.purged) throw historyErrors('purged', { name: begun.name });
  const access = view.get('account', view.account)?.newAccess;
  const target = { ...options, history: id, access, nextId: createIdSequence(job.id, digest) };
  const drafts = generateHistoryImport(store, target);
  const { createdAt, ...fields } = drafts.next().value.payload as LogEntryPayload<'history.created'>;
  if (begun === undefined) {
    const name = clipText(INCOMPLETE_IMPORT_PREFIX + fields.name, 1024);
    yield applyArchiveAccess(createDraftEntry('history.created', { id, createdAt, name, deleted: true }), access);
  }
  let isChecked = begun === undefined;
  for (const draft of drafts) {
    // The first item is written with the history, so an earlier attempt with the same archive has created it.
    if (draft && !isChecked && !isWritten(view, draft)) throw historyErrors('import-changed');
    isChecked ||= draft !== undefined;
    yield draft && applyArchiveAccess(draft, access);
  }
  yield createDraftEntry('history.updated', { ...fields, deleted: false });
}

function isWritten(view: AccountView, { payload }: DraftLogEntry): boolean {
  return (['job', 'dataset', 'collection'] as const).some((kind) => view.get(kind, String(payload.id)) !== undefined);
}
