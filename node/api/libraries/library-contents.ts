/** Routes that list a library's contents recursively and add to them: /api/libraries/{id}/contents. */

import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { getLinkedFilePath } from '../../data/file-sources/linked-files.js';
import { listSubfolders, preloadFolderDatasets } from '../../data/libraries/folder-tree.js';
import type { LibraryFolderWithAccountView } from '../../data/libraries/libraries.js';
import type { UploadedFile } from '../../data/uploads/uploads.js';
import { getUploadLinkUri, getUploadSourceNode } from '../../jobs/submit/submission.js';
import type { PlannedUploadItem } from '../../jobs/upload/planned-item.js';
import { createLibraryCollection, newCollectionSchema } from '../datasets/collections.js';
import { roleIdListSchema } from '../histories/sharing.js';
import type { ApiCaller, ApiDeps, ApiRouteRegistrar } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { parseJsonField, readForm, releaseUploadedFiles } from '../http/form-body.js';
import { limitList } from '../http/incomplete.js';
import { LazyJsonList } from '../http/long-json.js';
import { requireAuthenticated, requireSignedInUser } from '../http/required-caller.js';
import { reads, rules, withRules } from '../http/route-rules.js';
import { tagListOrTextSchema } from '../http/tag-texts.js';
import { booleanParam, entityIdParam, parseRequestInput } from '../http/validation.js';
import { serializeLibraryDataset, toApiLibraryFolderId } from '../serializers/library.js';
import { linkDataOnlySchema } from '../uploads/fetch-request.js';
import type { FileSourceFileToImport } from '../uploads/server-files.js';
import { planUploadForm } from '../uploads/upload-form.js';
import { loadLegacyUploadSources, resolveUploadItems, submitUpload, type UploadDepKeys } from '../uploads/uploads.js';
import { getDatatypeClassName, getLibraryDatasetEditor } from './library-datasets.js';
import {
  copyIntoLibrary,
  getLibraryFolderDetails,
  historyToLibraryCopyBodySchema,
  parseLibraryFolderId,
} from './library-folders.js';
import { requireSelectableRoles } from './library-roles.js';
import { describeLibraryUpload, listServerImportFiles } from './library-uploads.js';

type Uses = 'libraries' | 'accounts' | 'options' | 'identity' | UploadDepKeys;

const creation = z.object({
  create_type: z.enum(['file', 'folder', 'collection']),
  folder_id: z.string().max(64),
  name: z.string().max(1024).nullish(),
  description: z.string().max(16_384).nullish(),
  upload_option: z.enum(['upload_file', 'upload_paths', 'upload_directory']).nullish(),
  filesystem_paths: z.string().max(1_000_000).nullish(),
  server_dir: z.string().max(10_000).nullish(),
  preserve_dirs: booleanParam.nullish(),
  link_data_only: linkDataOnlySchema.nullish(),
  file_type: z.string().max(255).nullish(),
  dbkey: z.string().max(255).nullish(),
  tag_using_filenames: booleanParam.nullish(),
  to_posix_lines: booleanParam.nullish(),
  space_to_tab: booleanParam.nullish(),
  /** The access roles of the uploaded datasets. */
  roles: roleIdListSchema.optional(),
  ...historyToLibraryCopyBodySchema.shape,
});
const pathImport = creation.omit({ create_type: true, folder_id: true }).extend({
  encoded_folder_id: z.string().max(64),
  source: z.enum(['admin_path', 'importdir_file', 'importdir_folder', 'userdir_file', 'userdir_folder']),
  path: z.string().max(10_000),
  link_data: booleanParam.nullish(),
});
const deletion = z.object({ purged: booleanParam.nullish(), purge: booleanParam.nullish() });

/** Maximum number of items in a recursive listing. Larger libraries must be listed folder by folder. */
const ITEMS_MAX = 100_000;

