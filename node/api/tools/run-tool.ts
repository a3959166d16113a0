/** Which tool a request means, and running it: for the routes that run tools. */
import type { FastifyReply, FastifyRequest } from 'fastify';
import type { JsonObject } from '../../../protocol/account/entry.js';
import type { AccountView } from '../../../protocol/account/records.js';
import type { SubmittedJob } from '../../jobs/job.js';
import { toolContext } from '../../jobs/submit/tool-context.js';
import { planInTurns } from '../../jobs/submit/tool-run.js';
import type { Tool } from '../../toolbox/tool.js';
import { doneBefore } from '../../workflows/invocations/known-ends.js';
import type { ApiDeps } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { entityId, parse } from '../http/validation.js';

/** `latest`, or a version that is gone, is answered with the newest, as in Galaxy. */
export function findTool(
  { toolbox, userTools }: Pick<ApiDeps, 'toolbox' | 'userTools'>,
  { caller }: Pick<FastifyRequest, 'caller'>,
  id: string,
  version: string | null | undefined,
): Tool {
  const own = caller.view && userTools.tool(caller.view, caller, id);
  if (own) return own;
  const wanted = version && version !== 'latest' ? version : undefined;
  const tool = toolbox.tool(id, wanted) ?? toolbox.tool(id);
  if (tool === undefined) throw apiErrors('not-found', { what: 'tool', id });
  return tool;
}

export interface Ran {
  jobs: readonly SubmittedJob[];
  /** Output name → the collection that all of them make together. */
  implicit?: Record<string, string> | undefined;
}

/** Undefined: nothing ran, and `reply` has said what is wrong with which parameter. */
export async function runTool(
  reply: FastifyReply,
  deps: Pick<ApiDeps, 'toolbox' | 'jobs' | 'datatypes' | 'blobs' | 'tables' | 'notices' | 'mail' | 'collections'>,
  caller: { account: string; view: AccountView },
  history: string,
  tool: Tool,
  inputs: JsonObject,
  options: { reuses?: boolean | null | undefined } = {},
): Promise<Ran | undefined> {
  const plan = await planInTurns(deps.toolbox, tool, inputs, toolContext(caller.view, history, deps));
  if ('errors' in plan) {
    const reasons = Object.entries(plan.errors).map(([parameter, reason]) => `${parameter}: ${reason}`);
    reply.code(400).send({ err_msg: reasons.join(' '), err_code: 400008, err_data: plan.errors });
    return undefined;
  }
  if (plan.submissions.length === 0) {
    const made: Record<string, string> = {};
    for (const { output, label: name, collectionType: type, hidden } of plan.implicit) {
      const nothing = { elements: [], copyElements: false, hideSource: false };
      const { id } = await deps.collections.create(caller.account, { history, name, type, ...nothing });
      if (hidden) await deps.collections.update(caller.account, id, { visible: false });
      made[output] = id;
    }
    return { jobs: [], implicit: made };
  }
  const { rerun_remap_job_id: failed } = inputs;
  const replaces = failed === undefined || failed === null ? undefined : parse(entityId, failed);
  const isReused = options.reuses === true && replaces === undefined && tool.dataManager === undefined;
  const submissions = isReused ? await doneBefore(caller.view, plan.submissions) : plan.submissions;
  const jobs = await deps.jobs.submit(caller.account, submissions, plan.implicit, {
    replaces,
    request: reply.request.id,
  });
  const isMailWanted = String(inputs.send_email_notification) === 'true';
  if (isMailWanted && deps.mail.isOn && jobs.length > 0) {
    await deps.notices.ask(
      caller.account,
      jobs.map(({ job }) => job),
    );
  }
  // Every job of a request names the same ones.
  return { jobs, implicit: jobs[0]?.implicit };
}
