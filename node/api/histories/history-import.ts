/** Reads Galaxy export archives from a form, an earlier upload or a URL, and imports them as histories. */

import { z } from 'zod';
import { UNLIMITED_CPU_AND_MEMORY_SHARE } from '../../../protocol/runtime/input/shares.js';
import { randomHex } from '../../../protocol/runtime/random.js';
import { isFileSourceUri, parseFileSourceUri } from '../../data/file-sources/file-sources.js';
import { qualifyUri } from '../../data/file-sources/institution-uris.js';
import { getFileSourceDeps, readFromFileSource } from '../../data/file-sources/sources.js';
import { historyErrors } from '../../data/histories/errors.js';
import { replaceUnknownDatatypes } from '../../data/model-store/import.js';
import { addMissingBamIndexes } from '../../data/model-store/indexes.js';
import {
  type ParsedModelStore,
  parseModelStoreObject,
  type ReadModelStoreOptions,
  readModelStoreArchive,
} from '../../data/model-store/read.js';
import type { UploadedFile } from '../../data/uploads/uploads.js';
import { rejectPrivateUploadUrl } from '../../jobs/upload/plan.js';
import type { PlannedUploadSource } from '../../jobs/upload/planned-item.js';
import { download } from '../../remote/download.js';
import type { requireSignedInUser } from '../http/auth.js';
import type { ApiDeps } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { type FormBody, parseJsonField, releaseUploadedFiles } from '../http/form-body.js';
import { parseRequestInput } from '../http/validation.js';
import { serializeJobSummary } from '../serializers/job.js';
import { loadCallerFileSources } from '../uploads/allowed-sources.js';
import { resumableUploadRefSchema } from '../uploads/fetch-request.js';
import { parseUrlUploadSource } from '../uploads/upload-source.js';

export type HistoryImportDepKeys =
  | 'accounts'
  | 'histories'
  | 'uploads'
  | 'blobs'
  | 'datatypes'
  | 'options'
  | 'clock'
  | 'random'
  | 'identity'
  | 'jobs'
  | 'fileSourceCatalog';

const SOURCE_CHARS_MAX = 16 * 1024 ** 2;
const source = z.string().max(SOURCE_CHARS_MAX).nullish();

/** Request fields common to all endpoints that import a model store (a Galaxy export archive). */
export const modelStoreImportRequestSchema = z.looseObject({
  store_content_uri: z.string().min(1).max(SOURCE_CHARS_MAX).nullish(),
  store_dict: z.record(z.string(), z.unknown()).nullish(),
  model_store_format: z.string().max(50).nullish(),
  discarded_data: z.enum(['forbid', 'allow', 'force']).nullish(),
});
export type ModelStoreImportRequestBody = z.output<typeof modelStoreImportRequestSchema>;

/**
 * Loads the model store given by `store_content_uri` or `store_dict`.
 * @throws the errors of `loadModelStoreFromForm`
 */
export function loadModelStoreFromBody(
  deps: Pick<ApiDeps, HistoryImportDepKeys>,
  caller: { account: string },
  body: ModelStoreImportRequestBody,
  signal: AbortSignal,
  share = UNLIMITED_CPU_AND_MEMORY_SHARE,
): Promise<ParsedModelStore> {
  requireModelStoreSource(body);
  return loadModelStoreFromForm(deps, caller, { fields: body, files: new Map() }, signal, { share });
}

export function requireModelStoreSource({
  store_content_uri: uri,
  store_dict: content,
}: ModelStoreImportRequestBody): void {
  if (!uri && !content) {
    throw apiErrors('bad-parameter', { parameter: 'store_content_uri', reason: 'or store_dict is required' });
  }
}

/** Imports an archive as a new history, and resolves when the import is complete. */
export async function importHistoryArchive(
  deps: Pick<ApiDeps, HistoryImportDepKeys>,
  caller: ReturnType<typeof requireSignedInUser>,
  form: FormBody,
  signal: AbortSignal,
  share = UNLIMITED_CPU_AND_MEMORY_SHARE,
) {
  const { account, view } = caller;
  const store = await loadModelStoreFromForm(deps, caller, form, signal, { share, isNewHistory: true });
  const isFromStore = form.fields.store_content_uri || form.fields.store_dict;
  if (store.history && !isFromStore) {
    store.history.name = `imported from archive: ${store.history.name || 'Unnamed history'}`;
  }
  const job = randomHex(deps.random, 8);
  const { discarded_data: discarded } = parseRequestInput(
    modelStoreImportRequestSchema.pick({ discarded_data: true }),
    form.fields,
  );
  const history = await deps.histories.imports.asHistory(account, store, {
    job,
    node: deps.identity.peerId,
    discarded: discarded ?? undefined,
  });
  const record = view.get('job', job);
  return {
    ...(record ? serializeJobSummary({ view, record, local: deps.jobs.local(job) }) : { id: job }),
    history_id: history.id,
    message: `The history "${history.name}" was imported.`,
  };
}

