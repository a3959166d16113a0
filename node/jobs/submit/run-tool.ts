/** Runs a tool for a user: validates the inputs, plans the jobs and submits them. */

import type { JsonObject } from '../../../protocol/account/entry.js';
import type { AccountView, CollectionRecord } from '../../../protocol/account/records.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import type { OutgoingMailQueue } from '../../accounts/mail/mail.js';
import type { DatasetCollectionService } from '../../data/collections/collections.js';
import { getPopulatedState } from '../../data/collections/traversal.js';
import type { Tool, Toolbox } from '../../toolbox/tool.js';
import { jobErrors } from '../errors.js';
import type { JobService, JobSubmitOptions, SubmittedJob } from '../job.js';
import type { JobEmailNotifier } from '../notices.js';
import { applyJobCache } from './job-cache.js';
import { pinReferenceData, type ReferenceDataPinningDeps } from './references.js';
import { createToolParameterDataLookup } from './tool-context.js';
import { addOutputTags, planToolRunAsync } from './tool-run.js';
import { findUnpopulatedInput, recordUnpopulatedReads } from './unpopulated-inputs.js';

export interface ToolRunResult {
  jobs: readonly SubmittedJob[];
  /** Output name → the implicit collection that the jobs fill together. */
  implicit?: Record<string, string> | undefined;
}

export interface ToolRunDeps extends ReferenceDataPinningDeps {
  toolbox: Toolbox;
  jobs: Pick<JobService, 'submit' | 'isCurrent'>;
  collections: Pick<DatasetCollectionService, 'create' | 'update' | 'waitUntilPopulated'>;
  notices: Pick<JobEmailNotifier, 'ask'>;
  mail: Pick<OutgoingMailQueue, 'isOn'>;
}

export interface ToolRunRequest extends Pick<JobSubmitOptions, 'credentials'> {
  /** The id of the request, for the log. */
  id: string;
  history: string;
  tool: Tool;
  inputs: JsonObject;
  /** Tags for all outputs. */
  tags?: string[] | undefined;
  /** The name of the collections that a run over a collection creates, instead of the outputs' labels. */
  collectionName?: string | undefined;
  /** The dataset of which the outputs are a conversion. They then gain the roles that it gains. */
  convertedFrom?: string;
  usesJobCache: boolean;
  isMailWanted(): boolean;
  /** Reads the id of the failed job to replace. Called after planning, so that parameter errors are reported first. */
  replacedJob(): string | undefined;
  /** Finds the workflow run in which that job has a place. */
  findInvocation?(job: string): Promise<string | undefined>;
}

/**
 * Validates, plans and submits a tool run.
 * @returns The submitted jobs, or a message for each invalid parameter, in which case nothing was submitted.
 */
export async function submitToolRun(
  deps: ToolRunDeps,
  caller: { account: string; view: AccountView },
  request: ToolRunRequest,
): Promise<ToolRunResult | { errors: Record<string, string> }> {
  const { history, tool, inputs } = request;
  const context = createToolParameterDataLookup(caller.view, history, deps);
  const read: CollectionRecord[] = [];
  const planned = await planToolRunAsync(
    deps.toolbox,
    tool,
    inputs,
    recordUnpopulatedReads(caller.view, context, read),
  );
  if ('errors' in planned) return planned;
  const tagged = request.tags?.length ? addOutputTags(planned, tool, request.tags) : planned;
  const implicit = tagged.implicit.map((one) => ({ ...one, label: request.collectionName ?? one.label }));
  const plan = { ...tagged, implicit };
  const { convertedFrom: derivedFrom } = request;
  if (derivedFrom !== undefined)
    plan.submissions = plan.submissions.map((one) => ({
      ...one,
      outputs: one.outputs.map((output) => ({ ...output, derivedFrom })),
    }));
  const unpopulated = findUnpopulatedInput(caller.view, tool, read, plan.submissions);
  if (unpopulated) {
    const { id, name } = unpopulated;
    await deps.collections.waitUntilPopulated([{ view: caller.view, id }]).catch((error: unknown) => {
      if (!isDomainError(error, 'datasets/not-populated')) throw error;
    });
    const { is: state } = getPopulatedState(caller.view, caller.view.get('collection', id) ?? unpopulated);
    if (state !== 'ok') throw jobErrors(state === 'new' ? 'input-not-ready' : 'input-incomplete', { name });
    return submitToolRun(deps, caller, request);
  }
  if (plan.submissions.length === 0) {
    const made: Record<string, string> = {};
    for (const { output, label: name, collectionType: type, hidden, tags } of plan.implicit) {
      const nothing = { elements: [], copyElements: false, hideSource: false };
      const { id } = await deps.collections.create(caller.account, {
        history,
        name,
        type,
        ...nothing,
        ...(tags && { tags }),
      });
      if (hidden) await deps.collections.update(caller.account, id, { visible: false });
      made[output] = id;
    }
    return { jobs: [], implicit: made };
  }
  const replaces = request.replacedJob();
  const isReused = request.usesJobCache && replaces === undefined && tool.dataManager === undefined;
  const submissions = isReused
    ? await applyJobCache(caller.view, await pinReferenceData(deps, caller.view, plan.submissions), tool, deps.jobs)
    : plan.submissions;
  const jobs = await deps.jobs.submit(caller.account, submissions, plan.implicit, {
    replaces,
    replacedIn: replaces === undefined ? undefined : await request.findInvocation?.(replaces),
    request: request.id,
    credentials: request.credentials,
  });
  if (request.isMailWanted() && deps.mail.isOn && jobs.length > 0) {
    await deps.notices.ask(
      caller.account,
      jobs.map(({ job }) => job),
    );
  }
  // Every job of a request names the same implicit collections.
  return { jobs, implicit: jobs[0]?.implicit };
}
