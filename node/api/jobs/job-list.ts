/** GET /api/jobs: lists the caller's jobs or, for an administrator, the jobs of all users whose home is this node. */

import { z } from 'zod';
import { type AccountView, getLastChangeTime } from '../../../protocol/account/records.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import type { AccountScanFilter } from '../../accounts/homed-accounts.js';
import { getProducingJobIds } from '../../data/collections/traversal.js';
import { compareJobsNewestFirst, refreshJobIndex, selectJobs } from '../../data/datasets/job-queries.js';
import { applyOffsetAndLimit, parseTimestampToMs } from '../../data/histories/query.js';
import { getOwnerView } from '../../data/sharing/owner-view.js';
import { shortToolId } from '../../toolbox/tool-address.js';
import type { Invocations } from '../../workflows/invocations/invocations.js';
import { getExistingStepJobs } from '../../workflows/invocations/progress.js';
import type { ApiCaller, ApiDeps, ApiRouteRegistrar } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { LazyJsonList } from '../http/long-json.js';
import { pagingQuerySchemas } from '../http/queries.js';
import { requireAccountOrMasterKey } from '../http/required-caller.js';
import { reads } from '../http/route-rules.js';
import { booleanParam, entityId, parseRequestInput, stringListParam } from '../http/validation.js';
import {
  getApiJobState,
  type JobWithAccountAndLiveState,
  serializeAdminJobRow,
  serializeJobSummary,
} from '../serializers/job.js';
import { iterateVisibleAccountViews } from '../users/users.js';

const listQuery = z.object({
  ...pagingQuerySchemas,
  state: stringListParam.optional(),
  tool_id: stringListParam.optional(),
  tool_id_like: stringListParam.optional(),
  history_id: entityId.optional(),
  user_id: entityId.optional(),
  invocation_id: entityId.optional(),
  workflow_id: entityId.optional(),
  implicit_collection_jobs_id: entityId.optional(),
  date_range_min: z.string().max(50).optional(),
  date_range_max: z.string().max(50).optional(),
  order_by: z.enum(['create_time', 'update_time']).optional(),
  search: z.string().max(1000).optional(),
  user_details: booleanParam.optional(),
  view: z.enum(['collection', 'admin_job_list']).optional(),
});

type ListQuery = z.output<typeof listQuery>;

const JOBS_DEFAULT = 500;
/** The states of jobs that have not finished. */
const OPEN_STATES: ReadonlySet<string> = new Set(['new', 'waiting', 'upload', 'queued', 'running', 'paused']);
const DAY_MS = 24 * 60 * 60 * 1000;

export const jobListRoutes: ApiRouteRegistrar<'jobs' | 'accounts' | 'invocations' | 'histories'> = (
  app,
  { jobs, accounts, invocations, histories },
) => {
  app.get('/api/jobs', reads({ administration: true, historyUse: 'progress' }), async (request) => {
    const caller = requireAccountOrMasterKey(request);
    const query = parseRequestInput(listQuery, request.query);
    requireRights(caller, query);
    const isFull = query.view === 'admin_job_list';
    const limit = query.limit ?? JOBS_DEFAULT;
    const offset = query.offset ?? 0;
    const orderBy = query.order_by ?? 'update_time';
    const from = timeBound('date_range_min', query.date_range_min, 0);
    // An end date without a time includes that whole day.
    const to = timeBound('date_range_max', query.date_range_max, DAY_MS - 1);
    const ofRecords = compareJobsNewestFirst(orderBy);
    const order = (a: JobWithAccountAndLiveState, b: JobWithAccountAndLiveState) => ofRecords(a.record, b.record);
    let found: JobWithAccountAndLiveState[] = [];
    const slices = new EventLoopYielder('listing jobs');
    // Once the result page is full, skip accounts whose last change is older than the page's oldest job, since none of
    // their jobs can be on the page.
    const changedSince = () => {
      const oldest = found[offset + limit - 1]?.record;
      if (oldest === undefined) return from ?? 0;
      return orderBy === 'update_time' ? getLastChangeTime(oldest) : oldest.createdAt;
    };
    const shared =
      (await findSharedHistoryOwner(histories, caller, query)) ?? (await findSharedRunOwner(histories, caller, query));
    const views = shared
      ? [shared]
      : iterateVisibleAccountViews(accounts, caller, query.user_id, { ...toAccountFilter(query), changedSince });
    const mayRead = shared && histories.items.readableBy(caller, shared);
    for await (const view of views) {
      const email = view.get('account', view.account)?.email;
      const wanted = {
        states: query.state?.map((state) => (state === 'waiting' ? 'new' : state)),
        tools: query.tool_id?.flatMap((id) => [id, shortToolId(id)]),
        toolsLike: query.tool_id_like,
        history: query.history_id,
        among:
          getInvocationJobIds(invocations, view, query) ?? getImplicitJobIds(view, query.implicit_collection_jobs_id),
        isReadable: mayRead && ((id: string) => mayRead('job', id)),
        words: query.search,
        searchesRunners: caller.admin,
        email: query.user_details || isFull ? email : undefined,
        from,
        to,
        orderBy,
        limit: offset + limit,
      };
      await refreshJobIndex(view, wanted);
      const records = selectJobs(view, wanted, (record) => getApiJobState({ record, local: jobs.local(record.id) }));
      await slices.each(records, (record) => found.push({ view, record, local: jobs.local(record.id) }));
      if (records.length === 0 || found.length < offset + limit) continue;
      // Drop jobs that can no longer reach the page, so that their account views can be freed.
      found = (await slices.sorted(found, order)).slice(0, offset + limit);
    }
    return new LazyJsonList(applyOffsetAndLimit(await slices.sorted(found, order), offset, limit), (facts) => ({
      ...(caller.admin ? serializeAdminJobRow(facts) : serializeJobSummary(facts)),
      ...(query.user_details || isFull
        ? { user_email: facts.view.get('account', facts.view.account)?.email ?? null }
        : {}),
    }));
  });
};

