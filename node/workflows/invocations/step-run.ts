/**
 * Runs a step whose inputs are known: submits the jobs of a tool step, or creates the invocation of a subworkflow step.
 */

import { createDraftEntry } from '../../../protocol/account/entries.js';
import type { DraftLogEntry, JsonObject } from '../../../protocol/account/entry.js';
import type { AccountView } from '../../../protocol/account/records.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import { storeJsonNullBlob } from '../../data/datasets/value-content.js';
import type { JobService, JobSubmission } from '../../jobs/job.js';
import type { JobEmailNotifier } from '../../jobs/notices.js';
import { applyJobCache } from '../../jobs/submit/job-cache.js';
import { pinReferenceData } from '../../jobs/submit/references.js';
import { dropExistingItemDrafts } from '../../jobs/submit/submission.js';
import { createToolParameterDataLookup } from '../../jobs/submit/tool-context.js';
import type { ToolAndDataRequirementChecker } from '../../toolbox/capabilities.js';
import type { DataTables } from '../../toolbox/data-tables/data-tables.js';
import { getDataTableRowId, getSelectedTableRows, restrictTablesToRows } from '../../toolbox/data-tables/used-lines.js';
import { isObject } from '../../toolbox/parameters/data-reference.js';
import { createParameterFinder, type ParameterFinder } from '../../toolbox/parameters/finder.js';
import { buildToolInstallHint } from '../../toolbox/shed/names.js';
import type { Tool, Toolbox, ToolParameterDataLookup } from '../../toolbox/tool.js';
import type { JavaScriptIsolate } from '../../toolbox/user-tool/evaluation.js';
import { isInputStepType } from '../check.js';
import type { WorkflowDefinition, WorkflowStep } from '../definition.js';
import { getOutputDisposal } from '../intermediates/disposal.js';
import { getStepIntermediates } from '../intermediates/kept-outputs.js';
import { isPickInput } from '../pick-value.js';
import { adoptEarlierJobs } from '../revisions/revised-step.js';
import { applyPostJobActions, getPostJobActions } from './actions.js';
import { buildEmptyOutputCollectionDrafts } from './empty-run.js';
import { invocationErrors } from './errors.js';
import {
  buildStepProgressDraft,
  chooseJobIdBase,
  rejectListsDivergedAcrossHomes,
  type WorkflowStepWithJobPlan,
} from './forks.js';
import { checkSheetColumns, getInputConstraints } from './input-rules.js';
import { validateWorkflowInputValue } from './input-value.js';
import { mapStepOverCollections } from './mapping.js';
import { type PickStepDeps, runPickStep } from './pick-run.js';
import {
  deriveStepJobId,
  deriveSubInvocationId,
  getPlaceholderReplacements,
  type InvocationMessage,
  isRevisedStep,
  OMITTED_WORKFLOW_INPUT,
  type ResolvedWorkflowInvocation,
} from './progress.js';
import { markSubmissionSkipped } from './skipped-jobs.js';
import { type WorkflowStepJobPlan, WorkflowStepJobPlanner } from './step-plan.js';
import type { WorkflowStepInputsByPath } from './step-readiness.js';
import {
  getDataTableRowsOfInvalidInputs,
  type PinnedStepRequirements,
  type PinnedWorkflowRequirements,
  requireDataTableEntries,
  StepToolOrDataMissingError,
} from './step-requirements.js';
import { buildStepStateWithoutDatasets, groupSubworkflowParameters, isDataParameter } from './step-state.js';
import { findStepTool, findUnknownOutput } from './step-tool.js';
import { requireDownloads, requireIntermediates, WorkflowStepDatasetValueReader } from './step-values.js';
import { countExtraCollectionLevels } from './subcollections.js';
import { evaluateStepCondition } from './when.js';

