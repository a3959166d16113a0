/**
 * This folder has the routes for visualisations and pages.
 *
 * Routes for saved visualisations: /api/visualizations, the display page and the attributes form.
 */

import type { FastifyReply, FastifyRequest } from 'fastify';
import { z } from 'zod';
import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import type { AccountView } from '../../../protocol/account/records.js';
import { parseEmbeddedJsonString } from '../../../protocol/runtime/input/json.js';
import { applyOffsetAndLimit } from '../../data/histories/query.js';
import { extractEmbeddedGalaxyItemIds } from '../../data/sharing/references.js';
import type { SavedVisualization } from '../../data/visualizations/saved.js';
import { savedVisualizationErrors } from '../../data/visualizations/saved.js';
import { unescapeActiveMarkup } from '../../formats/markup/inert-text.js';
import { listGenomeBuildOptions } from '../datasets/genomes.js';
import type { ApiRouteRegistrar } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { requireSignedInUser } from '../http/required-caller.js';
import { reads, rules } from '../http/route-rules.js';
import { filterAndSortShareables, listVisibleShareables } from '../http/shareable-lists.js';
import {
  booleanParam,
  entityId,
  entityIdParam,
  integerParam,
  JSON_DEPTH_MAX,
  parseRequestInput,
} from '../http/validation.js';
import { serializeVisualizationPlugin } from '../serializers/plugin.js';
import { serializeVisualizationDetails, serializeVisualizationSummary } from '../serializers/visualization.js';
import { sendVisualization, withHtmlErrorPage } from './visualization-page.js';

const listQuery = z.object({
  deleted: booleanParam.default(false),
  show_own: booleanParam.default(true),
  show_published: booleanParam.default(true),
  show_shared: booleanParam.default(false),
  user_id: entityId.optional(),
  search: z.string().max(1000).nullish(),
  sort_by: z.enum(['create_time', 'title', 'update_time', 'username']).default('update_time'),
  sort_desc: booleanParam.default(true),
  limit: integerParam({ min: 1, max: 1000 }).default(100),
  offset: integerParam({ min: 0, max: 1_000_000 }).default(0),
});

const title = z.string().overwrite(unescapeActiveMarkup).max(1024);
const build = z.string().max(255);
/** Schema of a visualisation's config: an object, or a JSON string as some clients send it. */
const config = z.union([z.record(z.string(), z.unknown()), z.string().max(1_000_000).transform(readObject)]);
const createBody = z.object({
  type: z.string().min(1).max(255),
  title: title.nullish(),
  dbkey: build.nullish(),
  slug: z.string().max(255).nullish(),
  annotation: z.string().overwrite(unescapeActiveMarkup).max(65_535).nullish(),
  config: config.nullish(),
});
const updateBody = z.object({
  title: title.nullish(),
  dbkey: build.nullish(),
  deleted: booleanParam.nullish(),
  config: config.nullish(),
});
const importQuery = z.object({ import_id: entityId.nullish() });
const idQuery = z.object({ id: entityId });
const editBody = z.object({
  title,
  slug: z.string().max(255).nullish(),
  dbkey: build.nullish(),
  annotation: z.string().overwrite(unescapeActiveMarkup).max(65_535).nullish(),
});

type Uses = 'visualizations' | 'savedVisualizations' | 'histories';

