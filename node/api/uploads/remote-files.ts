/** /api/remote_files and /api/ftp_files: the caller's file sources, and what is in them. */

import { hash } from 'node:crypto';
import type { components } from '@galaxyproject/galaxy-api-client';
import { z } from 'zod';
import { uploadErrors } from '../../data/datasets/errors.js';
import {
  type FileSource,
  type FileSourceEntry,
  formatFileSourceUri,
  IMPORT_FOLDER_URI,
  type OfferedFileSource,
  parseFileSourceUri,
  requireBrowsable,
  USER_FOLDER_URI,
  USER_IMPORT_FOLDER_URI,
} from '../../data/file-sources/file-sources.js';
import { toBareUri } from '../../data/file-sources/institution-uris.js';
import { createFileSourceFolder, getFileSourceDeps, listFileSource } from '../../data/file-sources/sources.js';
import type { ApiRouteRegistrar } from '../http/context.js';
import { requireSignedInUser } from '../http/required-caller.js';
import { reads } from '../http/route-rules.js';
import { booleanParam, integerParam, parseRequestInput, stringListParam } from '../http/validation.js';
import { isWebClient } from '../http/web-client.js';
import { loadCallerFileSources, toLocalUri } from './allowed-sources.js';

type Plugin = components['schemas']['BrowsableFilesSourcePlugin'] | components['schemas']['FilesSourcePlugin'];
type Entry = components['schemas']['RemoteFile'] | components['schemas']['RemoteDirectory'];

/** A node of the tree in the dialogs that add server files to a library. */
interface TreeNode {
  text: string;
  type: 'folder' | 'file';
  state: { disabled: boolean };
  li_attr: { id: string; full_path: string };
  children?: TreeNode[];
}

/** Maximum number of entries in one response. */
const ENTRIES_MAX = 50_000;

const pluginsQuery = z.object({
  browsable_only: booleanParam.default(true),
  include_kind: stringListParam.optional(),
  exclude_kind: stringListParam.default([]),
});
const listQuery = z.object({
  target: z.string().max(10_000).default('ftpdir'),
  format: z.enum(['flat', 'jstree', 'uri']).optional(),
  recursive: booleanParam.optional(),
  disable: z.enum(['folders', 'files']).default('folders'),
  limit: integerParam({ min: 1, max: ENTRIES_MAX }).optional(),
  offset: integerParam({ min: 0, max: ENTRIES_MAX }).optional(),
  query: z.string().max(255).optional(),
});
const folderBody = z.object({
  target: z.string().max(9000),
  name: z
    .string()
    .max(255)
    .regex(/^(?!\.\.?$)[^/]+$/, 'must be the name of a folder, without a slash'),
});

/** Galaxy's names for its stock sources. These targets list all files below the root by default. */
const STOCK_TARGETS = new Map([
  ['ftpdir', USER_FOLDER_URI],
  ['ftp', USER_FOLDER_URI],
  ['importdir', IMPORT_FOLDER_URI],
  ['userdir', USER_IMPORT_FOLDER_URI],
]);

