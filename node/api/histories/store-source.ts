/** Reads the model store (a Galaxy export archive) of a `from_store` request, which Galaxy also imports before it responds. */

import type { FastifyReply } from 'fastify';
import { z } from 'zod';
import { isFileSourceUri, parseFileSourceUri } from '../../data/file-sources/file-sources.js';
import { getFileSourceDeps, readFromFileSource } from '../../data/file-sources/sources.js';
import { adaptModelStore, loadModelStoreArchive } from '../../data/model-store/load.js';
import { type ParsedModelStore, parseModelStoreObject } from '../../data/model-store/read.js';
import type { UploadedFile } from '../../data/uploads/uploads.js';
import { rejectPrivateUploadUrl } from '../../jobs/upload/plan.js';
import type { PlannedUploadSource } from '../../jobs/upload/planned-item.js';
import { download } from '../../remote/download.js';
import { createDisconnectSignal } from '../datasets/display.js';
import type { ApiDeps } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { releaseUploadedFiles } from '../http/form-body.js';
import { getCallerFairShare } from '../http/request-share.js';
import { loadCallerFileSources } from '../uploads/allowed-sources.js';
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

export const SOURCE_CHARS_MAX = 16 * 1024 ** 2;

/** Request fields common to all endpoints that import a model store (a Galaxy export archive). */
export const modelStoreImportRequestSchema = z.looseObject({
  store_content_uri: z.string().min(1).max(SOURCE_CHARS_MAX).nullish(),
  store_dict: z.record(z.string(), z.unknown()).nullish(),
  model_store_format: z.string().max(50).nullish(),
  discarded_data: z.enum(['forbid', 'allow', 'force']).nullish(),
});
export type ModelStoreImportRequestBody = z.output<typeof modelStoreImportRequestSchema>;

/**
 * Loads the model store given by `store_content_uri` or `store_dict`, and saves its files as blobs. It stops if the
 * client disconnects.
 * @throws the errors of `loadModelStoreArchive`
 */
export async function loadModelStoreFromBody(
  deps: Pick<ApiDeps, HistoryImportDepKeys>,
  reply: FastifyReply,
  account: string,
  { store_content_uri: uri, store_dict: content }: ModelStoreImportRequestBody,
  { isLibrary } = { isLibrary: false },
): Promise<ParsedModelStore> {
  if (!uri && !content) {
    throw apiErrors('bad-parameter', { parameter: 'store_content_uri', reason: 'or store_dict is required' });
  }
  const requireRoom = (bytes: number) => deps.accounts.usage.requireRoom(account, bytes);
  await requireRoom(0);
  if (!uri) return adaptModelStore(deps, account, parseModelStoreObject(content ?? {}));
  const [signal, share] = [createDisconnectSignal(reply), getCallerFairShare(reply.request)];
  const file = await receiveArchive(deps, account, parseUrlUploadSource(uri), signal);
  try {
    await share.reserve('archive');
    const bytesMax = deps.options['uploads.sizeMaxBytes'];
    return await loadModelStoreArchive(deps, account, file.path, {
      bytesMax,
      isLibrary,
      share,
      signal,
      requireRoom,
      onBytes() {},
    });
  } finally {
    await releaseUploadedFiles([file]);
  }
}

/** Saves an archive that is embedded in a URI, or downloads it. */
export async function receiveArchive(
  deps: Pick<ApiDeps, HistoryImportDepKeys>,
  account: string,
  planned: PlannedUploadSource,
  signal: AbortSignal,
): Promise<UploadedFile> {
  const { uploads, options, clock } = deps;
  if (planned.kind !== 'url') return uploads.receive('archive', bytesOf(planned));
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
  return uploads.receive('archive', wrapFetchErrors(bytes));
}

async function* bytesOf(planned: PlannedUploadSource): AsyncGenerator<Uint8Array> {
  if (planned.kind === 'text') yield Buffer.from(planned.text);
}

/** Reports download failures as a bad `store_content_uri` parameter instead of an internal error. */
async function* wrapFetchErrors(bytes: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  try {
    yield* bytes;
  } catch (cause) {
    const reason = `cannot be fetched: ${cause instanceof Error ? cause.message : 'the connection broke'}`;
    throw apiErrors('bad-parameter', { parameter: 'store_content_uri', reason }, { cause });
  }
}
