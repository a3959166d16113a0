/** Routes that import a history from an archive: in a job, or within the request where Galaxy does so. */

import type { FastifyReply } from 'fastify';
import { z } from 'zod';
import type { JobRecord } from '../../../protocol/account/records.js';
import { randomHex } from '../../../protocol/runtime/random.js';
import { isFileSourceUri, parseFileSourceUri } from '../../data/file-sources/file-sources.js';
import {
  describeImportSource,
  type HistoryArchiveSource,
  sumWaitingArchiveBytes,
} from '../../data/model-store/import-job.js';
import type { UploadedFile } from '../../data/uploads/uploads.js';
import { rejectPrivateUploadUrl } from '../../jobs/upload/plan.js';
import { createDisconnectSignal } from '../datasets/display.js';
import type { ApiDeps, ApiRouteRegistrar } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { type FormBody, parseJsonField, releaseUploadedFiles } from '../http/form-body.js';
import { requireSignedInUser } from '../http/required-caller.js';
import { parseRequestInput } from '../http/validation.js';
import { serializeJobSummary } from '../serializers/job.js';
import { loadCallerFileSources } from '../uploads/allowed-sources.js';
import { resumableUploadRefSchema } from '../uploads/fetch-request.js';
import { parseUrlUploadSource } from '../uploads/upload-source.js';
import { createHistoryHttpResponder } from './history-reply.js';
import {
  type HistoryImportDepKeys,
  loadModelStoreFromBody,
  type ModelStoreImportRequestBody,
  modelStoreImportRequestSchema,
  receiveArchive,
  SOURCE_CHARS_MAX,
} from './store-source.js';

type Deps = Pick<ApiDeps, HistoryImportDepKeys>;

const importFields = modelStoreImportRequestSchema
  .pick({ discarded_data: true })
  .extend({ archive_source: z.string().max(SOURCE_CHARS_MAX).nullish() });

export const historyImportRoutes: ApiRouteRegistrar<HistoryImportDepKeys> = (app, deps) => {
  const respond = createHistoryHttpResponder(deps.histories);
  const importNow = async (reply: FastifyReply, account: string, body: ModelStoreImportRequestBody) => {
    const store = await loadModelStoreFromBody(deps, reply, account, body);
    const job = randomHex(deps.random, 8);
    const options = { job, node: deps.identity.peerId, discarded: body.discarded_data ?? undefined };
    return { job, history: await deps.histories.imports.asHistory(account, store, options) };
  };

  app.post('/api/histories/from_store', async (request, reply) => {
    const { account, view } = requireSignedInUser(request);
    const { history } = await importNow(reply, account, parseRequestInput(modelStoreImportRequestSchema, request.body));
    return respond(reply, view, history);
  });

  app.post('/api/histories/from_store_async', async (request, reply) => {
    const { account } = requireSignedInUser(request);
    const body = parseRequestInput(modelStoreImportRequestSchema, request.body);
    const fields = { archive_source: body.store_content_uri, discarded_data: body.discarded_data };
    // A `store_dict` has no files and is limited by the request's size, so its task has finished when it is returned.
    const id = body.store_content_uri
      ? (await submitImport(deps, reply, { fields, files: new Map() }, { keepsName: true })).id
      : (await importNow(reply, account, body)).job;
    return { id, ignored: false, name: 'import_model_store', queue: '' };
  });
};

/** Handles `POST /api/histories` with an archive. The job's `history_id` names the history that it will create. */
export async function acceptHistoryImport(deps: Deps, reply: FastifyReply, form: FormBody) {
  const record = await submitImport(deps, reply, form, { keepsName: false });
  const { view } = requireSignedInUser(reply.request);
  return {
    ...serializeJobSummary({ view, record, local: deps.jobs.local(record.id) }),
    // Galaxy's wording.
    message: `Importing history from source '${describeImportSource(record)}'. This history will be visible when the import is complete.`,
  };
}

/** Resolves once the job, and an uploaded archive, are fsynced. */
async function submitImport(
  deps: Deps,
  reply: FastifyReply,
  form: FormBody,
  { keepsName }: { keepsName: boolean },
): Promise<JobRecord> {
  try {
    const { account, view, request } = requireSignedInUser(reply.request);
    const input = parseRequestInput(importFields, form.fields);
    // Archives count for no quota once they are unpacked, but a user must not store any amount as waiting imports.
    await deps.accounts.usage.requireRoom(account, sumWaitingArchiveBytes(view));
    const source = await storeArchiveSource(deps, reply, form, input.archive_source);
    const discarded = input.discarded_data ?? undefined;
    const job = await deps.jobs.submitImport(account, { source, keepsName, discarded, request });
    for (const file of form.files.values()) file.accepted?.();
    return view.get('job', job) as JobRecord;
  } finally {
    await releaseUploadedFiles(form.files.values());
  }
}

/** Checks a remote archive's address, or stores an uploaded archive as a blob. Files that it claims are added to `form`. */
async function storeArchiveSource(
  deps: Deps,
  reply: FastifyReply,
  { fields, files }: FormBody,
  uri: string | null | undefined,
): Promise<HistoryArchiveSource> {
  const { account, view } = requireSignedInUser(reply.request);
  const store = async (file: UploadedFile): Promise<HistoryArchiveSource> => {
    files.set('archive_file', file);
    await deps.accounts.usage.requireRoom(account, sumWaitingArchiveBytes(view) + file.size);
    const { blob, size } = await deps.blobs.adopt(file.path, undefined, undefined, { hashed: file.scan?.hashed });
    return { kind: 'file', name: file.name.slice(0, 255), blob, size };
  };
  const sent = files.get('archive_file');
  if (sent) return store(sent);
  const reference = fields['archive_file|file_data'] ?? fields.archive_file;
  if (reference) {
    const upload = parseRequestInput(resumableUploadRefSchema, parseJsonField(reference, 'archive_file'));
    return store(await deps.uploads.claim(account, upload.session_id, upload.name ?? undefined));
  }
  if (!uri) throw apiErrors('bad-parameter', { parameter: 'archive_file', reason: 'is missing' });
  const planned = parseUrlUploadSource(uri);
  if (planned.kind !== 'url') return store(await receiveArchive(deps, account, planned, createDisconnectSignal(reply)));
  const { url } = planned;
  rejectPrivateUploadUrl(planned, deps.options['uploads.privateHosts']);
  if (isFileSourceUri(url)) parseFileSourceUri(await loadCallerFileSources(deps, { account }, [url]), url);
  return { kind: 'url', url, node: deps.identity.peerId };
}