export const libraryContentsRoutes: ApiRouteRegistrar<Uses> = (parent, deps) => {
  const app = withRules(parent, { administration: true });
  const { libraries, datasets } = deps;
  const url = (library: string, id: string) => `/api/libraries/${library}/contents/${id}`;

  app.get('/api/libraries/:library/contents', reads(), async (request) => {
    const { caller } = request;
    const { view, library } = await libraries.get(caller, entityIdParam(request.params, 'library'));
    const shown = libraries.viewFor(caller, view);
    const found: { type: 'folder' | 'file'; id: string; path: string; name: string }[] = [];
    function* walk(folder: string, path: string, name: string): Generator<void, void> {
      found.push({ type: 'folder', id: toApiLibraryFolderId(folder), path, name });
      const inside = folder === library.root ? '' : `${path}/${name}`;
      for (const inner of listSubfolders(view, folder)) {
        if (!inner.deleted && found.length <= ITEMS_MAX) yield* walk(inner.id, inside, inner.name);
      }
      for (const id of view.itemIds(folder, 'dataset')) {
        if (found.length > ITEMS_MAX) return;
        const dataset = shown.get('dataset', id);
        if (dataset && !dataset.deleted && libraries.mayRead(caller, view, dataset)) {
          found.push({ type: 'file', id, path: inside, name: dataset.name });
        }
        yield;
      }
      yield;
    }
    await new EventLoopYielder('listing a library').run(walk(library.root, '', ''));
    // A path can have 50 long names, so each is joined only when it is sent.
    return new LazyJsonList(limitList(caller, found, ITEMS_MAX), ({ id, type, path, name }) => ({
      id,
      type,
      name: `${path}/${name}`,
      url: url(library.id, id),
    }));
  });

  app.post('/api/libraries/:library/contents', async (request) => {
    const sender = requireAuthenticated(request);
    // Galaxy uses only `folder_id`, so some scripts put the folder's id in the path instead of the library's.
    const named = parseLibraryFolderId((request.params as { library: string }).library);
    const { library, view } = await libraries.folder(sender, named).catch(() => libraries.get(sender, named));
    // A request with the master API key has no account, so it acts as the account that stores the library. That is
    // allowed only within this node's institution.
    if (sender.account === undefined) libraries.require(sender, view, {}, 'add', 'add anything');
    const caller = { ...sender, account: sender.account ?? view.account, view: sender.view ?? view };
    const { fields, files } = await readForm(request, deps.uploads);
    try {
      const body = parseRequestInput(creation, fields);
      const folder = parseLibraryFolderId(body.folder_id);
      if (body.create_type === 'folder') {
        const given = { name: body.name ?? '', description: body.description ?? undefined };
        const created = (await libraries.createFolder(caller, folder, given)).folder;
        const id = toApiLibraryFolderId(created.id);
        return [{ id, name: created.name, url: url(library.id, id) }];
      }
      if (body.create_type === 'collection') {
        const place = await libraries.target(caller, folder);
        const elements = parseJsonField(fields.element_identifiers, 'element_identifiers');
        return [
          await createLibraryCollection(
            deps,
            caller,
            place,
            parseRequestInput(newCollectionSchema, { ...fields, element_identifiers: elements }),
          ),
        ];
      }
      // Ignoring the roles would leave the copy more open than the caller asked for.
      if (body.roles?.length && (body.from_hda_id || body.from_hdca_id)) {
        const reason = "applies only to uploads. Set the dataset's permissions before you copy it";
        throw apiErrors('bad-parameter', { parameter: 'roles', reason });
      }
      const copied = await copyIntoLibrary(deps, requireSignedInUser(request), folder, body);
      if (copied !== undefined) return copied;
      const place = await libraries.target(caller, folder);
      const { outputs } = await uploadInto(deps, requireSignedInUser(request), place, { body, fields, files });
      return outputs.map(({ id, name }) => ({ id, name, url: url(library.id, id) }));
    } finally {
      await releaseUploadedFiles(files.values());
    }
  });

  // Backs the client's "Add Datasets from Path".
  app.post('/api/libraries/datasets', async (request) => {
    const caller = requireSignedInUser(request);
    const sent: Record<string, unknown> = { ...(request.query as object), ...(request.body as object) };
    const given = parseRequestInput(pathImport, sent);
    const body: Request['body'] = {
      ...given,
      upload_option: given.source === 'admin_path' ? 'upload_paths' : 'upload_directory',
      filesystem_paths: given.path,
      server_dir: given.path,
      isUserFolder: given.source.startsWith('userdir'),
      link_data_only: given.link_data,
    };
    const place = await libraries.target(caller, parseLibraryFolderId(given.encoded_folder_id));
    // Otherwise the path would be looked up in the caller's own import folder.
    if (!caller.admin && !body.isUserFolder) throw apiErrors('admin-needed');
    return (await uploadInto(deps, caller, place, { body, fields: { tags: sent.tags }, files: new Map() })).jobs[0];
  });

  const item = async (request: FastifyRequest) => {
    const { id } = request.params as Record<string, unknown>;
    await libraries.get(request.caller, entityIdParam(request.params, 'library'));
    if (typeof id === 'string' && id.startsWith('F')) {
      return { folder: await libraries.folder(request.caller, parseLibraryFolderId(id)) };
    }
    return { place: await libraries.dataset(request.caller, entityIdParam(request.params)) };
  };

  app.get('/api/libraries/:library/contents/:id', reads({ ids: { id: 'library_dataset' } }), async (request) => {
    const { folder, place } = await item(request);
    if (place === undefined) {
      const view = libraries.viewFor(request.caller, folder.view);
      await preloadFolderDatasets(view, folder.folder.id);
      return getLibraryFolderDetails(folder, view);
    }
    const facts = datasets.facts(place.view, place.dataset);
    const shown = serializeLibraryDataset(place, facts, getDatatypeClassName(deps, facts));
    if (!request.caller?.admin) return shown;
    // For a linked file, show administrators its path on the server.
    const job = place.view.get('job', place.dataset.job ?? '');
    const isHere = job !== undefined && getUploadSourceNode(job) === deps.identity.peerId;
    const linked = isHere ? getUploadLinkUri(job, place.dataset.output ?? '') : undefined;
    const path = linked && getLinkedFilePath(deps.fileSourceCatalog.sharedFolders, linked);
    return path === undefined ? shown : { ...shown, file_name: path };
  });

  app.delete('/api/libraries/:library/contents/:id', rules({ ids: { id: 'library_dataset' } }), async (request) => {
    const caller = requireAuthenticated(request);
    const wanted = { ...parseRequestInput(deletion, request.query), ...parseRequestInput(deletion, request.body) };
    const place = await libraries.dataset(caller, entityIdParam(request.params));
    const purge = wanted.purged ?? wanted.purge ?? false;
    const { id } = await getLibraryDatasetEditor(deps, caller, place).delete(place.view.account, place.dataset.id, {
      purge,
    });
    return { id, deleted: true, ...(purge ? { purged: true } : {}) };
  });
};

