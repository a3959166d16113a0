/** /api/upload/resumable_upload (TUS) and /api/tools/fetch */
import type { FastifyReply, FastifyRequest } from 'fastify';
import { z } from 'zod';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { misfitOf } from '../../data/collections/new-collection.js';
import { datasetErrors, uploadErrors } from '../../data/datasets/errors.js';
import { lastingUri, ORIGIN_CHARS_MAX } from '../../data/datasets/origin-uri.js';
import { type FileSource, isSourceUri, sourcePlace } from '../../data/file-sources/file-sources.js';
import { linkablePlace } from '../../data/file-sources/linked-files.js';
import type { UploadedFile } from '../../data/uploads/uploads.js';
import { UPLOAD_PATH } from '../../data/uploads/uploads.js';
import type { FetchItem, FetchPlace, FetchSubmission, UploadSource } from '../../jobs/job.js';
import { sourceErrors } from '../../remote/errors.js';
import { isNobody, requireHistory } from '../http/auth.js';
import type { ApiDeps, Routes } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { jsonField, readForm, releaseAll } from '../http/form-body.js';
import { entityId, parse } from '../http/validation.js';
import { intoLibrary } from '../libraries/library-uploads.js';
import { collectionDetailed } from '../serializers/collection.js';
import { datasetDetailed, namedOutput } from '../serializers/dataset.js';
import { jobSummary } from '../serializers/job.js';
import { planTargets, uploadReference } from './fetch-request.js';
import { withServerFiles } from './server-files.js';
import { inGalaxysShape } from './tus-answers.js';
import { type PlannedItem, type PlannedPlace, type PlannedSource, refusePrivate } from './upload-source.js';

export type UploadUses =
  | 'options'
  | 'clock'
  | 'identity'
  | 'collections'
  | 'uploads'
  | 'histories'
  | 'datasets'
  | 'datatypes'
  | 'jobs';

const destination = z.object({ history_id: entityId.optional() });

export const uploadRoutes: Routes<UploadUses | 'accounts' | 'libraries'> = (app, deps) => {
  const { uploads, histories } = deps;

  void app.register(async (scope) => {
    // TUS reads the connection itself: no parser may take a byte of it.
    scope.removeAllContentTypeParsers();
    scope.addContentTypeParser('*', (_request, _payload, done) => done(null));
    const tus = async (request: FastifyRequest, reply: FastifyReply) => {
      const { account } = requireHistory(request);
      // Before TUS answers by itself: what is said of an account that has moved is the same for every request.
      await uploads.whenSettled(account);
      if (request.method === 'POST') await deps.accounts.usage.requireRoom(account, lengthOf(request));
      reply.hijack();
      // What the hooks have set; a hijacked reply sends no headers of its own.
      for (const [name, value] of Object.entries(reply.getHeaders())) {
        if (value !== undefined) reply.raw.setHeader(name, value);
      }
      inGalaxysShape(reply.raw);
      await uploads.handle(account, request.raw, reply.raw);
    };
    // Chunks are as large as their sender likes; what is too much is decided by the whole upload's size.
    const bodyLimit = Number.MAX_SAFE_INTEGER;
    scope.route({ method: ['POST', 'OPTIONS'], url: UPLOAD_PATH, bodyLimit, handler: tus });
    scope.route({
      method: ['PATCH', 'HEAD', 'DELETE', 'OPTIONS'],
      url: `${UPLOAD_PATH}/:upload`,
      bodyLimit,
      exposeHeadRoute: false,
      handler: tus,
    });
  });

  app.post('/api/tools/fetch', async (request) => {
    const caller = requireHistory(request);
    const { fields, files } = await readForm(request, uploads);
    try {
      const history = await histories.target(caller.view, parse(destination, fields).history_id);
      const targets = await withServerFiles(deps, caller, jsonField(fields.targets, 'targets'));
      const { items: planned, collections, library } = planTargets({ ...fields, targets });
      const items = await resolveItems(deps, caller, planned, fields, files);
      for (const { name, collectionType } of collections) checkShape(name, collectionType, items);
      if (library !== undefined) {
        const folders = planned.map((one) => one.folders ?? []);
        const { owner, submission } = await intoLibrary(deps, caller, library, items, folders);
        const answer = await submitUpload(deps, { ...caller, account: owner.account, view: owner }, submission, files);
        // They are no datasets of a history.
        return { ...answer, outputs: [] };
      }
      const submission = { history: history.id, tool: '__DATA_FETCH__', items, collections } as const;
      return await submitUpload(deps, caller, submission, files);
    } catch (error) {
      await releaseAll(files.values());
      throw error;
    }
  });
};

