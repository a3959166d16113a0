/** /api/invocations, and the same below /api/workflows/{id}, where older clients look for it. */

import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import { type AccountView, getLastChangeTime, type InvocationRecord } from '../../../protocol/account/records.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import type { AccountScanFilter } from '../../accounts/homed-accounts.js';
import { PageCollector } from '../../data/histories/page-collector.js';
import { GALAXY_VERSION } from '../../version.js';
import { toWorkflowUuidKey } from '../../workflows/definition.js';
import { createInvocationStateReader } from '../../workflows/invocations/completion.js';
import { invocationErrors } from '../../workflows/invocations/errors.js';
import { listStepJobBlocks } from '../../workflows/invocations/job-counts.js';
import {
  flattenInvocations,
  getAllInvocationJobs,
  getExistingStepJobs,
  type ResolvedWorkflowInvocation,
} from '../../workflows/invocations/progress.js';
import { buildInvocationReport, listReportErrors, type MappedJobsNaming } from '../../workflows/invocations/report.js';
import { blankForeignReportIds } from '../../workflows/invocations/report-ids.js';
import { buildMethodsText } from '../../workflows/methods/methods.js';
import { WORKFLOW_UUID_PATTERN } from '../../workflows/versions.js';
import type { ApiCaller, ApiDeps, ApiRouteRegistrar } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { requireAccountOrMasterKey, requireAuthenticated, requireSignedInUser } from '../http/required-caller.js';
import { reads, rules } from '../http/route-rules.js';
import { booleanParam, entityId, integerParam, parseRequestInput } from '../http/validation.js';
import { isWebClient } from '../http/web-client.js';
import { buildBioComputeObject } from '../serializers/biocompute.js';
import {
  buildInvocationRerunRequest,
  serializeInvocationDetails,
  serializeInvocationSummary,
  serializeStepsPerJob,
  summarizeInvocationJobs,
  summarizeStepJobs,
} from '../serializers/invocation.js';
import { findToolForJob } from '../serializers/job.js';
import { serializeInvocationMetrics } from '../serializers/job-metrics.js';
import { formatGalaxyTime } from '../serializers/time.js';
import { isVisitorPageRequest } from '../site/visitor-pages.js';
import { iterateVisibleAccountViews } from '../users/users.js';
import { INVOCATION_PATHS, loadReadableInvocation } from './invocation-links.js';
import { type InvocationRequestDepKeys, prepareInvocations } from './invocation-request.js';

const listQuery = z.object({
  workflow_id: z.union([entityId, z.guid()]).nullish(),
  history_id: entityId.nullish(),
  job_id: entityId.nullish(),
  user_id: entityId.nullish(),
  sort_by: z.enum(['create_time', 'update_time', 'None']).nullish(),
  sort_desc: booleanParam.nullish(),
  include_terminal: booleanParam.nullish(),
  include_nested_invocations: booleanParam.nullish(),
  limit: integerParam({ min: 1, max: 10_000 }).nullish(),
  offset: integerParam({ min: 0, max: 1_000_000 }).nullish(),
  view: z.enum(['collection', 'element']).nullish(),
  step_details: booleanParam.nullish(),
});
type ListQuery = z.output<typeof listQuery>;
const showQuery = z.object({
  step_details: booleanParam.nullish(),
  legacy_job_state: booleanParam.nullish(),
  view: z.enum(['collection', 'element']).nullish(),
});

type Uses = InvocationRequestDepKeys | 'jobs' | 'invocations' | 'accounts' | 'datatypes' | 'siteUrl' | 'scheduler';