/**
 * Reads the model store in a request and saves its files as blobs, checking the user's quota.
 * @throws quota errors, `histories/import-file-gone` and the errors of `readModelStoreArchive`
 */
export async function loadModelStoreFromForm(
  deps: Pick<ApiDeps, HistoryImportDepKeys>,
  { account }: { account: string },
  { fields, files }: FormBody,
  signal: AbortSignal,
  options: Omit<ReadModelStoreOptions, 'bytesMax'> = {},
): Promise<ParsedModelStore> {
  try {
    await deps.accounts.usage.requireRoom(account);
    const storeDict = parseRequestInput(modelStoreImportRequestSchema.pick({ store_dict: true }), fields).store_dict;
    const institution = await deps.fileSourceCatalog.places?.findImporterInstitution(account);
    const adapt = (read: ParsedModelStore) =>
      replaceUnknownDatatypes(qualifyForeignSources(read, institution), (one) => deps.datatypes.get(one) !== undefined);
    if (storeDict && !fields.store_content_uri) return adapt(parseModelStoreObject(storeDict));
    const file = files.get('archive_file') ?? (await obtainArchiveFile(deps, account, fields, signal));
    files.set('archive_file', file);
    await options.share?.reserve('archive');
    const store = await readModelStoreArchive(file.path, deps.blobs, {
      ...options,
      bytesMax: deps.options['uploads.sizeMaxBytes'],
    });
    await deps.accounts.usage.requireRoom(account, sizeOf(store));
    const indexed = await addMissingBamIndexes(store, deps.blobs, signal, options.share);
    await deps.accounts.usage.requireRoom(account, sizeOf(indexed));
    // Reading can take hours, in which a dataset with the same content may be purged and its file reclaimed.
    const stored = [...new Set(Array.from(indexed.files.values(), ({ blob }) => blob))];
    if ((await deps.blobs.keep(stored)).size < stored.length) throw historyErrors('import-file-gone');
    return adapt(indexed);
  } finally {
    await releaseUploadedFiles(files.values());
  }
}

/** Changes the store's source URIs to name their institution, unless that is the importer's. */
function qualifyForeignSources(store: ParsedModelStore, institution: string | undefined): ParsedModelStore {
  for (const source of store.datasets.flatMap((dataset) => dataset.file_metadata?.sources ?? [])) {
    const { source_uri: uri, source_institution: recorded } = source;
    if (uri && recorded && recorded !== institution) source.source_uri = qualifyUri(uri, recorded);
  }
  return store;
}

function sizeOf({ files }: ParsedModelStore): number {
  return Array.from(files.values()).reduce((sum, { size }) => sum + size, 0);
}

async function obtainArchiveFile(
  deps: Pick<ApiDeps, HistoryImportDepKeys>,
  account: string,
  fields: Record<string, unknown>,
  signal: AbortSignal,
): Promise<UploadedFile> {
  const { uploads, options, clock } = deps;
  const sent = fields['archive_file|file_data'] ?? fields.archive_file;
  if (sent) {
    const { session_id: session, name } = parseRequestInput(
      resumableUploadRefSchema,
      parseJsonField(sent, 'archive_file'),
    );
    return uploads.claim(account, session, name ?? undefined);
  }
  const uri = parseRequestInput(source, fields.archive_source ?? fields.store_content_uri);
  if (!uri) throw apiErrors('bad-parameter', { parameter: 'archive_file', reason: 'is missing' });
  const planned = parseUrlUploadSource(uri);
  if (planned.kind !== 'url') return uploads.receive('history', bytesOf(planned));
  const privateHosts = options['uploads.privateHosts'];
  rejectPrivateUploadUrl(planned, privateHosts);
  const limits = { bytesMax: options['uploads.sizeMaxBytes'], signal };
  const bytes = isFileSourceUri(planned.url)
    ? readFromFileSource(
        getFileSourceDeps(deps),
        parseFileSourceUri(await loadCallerFileSources(deps, { account }, [planned.url]), planned.url),
        limits,
      )
    : download({ clock }, planned, { ...limits, privateHosts });
  return uploads.receive('history', wrapFetchErrors(bytes));
}

async function* bytesOf(planned: PlannedUploadSource): AsyncGenerator<Uint8Array> {
  if (planned.kind === 'text') yield Buffer.from(planned.text);
}

/** Reports download failures as a bad `archive_source` parameter instead of an internal error. */
async function* wrapFetchErrors(bytes: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  try {
    yield* bytes;
  } catch (cause) {
    const reason = `cannot be fetched: ${cause instanceof Error ? cause.message : 'the connection broke'}`;
    throw apiErrors('bad-parameter', { parameter: 'archive_source', reason }, { cause });
  }
}