/** What the sender says of the size; whether that is one TUS decides. */
function lengthOf(request: FastifyRequest): number {
  const length = Number(request.headers['upload-length'] ?? 0);
  return Number.isSafeInteger(length) && length > 0 ? length : 0;
}

/**
 * Which file each item means; uploads made before are added to `files`, so that a refusal gives them back.
 * Errors: `datasets/unknown-datatype`, `file-sources/unknown`, `file-sources/bad-path`, and those of a claim.
 */
export async function resolveItems(
  { uploads, datatypes, options, identity }: Pick<ApiDeps, 'uploads' | 'datatypes' | 'options' | 'identity'>,
  caller: Pick<ReturnType<typeof requireHistory>, 'account' | 'via'>,
  planned: readonly PlannedItem[],
  fields: Record<string, unknown>,
  files: Map<string, UploadedFile>,
): Promise<FetchItem[]> {
  const items: FetchItem[] = [];
  // All of them before anything is taken.
  const extensions = planned.map(({ extension }) => knownExtension(datatypes, extension));
  for (const { source, extra = [] } of planned) {
    for (const one of [source, ...extra.map((file) => file.source)]) {
      refusePrivate(one, options['uploads.privateHosts']);
      if (one.kind !== 'url' || !isSourceUri(one.url)) continue;
      if (isNobody(caller)) throw apiErrors('sign-in-needed');
      sourcePlace(options['uploads.fileSources'], one.url);
    }
  }
  const isDeferred = planned.map(mayWait);
  const isLinked = planned.map((one, index) => !isDeferred[index] && staysThere(options['uploads.fileSources'], one));
  const resolved = async (source: PlannedSource): Promise<{ source: UploadSource; name?: string }> => {
    if (source.kind !== 'upload') return { source };
    const field = `files_${source.index}|file_data`;
    let file = files.get(field);
    if (file === undefined) {
      const { session_id: session, name } = parse(uploadReference, jsonField(fields[field], field));
      file = await uploads.claim(caller.account, session, name ?? undefined);
      files.set(field, file);
    }
    return { source: { kind: 'file', path: file.path }, name: file.name };
  };
  for (const [index, one] of planned.entries()) {
    const { extra = [], place, folders: _folders, link: _link, isDeferred: _isDeferred, ...item } = one;
    const { source, name: own = '' } = await resolved(item.source);
    const name = item.name || own;
    const more: NonNullable<FetchItem['extra']> = [];
    for (const one of extra) more.push({ ...one, source: (await resolved(one.source)).source });
    items.push({
      ...item,
      name,
      extension: extensions[index] as string,
      source,
      ...(isDeferred[index] ? { isDeferred: true } : {}),
      ...(item.source.kind === 'upload' && own ? { createdFrom: own } : {}),
      ...(isLinked[index] ? { link: { node: identity.peerId, nodeName: identity.name.slice(0, 255) } } : {}),
      ...(place ? { place: placeOf(place, name) } : {}),
      ...(more.length > 0 ? { extra: more } : {}),
    });
  }
  return items;
}

/**
 * Whether a file is left behind its URL until somebody needs it. What was sent along is here already, and there is nothing
 * to wait for. Error: `uploads/bad-request` for what could not be fetched later.
 */
