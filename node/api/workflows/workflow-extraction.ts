/** Routes that extract a workflow from a history: by item numbers or by ids. */
import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import { getHistoryItemNumber } from '../../../protocol/account/records.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { getProducingJobIds } from '../../data/collections/traversal.js';
import { iterateHistoryRecords } from '../../data/histories/item-walk.js';
import { loadAccountUserTool } from '../../toolbox/user-tool/user-tools.js';
import {
  extractWorkflowFromJobs,
  type WorkflowExtractionInput,
  type WorkflowExtractionRequest,
} from '../../workflows/extract.js';
import { findExtractionCandidates } from '../../workflows/extractable.js';
import { readWorkflow } from '../../workflows/read.js';
import type { WorkflowWithVersions } from '../../workflows/workflows.js';
import type { ApiDeps, ApiRouteRegistrar } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { LazyJsonList } from '../http/long-json.js';
import { requireSignedInUser } from '../http/required-caller.js';
import { reads, rules } from '../http/route-rules.js';
import { acceptJsonString, entityId, entityIdParam, parseRequestInput } from '../http/validation.js';
import { serializeExtractionJob } from '../serializers/extraction.js';
import { nameOwnTools } from './own-tools.js';

type Uses = 'workflows' | 'histories' | 'datasets' | 'toolbox' | 'userTools';

/** Maximum number of steps in an extracted workflow. */
const STEPS_MAX = 3000;

const name = z.string().trim().min(1).max(1024);
const names = acceptJsonString(z.array(z.string().max(1024)).max(STEPS_MAX).nullable()).optional();
const numbers = acceptJsonString(z.array(z.coerce.number().int().positive()).max(STEPS_MAX).nullable()).optional();
const ids = acceptJsonString(z.array(entityId).max(STEPS_MAX).nullable()).optional();

export const extractWorkflowByHidsSchema = z.object({
  workflow_name: name,
  job_ids: ids,
  dataset_hids: numbers,
  dataset_names: names,
  dataset_collection_hids: numbers,
  dataset_collection_names: names,
});
const byIds = z.object({
  workflow_name: name,
  job_ids: ids,
  implicit_collection_jobs_ids: ids,
  hda_ids: ids,
  hdca_ids: ids,
  dataset_names: names,
  dataset_collection_names: names,
});

export const workflowExtractionRoutes: ApiRouteRegistrar<Uses> = (app, deps) => {
  const { histories } = deps;

  app.get('/api/histories/:id/extraction_summary', reads(), async (request) => {
    const { view } = requireSignedInUser(request);
    const { id } = histories.own(view, entityIdParam(request.params));
    const origins = await findExtractionCandidates(view, await deps.datasets.allItems(view, id));
    const own = {
      find: (uuid: string) => loadAccountUserTool(deps.toolbox, view, uuid),
      isAllowed: deps.userTools.mayUse(request.caller),
    };
    const jobs = new LazyJsonList(origins, (origin) => serializeExtractionJob(origin, deps.toolbox, own));
    return { history_id: id, jobs, warnings: [] };
  });

  app.post('/api/histories/:id/extract_workflow', async (request) => {
    const { view } = requireSignedInUser(request);
    const history = histories.own(view, entityIdParam(request.params)).id;
    const { record } = await extractWorkflowByHids(
      deps,
      request,
      history,
      parseRequestInput(extractWorkflowByHidsSchema, request.body),
    );
    return { id: record.id };
  });

  app.post('/api/workflows/extract', rules({ readsTables: true }), async (request) => {
    const selection = parseRequestInput(byIds, request.body);
    const { job_ids, implicit_collection_jobs_ids, hda_ids, hdca_ids } = selection;
    const lists = Object.entries({ job_ids, implicit_collection_jobs_ids, hda_ids, hdca_ids });
    if (lists.every(([, list]) => !list?.length))
      throw apiErrors('bad-parameter', { parameter: 'The selection', reason: 'is empty: choose a job or an input' });
    const [repeated] = lists.find(([, list]) => new Set(list).size < (list?.length ?? 0)) ?? [];
    if (repeated) throw apiErrors('bad-parameter', { parameter: repeated, reason: 'has the same id twice' });
    const { record } = await extract(deps, request, {
      name: selection.workflow_name,
      jobs: selection.job_ids ?? [],
      mapped: selection.implicit_collection_jobs_ids ?? [],
      inputs: [
        ...named(selection.hda_ids, selection.dataset_names),
        ...named(selection.hdca_ids, selection.dataset_collection_names),
      ],
    });
    return { id: record.id };
  });
};