export const invocationRoutes: ApiRouteRegistrar<Uses> = (app, deps) => {
  const { invocations, jobs } = deps;
  const found = (request: FastifyRequest) => loadReadableInvocation(deps, request);
  /** Loads the invocation in the request path if the caller owns it or is an administrator. */
  const changeable = async (request: FastifyRequest) => {
    const invocation = await found(request);
    if (invocation.view.unfiltered) throw apiErrors('not-owner', { what: 'invocation' });
    return invocation;
  };

  app.get('/api/invocations', reads({ administration: true, historyUse: 'progress' }), async (request, reply) => {
    const query = parseRequestInput(listQuery, request.query);
    // Allow visitors, because the client makes this request for every job that it displays.
    if (query.job_id && isVisitorPageRequest(request, deps.options)) return [];
    const { total, answers } = await list(deps, requireAccountOrMasterKey(request), query);
    reply.header('total_matches', total);
    return answers;
  });

  for (const segment of ['invocations', 'usage']) {
    app.post(
      `/api/workflows/:workflow/${segment}`,
      rules({ submitsJobs: true, readsTables: true }),
      async (request) => {
        const caller = requireSignedInUser(request);
        const { workflow } = request.params as { workflow: string };
        const { drafts, invocations: wanted, isBatch } = await prepareInvocations(deps, request, workflow);
        const records = await invocations.create(caller.account, wanted, drafts);
        const answers = records.map((record) =>
          serializeInvocationDetails(invocations.get(caller.view, record.id), jobs, { isNew: true }),
        );
        return isBatch ? answers : answers[0];
      },
    );

    app.get(`/api/workflows/:workflow/${segment}`, reads(), async (request, reply) => {
      const { workflow } = request.params as { workflow: string };
      const { view, record } = await deps.workflows.readable(request.caller, workflow);
      const named = deps.workflows.inner(view, record.id, workflow) ? workflow : record.id;
      const query = { ...parseRequestInput(listQuery, request.query), workflow_id: named };
      const { total, answers } = await list(deps, requireAuthenticated(request), query);
      reply.header('total_matches', total);
      return answers;
    });
  }

  for (const one of INVOCATION_PATHS) {
    app.get(one, reads({ historyUse: 'progress' }), async (request) => {
      const query = parseRequestInput(showQuery, request.query);
      return show(deps, await found(request), query);
    });

    app.delete(one, async (request) => {
      const query = parseRequestInput(showQuery, request.query);
      const { view, record } = await changeable(request);
      await invocations.cancel(view.account, record.id);
      return show(deps, invocations.get(view, record.id), query);
    });

    app.get(`${one}/jobs_summary`, reads({ historyUse: 'progress' }), async (request) => {
      const invocation = await found(request);
      const summary = summarizeInvocationJobs(invocation, jobs);
      // The client stops polling at an `ok` summary without active jobs. Scripts get `ok`, as they always have.
      const mayGetJobs = invocation.record.ended === undefined && isWebClient(request);
      return mayGetJobs ? { ...summary, populated_state: 'new' } : summary;
    });
    app.get(`${one}/step_jobs_summary`, reads({ historyUse: 'progress' }), async (request) =>
      summarizeStepJobs(await found(request), jobs),
    );

    app.get(`${one}/report`, reads({ historyUse: 'progress' }), async (request) =>
      report(await found(request), isWebClient(request)),
    );

    app.get(`${one}/report.pdf`, reads({ historyUse: 'progress' }), async (request) => {
      await found(request);
      throw invocationErrors('no-pdf');
    });
  }

  app.get('/api/invocations/:invocation/biocompute', reads({ historyUse: 'progress' }), async (request) =>
    buildBioComputeObject(await found(request), { ...deps, site: deps.siteUrl() }),
  );

  app.get('/api/invocations/:invocation/methods', reads({ historyUse: 'progress' }), async (request, reply) => {
    const writing = buildMethodsText(await found(request), (job) => findToolForJob(deps.toolbox, job));
    const text = await new EventLoopYielder('writing the methods of a run').run(writing);
    return reply.type('text/plain; charset=utf-8').header('x-content-type-options', 'nosniff').send(text);
  });

  app.get('/api/invocations/:invocation/request', reads({ historyUse: 'progress' }), async (request) =>
    buildInvocationRerunRequest(await changeable(request)),
  );

  app.get('/api/invocations/:invocation/completion', reads({ historyUse: 'progress' }), async (request) => {
    const invocation = await found(request);
    const { ended } = invocation.record;
    if (!ended || createInvocationStateReader(jobs)(invocation.view, invocation.record) !== 'completed') return null;
    const ends = getAllInvocationJobs(invocation).map((id) => invocation.view.get('job', id)?.outcome?.endedAt ?? 0);
    return {
      completion_time: formatGalaxyTime(ends.reduce((last, end) => Math.max(last, end), ended.endedAt)),
      job_state_summary: summarizeInvocationJobs(invocation, jobs).states,
      hooks_executed: [],
    };
  });

  app.get('/api/invocations/:invocation/metrics', reads({ historyUse: 'progress' }), async (request) =>
    serializeInvocationMetrics(await found(request)),
  );
};