function mayWait({ isDeferred, source, archive, extra = [] }: PlannedItem): boolean {
  if (!isDeferred || source.kind !== 'url') return false;
  const refuse = (reason: string) => uploadErrors('bad-request', { reason });
  if (archive || extra.length > 0) throw refuse('an archive, or a file with others beside it, cannot be deferred');
  if (source.headers || source.form || lastingUri(source.url) === undefined) {
    throw refuse(
      `only a URL without password and headers, of at most ${ORIGIN_CHARS_MAX} characters, can be deferred: it is kept with the dataset`,
    );
  }
  return true;
}

/**
 * Whether a file is linked and not copied: as the request has it, or as its source. Error: `file-sources/not-linked` for
 * what has no place of its own to stay at.
 */
function staysThere(sources: readonly FileSource[], { source, link, archive, extra = [], name }: PlannedItem): boolean {
  if (link === false) return false;
  const uri = source.kind === 'url' && isSourceUri(source.url) ? source.url : undefined;
  const isWhole = archive === undefined && extra.length === 0;
  if (link === undefined) {
    const place = uri === undefined ? undefined : sourcePlace(sources, uri).source;
    return isWhole && place !== undefined && 'folder' in place && (place.linked ?? false);
  }
  const refuse = (reason: string) => sourceErrors('not-linked', { uri: uri ?? (name || 'The file'), reason });
  if (uri === undefined) throw refuse('it is in no folder of this server');
  if (!isWhole) throw refuse('what is in an archive, or has files beside it, is copied');
  linkablePlace(sources, uri);
  return true;
}

function placeOf({ around, isNamed, inLibrary: _inLibrary, ...place }: PlannedPlace, name: string): FetchPlace {
  return { ...place, identifiers: isNamed ? [...around, name] : around };
}

/** What can be known before the files are here. Error: `datasets/bad-collection`. */
export function checkShape(collection: string, type: string, items: readonly FetchItem[]): void {
  const members = items.filter(({ place }) => place?.collection === collection);
  if (members.some(({ archive }) => archive !== undefined)) return;
  const misfit = misfitOf(
    type,
    members.map(({ place }) => place?.identifiers ?? []),
  );
  if (misfit !== undefined) throw datasetErrors('bad-collection', { reason: misfit });
}

/** As the datatype itself is written. */
function knownExtension(datatypes: Pick<ApiDeps['datatypes'], 'get'>, extension: string): string {
  if (extension === 'auto' || extension === '_sniff_') return 'auto';
  const known = datatypes.get(extension);
  if (known === undefined) throw datasetErrors('unknown-datatype', { extension });
  return known.extension;
}

export async function submitUpload(
  { jobs, datasets, collections, datatypes }: Pick<ApiDeps, 'jobs' | 'datasets' | 'collections' | 'datatypes'>,
  { account, view, request }: ReturnType<typeof requireHistory>,
  submission: FetchSubmission,
  files: Map<string, UploadedFile>,
) {
  const {
    job,
    outputs,
    collections: made = {},
  } = await jobs.submitFetch(account, { ...submission, request }).catch((error: unknown) => {
    // Perhaps accepted: a job that is there when the store was opened again needs its files.
    if (isDomainError(error, 'store/unknown')) files.clear();
    throw error;
  });
  // From here on the files are the job's.
  for (const file of files.values()) file.accepted?.();
  files.clear();
  const record = view.get('job', job);
  return {
    outputs: Object.entries(outputs).map(([name, id]) =>
      namedOutput(datasetDetailed(datasets.get(view, id), datatypes, account), name),
    ),
    output_collections: Object.entries(made).map(([name, id]) => {
      const facts = collections.get(view, id);
      return namedOutput(collectionDetailed(facts, collections.elements(view, facts)), name);
    }),
    jobs: record === undefined ? [] : [jobSummary({ view, record, local: jobs.local(job) })],
    implicit_collections: [],
    produces_entry_points: false,
  };
}
