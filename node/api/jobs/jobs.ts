/**
 * This folder has the routes for jobs and interactive tools.
 *
 * Routes for inspecting, searching, cancelling and rerunning jobs: /api/jobs.
 */

import { Readable } from 'node:stream';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { z } from 'zod';
import { describeToolOrDataRequirement, type ToolOrDataRequirement } from '../../../protocol/account/needs.js';
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { findJobGroupsByInputs } from '../../data/datasets/input-search.js';
import { findGroupedJobs } from '../../data/datasets/job-queries.js';
import { TERMINAL_JOB_STATES } from '../../data/datasets/job-state.js';
import {
  areAllJobOutputsUndeleted,
  hasMatchingUnchangedInputs,
  normalizeJobInputs,
} from '../../data/datasets/same-inputs.js';
import { mayPrintUrlSecret } from '../../data/provenance/job-references.js';
import { buildRerunParams, chooseRerunHistory } from '../../data/provenance/job-views.js';
import { findRerunChoices, withOfferedDatasets } from '../../data/provenance/rerun-choices.js';
import { isSuspectJob, SUSPECT_NOTICE } from '../../data/provenance/suspect-tag.js';
import { ReaderView } from '../../data/sharing/reader-view.js';
import { decodeTextRange } from '../../jobs/handler/run-log.js';
import { deriveDiscoveredDatasetId, readDiscoveredOutputList } from '../../jobs/outputs/discovered-list.js';
import { buildJobErrorReport } from '../../jobs/rules/error-report.js';
import { describeJobPlace, withoutVolunteerName } from '../../jobs/rules/job-place.js';
import { withConvertedInputs } from '../../jobs/submit/converted-inputs.js';
import { getJobRemapOption } from '../../jobs/submit/replacement.js';
import { createToolParameterDataLookup, preloadToolFormDataOptions } from '../../jobs/submit/tool-context.js';
import { createParameterFinder } from '../../toolbox/parameters/finder.js';
import { shortToolId } from '../../toolbox/tool-address.js';
import { createDisconnectSignal } from '../datasets/display.js';
import { findExportJob } from '../exports/export-records.js';
import type { ApiRouteRegistrar } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { parseJsonField } from '../http/form-body.js';
import { limitList } from '../http/incomplete.js';
import { requireAccountOrMasterKey, requireUserOrAnonymousAccount } from '../http/required-caller.js';
import { reads, rules, withRules } from '../http/route-rules.js';
import { buildMissingToolAdvice, describeNodesThatHaveTool, failBackIfToolsMissing } from '../http/seek-tools.js';
import { booleanParam, entityId, entityIdParam, parseRequestInput } from '../http/validation.js';
import { isWebClient } from '../http/web-client.js';
import {
  addPlaceToJobMessages,
  buildJobParametersDisplay,
  describeAttempts,
  describeJobPrograms,
  findToolForJob,
  getApiJobState,
  getDisplayedStderr,
  type JobWithAccountAndLiveState,
  listJobInputs,
  serializeAdminJobRow,
  serializeAttempts,
  serializeFullJob,
  serializeJobDetails,
  serializeJobInputs,
  serializeJobWaitInfo,
  serializeReusedFrom,
} from '../serializers/job.js';
import { serializeJobMetrics } from '../serializers/job-metrics.js';
import { listUserToolOutputLabels } from '../serializers/output-labels.js';
import { isVisitorPageRequest } from '../site/visitor-pages.js';
import { serializeJobCredentialsContext } from '../users/tool-credentials.js';

const showQuery = z.object({ full: booleanParam.optional() });
const rerunQuery = z.object({ history_id: entityId.optional() });
const count = z.coerce.number().int().min(0).optional();
const consoleQuery = z.object({
  stdout_position: count,
  stdout_length: count,
  stderr_position: count,
  stderr_length: count,
});
/** Maximum number of characters of stdout or stderr in one response. */
const PART_MAX = 2 ** 20;
const searchBody = z.object({
  tool_id: z.string().max(1000),
  inputs: z.unknown(),
  state: z.union([z.string(), z.array(z.string()).max(20)]).nullish(),
});
const searchInputs = z.record(z.string(), z.json());
const cancelBody = z.object({ message: z.string().max(1024).nullish() });

