/**
 * /api/tool_shed_repositories: what BioBlend and Ephemeris call to list, install and remove tools. For administrators
 * only.
 */
import { z } from 'zod';
import {
  changesetRevisionSchema,
  formatRepositoryLabel,
  getShedRepositoryKey,
  parseShedOrigin,
  shedHost,
  shedNameSchema,
  shedUrlSchema,
} from '../../toolbox/shed/names.js';
import type { ToolShedInstallStatus } from '../../toolbox/shed/shed-service.js';
import type { ApiRouteRegistrar } from '../http/context.js';
import { apiErrors, requireFound } from '../http/errors.js';
import { requireAdmin } from '../http/required-caller.js';
import { reads, withRules } from '../http/route-rules.js';
import { booleanParam, entityId, parseRequestInput } from '../http/validation.js';

const PATH = '/api/tool_shed_repositories';

const shortText = z.string().max(255);
const listQuery = z.object({
  name: shortText.optional(),
  owner: shortText.optional(),
  changeset: shortText.optional(),
  deleted: booleanParam.optional(),
  uninstalled: booleanParam.optional(),
});
const named = z.object({
  tool_shed_url: shedUrlSchema,
  name: shedNameSchema,
  owner: shedNameSchema,
  changeset_revision: changesetRevisionSchema,
});
/**
 * `install_tool_dependencies` is not read: it asks for the Tool Shed's own package recipes, which conda has replaced.
 */
const installBody = named.extend({
  install_repository_dependencies: booleanParam.nullish(),
  install_resolver_dependencies: booleanParam.nullish(),
  tool_panel_section_id: shortText.nullish(),
  new_tool_panel_section_label: shortText.nullish(),
});
const withId = z.object({ id: entityId });

export const toolShedRepositoryRoutes: ApiRouteRegistrar<'sheds'> = (parent, { sheds }) => {
  const app = withRules(parent, { administration: true, ids: { id: null } });
  const byId = async (given: unknown) => {
    const { id } = parseRequestInput(withId, given);
    return requireFound(await sheds.get(id), 'repository', id);
  };
  const remove = async (one: ToolShedInstallStatus) => {
    await sheds.remove(one);
    return { message: `The repository named ${one.name} has been removed.` };
  };

  app.get(PATH, reads(), async (request) => {
    requireAdmin(request);
    const { name, owner, changeset, deleted, uninstalled } = parseRequestInput(listQuery, request.query);
    // Removed repositories leave no record, so these filters match nothing.
    if (deleted || uninstalled) return [];
    const fits = (wanted: string | undefined, held: string) => wanted === undefined || wanted === held;
    return (await sheds.list())
      .filter((one) => fits(name, one.name) && fits(owner, one.owner) && fits(changeset, one.revision))
      .map(serializeRepository);
  });

  app.get(`${PATH}/check_for_updates`, reads(), async (request) => {
    requireAdmin(request);
    const { id } = parseRequestInput(withId.partial(), request.query);
    const chosen = id === undefined ? await sheds.list() : [await byId({ id })];
    const { newer, failures } = await sheds.checkForUpdates(chosen.filter(({ status }) => status === 'Installed'));
    const found = newer.length > 0 ? [`Newer revisions: ${newer.join(', ')}.`] : [];
    const message = [...found, ...failures].join(' ') || 'There are no newer revisions.';
    // As in Galaxy, only the check of a single repository fails as a whole.
    return { status: id !== undefined && failures.length > 0 ? 'error' : 'ok', message };
  });

  app.get(`${PATH}/:id`, reads(), async (request) => {
    requireAdmin(request);
    return serializeRepository(await byId(request.params));
  });

  for (const path of [`${PATH}/new/install_repository_revision`, `${PATH}/install_repository_revision`]) {
    app.post(path, async (request) => {
      requireAdmin(request);
      const body = parseRequestInput(installBody, request.body);
      const added = await sheds.install(
        {
          shed: body.tool_shed_url,
          owner: body.owner,
          name: body.name,
          revision: body.changeset_revision,
          section: {
            id: body.tool_panel_section_id || undefined,
            label: body.new_tool_panel_section_label || undefined,
          },
          withDependencies: body.install_repository_dependencies ?? false,
        },
        { withPrograms: body.install_resolver_dependencies ?? false },
      );
      // Ephemeris recognises an already installed repository by this object response instead of a list.
      return added.length > 0
        ? added.map(serializeRepository)
        : { status: 'ok', message: 'The revision is already installed.' };
    });
  }

  app.delete(PATH, async (request) => {
    requireAdmin(request);
    const { tool_shed_url: shed, owner, name, changeset_revision: at } = parseRequestInput(named, request.query);
    const key = getShedRepositoryKey({ shed: parseShedOrigin(shed), owner, name });
    const found = (await sheds.list()).find((one) => getShedRepositoryKey(one) === key && one.revision === at);
    if (found !== undefined) return remove(found);
    throw apiErrors('no-such', { what: 'repository', id: formatRepositoryLabel({ owner, name, revision: at }) });
  });

  app.delete(`${PATH}/:id`, async (request) => {
    requireAdmin(request);
    return remove(await byId(request.params));
  });
};

function serializeRepository(one: ToolShedInstallStatus) {
  const { id, shed, owner, name, revision: at, number, status, error } = one;
  return {
    model_class: 'ToolShedRepository',
    id,
    name,
    owner,
    status,
    tool_shed: shedHost(shed),
    changeset_revision: at,
    installed_changeset_revision: one.firstRevision ?? at,
    ctx_rev: number === undefined ? null : String(number),
    error_message: error ?? '',
    deleted: false,
    uninstalled: false,
    dist_to_shed: false,
    tool_shed_status: one.shedStatus ?? null,
    url: `${PATH}/${id}`,
  };
}
