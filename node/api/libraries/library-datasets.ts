/** Routes for reading and editing one library dataset: /api/libraries/datasets/{id}. */

import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import type { DatasetChange } from '../../data/datasets/datasets.js';
import type { ComputedDatasetState } from '../../data/datasets/item-info.js';
import type { DataLibraryService, LibraryDataset } from '../../data/libraries/libraries.js';
import { getRequiredRoles } from '../../data/sharing/restrictions.js';
import { unescapeActiveMarkup } from '../../formats/markup/inert-text.js';
import type { ApiCaller, ApiDeps, ApiRouteRegistrar } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { requireAuthenticated } from '../http/required-caller.js';
import { reads, withRules } from '../http/route-rules.js';
import { tagListOrTextSchema } from '../http/tag-texts.js';
import { entityIdParam, parseRequestInput } from '../http/validation.js';
import { serializeLibraryDatasetDetails } from '../serializers/library.js';
import { getLibraryItemRights, undeleteFlagSchema } from './libraries.js';
import { parseLibraryPermissions, serializeRoleLists, showLibraryPermissions } from './library-roles.js';

const change = z.object({
  name: z.string().overwrite(unescapeActiveMarkup).trim().min(1).max(1024).nullish(),
  misc_info: z.string().overwrite(unescapeActiveMarkup).max(4096).nullish(),
  message: z.string().overwrite(unescapeActiveMarkup).max(4096).nullish(),
  file_ext: z.string().max(255).nullish(),
  genome_build: z.string().min(1).max(255).nullish(),
  tags: tagListOrTextSchema.nullish(),
});

export const libraryDatasetRoutes: ApiRouteRegistrar<
  'libraries' | 'accounts' | 'datasets' | 'datatypes' | 'histories'
> = (parent, deps) => {
  const app = withRules(parent, { administration: true, ids: { id: 'library_dataset' } });
  const { libraries, accounts, datasets } = deps;
  const one = (request: FastifyRequest) => libraries.dataset(request.caller, entityIdParam(request.params));
  /** Reads the dataset again, because a change returns it as the library's owner sees it. */
  const page = (caller: ApiCaller, place: LibraryDataset) => {
    const facts = datasets.get(place.view, place.dataset.id);
    return serializeLibraryDatasetDetails(
      place,
      facts,
      getDatatypeClassName(deps, facts),
      getLibraryItemRights(libraries, caller, place, facts.record),
    );
  };

  app.get('/api/libraries/datasets/:id', reads(), async (request) => {
    const place = await one(request);
    return page(request.caller, place);
  });

  app.patch('/api/libraries/datasets/:id', async (request) => {
    const caller = requireAuthenticated(request);
    const place = await one(request);
    const editor = getLibraryDatasetEditor(deps, caller, place);
    const {
      misc_info: info,
      file_ext: extension,
      genome_build: genomeBuild,
      ...rest
    } = parseRequestInput(change, request.body);
    const changes = Object.entries({ ...rest, info, genomeBuild, extension }).filter(([, value]) => value != null);
    const { account } = place.view;
    if (extension === 'auto') await editor.detectDatatype(account, place.dataset.id);
    const fields = Object.fromEntries(changes.filter(([name, value]) => name !== 'extension' || value !== 'auto'));
    await editor.update(account, place.dataset.id, fields as DatasetChange);
    return page(caller, place);
  });

  app.delete('/api/libraries/datasets/:id', async (request) => {
    const caller = requireAuthenticated(request);
    const place = await one(request);
    const editor = getLibraryDatasetEditor(deps, caller, place);
    const { undelete } = {
      ...parseRequestInput(undeleteFlagSchema, request.query),
      ...parseRequestInput(undeleteFlagSchema, request.body),
    };
    const { account } = place.view;
    if (undelete) await editor.undelete(account, place.dataset.id);
    else await editor.delete(account, place.dataset.id, { purge: false });
    return page(caller, place);
  });

  const permissions = ({ view, dataset: record }: LibraryDataset) => ({
    access_dataset_roles: getRequiredRoles(view, record),
    modify_item_roles: record.modify,
    manage_dataset_roles: record.manage,
  });

  app.get('/api/libraries/datasets/:id/permissions', reads(), async (request) => {
    const caller = requireAuthenticated(request);
    const place = await one(request);
    libraries.require(caller, place.view, place.dataset, 'manage', 'see the permissions');
    return showLibraryPermissions(accounts, request, place.view, permissions(place));
  });

  app.post('/api/libraries/datasets/:id/permissions', async (request) => {
    const caller = requireAuthenticated(request);
    const place = await one(request);
    libraries.require(caller, place.view, place.dataset, 'manage', 'change the permissions');
    const given = parseLibraryPermissions(
      accounts,
      place.view,
      caller,
      request.query,
      request.body,
      permissions(place),
    );
    if (given.action === undefined)
      throw apiErrors('missing-parameter', {
        parameter: 'action',
        advice: 'Send set_permissions, make_private or remove_restrictions.',
      });
    const permissionsByAction = {
      remove_restrictions: { access: [] },
      make_private: { access: [caller.account ?? place.view.account] },
      set_permissions: { access: given.access, modify: given.modify, manage: given.manage },
    };
    await deps.histories.sharing.setPermissions(
      caller,
      place.view,
      place.dataset.id,
      permissionsByAction[given.action],
    );
    const dataset = datasets.get(place.view, place.dataset.id).record;
    return serializeRoleLists(accounts, caller, place.view, permissions({ ...place, dataset }));
  });
};

/**
 * Returns a dataset service that edits this library dataset on the caller's behalf.
 * @throws `libraries/not-allowed`
 */
export function getLibraryDatasetEditor(
  { libraries, datasets }: Pick<ApiDeps, 'libraries' | 'datasets'>,
  caller: ApiCaller,
  place: LibraryDataset,
) {
  requireModifyPermission(libraries, caller, place);
  return datasets.through(libraries.writer.editing(place.view, caller.account));
}

/**
 * Checks that the caller may modify the library dataset.
 * @throws `libraries/not-allowed`
 */
export function requireModifyPermission(
  libraries: DataLibraryService,
  caller: ApiCaller,
  { view, dataset }: LibraryDataset,
): void {
  libraries.require(caller, view, dataset, 'modify', 'change this dataset');
}

export function getDatatypeClassName(
  { datatypes }: Pick<ApiDeps, 'datatypes'>,
  { extension }: ComputedDatasetState,
): string {
  return datatypes.get(extension)?.className ?? 'galaxy.datatypes.data.Data';
}
