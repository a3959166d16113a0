/** Routes for a history's job state summaries, citations and batch updates. */

import { z } from 'zod';
import type { JobRecord } from '../../../protocol/account/records.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { BULK_CHANGE_HISTORY_ITEMS_MAX } from '../../data/bulk/plan.js';
import type { HistoryItemBulkOperation, HistoryItemRef } from '../../data/datasets/bulk.js';
import type { ComputedCollectionState } from '../../data/datasets/item-info.js';
import { iterateHistoryRecords } from '../../data/histories/item-walk.js';
import { getOwnerView } from '../../data/sharing/owner-view.js';
import { getReadableCollection } from '../datasets/collections.js';
import { datasetUpdateSchema, toDatasetChange } from '../datasets/datasets.js';
import type { ApiRouteRegistrar } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { LazyJsonList } from '../http/long-json.js';
import { commaListSchema, fieldSelectionParams } from '../http/queries.js';
import { requireUserOrAnonymousAccount } from '../http/required-caller.js';
import { reads } from '../http/route-rules.js';
import { entityId, entityIdParam, parseRequestInput } from '../http/validation.js';
import { serializeCitations } from '../serializers/citation.js';
import { summarizeInvocationJobs } from '../serializers/invocation.js';
import { serializeItemForCaller } from '../serializers/item-for-caller.js';
import { findToolForJob, getApiJobState } from '../serializers/job.js';

const summaryQuery = z.object({ ids: commaListSchema.optional(), types: commaListSchema.optional() });

const batchBody = datasetUpdateSchema.extend({
  metadata: z.never('can be changed only for one dataset at a time').optional(),
  items: z
    .array(z.object({ id: entityId, history_content_type: z.enum(['dataset', 'dataset_collection']) }))
    .max(BULK_CHANGE_HISTORY_ITEMS_MAX),
});

const copyBody = z.object({ dbkey: z.string().min(1).max(255) });

type Uses =
  'histories' | 'datasets' | 'collections' | 'toolbox' | 'jobs' | 'invocations' | 'datatypes' | 'blobs' | 'options';