export const visualizationRoutes: ApiRouteRegistrar<Uses> = (
  app,
  { visualizations, savedVisualizations: saved, histories },
) => {
  const pluginOf = (name: string) => {
    const plugin = visualizations.get(name);
    return plugin && serializeVisualizationPlugin(plugin, visualizations.logo(name));
  };

  /**
   * Copies a readable visualisation into the caller's account and returns the new id.
   * @throws the errors of `ItemSharingService.readable`
   */
  const copy = async (request: FastifyRequest, account: string, original: string): Promise<string> => {
    const { view, record } = await saved.shown.readable(request.caller, original);
    const { type, genomeBuild, annotation, tags } = record;
    const given = {
      type,
      title: `Copy of '${record.title}'`.slice(0, 1024),
      ...(genomeBuild == null ? {} : { genomeBuild }),
      ...(annotation == null ? {} : { annotation }),
      ...(tags === undefined ? {} : { tags }),
    };
    const config = saved.get(view, record.id).revisions.at(-1)?.config ?? {};
    // Reject references to the importer's private data: sharing the copy would expose any ids that the author planted.
    const own = requireSignedInUser(request).view;
    const known = histories.items.visibleTo({ view, admin: false, request: request.id }, own);
    for (const id of extractEmbeddedGalaxyItemIds(JSON.stringify(config))) {
      const kinds = ['dataset', 'collection', 'job', 'history', 'workflow', 'page', 'visualization'] as const;
      if (kinds.some((kind) => own.get(kind, id) && !known.get(kind, id)))
        throw savedVisualizationErrors('names-private-data');
    }
    return (await saved.create(account, given, config)).record.id;
  };

  app.get('/api/visualizations', reads(), async (request, reply) => {
    const query = parseRequestInput(listQuery, request.query);
    const shown = await listVisibleShareables(request.caller, saved.shown, query);
    const all = shown.flatMap(({ view, ids }) => saved.list(view, ids).map((one) => ({ view, one })));
    const found = filterAndSortShareables(all, request.caller, query);
    reply.header('total_matches', found.length);
    return applyOffsetAndLimit(found, query.offset, query.limit).map(({ view, one }) =>
      serializeVisualizationSummary(view, one),
    );
  });

  app.post('/api/visualizations', async (request) => {
    const { account } = requireSignedInUser(request);
    const { import_id: original } = parseRequestInput(importQuery, request.query);
    if (original) return { id: await copy(request, account, original) };
    const body = parseRequestInput(createBody, request.body);
    const created = await saved.create(
      account,
      {
        type: body.type,
        title: body.title ?? 'Untitled Visualization',
        ...(body.dbkey == null ? {} : { genomeBuild: body.dbkey }),
        ...(body.slug == null ? {} : { slug: body.slug }),
        ...(body.annotation == null ? {} : { annotation: body.annotation }),
      },
      (body.config ?? {}) as JsonObject,
    );
    return { id: created.record.id };
  });

  app.get('/api/visualizations/:id', reads(), async (request) => {
    const { view, record } = await saved.shown.readable(request.caller, entityIdParam(request.params));
    const found = saved.get(view, record.id);
    return serializeVisualizationDetails(view, found, pluginOf(found.record.type));
  });

  app.put('/api/visualizations/:id', async (request, reply) => {
    const caller = requireSignedInUser(request);
    const { account } = caller;
    const id = entityIdParam(request.params);
    await saved.shown.changeable(caller, id);
    const body = parseRequestInput(updateBody, request.body);
    const change = {
      ...(body.title ? { title: body.title } : {}),
      ...(body.dbkey ? { genomeBuild: body.dbkey } : {}),
      ...(body.deleted == null ? {} : { deleted: body.deleted }),
    };
    const shown =
      body.config == null || Object.keys(body.config).length === 0 ? undefined : (body.config as JsonObject);
    const result = await saved.update(account, id, change, shown);
    if (result.revised) return { id, revision: result.saved.revisions.at(-1)?.id };
    return reply.type('application/json').send('null');
  });

  const show = (request: FastifyRequest, reply: FastifyReply) =>
    withHtmlErrorPage(reply, async () => {
      const { view, record } = await saved.shown.readable(request.caller, parseRequestInput(idQuery, request.query).id);
      const { revisions } = saved.get(view, record.id);
      const plugin = pluginOf(record.type);
      if (plugin === undefined) throw apiErrors('no-such', { what: 'visualization', id: record.type });
      const { config: shown = {} } = revisions.at(-1) ?? {};
      return sendVisualization(reply, plugin, { id: record.id, title: record.title, config: shown });
    });
  app.get('/plugins/visualizations/:name/saved', reads({ ids: { name: null, id: 'visualization' } }), show);
  app.get('/visualization/saved', reads({ ids: { id: 'visualization' } }), show);

  // Legacy routes behind the client's "Edit Attributes" page for visualisations.
  app.get('/visualization/edit', reads({ ids: { id: 'visualization' } }), async (request) => {
    const caller = requireSignedInUser(request);
    const { id } = await saved.shown.changeable(caller, parseRequestInput(idQuery, request.query).id);
    return editForm(saved.get(caller.view, id), caller.view);
  });
  app.put('/visualization/edit', rules({ ids: { id: 'visualization' } }), async (request) => {
    const caller = requireSignedInUser(request);
    const { id } = await saved.shown.changeable(caller, parseRequestInput(idQuery, request.query).id);
    const { dbkey, slug, annotation, ...rest } = parseRequestInput(editBody, request.body);
    const change = { ...rest, annotation: annotation ?? null, genomeBuild: dbkey ?? null, ...(slug ? { slug } : {}) };
    const result = await saved.update(caller.account, id, change);
    return { message: `Attributes of '${result.saved.record.title}' successfully saved.`, status: 'success' };
  });
};

function editForm({ record }: SavedVisualization, view: AccountView): object {
  return {
    title: 'Edit visualization attributes',
    inputs: [
      { name: 'title', label: 'Name', type: 'text', value: record.title },
      {
        name: 'slug',
        label: 'Identifier',
        type: 'text',
        value: record.slug ?? '',
        optional: true,
        help: 'Used in the sharing link. Use lower-case letters, digits and single hyphens.',
      },
      {
        name: 'dbkey',
        label: 'Build',
        type: 'select',
        optional: true,
        value: record.genomeBuild ?? '?',
        options: listGenomeBuildOptions(view),
        help: 'The genome build that this visualisation displays.',
      },
      { name: 'annotation', label: 'Annotation', type: 'text', optional: true, value: record.annotation ?? '' },
    ],
  };
}

function readObject(text: string, context: z.RefinementCtx): Record<string, JsonValue> {
  const value = parseEmbeddedJsonString(text, 'The JSON of the request', JSON_DEPTH_MAX) as JsonValue | undefined;
  if (typeof value === 'object' && value !== null && !Array.isArray(value)) return value;
  context.addIssue({ code: 'custom', message: 'must be a JSON object' });
  return z.NEVER;
}