function show(
  deps: Pick<ApiDeps, 'scheduler' | 'jobs'>,
  invocation: ResolvedWorkflowInvocation,
  query: z.output<typeof showQuery>,
) {
  if (query.view === 'collection') return serializeInvocationSummary(invocation, deps.jobs);
  const withJobs = query.step_details ?? false;
  const isShared = invocation.view.unfiltered !== undefined;
  // The reason why a step waits can name an input and quote its error.
  const waiting = isShared ? [] : waitingSteps(deps, invocation);
  return {
    ...serializeInvocationDetails(invocation, deps.jobs, { withJobs }),
    ...(isShared && { read_only: true }),
    ...(waiting.length > 0 && { waiting }),
    ...(query.legacy_job_state && { steps: serializeStepsPerJob(invocation, deps.jobs, withJobs) }),
  };
}

/**
 * Returns the steps, including those of subworkflows, that are blocked by something other than unfinished inputs or a
 * lack of free job slots.
 */
function waitingSteps(
  { scheduler, jobs }: Pick<ApiDeps, 'scheduler' | 'jobs'>,
  invocation: ResolvedWorkflowInvocation,
) {
  return flattenInvocations(invocation).flatMap((one) =>
    one.definition.steps.flatMap((_, index) => {
      const held = listStepJobBlocks(one, index)
        .flatMap(({ unfinished }) => unfinished.map(({ id }) => jobs.local(id)))
        .find((local) => local?.state === 'waiting' && local.notice);
      const reason = scheduler?.whyWaiting(one.record.id, index) ?? held?.reason;
      return reason === undefined ? [] : [{ invocation_id: one.record.id, order_index: index, reason }];
    }),
  );
}

interface ListedInvocation {
  view: AccountView;
  record: InvocationRecord;
}

async function list(deps: Pick<ApiDeps, 'invocations' | 'jobs' | 'accounts'>, caller: ApiCaller, query: ListQuery) {
  const { invocations, jobs, accounts } = deps;
  const { user_id: user, workflow_id: workflow } = query;
  // A subworkflow's invocation records the outermost workflow, but Galaxy does not list it under that workflow.
  const omitsNested = workflow && !WORKFLOW_UUID_PATTERN.test(workflow) && !query.job_id;
  const nested = query.include_nested_invocations ?? !omitsNested;
  if (user && user !== caller.account && !caller.admin) throw apiErrors('admin-needed');
  // A workflow's UUID is in its definition, which only the whole account has.
  const readsExcerpts = caller.admin && !user && !query.job_id && !WORKFLOW_UUID_PATTERN.test(workflow ?? '');
  const filter: AccountScanFilter = {
    ownerOf: query.job_id || query.history_id,
    has: (tally) => (query.include_terminal === false ? tally.openInvocations : tally.invocations) > 0,
    kinds: readsExcerpts ? ['invocation'] : undefined,
  };
  const page = new PageCollector(createOrder(query), query.offset ?? undefined, query.limit ?? undefined);
  let total = 0;
  for await (const view of iterateVisibleAccountViews(accounts, caller, user, filter)) {
    const records = invocations
      .list(view, { nested, of: findNamedRecord(view, query) })
      .filter(createFilter(invocations, view, query));
    total += records.length;
    await page.add(records.map((record) => ({ view, record })));
  }
  const shown: ListedInvocation[] = [];
  for (const one of await page.finish()) {
    const view = readsExcerpts ? await accounts.homed.view(one.view.account) : one.view;
    // The account may have been erased during the scan.
    if (view.get('invocation', one.record.id)) shown.push({ view, record: one.record });
  }
  const newest = new Map<string, string | undefined>();
  const readState = createInvocationStateReader(jobs);
  const answers = shown.map(({ view, record }) => {
    const options = { withJobs: query.step_details ?? false, newest, readState };
    return query.view === 'element' || query.step_details
      ? serializeInvocationDetails(invocations.get(view, record.id), jobs, options)
      : serializeInvocationSummary({ view, record }, jobs, options);
  });
  return { total, answers };
}

