/** /api/remote_files: the file sources of this node, and what is in them. */

import type { components } from '@galaxyproject/galaxy-api-client';
import { z } from 'zod';
import { uploadErrors } from '../../data/datasets/errors.js';
import {
  type FileSource,
  type FileSourceEntry,
  formatFileSourceUri,
  type OfferedFileSource,
  parseFileSourceUri,
} from '../../data/file-sources/file-sources.js';
import { getFileSourceDeps, listFileSource } from '../../data/file-sources/sources.js';
import { requireSignedInUser } from '../http/auth.js';
import type { ApiRouteRegistrar } from '../http/context.js';
import { booleanParam, integerParam, parseRequestInput, stringListParam } from '../http/validation.js';
import { isWebClient } from '../http/web-client.js';
import { getCallerFileSources } from './allowed-sources.js';

type Plugin = components['schemas']['BrowsableFilesSourcePlugin'];
type Entry = components['schemas']['RemoteFile'] | components['schemas']['RemoteDirectory'];

/** Maximum number of entries in one response. */
const ENTRIES_MAX = 50_000;

const pluginsQuery = z.object({ include_kind: stringListParam.optional(), exclude_kind: stringListParam.optional() });
const listQuery = z.object({
  target: z.string().max(10_000).default('ftpdir'),
  format: z.enum(['flat', 'jstree', 'uri']).optional(),
  recursive: booleanParam.optional(),
  limit: integerParam({ min: 1, max: ENTRIES_MAX }).optional(),
  offset: integerParam({ min: 0, max: ENTRIES_MAX }).optional(),
  query: z.string().max(255).optional(),
});

/**
 * Galaxy's plugin kind for a generic remote file source, as opposed to a research data repository or a stock source.
 */
const KIND = 'rfs';

export const remoteFileRoutes: ApiRouteRegistrar<'options' | 'clock'> = (app, deps) => {
  app.get('/api/remote_files/plugins', async (request) => {
    // The Export tab of a shared run asks for them, whoever reads it.
    if (request.caller.via === 'visitor' && isWebClient(request)) return [];
    const sources = await getCallerFileSources(deps, requireSignedInUser(request));
    const { include_kind: wanted, exclude_kind: unwanted = [] } = parseRequestInput(pluginsQuery, request.query);
    return (wanted?.includes(KIND) ?? true) && !unwanted.includes(KIND)
      ? sources.filter(({ isHidden }) => !isHidden).map(pluginOf)
      : [];
  });

  app.get('/api/remote_files', async (request, reply) => {
    const sources = await getCallerFileSources(deps, requireSignedInUser(request));
    const query = parseRequestInput(listQuery, request.query);
    if (!query.target.includes('://')) {
      throw uploadErrors('not-offered', {
        what: `Browsing files in "${query.target.slice(0, 50)}"`,
        mend: 'Choose one of the sources in /api/remote_files/plugins.',
      });
    }
    if (query.format === 'jstree') {
      throw uploadErrors('not-offered', { what: 'The format "jstree"', mend: 'Use the format "uri" or "flat".' });
    }
    const { recursive = false, limit = ENTRIES_MAX, offset = 0 } = query;
    const place = parseFileSourceUri(sources, query.target);
    const { entries, total } = await listFileSource(getFileSourceDeps(deps), place, {
      recursive,
      limit,
      offset,
      query: query.query,
    });
    reply.header('total_matches', total);
    const shown = query.format === 'flat' ? entries.filter(({ isFolder }) => !isFolder) : entries;
    return shown.map((entry) => entryOf(place.source, entry));
  });
};

function pluginOf(source: OfferedFileSource): Plugin {
  return {
    id: source.id,
    type: source.pluginType ?? ('folder' in source ? 'posix' : 's3fs'),
    uri_root: formatFileSourceUri(source),
    label: source.label,
    doc: source.doc,
    writable: source.writable ?? false,
    browsable: true,
    requires_roles: null,
    requires_groups: source.groups?.join(' or ') ?? null,
    url: null,
    supports: { pagination: true, search: true, sorting: false },
  };
}

function entryOf(source: FileSource, { path, isFolder, size, changedAt }: FileSourceEntry): Entry {
  const common = { name: path.slice(path.lastIndexOf('/') + 1), uri: formatFileSourceUri(source, path), path };
  return isFolder ? { class: 'Directory', ...common } : { class: 'File', size, ctime: clockTime(changedAt), ...common };
}

/** Formats a time in UTC as the client displays it, such as `12/31/2025 11:59:59 PM`. */
function clockTime(time: Date): string {
  const [date = '', clock = ''] = time.toISOString().slice(0, 19).split('T');
  const [year, month, day] = date.split('-');
  const [hour = '', ...rest] = clock.split(':');
  const half = String(Number(hour) % 12 || 12).padStart(2, '0');
  return `${month}/${day}/${year} ${[half, ...rest].join(':')} ${Number(hour) < 12 ? 'AM' : 'PM'}`;
}