export interface WorkflowStepRunnerDeps {
  log: Pick<AccountLog, 'append' | 'view'>;
  jobs: Pick<JobService, 'submit' | 'cancelAll' | 'download' | 'provideIntermediates' | 'isCurrent'>;
  toolbox: Pick<Toolbox, 'tool' | 'ofUser' | 'expand' | 'outputPlan'>;
  blobs: Pick<BlobStore, 'path' | 'has' | 'read' | 'put' | 'verify'>;
  /**
   * Pinned tools and reference data. Without this and `capabilities`, a step uses the installed tool version, or fails.
   */
  needs: PinnedWorkflowRequirements | undefined;
  capabilities: ToolAndDataRequirementChecker | undefined;
  /** JavaScript sandbox for evaluating `when` conditions. */
  isolate: JavaScriptIsolate;
  bringBlob: (account: string, blob: string, signal: AbortSignal, onComing?: undefined, size?: number) => Promise<void>;
  inspection: PickStepDeps['inspection'];
  tables: Pick<DataTables, 'table'>;
  clock: Pick<Clock, 'now'>;
  /** Registers e-mail notifications for steps that send one when their jobs finish. */
  notices: Pick<JobEmailNotifier, 'drafts'>;
}

export class WorkflowStepRunner {
  constructor(private readonly deps: WorkflowStepRunnerDeps) {}

  /**
   * Plans and submits a tool step's jobs, and resolves once they are fsynced.
   * @throws `invocations/cannot-run` for invalid parameters, and the errors of job submission
   */
  async tool(
    invocation: ResolvedWorkflowInvocation,
    step: number,
    connected: WorkflowStepInputsByPath,
    signal: AbortSignal,
  ): Promise<void> {
    const { view, record, definition } = invocation;
    const found = definition.steps[step];
    const pinned = this.deps.needs?.ofStep(invocation, step);
    const tool = this.toolAt(invocation, step);
    if (pinned && tool === undefined) throw new StepToolOrDataMissingError(pinned.need);
    if (found === undefined || tool === undefined) {
      const tools = found?.tool?.id ?? String(step);
      throw invocationErrors('tools-missing', { tools, install: buildToolInstallHint([tools]) });
    }
    const plan = await this.plan(
      invocation,
      step,
      { references: [], hasMoved: false, ...pinned, tool },
      connected,
      signal,
    );
    const { runLevels } = plan;
    const actions = getPostJobActions(found, record.parameters?.[step]);
    const named = applyPostJobActions(plan, actions, {
      replacements: getPlaceholderReplacements(invocation),
      inputName: (path, job) => inputName(view, path, connected, job),
    });
    const isSkipped = plan.jobs.length > 0 && plan.jobs.every((job) => job.isSkipped);
    const implicit = isSkipped ? named.implicit.map((one) => ({ ...one, hidden: true })) : named.implicit;
    if (implicit.length > 0) rejectListsDivergedAcrossHomes(invocation, step, connected);
    const base = this.baseFor(invocation, {
      step,
      connected,
      outputs: named.submissions[0]?.outputs.map(({ name }) => name) ?? [],
      plan: [
        named.submissions.map(({ state, inputs }, number) => [state, inputs, plan.jobs[number]?.isSkipped]),
        implicit.map(({ identifiers, emptyLists }) => [identifiers, emptyLists]),
      ],
    });
    const nullBlob = plan.jobs.some(({ isSkipped }) => isSkipped) ? await storeJsonNullBlob(this.deps.blobs) : '';
    const planned = named.submissions.map((one, number): JobSubmission => {
      const job = plan.jobs[number];
      const valuesFrom = job?.valuesFrom.length ? { valuesFrom: job.valuesFrom } : {};
      if (!job?.isSkipped) return { ...one, ...valuesFrom, toolCode: pinned?.need.digest };
      const skipped = markSubmissionSkipped(one, nullBlob);
      // A skipped collection operation is still submitted, because only running it determines its collections'
      // elements.
      const { known: _, outputChanges: __, ...pending } = skipped;
      return tool.action === 'operation' && one.collections && job.isValid ? { ...pending, skipped: true } : skipped;
    });
    const adoption = isRevisedStep(record, step)
      ? await adoptEarlierJobs(this.deps, invocation, { step, base, submissions: planned, implicit })
      : undefined;
    if (planned.length === 0) {
      const target = { invocation: record, step, runLevels, history: record.history, now: this.deps.clock.now() };
      await this.deps.log.append(view.account, (now) =>
        dropExistingItemDrafts(
          now,
          buildEmptyOutputCollectionDrafts(implicit, { ...target, hid: now.nextHid(record.history) }, base),
        ),
      );
      return;
    }
    const isPlain = planned.length === 1 && implicit.length === 0;
    const progress = {
      ...(!isPlain && { jobs: planned.length, implicit: implicit.map(({ output }) => output) }),
      ...(!isPlain && runLevels > 0 && { runLevels }),
      ...(adoption && { stretches: adoption.stretches }),
    };
    const drafts: DraftLogEntry[] =
      isPlain && base === record.id ? [] : [buildStepProgressDraft(record, step, base, progress)];
    if (adoption?.missing.length === 0) {
      await this.deps.log.append(view.account, (now) => {
        const collections = adoption.collections.plan(now.nextHid(record.history), this.deps.clock.now());
        return [...dropExistingItemDrafts(now, collections.drafts), ...drafts];
      });
      return;
    }
    const numbers = adoption?.missing ?? [...planned.keys()];
    const ofRun = numbers.map((number) => {
      const one = planned[number] as JobSubmission;
      const names = [...one.outputs, ...(one.collections ?? [])].map(({ name }) => name);
      return { ...one, invocation: record.id, intermediates: getStepIntermediates(invocation, step, names, tool) };
    });
    const wanted = await pinReferenceData(this.deps, view, ofRun, this.deps.needs?.referencesOf(invocation));
    const submissions =
      record.useCached && tool.action !== 'operation'
        ? await applyJobCache(view, wanted, tool, this.deps.jobs, getOutputDisposal(invocation, step, this.deps.blobs))
        : wanted;
    const jobs = numbers.map((number) => deriveStepJobId(base, step, number));
    // The step's progress entries are normally written with its first job. If another home node already submitted that
    // job, write them now, or the step may show the jobs of a different plan.
    if (base !== record.id && view.get('job', jobs[0] ?? '')) await this.deps.log.append(view.account, () => drafts);
    if (actions.some(({ type }) => type === 'EmailAction')) {
      drafts.push(...(await this.deps.notices.drafts(view.account, jobs)));
    }
    await this.deps.jobs.submit(view.account, submissions, implicit, {
      jobs,
      drafts,
      collections: adoption?.collections,
      waitsForPrograms: pinned?.hasMoved,
    });
  }

