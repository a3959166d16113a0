/** /api/plugins: the visualisations of this node, and the page in which one shows a dataset. */
import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import type { JsonObject } from '../../../protocol/account/entry.js';
import type { ComputedDatasetState } from '../../data/datasets/item-info.js';
import {
  buildInitialVisualizationConfig,
  createReferenceGenomeDatasetLookup,
} from '../../data/visualizations/initial-config.js';
import { canPluginShowDatatype } from '../../data/visualizations/plugin-xml.js';
import type { ApiDeps, ApiRouteRegistrar } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { requireUserOrAnonymousAccount } from '../http/required-caller.js';
import { reads, withRules } from '../http/route-rules.js';
import { booleanParam, entityId, parseRequestInput } from '../http/validation.js';
import { serializeVisualizationPlugin, type VisualizationPluginResponse } from '../serializers/plugin.js';
import { sendVisualization, withHtmlErrorPage } from './visualization-page.js';

const listQuery = z.object({ dataset_id: entityId.optional(), embeddable: booleanParam.default(false) });
const oneQuery = z.object({ history_id: entityId.optional() });
/** A page's cell hands its configuration over in the browser. Only `genome_origin` of it matters to the node. */
const showQuery = z.object({ dataset_id: entityId.optional(), genome_origin: z.string().max(255).optional() });

/** Maximum number of a history's datasets, newest first, that are offered for a visualisation. */
const DATASETS_MAX = 500;

type Uses = 'histories' | 'datasets' | 'visualizations' | 'tables';

export const visualizationPluginRoutes: ApiRouteRegistrar<Uses> = (parent, deps) => {
  const app = withRules(parent, { ids: { name: null } });
  const { visualizations, datasets, histories } = deps;
  const serialize = (plugin: Parameters<typeof serializeVisualizationPlugin>[0]) =>
    serializeVisualizationPlugin(plugin, visualizations.logo(plugin.name));

  app.get('/api/plugins', reads(), async (request): Promise<VisualizationPluginResponse[]> => {
    const query = parseRequestInput(listQuery, request.query);
    const facts = query.dataset_id && (await datasetOf(deps, request, query.dataset_id)).facts;
    const all = !facts ? visualizations.list() : isReadable(facts) ? visualizations.for(facts.extension) : [];
    return all.filter(({ embeddable }) => embeddable || !query.embeddable).map(serialize);
  });

  app.get('/api/plugins/:name', reads(), async (request) => {
    const plugin = pluginOf(deps, request);
    const { history_id: history } = parseRequestInput(oneQuery, request.query);
    if (history === undefined) return serialize(plugin);
    const { view } = requireUserOrAnonymousAccount(request);
    await histories.catchUp(view, [histories.own(view, history)]);
    const { items, total } = datasets.list(view, history, {
      q: ['deleted', 'visible', 'history_content_type'],
      qv: ['false', 'true', 'dataset'],
      limit: DATASETS_MAX,
      offset: 0,
      order: 'hid-dsc',
    });
    if (total > items.length) request.caller.markIncomplete?.('limit');
    const shown = items
      .filter((item): item is ComputedDatasetState => item.kind === 'dataset')
      .filter((facts) => isReadable(facts) && canPluginShowDatatype(plugin, facts.extension));
    return { hdas: shown.map(({ id, hid, record }) => ({ id, hid, name: record.name })) };
  });

  app.get('/plugins/visualizations/:name/show', reads(), (request, reply) =>
    withHtmlErrorPage(reply, async () => {
      const plugin = serialize(pluginOf(deps, request));
      const { dataset_id: id, genome_origin: origin } = parseRequestInput(showQuery, request.query);
      if (id === undefined) {
        const config: JsonObject = origin === undefined ? {} : { settings: { source: { origin } } };
        return sendVisualization(reply, plugin, { id: null, title: plugin.html, config });
      }
      const { view, facts } = await datasetOf(deps, request, id);
      const mayRead = ({ record }: typeof facts) => histories.items.mayRead(request.caller, view, record);
      const lookup = createReferenceGenomeDatasetLookup(datasets, view, mayRead);
      const candidates = plugin.name === 'igv' ? lookup.sequences(facts.record.history) : [];
      const [shown = facts, ...sequences] = await datasets.peeks.fill(view.account, [facts, ...candidates], 'response');
      const source = { ...lookup, sequences: () => sequences };
      const config = buildInitialVisualizationConfig(plugin.name, shown, source, deps.tables);
      return sendVisualization(reply, plugin, { id: null, title: facts.record.name, config });
    }),
  );
};

/** Whether the dataset has content to visualise: it is finished, not purged and not linked on another node. */
function isReadable({ state, purged, staysAt }: ComputedDatasetState): boolean {
  return (state === 'ok' || state === 'failed_metadata') && !purged && staysAt === undefined;
}

async function datasetOf({ histories, datasets }: Pick<ApiDeps, Uses>, request: FastifyRequest, id: string) {
  const view = datasets.held(await histories.holderOf(request.caller, id), id);
  return { view, facts: datasets.get(view, id) };
}

function pluginOf({ visualizations }: Pick<ApiDeps, Uses>, request: FastifyRequest) {
  const { name } = request.params as { name: string };
  const plugin = visualizations.get(name);
  if (plugin === undefined) throw apiErrors('no-such', { what: 'visualization', id: name });
  return plugin;
}