/** Returns the id of a history, workflow or version to which all matching invocations refer, if the query has one. */
function findNamedRecord(view: AccountView, { history_id, job_id, workflow_id }: ListQuery): string | undefined {
  if (history_id) return history_id;
  if (job_id) return view.get('job', job_id)?.history ?? '';
  return workflow_id && !WORKFLOW_UUID_PATTERN.test(workflow_id) ? workflow_id : undefined;
}

function createOrder(query: ListQuery): (a: ListedInvocation, b: ListedInvocation) => number {
  const isSorted = query.sort_by === 'create_time' || query.sort_by === 'update_time';
  const at = (record: InvocationRecord) =>
    query.sort_by === 'update_time' ? getLastChangeTime(record) : record.createdAt;
  // As in Galaxy, the default is newest first, but an explicit `sort_by` is ascending unless `sort_desc` is set.
  const sign = isSorted && !query.sort_desc ? -1 : 1;
  return (a, b) => sign * (at(b.record) - at(a.record) || (a.record.id < b.record.id ? 1 : -1));
}

function createFilter(
  invocations: ApiDeps['invocations'],
  view: AccountView,
  query: ListQuery,
): (record: InvocationRecord) => boolean {
  const job = query.job_id ? view.get('job', query.job_id) : undefined;
  const isRunOf = (record: InvocationRecord, workflow: string) => {
    if (WORKFLOW_UUID_PATTERN.test(workflow)) {
      return invocations.get(view, record.id).definition.uuid.toLowerCase() === toWorkflowUuidKey(workflow);
    }
    return workflow === record.workflow || workflow === record.version;
  };
  return (record) => {
    if (query.workflow_id && !isRunOf(record, query.workflow_id)) return false;
    if (query.history_id && query.history_id !== record.history) return false;
    if (query.include_terminal === false && record.ended) return false;
    if (!query.job_id) return true;
    // An invocation's jobs are in its history and are created after it, so other jobs can be ruled out cheaply.
    if (job === undefined || job.history !== record.history || job.createdAt < record.createdAt) return false;
    const invocation = invocations.get(view, record.id);
    return invocation.definition.steps.some((_, index) => getExistingStepJobs(invocation, index).includes(job.id));
  };
}

async function report(invocation: ResolvedWorkflowInvocation, isForClient: boolean) {
  const { view, record, definition } = invocation;
  const name = view.get('workflow', record.workflow)?.name ?? definition.name;
  const build = (naming: MappedJobsNaming) =>
    blankForeignReportIds(invocation, buildInvocationReport(invocation, naming));
  return {
    id: record.workflow,
    model_class: 'Report',
    render_format: 'markdown',
    title: name,
    username: view.get('account', view.account)?.username ?? '',
    markdown: await build(isForClient ? 'each' : 'group'),
    // The client saves this text as a page.
    invocation_markdown: await build('first'),
    workflows: { [record.workflow]: { name } },
    invocations: { [record.id]: { workflow_id: record.workflow } },
    histories: {},
    history_datasets: {},
    history_dataset_collections: {},
    jobs: {},
    errors: listReportErrors(definition),
    generate_version: GALAXY_VERSION.major,
    generate_time: formatGalaxyTime(getLastChangeTime(record)),
  };
}