interface Request {
  body: Omit<z.output<typeof creation>, 'create_type' | 'folder_id'> & { isUserFolder?: boolean };
  fields: Record<string, unknown>;
  files: Map<string, UploadedFile>;
}

/** Uploads files into a library folder, treating that folder as a history. */
async function uploadInto(
  deps: Pick<ApiDeps, Uses>,
  caller: ApiCaller & { account: string },
  place: LibraryFolderWithAccountView,
  { body, fields, files }: Request,
) {
  const tags = parseRequestInput(tagListOrTextSchema, parseJsonField(fields.tags, 'tags') ?? []);
  const { roles: access = [] } = body;
  requireSelectableRoles(deps.accounts, place.view, caller, access);
  const onServer = await listServerImportFiles(deps, caller, body);
  const planned =
    onServer?.map((file) => plannedFrom(file, body)) ??
    planUploadForm(fields, files.keys(), await loadLegacyUploadSources(deps, caller));
  const items = await resolveUploadItems(deps, caller, planned, fields, files);
  const folders = await deps.libraries.foldersAt(
    place,
    items.map((_, index) => (body.preserve_dirs ? (onServer?.[index]?.folders ?? []) : [])),
    caller,
  );
  for (const [index, one] of items.entries()) {
    one.history = folders[index];
    one.tags = [...tags, ...(body.tag_using_filenames ? [`name:${one.name.replace(/\.[^.]*$/, '')}`] : [])];
  }
  const view = await deps.libraries.writer.accountForUpload(place.view, caller.account);
  const owner = { ...caller, account: view.account, view };
  const library = describeLibraryUpload(caller.account, place, folders, { access, message: body.ldda_message });
  return submitUpload(deps, owner, { history: place.folder.id, tool: 'upload1', items, library }, files);
}

function plannedFrom({ uri, name }: FileSourceFileToImport, body: Request['body']): PlannedUploadItem {
  const { file_type, dbkey, link_data_only: link } = body;
  return {
    ...(link == null ? {} : { link }),
    name,
    extension: file_type || 'auto',
    genomeBuild: dbkey || '?',
    toPosixLines: body.to_posix_lines ?? true,
    spaceToTab: body.space_to_tab ?? false,
    autoDecompress: true,
    tags: [],
    source: { kind: 'url', url: uri },
  };
}
