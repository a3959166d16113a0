/**
 * This folder has the routes that bring data in: uploads, URLs, file sources and landing requests.
 *
 * Upload routes: resumable TUS uploads (/api/upload/resumable_upload) and /api/tools/fetch.
 */

import type { FastifyReply, FastifyRequest } from 'fastify';
import { z } from 'zod';
import { admitUploadChunk } from '../../../protocol/wire/upload-chunks.js';
import { uploadErrors } from '../../data/datasets/errors.js';
import { findUriSource, listSourceUris, USER_FOLDER_URI } from '../../data/file-sources/file-sources.js';
import { toBareUri } from '../../data/file-sources/institution-uris.js';
import { TUS_UPLOAD_URL_PATH, type UploadedFile } from '../../data/uploads/uploads.js';
import type { UploadJobItem, UploadJobSubmission, UploadSource } from '../../jobs/job.js';
import { checkUploadCollectionShape, resolveUpload } from '../../jobs/upload/plan.js';
import type { PlannedUploadItem } from '../../jobs/upload/planned-item.js';
import { submitWithFiles } from '../../jobs/upload/submit-files.js';
import { getDirectUploadUrl } from '../entrance/direct-transfers.js';
import type { ApiDeps, ApiRouteRegistrar } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { parseJsonField, readForm, releaseUploadedFiles } from '../http/form-body.js';
import { isAnonymousCaller, requireUserOrAnonymousAccount } from '../http/required-caller.js';
import type { ApiRouteDepsAndOptions } from '../http/route-file.js';
import { rules, withRules } from '../http/route-rules.js';
import { entityId, parseRequestInput } from '../http/validation.js';
import { prepareLibraryFetch } from '../libraries/library-uploads.js';
import { serializeCollectionDetailed } from '../serializers/collection.js';
import { serializeDatasetDetails, withOutputName } from '../serializers/dataset.js';
import { serializeJobSummary } from '../serializers/job.js';
import { type FileSourceAccessDeps, loadCallerFileSources, toLocalUri } from './allowed-sources.js';
import { planFetchTargets, resumableUploadRefSchema } from './fetch-request.js';
import { expandServerFileTargets, getUserFolderUri } from './server-files.js';
import { rewriteTusResponse } from './tus-responses.js';
import type { LegacyUploadSources } from './upload-form.js';

export type UploadDepKeys =
  | 'options'
  | 'clock'
  | 'identity'
  | 'collections'
  | 'uploads'
  | 'histories'
  | 'datasets'
  | 'datatypes'
  | 'jobs'
  | 'fileSourceCatalog';

const destination = z.object({ history_id: entityId.optional() });

export const uploadRoutes: ApiRouteRegistrar<UploadDepKeys | 'accounts' | 'libraries'> = (app, deps) => {
  const { uploads, histories } = deps;

  void app.register(async (scope) => {
    // The TUS library reads the raw request stream, so disable all body parsers.
    scope.removeAllContentTypeParsers();
    scope.addContentTypeParser('*', (_request, _payload, done) => done(null));
    const tus = async (request: FastifyRequest, reply: FastifyReply) => {
      const { account } = requireUserOrAnonymousAccount(request);
      if (request.method === 'POST') await deps.accounts.usage.requireRoom(account, lengthOf(request));
      // Check for an account move just before TUS takes over, so that the client gets the standard "moved" response.
      await uploads.whenSettled(account);
      reply.hijack();
      admitUploadChunk(reply.raw);
      // Copy the headers that hooks have set, because Fastify does not send them for a hijacked reply.
      for (const [name, value] of Object.entries(reply.getHeaders())) {
        if (value !== undefined) reply.raw.setHeader(name, value);
      }
      rewriteTusResponse(
        reply.raw,
        getDirectUploadUrl(
          request,
          deps,
          account,
          request.headers['upload-defer-length'] ? undefined : lengthOf(request),
        ),
      );
      await uploads.handle(account, request.raw, reply.raw);
    };
    // Chunks may have any size. The limit applies to the size of the whole upload.
    const bodyLimit = Number.MAX_SAFE_INTEGER;
    const transfers = withRules(scope, { skipsActor: true, ids: { upload: null } });
    transfers.route({ method: ['POST', 'OPTIONS'], url: TUS_UPLOAD_URL_PATH, bodyLimit, handler: tus });
    transfers.route({
      method: ['PATCH', 'HEAD', 'DELETE', 'OPTIONS'],
      url: `${TUS_UPLOAD_URL_PATH}/:upload`,
      bodyLimit,
      exposeHeadRoute: false,
      handler: tus,
    });
  });

  app.post('/api/tools/fetch', rules({ readsTables: true, skipsActor: true }), async (request) => {
    const caller = requireUserOrAnonymousAccount(request);
    const { fields, files } = await readForm(request, uploads, fetchFileKey);
    try {
      const history = await histories.target(caller.view, parseRequestInput(destination, fields).history_id);
      const targets = await expandServerFileTargets(deps, caller, parseJsonField(fields.targets, 'targets'));
      const { items: planned, collections, library } = planFetchTargets({ ...fields, targets });
      const items = await resolveUploadItems(deps, caller, planned, fields, files);
      for (const collection of collections) checkUploadCollectionShape(collection, items);
      if (library !== undefined) {
        const folders = planned.map((one) => one.folders ?? []);
        const { owner, submission } = await prepareLibraryFetch(deps, caller, library, items, folders);
        const response = await submitUpload(
          deps,
          { ...caller, account: owner.account, view: owner },
          submission,
          files,
        );
        // Library datasets are not history datasets, so list no outputs.
        return { ...response, outputs: [] };
      }
      const submission = { history: history.id, tool: '__DATA_FETCH__', items, collections } as const;
      const response = await submitUpload(deps, caller, submission, files);
      // Galaxy lists a fetched collection under both `outputs` and `output_collections`.
      return { ...response, outputs: [...response.outputs, ...response.output_collections] };
    } catch (error) {
      await releaseUploadedFiles(files.values());
      throw error;
    }
  });
};

