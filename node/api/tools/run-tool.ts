/**
 * Shared by the routes that run tools: reads the tool and its options from a request, and reports invalid parameters.
 */

import type { FastifyReply, FastifyRequest } from 'fastify';
import type { JsonObject } from '../../../protocol/account/entry.js';
import type { AccountView } from '../../../protocol/account/records.js';
import { type ErrorKind, isDomainError, sanitiseForDisplay } from '../../../protocol/runtime/errors.js';
import { submitToolRun, type ToolRunResult } from '../../jobs/submit/run-tool.js';
import { findNewestTool } from '../../toolbox/parameters/former.js';
import type { Tool } from '../../toolbox/tool.js';
import { findJobInvocation } from '../../workflows/samples/job-run.js';
import type { ApiDeps } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { requirePassableTool } from '../http/page-pass.js';
import { requireUserOrAnonymousAccount } from '../http/required-caller.js';
import { buildMissingToolAdvice, failBackIfToolsMissing, type MissingToolAdviceDeps } from '../http/seek-tools.js';
import { entityId, parseRequestInput } from '../http/validation.js';
import type { UrlInputDeps } from '../uploads/url-inputs.js';
import { createDescribedInputs } from './described-inputs.js';
import { copyOutsideInputs } from './outside-inputs.js';

/** The kinds of error that are raised before any job is accepted. */
const REJECTION_KINDS = new Set<ErrorKind>(['bad-request', 'malformed-id', 'forbidden', 'too-large']);

/** Finds a tool by id and version, or the newest for `latest`. As in Galaxy, an unknown version counts as none. */
export function findTool(
  deps: MissingToolAdviceDeps & Pick<ApiDeps, 'userTools'>,
  { caller }: Pick<FastifyRequest, 'caller'>,
  id: string,
  version: string | null | undefined,
): Tool {
  const { toolbox, userTools } = deps;
  const own = caller.view && userTools.tool(caller.view, caller, id);
  if (own) return own;
  const tool =
    version === 'latest' ? findNewestTool(toolbox, id) : (toolbox.tool(id, version || undefined) ?? toolbox.tool(id));
  if (tool === undefined) {
    throw apiErrors('tool-missing', { id: sanitiseForDisplay(id), advice: buildMissingToolAdvice(deps, [id]) });
  }
  return tool;
}

/**
 * Like `findTool`, for a tool that the caller is about to run.
 * @throws `homes/moved` if only the user's own node has the tool
 */
export async function findToolToRun(
  deps: MissingToolAdviceDeps & Pick<ApiDeps, 'userTools' | 'seekTools'>,
  { caller }: Pick<FastifyRequest, 'caller'>,
  id: string,
  version: string | null | undefined,
): Promise<Tool> {
  const own = caller.view && deps.userTools.tool(caller.view, caller, id);
  if (own) return own;
  await failBackIfToolsMissing(deps, { caller }, [{ id, version }]);
  return findTool(deps, { caller }, id, version);
}

/**
 * Submits a tool run, and returns it with the inputs that it used. If parameters are invalid, sends a 400 response with
 * the errors and returns undefined.
 */
export async function runTool(
  reply: FastifyReply,
  deps: UrlInputDeps &
    Pick<
      ApiDeps,
      | 'toolbox'
      | 'jobs'
      | 'datatypes'
      | 'blobs'
      | 'tables'
      | 'notices'
      | 'mail'
      | 'collections'
      | 'libraries'
      | 'histories'
      | 'datasets'
    >,
  caller: { account: string; view: AccountView },
  history: string,
  tool: Tool,
  inputs: JsonObject,
  options: {
    reuses?: boolean | null | undefined;
    credentials?: string[] | null | undefined;
    tags?: string[] | undefined;
    collectionName?: string | undefined;
  } = {},
): Promise<(ToolRunResult & { inputs: JsonObject }) | undefined> {
  requirePassableTool(reply.request, tool);
  const { rerun_remap_job_id: failed } = inputs;
  const sender = requireUserOrAnonymousAccount(reply.request);
  const copied = await copyOutsideInputs(deps, sender, history, inputs, tool.inputs);
  const resolved = await createDescribedInputs(deps, sender, history, copied.inputs).catch(async (error: unknown) => {
    await copied.discardCopies();
    throw error;
  });
  const discardCopies = () => resolved.discardCopies().then(copied.discardCopies);
  await deps.datasets.refreshMetadata(caller.view, resolved.inputs);
  const result = await submitToolRun(deps, caller, {
    id: reply.request.id,
    history,
    tool,
    credentials: options.credentials ?? undefined,
    inputs: resolved.inputs,
    tags: options.tags,
    collectionName: options.collectionName,
    // The web client sends this option among the inputs.
    usesJobCache: options.reuses === true || String(inputs.use_cached_job).toLowerCase() === 'true',
    isMailWanted: () => String(inputs.send_email_notification) === 'true',
    replacedJob: () => (failed === undefined || failed === null ? undefined : parseRequestInput(entityId, failed)),
    findInvocation: (job) => findJobInvocation(caller.view, job),
  }).catch(async (error: unknown) => {
    if (isDomainError(error) && REJECTION_KINDS.has(error.kind)) await discardCopies();
    throw error;
  });
  if (!('errors' in result)) return { ...result, inputs: resolved.inputs };
  // Each refused request would otherwise leave another copy of the outside inputs in the history.
  await discardCopies();
  sendParameterErrors(reply, result.errors);
  return undefined;
}

export function sendParameterErrors(reply: FastifyReply, errors: Record<string, string>): FastifyReply {
  const reasons = Object.entries(errors).map(([parameter, reason]) => `${parameter}: ${reason}`);
  return reply.code(400).send({ err_msg: reasons.join(' '), err_code: 400008, err_data: errors });
}
