/**
 * Legacy /history/… routes that Galaxy's client still uses. An open page asks for `current_history_json?since=T` after
 * each `history_update` event, and gets 200 with JSON `null` if nothing has changed.
 */
import { z } from 'zod';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { refreshJobIndex, selectJobs } from '../../data/datasets/job-queries.js';
import { getJobState } from '../../data/datasets/job-state.js';
import { parseTimestampToMs } from '../../data/histories/query.js';
import type { ApiRouteRegistrar } from '../http/context.js';
import { requireUserOrAnonymousAccount } from '../http/required-caller.js';
import { reads, rules } from '../http/route-rules.js';
import { booleanParam, entityId, parseRequestInput } from '../http/validation.js';
import { isWebClient } from '../http/web-client.js';
import { serializeHistoryWithoutStateIds } from '../serializers/history.js';
import { serializeHistoryJson } from '../serializers/history-response.js';
import { formatGalaxyTime } from '../serializers/time.js';
import { createHistoryHttpResponder } from './history-reply.js';

const pollQuery = z.object({ since: z.string().max(100).optional() });
const chosen = z.object({ id: entityId });
const onlyCurrent = z.object({
  current: booleanParam.refine(Boolean, 'must be true: only the current history can be resumed'),
});
const renamed = z.object({ name: z.string().trim().min(1).max(255) });

/** Largest history for which a browser's poll includes `state_ids`. Scripts may poll like browsers and need them. */
const POLLED_IDS_MAX = 1000;

export const historyLegacyRoutes: ApiRouteRegistrar<'histories' | 'jobs'> = (app, { histories, jobs }) => {
  const respond = createHistoryHttpResponder(histories);

  app.get('/history/current_history_json', reads(), async (request, reply) => {
    const { since } = parseRequestInput(pollQuery, request.query);
    const { account, view, via } = request.caller;
    reply.type('application/json');
    // Without an account or anonymous access there is no history; the client shows its sign-in prompt.
    if (account === undefined || view === undefined) return 'null';
    const record = await histories.current(account);
    const known = since === undefined ? undefined : parseTimestampToMs(since);
    const isAhead = known !== undefined && histories.isFutureTime(known);
    if (known !== undefined && !isAhead && histories.changedAt(view, record) <= known) return 'null';
    await histories.catchUp(view, [record]);
    const now = histories.own(view, record.id);
    const stats = histories.stats(view, now);
    if (isWebClient(request)) histories.polls.report(account, known, stats.updatedAt);
    const isPageOpen = since !== undefined && (via === 'session' || via === 'visitor');
    if (!isPageOpen || (!isAhead && view.nextHid(record.id) - 1 <= POLLED_IDS_MAX)) {
      reply.type('application/json; charset=utf-8');
      return serializeHistoryJson(view, now, stats, {});
    }
    // Omit `state_ids`, which Galaxy's client never reads.
    const shown = serializeHistoryWithoutStateIds(view, now, stats);
    // Adjust `update_time` if the client's is ahead: until reloaded, Galaxy's client ignores a history that is not
    // newer than its copy.
    return isAhead ? { ...shown, update_time: formatGalaxyTime(known + 1) } : shown;
  });

  app.get('/history/create_new_current', rules({ changesState: true, createsItem: true }), async (request, reply) => {
    const { account, view } = requireUserOrAnonymousAccount(request);
    const record = await histories.createCurrent(account);
    return respond(reply, view, record);
  });

  app.get('/history/set_as_current', rules({ changesState: true, ids: { id: 'history' } }), async (request, reply) => {
    const { account, view } = requireUserOrAnonymousAccount(request);
    const record = await histories.setCurrent(account, parseRequestInput(chosen, request.query).id);
    return respond(reply, view, record);
  });

  // "Resume Paused Jobs" in the history's menu calls this. A job stays paused while its input is still unusable.
  app.get('/history/resume_paused_jobs', rules({ changesState: true }), async (request) => {
    const { account, view } = requireUserOrAnonymousAccount(request);
    parseRequestInput(onlyCurrent, request.query);
    const { id: history } = await histories.current(account);
    await refreshJobIndex(view, { history });
    const paused = () =>
      selectJobs(view, { history, states: ['paused'], orderBy: 'create_time' }, (job) =>
        getJobState(job, jobs.local(job.id)),
      );
    const slices = new EventLoopYielder('resuming paused jobs');
    for (const { id } of paused().reverse()) {
      if (slices.isDue()) await slices.pause();
      await jobs.resume?.(account, id);
    }
    const left = paused();
    const oldest = left.at(-1);
    if (oldest === undefined) return { message: 'This history no longer has any paused jobs.', status: 'success' };
    const subject = left.length === 1 ? 'One job is still' : `${left.length} jobs are still`;
    return { message: `${subject} paused: ${jobs.local(oldest.id)?.reason}.`, status: 'warning' };
  });

  // The pencil on a card of the histories list opens this form.
  app.get('/history/rename', reads({ ids: { id: 'history' } }), async (request) => {
    const { name } = await histories.changeable(
      requireUserOrAnonymousAccount(request),
      parseRequestInput(chosen, request.query).id,
    );
    return { title: 'Rename history', inputs: [{ name: 'name', label: 'New name', type: 'text', value: name }] };
  });

  app.put('/history/rename', rules({ ids: { id: 'history' } }), async (request) => {
    const caller = requireUserOrAnonymousAccount(request);
    const { id } = await histories.changeable(caller, parseRequestInput(chosen, request.query).id);
    const { name } = await histories.update(caller.account, id, parseRequestInput(renamed, request.body));
    return { message: `The history was renamed to "${name}".`, status: 'success' };
  });
};