export async function extractWorkflowByHids(
  deps: Pick<ApiDeps, 'workflows' | 'toolbox'>,
  request: FastifyRequest,
  history: string,
  selection: z.output<typeof extractWorkflowByHidsSchema>,
): Promise<WorkflowWithVersions> {
  const { view } = requireSignedInUser(request);
  await new EventLoopYielder('extracting a workflow').each(iterateHistoryRecords(view, history, 'dataset'), () => {});
  const { datasets, collections } = view.items(history);
  const numbered = (hids: readonly number[], among: readonly { id: string; hid: number; settledHid?: number }[]) => {
    const known = new Map(among.map((one) => [getHistoryItemNumber(one), one.id]));
    return hids.map((hid) => {
      const id = known.get(hid);
      if (id !== undefined) return id;
      const reason = 'is not in this history, or is not a collection where one is required';
      throw apiErrors('bad-parameter', { parameter: `History item ${hid}`, reason });
    });
  };
  const inputs = [
    ...named(numbered(selection.dataset_hids ?? [], [...collections, ...datasets]), selection.dataset_names),
    ...named(numbered(selection.dataset_collection_hids ?? [], collections), selection.dataset_collection_names),
  ];
  return extract(deps, request, { name: selection.workflow_name, jobs: selection.job_ids ?? [], mapped: [], inputs });
}

/**
 * Creates a workflow from jobs and inputs. `mapped` has the ids of implicit collections, each standing for its jobs.
 * @throws `api/not-found` for jobs, and `api/bad-parameter` for inputs, that are unknown or another user's
 */
async function extract(
  deps: Pick<ApiDeps, 'workflows' | 'toolbox'>,
  request: FastifyRequest,
  { jobs, mapped, ...selection }: WorkflowExtractionRequest & { mapped: readonly string[] },
): Promise<WorkflowWithVersions> {
  const { account, view } = requireSignedInUser(request);
  const absent = (what: string, id: string) => apiErrors('not-found', { what, id });
  for (const id of jobs) if (view.get('job', id) === undefined) throw absent('job', id);
  for (const { id } of selection.inputs) {
    if ((view.get('dataset', id) ?? view.get('collection', id)) === undefined)
      throw apiErrors('bad-parameter', {
        parameter: `The input ${id}`,
        reason: 'is not a dataset or collection of yours',
      });
  }
  const chosen = new Set(jobs);
  const first = mapped.map((id) => {
    const record = view.get('collection', id);
    const group = record ? [...getProducingJobIds(view, record)] : [];
    const [job] = group;
    if (job === undefined) throw absent('implicit collection job group', id);
    if (group.some((one) => chosen.has(one)))
      throw apiErrors('bad-parameter', {
        parameter: 'job_ids',
        reason: `has a job of the group ${id}: choose only the group`,
      });
    return job;
  });
  const definition = readWorkflow(
    extractWorkflowFromJobs(view, { ...selection, jobs: [...jobs, ...first] }, deps.toolbox),
  );
  return deps.workflows.create(account, { ...nameOwnTools(deps, view, definition), uuid: deps.workflows.newUuid() });
}

function named(
  ids: readonly string[] | null | undefined,
  given: readonly string[] | null | undefined,
): WorkflowExtractionInput[] {
  return (ids ?? []).map((id, index) => ({ id, name: given?.[index] }));
}
