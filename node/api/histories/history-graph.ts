/** Route for a history's provenance graph: /api/histories/{id}/graph. */
import type { components } from '@galaxyproject/galaxy-api-client';
import { z } from 'zod';
import { buildHistoryGraph, type HistoryGraphNode, type HistoryGraphNodeRef } from '../../data/histories/graph.js';
import type { ApiDeps, ApiRouteRegistrar } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { reads } from '../http/route-rules.js';
import { booleanParam, entityId, entityIdParam, integerParam, parseRequestInput } from '../http/validation.js';
import { findToolForJob } from '../serializers/job.js';

type Schemas = components['schemas'];

const NODES_MAX = 1000;

const query = z.object({
  limit: integerParam({ min: 1, max: 2000 })
    .transform((limit) => Math.min(limit, NODES_MAX))
    .default(500),
  include_deleted: booleanParam.default(false),
  seed_src: z.enum(['hda', 'hdca', 'tool_request']).optional(),
  seed_id: entityId.optional(),
  direction: z.enum(['backward', 'forward', 'both']).default('both'),
  depth: integerParam({ min: 1, max: 20 }).default(5),
  seed_scope_src: z.enum(['hda', 'hdca']).optional(),
  seed_scope_id: entityId.optional(),
});

export const historyGraphRoutes: ApiRouteRegistrar<'histories' | 'datasets' | 'toolbox'> = (app, deps) => {
  const { histories, datasets, toolbox } = deps;

  app.get('/api/histories/:id/graph', reads(), async ({ caller, params, query: rawQuery }) => {
    const { view, record } = await histories.readable(caller, entityIdParam(params));
    const options = parseRequestInput(query, rawQuery);
    const seed = pair('seed', options.seed_src, options.seed_id);
    const around = pair('seed_scope', options.seed_scope_src, options.seed_scope_id);
    const graph = await buildHistoryGraph(view, await datasets.allItems(view, record.id), {
      maySee: (item) => item.kind === 'collection' || histories.items.mayRead(caller, view, item.record),
      limit: options.limit,
      includeDeleted: options.include_deleted,
      around,
      ...(seed ? { seed: { ...seed, direction: options.direction, depth: options.depth } } : {}),
    });
    if (graph.isSeedThere === false) {
      throw apiErrors('bad-parameter', { parameter: 'seed_id', reason: 'does not match any item in this graph' });
    }
    return {
      nodes: graph.nodes.map((node) => serializeNode(toolbox, node)),
      edges: graph.edges,
      truncated: {
        item_count_capped: graph.isCapped,
        scope_type: around ? 'seed_centered' : 'recent',
        seed_in_scope: graph.isSeedThere ?? null,
      },
    } satisfies Schemas['HistoryGraphResponse'];
  });
};

function pair(
  name: string,
  src: HistoryGraphNodeRef['src'] | undefined,
  id: string | undefined,
): HistoryGraphNodeRef | undefined {
  if (src !== undefined && id !== undefined) return { src, id };
  if (src === undefined && id === undefined) return undefined;
  throw apiErrors('bad-parameter', { parameter: `${name}_${src ? 'id' : 'src'}`, reason: 'is missing' });
}

function serializeNode(toolbox: ApiDeps['toolbox'], node: HistoryGraphNode): Schemas['GraphNode'] {
  if ('job' in node) {
    return { ...node.ref, tool_id: node.job.tool, tool_name: findToolForJob(toolbox, node.job)?.name ?? null };
  }
  const { item } = node;
  const { hid, deleted, visible, state } = item;
  const all = { ...node.ref, name: item.record.name, hid, deleted, visible };
  return item.kind === 'dataset'
    ? { ...all, state, extension: item.extension }
    : { ...all, state: item.population.is, collection_type: item.record.collectionType };
}