  /** Runs a `pick_value` step, and resolves once its output is fsynced. */
  pick(
    invocation: ResolvedWorkflowInvocation,
    step: number,
    connected: WorkflowStepInputsByPath,
    signal: AbortSignal,
  ): Promise<void> {
    const chooseBase = (plan: unknown) => this.baseFor(invocation, { step, connected, outputs: [], plan });
    return runPickStep({ ...this.deps, ...this.reader(invocation, signal), chooseBase }, invocation, step, connected);
  }

  private baseFor(invocation: ResolvedWorkflowInvocation, planned: WorkflowStepWithJobPlan): string {
    return chooseJobIdBase(invocation, planned, {
      hasMoved: this.deps.needs?.ofStep(invocation, planned.step).hasMoved ?? false,
      takesValue: this.takesValue(invocation, planned.step),
    });
  }

  private toolAt(invocation: ResolvedWorkflowInvocation, step: number): Tool | undefined {
    const { needs, toolbox } = this.deps;
    const named = invocation.definition.steps[step]?.tool;
    return named && (needs ? needs.ofStep(invocation, step).tool : findStepTool(toolbox, invocation.view, named));
  }

  private async plan(
    invocation: ResolvedWorkflowInvocation,
    step: number,
    { tool, references, hasMoved }: Omit<PinnedStepRequirements, 'need'> & { tool: Tool },
    connected: WorkflowStepInputsByPath,
    signal: AbortSignal,
  ): Promise<WorkflowStepJobPlan> {
    const { context, values } = this.reader(invocation, signal);
    const tables = context.tables ?? this.deps.tables;
    requireDataTableEntries(tables, references);
    const onInvalid = (state: JsonObject, errors: Record<string, string>) => {
      if (hasMoved) requireDataTableEntries(tables, getDataTableRowsOfInvalidInputs(tool, state, errors, tables));
    };
    const planIn = (context: ToolParameterDataLookup) =>
      new WorkflowStepJobPlanner({ ...this.deps, context, values, onInvalid }, invocation, step, tool).plan(connected);
    const plan = await planIn(context);
    if (references.length === 0) return plan;
    const pinned = new Set(references.map(getDataTableRowId));
    if (
      plan.jobs.every(({ job }) =>
        getSelectedTableRows(tool, job.state, tables).every((line) => pinned.has(getDataTableRowId(line))),
      )
    )
      return plan;
    // Plan the jobs again with only the data table rows pinned for the invocation: an unset parameter defaults to its
    // table's first row, which may have changed since the request.
    return planIn({ ...context, tables: restrictTablesToRows(tables, references, 'kept') }).catch((error: unknown) => {
      // If replanning fails, the unpinned data table row was not a default but was computed by an earlier step, so keep
      // the first plan.
      if (isDomainError(error, 'invocations/cannot-run')) return plan;
      throw error;
    });
  }