export const historyJobSummaryAndCitationRoutes: ApiRouteRegistrar<Uses> = (app, deps) => {
  const { histories, datasets, collections, toolbox, jobs, invocations } = deps;
  const stateOfJob = (record: JobRecord) => {
    const state = getApiJobState({ record, local: jobs.local(record.id) });
    return { id: record.id, model: 'Job', populated_state: 'ok', states: { [state]: 1 } };
  };
  const statesOfJobs = ({ id, jobs: states, population }: ComputedCollectionState) => {
    return { id, model: 'ImplicitCollectionJobs', populated_state: population.is, states };
  };

  // The client polls this route for every collection whose jobs are still running.
  app.get('/api/histories/:id/jobs_summary', reads({ historyUse: 'progress' }), async (request) => {
    const { view, record } = await histories.readable(request.caller, entityIdParam(request.params));
    const { ids = [], types = [] } = parseRequestInput(summaryQuery, request.query);
    if (types.length > 0 && types.length !== ids.length) {
      throw apiErrors('bad-parameter', { parameter: 'types', reason: 'must have as many entries as ids' });
    }
    // Galaxy ignores the history in the path. Here only its owner may name the jobs of other histories.
    const isListed = (item?: { history: string }) =>
      item !== undefined && (item.history === record.id || view.account === request.caller.account);
    const summaryOf = async (id: string, index: number) => {
      if ((types[index] ?? 'Job') === 'Job') {
        const job = view.get('job', id);
        return job && isListed(job) ? [stateOfJob(job)] : [];
      }
      if (types[index] === 'WorkflowInvocation') {
        const isHere = isListed(getOwnerView(view).get('invocation', id));
        return isHere ? [summarizeInvocationJobs(invocations.get(getOwnerView(view), id), jobs)] : [];
      }
      return isListed(view.get('collection', id)) ? [statesOfJobs(await collections.read(view, id))] : [];
    };
    const summaries: object[] = [];
    for (const [index, id] of ids.entries()) summaries.push(...(await summaryOf(id, index)));
    return summaries;
  });

  // Job summaries for one item: the job that created a dataset, or the jobs that created a collection. As in Galaxy,
  // the item may be in another history.
  app.get(
    '/api/histories/:history/contents/datasets/:id/jobs_summary',
    reads({ historyUse: 'progress' }),
    async (request) => {
      const [history, id] = [entityIdParam(request.params, 'history'), entityIdParam(request.params)];
      const { job, record } = datasets.get(datasets.held(await histories.holderOf(request.caller, id), id), id);
      if (record.history !== history) await histories.readable(request.caller, history);
      return job ? stateOfJob(job) : { id: '', model: 'Job', populated_state: 'ok', states: {} };
    },
  );
  app.get(
    '/api/histories/:history/contents/dataset_collections/:id/jobs_summary',
    reads({ historyUse: 'progress' }),
    async (request) => {
      await histories.readable(request.caller, entityIdParam(request.params, 'history'));
      const { facts } = await getReadableCollection(deps, request);
      return facts.job && facts.record.job && !facts.record.implicit ? stateOfJob(facts.job) : statesOfJobs(facts);
    },
  );

  app.get('/api/histories/:id/citations', reads(), async (request) => {
    const { view, record } = await histories.readable(request.caller, entityIdParam(request.params));
    const used = new Map<string, JobRecord>();
    await new EventLoopYielder('finding citations').each(
      iterateHistoryRecords(view, record.id, 'dataset'),
      (dataset) => {
        const job = dataset.job === undefined || dataset.isWithheld ? undefined : view.get('job', dataset.job);
        if (job) used.set(JSON.stringify([job.tool, job.toolVersion]), job);
      },
    );
    const citations = Array.from(used.values()).flatMap((job) => findToolForJob(toolbox, job)?.citations ?? []);
    return serializeCitations(citations);
  });

  app.put('/api/histories/:id/contents', async (request) => {
    const caller = requireUserOrAnonymousAccount(request);
    const { id: history } = await histories.changeable(caller, entityIdParam(request.params));
    const { items, ...body } = parseRequestInput(batchBody, request.body);
    const { view: named = 'summary', keys } = parseRequestInput(z.object(fieldSelectionParams), request.query);
    const { extension: datatype, ...change } = toDatasetChange(body);
    const refs = items.map(
      ({ id, history_content_type: type }): HistoryItemRef => ({
        kind: type === 'dataset' ? 'dataset' : 'collection',
        id,
      }),
    );
    let changed = refs;
    const apply = async (operation: HistoryItemBulkOperation, to = changed) => {
      const { errors } = await datasets.bulk(caller.account, history, to, operation);
      const failed = new Set(errors.map(({ item }) => item.id));
      changed = changed.filter(({ id }) => !failed.has(id));
    };
    const onlyDatasets = () => changed.filter(({ kind }) => kind === 'dataset');
    if (datatype !== undefined) await apply({ operation: 'change_datatype', datatype }, onlyDatasets());
    await apply({ operation: 'update', change });
    if (body.purged) await apply({ operation: 'purge' }, onlyDatasets());
    return new LazyJsonList(changed, ({ kind, id }) => {
      const item = kind === 'dataset' ? datasets.get(caller.view, id) : collections.get(caller.view, id);
      return serializeItemForCaller(deps, caller, caller.view, item, { view: named, keys });
    });
  });

  // The client changes a collection's genome build by copying it, because jobs may have used the original.
  app.post('/api/dataset_collections/:id/copy', async (request, reply) => {
    const { account, view } = requireUserOrAnonymousAccount(request);
    const { dbkey } = parseRequestInput(copyBody, request.body);
    const id = entityIdParam(request.params);
    const record = collections.record(view, id);
    await collections.copy(account, id, { history: record.history, copyElements: true, genomeBuild: dbkey });
    return reply.code(204).send();
  });
};
