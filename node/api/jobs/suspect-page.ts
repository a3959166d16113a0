/** The page on which users see their jobs whose results may be wrong, and run them again. */
import { z } from 'zod';
import { type AccountView, getHistoryItemNumber, type JobRecord } from '../../../protocol/account/records.js';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { escapeHtml } from '../../../protocol/runtime/text/text.js';
import { isSuspect, isSuspectJob, SUSPECT_RESULTS_PATH, SUSPECT_TAG } from '../../data/provenance/suspect-tag.js';
import { checkRerunnable, getRerunId, listLiveOutputs, SuspectRerun } from '../../jobs/volunteers/suspects/rerun.js';
import type { Toolbox } from '../../toolbox/tool.js';
import { rejectCrossSiteForm } from '../http/cross-site.js';
import { apiErrors } from '../http/errors.js';
import { renderFormPage, sendFormPage } from '../http/form-page.js';
import { isAnonymousCaller, requireSignedInUser } from '../http/required-caller.js';
import type { ApiRouteModuleInstaller } from '../http/route-file.js';
import { reads } from '../http/route-rules.js';
import { entityId, parseRequestInput } from '../http/validation.js';

const TITLE = 'Results that may be wrong';
const ROWS_MAX = 500;
const rerunForm = z.object({ job_id: entityId.or(z.literal('all')), session_csrf_token: z.string().max(4096) });

interface SuspectRow {
  job: JobRecord;
  rerun: JobRecord | undefined;
  /** Why the row has no button. */
  obstacle: string | undefined;
}

export const suspectResultsPageRoutes: ApiRouteModuleInstaller = (app, context) => {
  const { toolbox, server } = context;

  app.get(SUSPECT_RESULTS_PATH, reads(), async (request, reply) => {
    const { session } = request;
    if (session === undefined || isAnonymousCaller(request.caller))
      return reply.redirect(`/login/start?redirect=${encodeURIComponent(SUSPECT_RESULTS_PATH)}`, 303);
    const { view } = requireSignedInUser(request);
    const page = renderPage(view, await listRows(view, toolbox), session.csrf);
    // Another site must not lay the buttons under its own.
    return sendFormPage(reply.header('x-frame-options', 'SAMEORIGIN'), page);
  });

  app.post(SUSPECT_RESULTS_PATH, async (request, reply) => {
    const { view } = requireSignedInUser(request);
    const { job_id: id, session_csrf_token: token } = parseRequestInput(rerunForm, request.body);
    rejectCrossSiteForm(request, context, server, token);
    const chosen = (await listRows(view, toolbox)).filter((row) => (id === 'all' ? hasButton(row) : row.job.id === id));
    if (id !== 'all' && chosen.length === 0) throw apiErrors('not-found', { what: 'suspect job', id });
    const rerun = new SuspectRerun(context, view);
    const problems: string[] = [];
    for (const { job } of chosen) {
      await rerun.run(job).catch((error: unknown) => {
        // The routing hooks handle an account that has moved.
        if (!isDomainError(error) || /^(log|homes)\//.test(error.code)) throw error;
        problems.push(
          `<li>${describeOutputs(view, job)}. ${escapeHtml(describeError(error))} ${renderFormLink(job)}</li>`,
        );
      });
    }
    if (problems.length === 0) return reply.redirect(SUSPECT_RESULTS_PATH, 303);
    const content = `<ul>${problems.slice(0, ROWS_MAX).join('\n')}</ul>\n<p><a href="${SUSPECT_RESULTS_PATH}">Back to the list</a></p>`;
    return sendFormPage(reply.code(409), renderFormPage('Some jobs were not started', content));
  });
};

const hasButton = ({ rerun, obstacle }: SuspectRow) => rerun === undefined && obstacle === undefined;

/** Lists the suspect jobs whose results are still in use, with those that can be run again first. */
async function listRows(view: AccountView, toolbox: Toolbox): Promise<SuspectRow[]> {
  const rows: SuspectRow[] = [];
  await new EventLoopYielder('listing suspect jobs').each(view.list('job'), (job) => {
    const history = view.get('history', job.history);
    if (history === undefined || history.deleted || !isSuspectJob(view, job)) return;
    // A hidden conversion is repeated when a job needs it.
    if (listLiveOutputs(view, job).every((item) => 'derivedFrom' in item && item.visible === false)) return;
    rows.push({ job, rerun: view.get('job', getRerunId(view, job.id)), obstacle: checkRerunnable(toolbox, view, job) });
  });
  return rows.sort((a, b) => Number(hasButton(b)) - Number(hasButton(a)) || a.job.createdAt - b.job.createdAt);
}

function describeOutputs(view: AccountView, job: JobRecord): string {
  const [first, ...more] = listLiveOutputs(view, job).sort((a, b) => Number(isSuspect(b)) - Number(isSuspect(a)));
  const text = first === undefined ? job.tool : `${getHistoryItemNumber(first)}: ${first.name}`;
  return escapeHtml(more.length > 0 ? `${text}, and ${more.length} more` : text);
}

function renderFormLink({ id }: JobRecord): string {
  return `<a href="/root?job_id=${id}">Open the tool form</a>`;
}

function renderAction(view: AccountView, { job, rerun, obstacle }: SuspectRow): string {
  if (rerun) return `${rerun.outcome ? 'Ran' : 'Running'} again as ${describeOutputs(view, rerun)}`;
  if (obstacle !== undefined) return `Not repeated: ${escapeHtml(obstacle)}. ${renderFormLink(job)}`;
  return `<button name="job_id" value="${job.id}" aria-label="Run again: ${describeOutputs(view, job)}">Run&nbsp;again</button>`;
}

function renderPage(view: AccountView, rows: readonly SuspectRow[], csrf: string): string {
  const footer = `<p>To find every affected item of a history, including copies, search it for <code>tag:${SUSPECT_TAG}</code>.</p>
<p><a href="/">Back to Galaxy</a></p>`;
  if (rows.length === 0) return renderFormPage(TITLE, `<p>None of your jobs is affected.</p>\n${footer}`);
  const lines = rows.slice(0, ROWS_MAX).map((row) => {
    const history = escapeHtml(view.get('history', row.job.history)?.name ?? '');
    return `<tr><td>${history}</td><td>${describeOutputs(view, row.job)}</td><td>${renderAction(view, row)}</td></tr>`;
  });
  return renderFormPage(
    TITLE,
    `<p>A volunteer's computer turned out to be faulty. It had made these results, or data that they were made from. Running a job
again also repeats the affected jobs before it. The new results are added to the same history, and nothing is overwritten.</p>
<form method="post" action="${SUSPECT_RESULTS_PATH}"><input type="hidden" name="session_csrf_token" value="${escapeHtml(csrf)}">
${rows.filter(hasButton).length > 1 ? '<p><button name="job_id" value="all">Run all again</button></p>' : ''}
<table><thead><tr><th>History</th><th>Result</th><th>Action</th></tr></thead>
<tbody>${lines.join('\n')}</tbody></table></form>
${rows.length > ROWS_MAX ? `<p>These are the first ${ROWS_MAX} of ${rows.length} jobs.</p>` : ''}
${footer}`,
  );
}