const reportBody = z.object({ message: z.string().max(16_384).nullish(), dataset_id: entityId.nullish() });
const REPORT_LIFETIME_MS = 7 * 24 * 3_600_000;

const SEARCH_HITS_MAX = 100;

type Uses =
  | 'histories'
  | 'jobs'
  | 'publishedResults'
  | 'toolbox'
  | 'datasets'
  | 'blobs'
  | 'tables'
  | 'mail'
  | 'options'
  | 'siteUrl'
  | 'clock'
  | 'identity'
  | 'archiveExports'
  | 'seekTools'
  | 'namesOfNodesWith';

function mayReadConsole(view: AccountView, job: string): boolean {
  return !(view instanceof ReaderView) || view.mayReadConsole(job);
}

export const jobRoutes: ApiRouteRegistrar<Uses> = (parent, deps) => {
  const app = withRules(parent, { administration: true, historyUse: 'progress' });
  const { histories, jobs, toolbox, datasets, mail, options, siteUrl, clock } = deps;
  // Equal content shares one conversion, which may lie in a history that a reader of this one may not see.
  const withReadInputs = ({ view, record }: JobWithAccountAndLiveState) =>
    view.unfiltered ? record : withConvertedInputs({ toolbox, blobs: deps.blobs, tables: deps.tables }, view, record);
  const factsOf = (view: AccountView, id: string): JobWithAccountAndLiveState => {
    const record = view.get('job', id);
    if (record === undefined) throw apiErrors('not-found', { what: 'job', id });
    const local = jobs.local(id);
    // The reason why a job waits can name an input and quote its error.
    return { view, record, local: local && (mayReadConsole(view, id) ? local : { state: local.state, reason: '' }) };
  };
  /** Loads the job in the request path if the caller may read it, including another user's job. */
  const facts = async (request: FastifyRequest): Promise<JobWithAccountAndLiveState> => {
    const id = entityIdParam(request.params);
    const reader = isVisitorPageRequest(request, options) ? request.caller : requireAccountOrMasterKey(request);
    const view = await histories.items.jobHolder(reader, id);
    if (view === undefined) throw apiErrors('not-found', { what: 'job', id });
    const { record, local } = factsOf(view, id);
    const isOwnerOrAdmin = view.account === request.caller.account || request.caller.admin;
    return {
      view,
      record: await histories.items.shownJob(request.caller, view, record),
      local: isOwnerOrAdmin ? local : local && withoutVolunteerName(local),
    };
  };
  /** Loads the job in the request path if the caller owns it or is an administrator. */
  const changeable = async (request: FastifyRequest): Promise<JobWithAccountAndLiveState> => {
    const found = await facts(request);
    const { account, admin } = request.caller;
    if (found.view.account !== account && !admin) throw apiErrors('not-owner', { what: 'job' });
    return found;
  };

  /** Reads a running job's output. Empty unless the caller may read all inputs, because the output can quote them. */
  const liveLog = async (
    { view, record }: Pick<JobWithAccountAndLiveState, 'view' | 'record'>,
    log: 'stdout' | 'stderr',
    range: { position: number; length: number },
  ): Promise<string> => {
    // Parts of a log cannot be searched for URLs, and a job may print one that it was given.
    const stored = view.unfiltered?.get('job', record.id);
    if (!mayReadConsole(view, record.id) || (stored && mayPrintUrlSecret(stored))) return '';
    return (await jobs.liveLog?.(record.id, log, range)) ?? '';
  };

  /** Lists the readable datasets that were discovered beside a job's plain outputs, under Galaxy's names for them. */
  const discoveredOutputs = async (
    reply: FastifyReply,
    view: AccountView,
    { id: job, outcome, outputs }: JobRecord,
  ) => {
    if (outcome?.found === undefined || Object.keys(outputs).length === 0) return [];
    await datasets.bring(view.account, outcome.found.blob, "list of the job's outputs", createDisconnectSignal(reply));
    const mayRead = histories.items.readableBy(reply.request.caller, view);
    return ((await readDiscoveredOutputList(deps.blobs, outcome))?.datasets ?? []).flatMap(({ key }) => {
      if (!Object.hasOwn(outputs, key.split('/')[0] ?? '')) return [];
      const id = deriveDiscoveredDatasetId(job, key);
      return mayRead('dataset', id)
        ? [{ name: `__new_primary_file_${key.replace('/', '|')}__`, dataset: { src: 'hda', id } }]
        : [];
    });
  };

  app.post('/api/jobs/search', rules({ administration: false, namesTool: true }), async (request) => {
    const { view } = requireUserOrAnonymousAccount(request);
    const body = parseRequestInput(searchBody, request.body);
    const inputs = parseRequestInput(searchInputs, parseJsonField(body.inputs, 'inputs')) as Parameters<
      typeof normalizeJobInputs
    >[1];
    const wanted = normalizeJobInputs(view, inputs);
    const states = body.state == null ? undefined : [body.state].flat();
    const tools = [body.tool_id, shortToolId(body.tool_id)];
    const isSame = (record: JobRecord) => {
      const state = getApiJobState({ record, local: jobs.local(record.id) });
      const fits = states ? states.includes(state) : !['error', 'failed', 'deleted', 'paused'].includes(state);
      return fits && areAllJobOutputsUndeleted(view, record) && hasMatchingUnchangedInputs(view, record, wanted);
    };
    const slices = new EventLoopYielder('searching jobs');
    const same = await findGroupedJobs(
      view,
      await findJobGroupsByInputs(view, tools, [wanted], slices),
      isSame,
      slices,
    );
    return limitList(request.caller, same, SEARCH_HITS_MAX).map((record) =>
      serializeJobDetails({ view, record, local: jobs.local(record.id) }),
    );
  });

  app.get('/api/jobs/:id', reads(), async (request) => {
    const { full } = parseRequestInput(showQuery, request.query);
    const found = findExportJob(deps, request.caller.view, entityIdParam(request.params)) ?? (await facts(request));
    // A reader from whom the reason is withheld would be told that the job runs on this node.
    const local = found.local?.reason === '' ? undefined : found.local;
    const origin = found.record.outcome?.reusedFrom;
    const historyName = origin && (await deps.publishedResults.findName(origin.history, request.caller));
    const place = describeJobPlace(found.record, local, deps.identity.name, historyName);
    const warning = isSuspectJob(found.view, found.record) ? SUSPECT_NOTICE : undefined;
    const programs = describeJobPrograms(deps.toolbox, found.record);
    const attempts = serializeAttempts(found);
    const attemptMessages = describeAttempts(attempts);
    const shown = {
      ...attempts,
      ...(full ? serializeFullJob(found) : serializeJobDetails(found)),
      inputs: serializeJobInputs(found.view, withReadInputs(found)),
      ...serializeJobWaitInfo(found, jobs.prospect?.(found.record.id)),
      ...(place && { place: place.text }),
      ...(warning && { warning }),
      ...(programs && { unchecked_programs: programs }),
      ...serializeReusedFrom(found.record, historyName),
      ...((place || warning || programs || attemptMessages.length > 0) &&
        full &&
        isWebClient(request) && {
          job_messages: [
            ...addPlaceToJobMessages(found, place, warning),
            ...(programs ? [{ Programs: programs }] : []),
            ...attemptMessages,
          ],
        }),
    };
    const { account, admin } = request.caller;
    if (admin) {
      const { command_line, external_id, handler, job_runner_name } = serializeAdminJobRow(found);
      return { ...shown, command_line, external_id, handler, job_runner_name };
    }
    // Hide the command line and the owner's e-mail address from other users.
    return found.view.account === account ? shown : { ...shown, command_line: null, user_email: null };
  });

  app.delete('/api/jobs/:id', async (request) => {
    const found = await changeable(request);
    const { message } = parseRequestInput(cancelBody, request.body);
    if (TERMINAL_JOB_STATES.has(getApiJobState(found))) return false;
    await jobs.cancel(found.view.account, found.record.id, message ?? undefined);
    return true;
  });

  app.get('/api/jobs/:id/inputs', reads(), async (request) => {
    const found = await facts(request);
    return listJobInputs(found.view, withReadInputs(found)).map(({ name, ref: { id, src } }) => ({
      name,
      dataset: { src, id },
    }));
  });

  app.get('/api/jobs/:id/outputs', reads(), async (request, reply) => {
    const { view, record } = await facts(request);
    const discovered = await discoveredOutputs(reply, view, record);
    return [
      ...Object.entries(record.outputs).map(([name, id]) => ({ name, dataset: { src: 'hda', id } })),
      ...Object.entries(record.outputCollections ?? {}).map(([name, id]) => ({
        name,
        dataset_collection_instance: { src: 'hdca', id },
      })),
      ...discovered,
    ];
  });

  app.get('/api/jobs/:id/metrics', reads(), async (request) => serializeJobMetrics((await facts(request)).record));

  app.get('/api/jobs/:id/parameters_display', reads(), async (request) => {
    const { view, record } = await facts(request);
    return buildJobParametersDisplay(
      histories.items.visibleTo(request.caller, view),
      record,
      toolbox,
      listUserToolOutputLabels(toolbox, request.caller.account, view, record),
    );
  });

  app.get('/api/jobs/:id/destination_params', reads(), async (request) => {
    const { record, local } = await facts(request);
    const attempt = Object.entries(record.attempts).at(-1);
    const { runner = 'local', external_id: id = record.id, environment, node } = record.outcome?.metrics ?? {};
    return {
      Runner: runner,
      'Runner Job ID': id,
      ...(environment === undefined ? {} : { Environment: environment }),
      ...(node === undefined ? {} : { Node: node }),
      Handler: record.outcome?.executor ?? attempt?.[1].executor ?? null,
      Attempt: record.outcome?.attempt ?? (attempt ? Number(attempt[0]) : 0),
      ...(local ? { Waiting: local.reason } : {}),
    };
  });

  app.get('/api/jobs/:id/common_problems', reads(), async (request) => {
    const { view, record } = await facts(request);
    const ids = Object.values(record.inputs).flatMap((list) => list.map(({ id }) => id));
    return {
      has_empty_inputs: ids
        .map((id) => datasets.find(view, id))
        .some((one) => one?.size === 0 && one.state !== 'deferred'),
      has_duplicate_inputs: new Set(ids).size < ids.length,
    };
  });

  app.get('/api/jobs/:id/console_output', reads(), async (request, reply) => {
    const found = await facts(request);
    const query = parseRequestInput(consoleQuery, request.query);
    const { outcome } = found.record;
    const partOf = async (log: 'stdout' | 'stderr') => {
      const position = query[`${log}_position`];
      const range = { position: position ?? 0, length: Math.min(query[`${log}_length`] ?? PART_MAX, PART_MAX) };
      if (outcome === undefined) return liveLog(found, log, range);
      // Without a position, return the excerpt that the job details show.
      if (position === undefined) return log === 'stdout' ? outcome.stdout : getDisplayedStderr(outcome);
      const blob = outcome[`${log}Blob`];
      if (blob === undefined) return outcome[log].slice(position, position + range.length);
      await datasets.bring(found.view.account, blob, `${log} of the job`, createDisconnectSignal(reply));
      return decodeTextRange(deps.blobs.read(blob), range);
    };
    const [stdout, stderr] = await Promise.all([partOf('stdout'), partOf('stderr')]);
    return { state: getApiJobState(found), stdout, stderr };
  });

  // These routes return the complete output; the job details contain only its beginning.
  for (const name of ['stdout', 'stderr'] as const) {
    app.get(`/api/jobs/:id/${name}`, reads(), async (request, reply) => {
      const { view, record } = await facts(request);
      const blob = record.outcome?.[`${name}Blob`];
      if (blob !== undefined)
        await datasets.bring(view.account, blob, `${name} of the job`, createDisconnectSignal(reply));
      reply.type('text/plain; charset=utf-8');
      if (blob !== undefined) {
        // Send Content-Length, because Caddy 2.6 hides a truncated response that has none.
        const size = deps.blobs.size(blob);
        if (size !== undefined) reply.header('content-length', size);
        return reply.send(Readable.from(deps.blobs.read(blob)));
      }
      const all = { position: 0, length: Number.POSITIVE_INFINITY };
      return reply.send(record.outcome?.[name] ?? (await liveLog({ view, record }, name, all)));
    });
  }

  app.get('/api/jobs/:id/build_for_rerun', reads({ readsTables: true }), async (request, reply) => {
    const { view: owner, record } = await facts(request);
    const used = { kind: 'tool', id: record.tool, version: record.toolVersion } satisfies ToolOrDataRequirement;
    await failBackIfToolsMissing(deps, request, [used]);
    const tool = findToolForJob(toolbox, record);
    if (tool === undefined) {
      const where = await describeNodesThatHaveTool(deps, used, createDisconnectSignal(reply));
      const advice = buildMissingToolAdvice(deps, [record.tool]);
      throw apiErrors('tool-elsewhere', {
        tool: describeToolOrDataRequirement(used),
        node: deps.identity.name,
        where,
        advice,
      });
    }
    if (tool.action === 'internal') {
      throw apiErrors('bad-parameter', {
        parameter: 'An upload',
        reason: 'cannot be rerun; upload the files again instead',
      });
    }
    const { history_id: requested } = parseRequestInput(rerunQuery, request.query);
    // An administrator sees the owner's form. Other readers rerun the job on their own copies of the inputs.
    const view = request.caller.admin && requested === undefined ? owner : requireUserOrAnonymousAccount(request).view;
    const isOwn = view.account === owner.account;
    const id =
      requested !== undefined
        ? histories.own(view, requested).id
        : isOwn
          ? chooseRerunHistory(view, record, histories.pickCurrent(view)?.id)
          : (await histories.current(view.account)).id;
    const history = view.get('history', id);
    if (history) await preloadToolFormDataOptions(view, history, deps, tool);
    await toolbox.loadChoices?.(tool);
    const state = await buildRerunParams(owner, record, view, id);
    await deps.datasets.refreshMetadata(view, state);
    const context = createToolParameterDataLookup(view, id, deps, request.caller);
    const form = toolbox.form(tool, context, state);
    const finder = createParameterFinder(tool.inputs, state);
    const takesMany = (path: string) => finder(path).some(({ multiple }) => multiple);
    const { params, lostIdentifiers } = await findRerunChoices(view, state, { job: record, history: id, takesMany });
    // Scripts send back `state_inputs`, whose datasets have their identifiers. Only the fields need the choices.
    if (params) form.inputs = withOfferedDatasets(toolbox.form(tool, context, params).inputs ?? [], form.inputs);
    if (lostIdentifiers.length > 0) {
      form.message = `This job read "${lostIdentifiers[0]}" from a collection that is not available. The tool will get each dataset's own name instead, unless you choose a collection.`;
    }
    const remap = id === record.history && getJobRemapOption(view, record);
    if (toolbox.tool(record.tool, record.toolVersion) === undefined) {
      const where = await describeNodesThatHaveTool(deps, used, createDisconnectSignal(reply));
      form.message = `This job used version ${record.toolVersion}, which this node does not have. ${where}. The form is for version ${tool.version}.`;
    }
    const credentials = serializeJobCredentialsContext(view, record);
    return { ...form, job_id: record.id, job_remap: remap, history_id: id, job_credentials_context: credentials };
  });

  app.put('/api/jobs/:id/resume', async (request) => {
    const { view, record } = await changeable(request);
    if (jobs.resume === undefined) throw apiErrors('not-implemented', { method: 'PUT', path: 'jobs/…/resume' });
    await jobs.resume(view.account, record.id);
    return Object.entries(record.outputs).map(([name, id]) => ({ name, dataset: { src: 'hda', id } }));
  });

  app.post('/api/jobs/:id/error', async (request) => {
    const { view, record } = await changeable(request);
    const { message, dataset_id: dataset } = parseRequestInput(reportBody, request.body ?? {});
    const to = options['mail.reportsTo'];
    if (!mail.isOn || to === null) {
      const why = 'An error occurred sending the report by email: Mail is not configured for this Galaxy instance';
      return { messages: [[why, 'danger']] };
    }
    const report = buildJobErrorReport(view, record, {
      message: message ?? '',
      dataset: dataset ?? undefined,
      url: siteUrl(),
    });
    const replyTo = view.get('account', view.account)?.email;
    const until = clock.now() + REPORT_LIFETIME_MS;
    await mail.send({ id: `report-${record.id}`, to, until, ...(replyTo ? { replyTo } : {}), ...report });
    return { messages: [['Your error report has been sent', 'success']] };
  });
};
