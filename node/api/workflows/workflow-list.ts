/** Routes that list and search workflows, and choose those in the tool panel. */

import { z } from 'zod';
import type { AccountView } from '../../../protocol/account/records.js';
import { applyOffsetAndLimit } from '../../data/histories/query.js';
import { findMissingShedRepositories } from '../../workflows/missing.js';
import { findMissingWorkflowTools } from '../../workflows/step-model.js';
import type { WorkflowWithVersions } from '../../workflows/workflows.js';
import type { ApiCaller, ApiDeps, ApiRouteRegistrar } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { requireSignedInUser } from '../http/required-caller.js';
import { reads, withRules } from '../http/route-rules.js';
import { createSearchPredicate, getSearchableFields, listVisibleShareables } from '../http/shareable-lists.js';
import { booleanParam, entityId, integerParam, parseRequestInput } from '../http/validation.js';
import { getWorkflowUpdateTime, serializeWorkflowSummary } from '../serializers/workflow.js';
import { createEditorStepModelDeps, type WorkflowDepKeys } from './workflows.js';

const listQuery = z.object({
  show_deleted: booleanParam.nullish(),
  show_hidden: booleanParam.nullish(),
  show_published: booleanParam.nullish(),
  show_shared: booleanParam.nullish(),
  missing_tools: booleanParam.nullish(),
  skip_step_counts: booleanParam.nullish(),
  search: z.string().max(1000).nullish(),
  sort_by: z.enum(['create_time', 'update_time', 'name']).nullish(),
  sort_desc: booleanParam.nullish(),
  limit: integerParam({ min: 0, max: 10_000 }).nullish(),
  offset: integerParam({ min: 0, max: 1_000_000 }).nullish(),
});

export const workflowListRoutes: ApiRouteRegistrar<WorkflowDepKeys> = (parent, deps) => {
  const app = withRules(parent, { readsTables: true });
  const { workflows } = deps;

  app.get('/api/workflows', reads(), async (request, reply) => {
    const query = parseRequestInput(listQuery, request.query);
    const found = await listWorkflows(deps, request.caller, query);
    reply.header('total_matches', found.length);
    const shown = applyOffsetAndLimit(found, query.offset ?? undefined, query.limit ?? undefined);
    if (!query.missing_tools) {
      return shown.map(({ view, workflow }) => {
        const { number_of_steps, ...summary } = serializeWorkflowSummary(view, workflow);
        return query.skip_step_counts ? summary : { ...summary, number_of_steps };
      });
    }
    const tools = createEditorStepModelDeps(deps, request.caller);
    return findMissingShedRepositories(
      shown.map(({ view, workflow: { record } }) => {
        const { definition } = workflows.definition(view, record.id);
        return { name: record.name, missing: findMissingWorkflowTools(definition, tools).map((one) => one.id) };
      }),
    );
  });

  app.get('/api/workflows/menu', reads(), async (request) => {
    const { view } = requireSignedInUser(request);
    const own = workflows.list(view).filter(({ record }) => !record.deleted && !record.hidden);
    const listed = await listWorkflows(deps, request.caller, parseRequestInput(listQuery, request.query));
    return {
      ids_in_menu: own.filter(({ record }) => record.showInToolPanel).map(({ record }) => record.id),
      workflows: listed.map((one) => serializeWorkflowSummary(one.view, one.workflow)),
    };
  });

  app.put('/api/workflows/menu', async (request) => {
    const { account, view } = requireSignedInUser(request);
    const { workflow_ids: ids } = parseRequestInput(
      z.object({ workflow_ids: z.union([z.array(entityId).max(1000), entityId]).nullish() }),
      request.body,
    );
    const shown = new Set([ids ?? []].flat());
    for (const { record } of workflows.list(view)) {
      const showInToolPanel = shown.has(record.id);
      if ((record.showInToolPanel ?? false) !== showInToolPanel) {
        await workflows.update(account, record.id, { showInToolPanel });
      }
    }
    return { message: 'The workflows in the tool panel have been updated.', status: 'done' };
  });
};

interface Listed {
  view: AccountView;
  workflow: WorkflowWithVersions;
}

const ORDERS: Record<
  'create_time' | 'update_time' | 'name',
  (a: WorkflowWithVersions, b: WorkflowWithVersions) => number
> = {
  create_time: (a, b) => a.record.createdAt - b.record.createdAt,
  update_time: (a, b) => getWorkflowUpdateTime(a) - getWorkflowUpdateTime(b),
  name: (a, b) => a.record.name.localeCompare(b.record.name),
};

/** Lists the matching workflows in order, without loading their definitions, which is slow. */
async function listWorkflows(
  { workflows }: Pick<ApiDeps, 'workflows'>,
  caller: ApiCaller,
  query: z.output<typeof listQuery>,
): Promise<Listed[]> {
  const isSearched = createSearchPredicate(query.search);
  const deleted = query.show_deleted || /\bis:deleted\b/.test(query.search ?? '');
  const hidden = query.show_hidden ?? false;
  if (query.show_shared && (query.show_deleted || hidden)) {
    const reason = 'cannot be combined with show_deleted or show_hidden';
    throw apiErrors('bad-parameter', { parameter: 'show_shared', reason });
  }
  if (query.show_shared === false && /\bis:shared_with_me\b/.test(query.search ?? '')) {
    throw apiErrors('bad-parameter', {
      parameter: 'show_shared',
      reason: 'must be true to search for is:shared_with_me',
    });
  }
  const [personal] = /\bis:(?:bookmarked|shared_with_me)\b/.exec(query.search ?? '') ?? [];
  if (personal && caller.account === undefined) {
    const reason = "needs a user. Sign in, or send a user's API key";
    throw apiErrors('bad-parameter', { parameter: `A search for ${personal}`, reason });
  }
  const shown = await listVisibleShareables(caller, workflows.shown, {
    show_own: true,
    show_published: query.show_published ?? caller.view === undefined,
    show_shared: query.show_shared ?? !(deleted || hidden),
  });
  const found = shown.flatMap(({ view, ids }) =>
    workflows
      .list(view, ids)
      .filter(({ record }) => (record.deleted ?? false) === deleted && (record.hidden ?? false) === hidden)
      .filter(({ record }) => isSearched(getSearchableFields(view, record, caller)))
      .map((workflow) => ({ view, workflow, isOwn: view.account === caller.account })),
  );
  const by = query.sort_by ?? 'update_time';
  const isNewestFirst = query.sort_by == null;
  const direction = (query.sort_desc ?? isNewestFirst) ? -1 : 1;
  found.sort((a, b) => {
    // Without an explicit sort order, the caller's own workflows come first.
    if (query.sort_by == null && a.isOwn !== b.isOwn) return a.isOwn ? -1 : 1;
    return direction * ORDERS[by](a.workflow, b.workflow);
  });
  return found;
}