/** Returns the owner's view if the query names another user's history that the caller may read. */
async function findSharedHistoryOwner(
  histories: ApiDeps['histories'],
  caller: ApiCaller,
  { history_id: id, user_id, invocation_id, workflow_id }: ListQuery,
): Promise<AccountView | undefined> {
  if (id === undefined || user_id || invocation_id || workflow_id || caller.admin || caller.view?.get('history', id))
    return undefined;
  try {
    // Only the owner's view has the job index. The list checks each job, and shows none of its text.
    return getOwnerView((await histories.readable(caller, id)).view);
  } catch (error) {
    if (isDomainError(error, 'histories/not-accessible') || isDomainError(error, 'histories/not-found'))
      return undefined;
    throw error;
  }
}

/** Returns the owner's view if the query names a mapped step of a shared run, as its report does for scripts. */
async function findSharedRunOwner(
  histories: ApiDeps['histories'],
  caller: ApiCaller,
  { implicit_collection_jobs_id: id, user_id, invocation_id, workflow_id }: ListQuery,
): Promise<AccountView | undefined> {
  if (id === undefined || user_id || invocation_id || workflow_id || caller.admin || caller.view?.get('collection', id))
    return undefined;
  for await (const { view, record } of histories.items.linkedRuns(caller)) {
    if (view.get('collection', id)?.history === record.history) return getOwnerView(view);
  }
  return undefined;
}

function toAccountFilter(query: ListQuery): AccountScanFilter {
  const areOpen = query.state?.every((state) => OPEN_STATES.has(state)) ?? false;
  return {
    ownerOf: query.history_id ?? query.invocation_id ?? query.implicit_collection_jobs_id,
    has: ({ jobs, openJobs, invocations }) =>
      (areOpen ? openJobs : jobs) > 0 && (query.workflow_id === undefined || invocations > 0),
  };
}

/**
 * Rejects admin-only query options for other callers.
 * @throws `api/admin-needed`
 */
function requireRights({ admin, account }: ApiCaller, query: ListQuery): void {
  const isForAdmins = query.view === 'admin_job_list' || query.user_details || (query.user_id ?? account) !== account;
  if (isForAdmins && !admin) throw apiErrors('admin-needed');
}

/** Returns the ids of the jobs that produce the implicit collection `id`. */
function getImplicitJobIds(view: AccountView, id: string | undefined): Set<string> | undefined {
  if (id === undefined) return undefined;
  const record = view.get('collection', id);
  return record?.implicit ? getProducingJobIds(view, record) : new Set();
}

/** Returns the job ids of the queried invocation, or of all invocations of the workflow, without subworkflows. */
function getInvocationJobIds(invocations: Invocations, view: AccountView, query: ListQuery): Set<string> | undefined {
  const { invocation_id: invocation, workflow_id: workflow } = query;
  if (invocation === undefined && workflow === undefined) return undefined;
  const records =
    invocation === undefined
      ? invocations.listOfWorkflow(view, workflow ?? '')
      : [view.get('invocation', invocation) ?? []].flat().filter((one) => (workflow ?? one.workflow) === one.workflow);
  return new Set(
    records.flatMap(({ id }) => {
      const one = invocations.get(view, id);
      return one.definition.steps.flatMap((_, step) => getExistingStepJobs(one, step));
    }),
  );
}

function timeBound(parameter: string, text: string | undefined, wholeDayMs: number): number | undefined {
  if (text === undefined) return undefined;
  const at = parseTimestampToMs(text);
  if (at === undefined) throw apiErrors('bad-parameter', { parameter, reason: 'must be a date, YYYY-MM-DD' });
  return text.includes('T') || text.includes(':') ? at : at + wholeDayMs;
}