export const remoteFileRoutes: ApiRouteRegistrar<'options' | 'clock' | 'fileSourceCatalog'> = (app, deps) => {
  app.get('/api/remote_files/plugins', reads(), async (request) => {
    // The Export tab of a shared run asks for them, whoever reads it.
    if (request.caller.via === 'visitor' && isWebClient(request)) return [];
    const caller = requireSignedInUser(request);
    const query = parseRequestInput(pluginsQuery, request.query);
    return (await loadCallerFileSources(deps, caller))
      .filter(({ isHidden, browsable = true }) => !isHidden && (browsable || !query.browsable_only))
      .filter(
        (source) =>
          (query.include_kind?.includes(kindOf(source)) ?? true) && !query.exclude_kind.includes(kindOf(source)),
      )
      .map(pluginOf);
  });

  // `write_intent` and `writeable` are ignored: in Galaxy they only hide the published records of a repository.
  for (const url of ['/api/remote_files', '/api/ftp_files']) {
    app.get(url, reads(), async (request, reply) => {
      const caller = requireSignedInUser(request);
      const query = parseRequestInput(listQuery, request.query);
      const isStock = !query.target.includes('://');
      const named = STOCK_TARGETS.get(query.target) ?? query.target;
      // The client's rule builder opens the user's folder by a fixed URI.
      const isLocal = isStock || (named === USER_FOLDER_URI && isWebClient(request));
      const target = isLocal ? toLocalUri(deps, caller, named) : named;
      const sources = await loadCallerFileSources(deps, caller, [target]);
      if (isStock && sources.length === 0) {
        const option = named === USER_FOLDER_URI ? 'uploads.userFolder' : 'uploads.fileSourcesConf';
        throw uploadErrors('no-stock-folder', { target: query.target.slice(0, 50), option });
      }
      const { format = isStock ? 'flat' : 'uri', recursive = isStock, limit = ENTRIES_MAX, offset = 0 } = query;
      const place = parseFileSourceUri(sources, target);
      requireBrowsable(place.source);
      const listing = { recursive, limit, offset, query: query.query };
      const { entries, total } = await listFileSource(getFileSourceDeps(deps), place, listing);
      reply.header('total_matches', total);
      if (format === 'jstree') return buildTree(entries, query.disable);
      const shown = format === 'flat' ? entries.filter(({ isFolder }) => !isFolder) : entries;
      return shown.map((entry) => entryOf(place.source, entry));
    });
  }

  app.post('/api/remote_files', async (request): Promise<components['schemas']['CreatedEntryResponse']> => {
    const caller = requireSignedInUser(request);
    const { target, name } = parseRequestInput(folderBody, request.body);
    const sources = await loadCallerFileSources(deps, caller, [target]);
    const parent = parseFileSourceUri(sources, target);
    const place = parseFileSourceUri(
      sources,
      formatFileSourceUri(parent.source, parent.path ? `${parent.path}/${name}` : name),
    );
    await createFileSourceFolder(getFileSourceDeps(deps), place);
    return { name, uri: formatFileSourceUri(place.source, place.path), external_link: null };
  });
};

/** Returns Galaxy's plugin kind: `stock` for its own folders, and `rfs` for any other remote file source. */
function kindOf({ uriRoot }: OfferedFileSource): string {
  return toBareUri(uriRoot ?? '').endsWith('://') ? 'stock' : 'rfs';
}

function pluginOf(source: OfferedFileSource): Plugin {
  const plugin = {
    id: source.id,
    type: source.pluginType ?? ('folder' in source ? 'posix' : 's3fs'),
    label: source.label,
    doc: source.doc,
    writable: source.writable ?? false,
    requires_roles: source.accessRules?.roles ?? null,
    requires_groups: source.accessRules?.groups ?? source.groups?.join(' or ') ?? null,
    url: null,
    supports: { pagination: true, search: true, sorting: false },
  };
  if (source.browsable === false) return { ...plugin, browsable: false };
  return { ...plugin, browsable: true, uri_root: formatFileSourceUri(source) };
}

function entryOf(source: FileSource, { path, isFolder, size, changedAt }: FileSourceEntry): Entry {
  const common = { name: path.slice(path.lastIndexOf('/') + 1), uri: formatFileSourceUri(source, path), path };
  return isFolder ? { class: 'Directory', ...common } : { class: 'File', size, ctime: clockTime(changedAt), ...common };
}

/** Nests sorted entries. One whose folder is not among them is at the top. */
function buildTree(entries: readonly FileSourceEntry[], disabled: 'folders' | 'files'): TreeNode[] {
  const top: TreeNode[] = [];
  const folders = new Map<string, TreeNode[]>();
  for (const { path, isFolder } of entries) {
    const slash = path.lastIndexOf('/');
    const node: TreeNode = {
      text: path.slice(slash + 1),
      type: isFolder ? 'folder' : 'file',
      state: { disabled: isFolder === (disabled === 'folders') },
      li_attr: { id: hash('sha1', path), full_path: path },
      ...(isFolder && { children: [] }),
    };
    if (node.children) folders.set(path, node.children);
    ((slash > 0 && folders.get(path.slice(0, slash))) || top).push(node);
  }
  return top;
}

/** Formats a time in UTC as the client displays it, such as `12/31/2025 11:59:59 PM`. */
function clockTime(time: Date): string {
  const [date = '', clock = ''] = time.toISOString().slice(0, 19).split('T');
  const [year, month, day] = date.split('-');
  const [hour = '', ...rest] = clock.split(':');
  const half = String(Number(hour) % 12 || 12).padStart(2, '0');
  return `${month}/${day}/${year} ${[half, ...rest].join(':')} ${Number(hour) < 12 ? 'AM' : 'PM'}`;
}