  private reader(
    { view, record }: ResolvedWorkflowInvocation,
    signal: AbortSignal,
  ): { context: ToolParameterDataLookup; values: WorkflowStepDatasetValueReader } {
    const { blobs, bringBlob } = this.deps;
    const context = {
      ...createToolParameterDataLookup(view, record.history, this.deps, { pausesOnFailedInputs: true }),
      isWorkflowStep: true,
    };
    return {
      context,
      values: new WorkflowStepDatasetValueReader(
        context,
        blobs,
        (blob, size) => bringBlob(view.account, blob, signal, undefined, size),
        (datasets) => requireIntermediates(this.deps.jobs, { view, record }, datasets, signal),
        this.deps.jobs.download &&
          ((datasets) =>
            requireDownloads(this.deps, view, { history: record.history, datasets, since: record.createdAt })),
      ),
    };
  }

  /** Creates the nested invocation of a subworkflow step from its connected inputs, and returns its id. */
  async subworkflow(
    invocation: ResolvedWorkflowInvocation,
    step: number,
    connected: WorkflowStepInputsByPath,
    signal: AbortSignal,
  ): Promise<string> {
    const { view, record, definition } = invocation;
    const { connections, subworkflow, when } = definition.steps[step] as WorkflowStep;
    const { context, values } = this.reader(invocation, signal);
    const inputAt = (path: string) => subworkflow?.steps[connections.find(({ input }) => input === path)?.inner ?? -1];
    const takesValue = this.takesValue(invocation, step);
    const mapping = mapStepOverCollections(invocation, step, connected, context, (path, type) => {
      const input = inputAt(path);
      return input ? countExtraCollectionLevels(input, type) : type.split(':').length;
    });
    const { slices, source, runLevels } = mapping;
    values.expect(slices);
    const skipped: boolean[] = [];
    for (const slice of slices) {
      if (when === undefined || slice.isSkipped) skipped.push(slice.isSkipped);
      else {
        const given = await values.forCondition(when, {}, slice.inputs, (path) => !takesValue(path));
        skipped.push(!(await evaluateStepCondition(this.deps.isolate, when, given, step)));
      }
    }
    mapping.assertSameOrder(skipped);
    const isSkipped = record.skipped || (skipped.length > 0 && !skipped.includes(false));
    const inputs: { [index: string]: JsonObject } = {};
    for (const { input, inner } of connections) {
      const [given] = connected.get(input) ?? [];
      if (inner === undefined || given === undefined || given === OMITTED_WORKFLOW_INPUT) continue;
      // Read a parameter value that an earlier step computed from its dataset now, because the subworkflow's output
      // names may contain it.
      inputs[inner] =
        given.kind === 'dataset' && takesValue(input)
          ? { kind: 'value', value: await values.read(given.id), from: given.id }
          : (given as JsonObject);
    }
    const parameters = groupSubworkflowParameters(record.parameters?.[step] ?? {});
    for (const [index, inner] of subworkflow?.steps.entries() ?? []) {
      if (!isInputStepType(inner.type)) continue;
      // An unconnected input uses its default data, which was fetched when the request was accepted.
      const data = (parameters[index] as JsonObject | undefined)?.input;
      if (isObject(data) && data.id)
        inputs[index] = { kind: data.src === 'hdca' ? 'collection' : 'dataset', id: data.id };
      const { kind, id } = inputs[index] ?? {};
      const misfit = kind === 'collection' && checkSheetColumns(inner, view.get('collection', String(id)));
      if (misfit && !isSkipped) {
        const reason = `the input "${inner.label ?? index + 1}" of the subworkflow ${misfit}`;
        throw invocationErrors('cannot-run', { reason });
      }
      const rules = getInputConstraints(inner);
      const value = inputs[index]?.value;
      if (value != null && rules.validators?.length && !isSkipped) {
        validateWorkflowInputValue(
          value,
          { ...rules, restrictions: undefined },
          `"${inner.label ?? index + 1}" of the subworkflow`,
        );
      }
    }
    const base = this.baseFor(invocation, { step, connected, outputs: [], plan: [inputs, skipped] });
    const id = deriveSubInvocationId(base, step);
    const { workflow, version, history, replacements, useCached, corrected } = record;
    const payload: JsonObject = {
      id,
      createdAt: this.deps.clock.now(),
      workflow,
      version,
      history,
      inputs,
      parameters,
      ...(replacements ? { replacements } : {}),
      ...(useCached ? { useCached } : {}),
      ...(corrected ? { corrected } : {}),
      ...(isSkipped ? { skipped: true } : {}),
      ...(source ? { runs: { ...source, ...(skipped.includes(true) ? { skipped } : {}) } } : {}),
      parent: { invocation: record.id, step },
    };
    const progress = buildStepProgressDraft(record, step, base, runLevels > 0 ? { runLevels } : {});
    const first = runLevels > 0 || base !== record.id ? [progress] : [];
    if (isRevisedStep(record, step)) {
      // The steps of the new invocation count as revised, so that they adopt the jobs of the earlier ones.
      const revision = deriveEntityId(id, 'revision');
      const steps = Object.fromEntries(subworkflow?.steps.map((_, index) => [index, revision]) ?? []);
      first.push(
        createDraftEntry('invocation.revised', { id, revision: { id: revision, number: 1, inputs: {}, steps } }),
      );
    }
    await this.deps.log.append(view.account, (before) =>
      before.get('invocation', id) ? [] : [...first, { type: 'invocation.created', payload }],
    );
    return id;
  }