/** Returns the `files_N|file_data` key for a multipart file, using its position if its name has no index. */
function fetchFileKey(name: string, index: number): string {
  return /^files_\d+\|file_data$/.test(name) ? name : `files_${index}|file_data`;
}

/** Returns the declared Upload-Length, or 0 if it is missing or invalid. The TUS library does the validation. */
function lengthOf(request: FastifyRequest): number {
  const length = Number(request.headers['upload-length'] ?? 0);
  return Number.isSafeInteger(length) && length > 0 ? length : 0;
}

/** Returns what `planUploadForm` needs to know about the caller's file sources. */
export async function loadLegacyUploadSources(
  deps: FileSourceAccessDeps,
  caller: { account: string },
): Promise<LegacyUploadSources> {
  return {
    unservedSchemes: await deps.fileSourceCatalog.listUnservedSchemes(caller.account),
    getUserFolderUri: (path) => toLocalUri(deps, caller, getUserFolderUri(path)),
  };
}

/**
 * Calls `resolveUpload` with the files of a form. Resumable uploads that the form refers to are added to `files`, so
 * that the route releases them if the request is rejected.
 */
export async function resolveUploadItems(
  deps: Pick<ApiDeps, 'uploads' | 'datatypes' | 'identity' | 'options'> & FileSourceAccessDeps,
  caller: Pick<ReturnType<typeof requireUserOrAnonymousAccount>, 'account' | 'via'>,
  planned: readonly PlannedUploadItem[],
  fields: Record<string, unknown>,
  files: Map<string, UploadedFile>,
): Promise<UploadJobItem[]> {
  const uris = listSourceUris(planned);
  const sources = await loadCallerFileSources(deps, caller, uris);
  if (uris.some((uri) => toBareUri(uri).startsWith(USER_FOLDER_URI) && !findUriSource(sources, uri)))
    throw uploadErrors('no-stock-folder', { target: 'ftp', option: 'uploads.userFolder' });
  const options = {
    'uploads.privateHosts': deps.options['uploads.privateHosts'],
    'uploads.fileSources': sources,
  };
  return resolveUpload({ datatypes: deps.datatypes, identity: deps.identity, options }, planned, {
    requireFileSourceAccess() {
      if (isAnonymousCaller(caller)) throw apiErrors('sign-in-needed');
    },
    async claimFile(index) {
      const field = `files_${index}|file_data`;
      let file = files.get(field);
      if (file === undefined) {
        if (fields[field] === undefined) {
          throw apiErrors('bad-parameter', {
            parameter: field,
            reason: 'is missing: send a file, or the session_id of an upload',
          });
        }
        const { session_id: session, name } = parseRequestInput(
          resumableUploadRefSchema,
          parseJsonField(fields[field], field),
        );
        file = await deps.uploads.claim(caller.account, session, name ?? undefined);
        files.set(field, file);
      }
      return file;
    },
  });
}

type UploadDeps = Pick<ApiDeps, 'jobs' | 'datasets' | 'collections' | 'datatypes'> &
  Partial<Pick<ApiRouteDepsAndOptions, 'server'>>;

/** The size of an upload, or infinity if the node has yet to fetch a part of it. */
function sizeOfUpload({ items }: UploadJobSubmission, files: ReadonlyMap<string, UploadedFile>): number {
  const sizes = new Map([...files.values()].map(({ path, size }) => [path, size]));
  const sizeOf = (source: UploadSource) => {
    if (source.kind === 'text') return Buffer.byteLength(source.text);
    return (source.kind === 'file' ? sizes.get(source.path) : undefined) ?? Number.POSITIVE_INFINITY;
  };
  return items.flatMap((item) => [item, ...(item.extra ?? [])]).reduce((sum, { source }) => sum + sizeOf(source), 0);
}

export async function submitUpload(
  { jobs, datasets, collections, datatypes, server }: UploadDeps,
  { account, view, request }: ReturnType<typeof requireUserOrAnonymousAccount>,
  submission: UploadJobSubmission,
  files: Map<string, UploadedFile>,
) {
  const bytes = sizeOfUpload(submission, files);
  const {
    job,
    outputs,
    collections: created = {},
  } = await submitWithFiles(jobs, account, { ...submission, request }, files);
  server?.secondHolder?.noteUpload(account, job, bytes);
  const record = view.get('job', job);
  return {
    outputs: Object.entries(outputs).map(([name, id]) =>
      withOutputName(serializeDatasetDetails(datasets.get(view, id), datatypes, account), name),
    ),
    output_collections: Object.entries(created).map(([name, id]) => {
      const facts = collections.get(view, id);
      return withOutputName(serializeCollectionDetailed(facts, collections.elements(view, facts)), name);
    }),
    jobs: record === undefined ? [] : [serializeJobSummary({ view, record, local: jobs.local(job) })],
    implicit_collections: [],
    produces_entry_points: false,
  };
}
