/** Reads Galaxy export archives from a form, an earlier upload or a URL, and imports them as histories. */

import { z } from 'zod';
import { UNSHARED } from '../../../protocol/runtime/input/shares.js';
import { randomHex } from '../../../protocol/runtime/random.js';
import { isSourceUri, sourcePlace } from '../../data/file-sources/file-sources.js';
import { readSource } from '../../data/file-sources/sources.js';
import { withIndexes } from '../../data/model-store/indexes.js';
import { type ReadStore, type ReadStoreOptions, readStore, storeFrom } from '../../data/model-store/read.js';
import type { UploadedFile } from '../../data/uploads/uploads.js';
import { refusePrivate } from '../../jobs/upload/plan.js';
import type { PlannedSource } from '../../jobs/upload/planned-item.js';
import { download } from '../../remote/download.js';
import type { requireAccount } from '../http/auth.js';
import type { ApiDeps } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { type FormBody, jsonField, releaseAll } from '../http/form-body.js';
import { parse } from '../http/validation.js';
import { jobSummary } from '../serializers/job.js';
import { fileSourcesOf } from '../uploads/allowed-sources.js';
import { uploadReference } from '../uploads/fetch-request.js';
import { urlSource } from '../uploads/upload-source.js';

export type ImportUses =
  | 'accounts'
  | 'histories'
  | 'uploads'
  | 'blobs'
  | 'options'
  | 'clock'
  | 'random'
  | 'identity'
  | 'jobs';

const SOURCE_CHARS_MAX = 16 * 1024 ** 2;
const source = z.string().max(SOURCE_CHARS_MAX).nullish();

/** Request fields common to all endpoints that import a model store (a Galaxy export archive). */
export const storeBody = z.looseObject({
  store_content_uri: z.string().min(1).max(SOURCE_CHARS_MAX).nullish(),
  store_dict: z.record(z.string(), z.unknown()).nullish(),
  model_store_format: z.string().max(50).nullish(),
  discarded_data: z.enum(['forbid', 'allow', 'force']).nullish(),
});
export type StoreBody = z.output<typeof storeBody>;

/**
 * Loads the model store given by `store_content_uri` or `store_dict`.
 * @throws the errors of `storeGiven`
 */
export function storeNamed(
  deps: Pick<ApiDeps, ImportUses>,
  caller: { account: string },
  body: StoreBody,
  signal: AbortSignal,
  share = UNSHARED,
): Promise<ReadStore> {
  requireSource(body);
  return storeGiven(deps, caller, { fields: body, files: new Map() }, signal, { share });
}

export function requireSource({ store_content_uri: uri, store_dict: content }: StoreBody): void {
  if (!uri && !content) {
    throw apiErrors('bad-parameter', { parameter: 'store_content_uri', reason: 'or store_dict is required' });
  }
}

/** Imports an archive as a new history, and resolves when the import is complete. */
export async function importArchive(
  deps: Pick<ApiDeps, ImportUses>,
  caller: ReturnType<typeof requireAccount>,
  form: FormBody,
  signal: AbortSignal,
  share = UNSHARED,
) {
  const { account, view } = caller;
  const store = await storeGiven(deps, caller, form, signal, { share, isNewHistory: true });
  const job = randomHex(deps.random, 8);
  const { discarded_data: discarded } = parse(storeBody.pick({ discarded_data: true }), form.fields);
  const history = await deps.histories.imports.asHistory(account, store, {
    ...{ job, node: deps.identity.peerId },
    discarded: discarded ?? undefined,
  });
  const record = view.get('job', job);
  return {
    ...(record ? jobSummary({ view, record, local: deps.jobs.local(job) }) : { id: job }),
    history_id: history.id,
    message: `The history "${history.name}" was imported.`,
  };
}

/**
 * Reads the model store in a request and saves its files as blobs, checking the user's quota.
 * @throws quota errors and the errors of `readStore`
 */
export async function storeGiven(
  deps: Pick<ApiDeps, ImportUses>,
  { account }: { account: string },
  { fields, files }: FormBody,
  signal: AbortSignal,
  options: Omit<ReadStoreOptions, 'bytesMax'> = {},
): Promise<ReadStore> {
  try {
    await deps.accounts.usage.requireRoom(account);
    const storeDict = parse(storeBody.pick({ store_dict: true }), fields).store_dict;
    if (storeDict && !fields.store_content_uri) return storeFrom(storeDict);
    const file = files.get('archive_file') ?? (await obtainArchiveFile(deps, account, fields, signal));
    files.set('archive_file', file);
    await options.share?.reserve('archive');
    const store = await readStore(file.path, deps.blobs, {
      ...options,
      bytesMax: deps.options['uploads.sizeMaxBytes'],
    });
    await deps.accounts.usage.requireRoom(account, sizeOf(store));
    const indexed = await withIndexes(store, deps.blobs, signal, options.share);
    await deps.accounts.usage.requireRoom(account, sizeOf(indexed));
    return indexed;
  } finally {
    await releaseAll(files.values());
  }
}

function sizeOf({ files }: ReadStore): number {
  return Array.from(files.values()).reduce((sum, { size }) => sum + size, 0);
}

async function obtainArchiveFile(
  deps: Pick<ApiDeps, ImportUses>,
  account: string,
  fields: Record<string, unknown>,
  signal: AbortSignal,
): Promise<UploadedFile> {
  const { uploads, options, clock } = deps;
  const sent = fields['archive_file|file_data'] ?? fields.archive_file;
  if (sent) {
    const { session_id: session, name } = parse(uploadReference, jsonField(sent, 'archive_file'));
    return uploads.claim(account, session, name ?? undefined);
  }
  const uri = parse(source, fields.archive_source ?? fields.store_content_uri);
  if (!uri) throw apiErrors('bad-parameter', { parameter: 'archive_file', reason: 'is missing' });
  const planned = urlSource(uri);
  if (planned.kind !== 'url') return uploads.receive('history', bytesOf(planned));
  const privateHosts = options['uploads.privateHosts'];
  refusePrivate(planned, privateHosts);
  const limits = { bytesMax: options['uploads.sizeMaxBytes'], signal };
  const bytes = isSourceUri(planned.url)
    ? readSource({ clock }, sourcePlace(fileSourcesOf(deps, { account }), planned.url), limits)
    : download({ clock }, planned, { ...limits, privateHosts });
  return uploads.receive('history', wrapFetchErrors(bytes));
}

async function* bytesOf(planned: PlannedSource): AsyncGenerator<Uint8Array> {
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