  /** Whether the connection at a path feeds a plain value, so that its dataset must be finished and is read. */
  takesValue(invocation: ResolvedWorkflowInvocation, step: number): (path: string) => boolean {
    const { record, definition } = invocation;
    const { type, subworkflow, connections, state } = definition.steps[step] as WorkflowStep;
    if (type === 'pick_value') return (path) => !isPickInput(path);
    let finder: ParameterFinder | undefined;
    return (path) => {
      if (subworkflow) {
        const input = subworkflow.steps[connections.find((one) => one.input === path)?.inner ?? -1];
        return input === undefined || input.type === 'parameter_input';
      }
      if (finder === undefined) {
        const tool = this.toolAt(invocation, step);
        if (tool === undefined) return false;
        const open = new Map(connections.map(({ input }) => [input, []]));
        finder = createParameterFinder(
          tool.inputs,
          buildStepStateWithoutDatasets(state, record.parameters?.[step] ?? {}, open, tool.inputs),
        );
      }
      return !finder(path).some(isDataParameter);
    };
  }

  unknownOutput(view: AccountView, definition: WorkflowDefinition): InvocationMessage | undefined {
    return findUnknownOutput(this.deps.toolbox, view, definition);
  }
}

/** Returns the name of the input data for `#{path}`. As in Galaxy, the end of a nested path is enough. */
function inputName(
  view: AccountView,
  wanted: string,
  connected: WorkflowStepInputsByPath,
  job?: JobSubmission,
): string | undefined {
  const paths = [...Object.keys(job?.inputs ?? {}), ...connected.keys()];
  const path = paths.includes(wanted) ? wanted : paths.find((one) => one.includes('|') && one.endsWith(wanted));
  if (path === undefined) return undefined;
  const [given] = connected.get(path) ?? [];
  const own = job?.inputs[path] ?? [];
  // If one job receives a whole collection as multiple datasets, use the collection's name.
  const input = own.length > 1 && given?.kind === 'collection' ? given : (own[0] ?? given);
  return input === undefined || input.kind === 'value' ? undefined : view.get(input.kind, input.id)?.name;
}
