/**
 * Plans the jobs of a tool step: one for each collection element that the step is mapped over, each with its own
 * parameter values and `when` result.
 */

import type { JsonObject } from '../../../protocol/account/entry.js';
import { yieldToEventLoop } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { getJsonByteLength } from '../../data/datasets/outcome-size.js';
import type { ImplicitCollection, JobSubmission } from '../../jobs/job.js';
import { withDatasetsTreatedAsUnfinished } from '../../jobs/submit/tool-context.js';
import { planToolRunAsync } from '../../jobs/submit/tool-run.js';
import { isObject, parseDataReferences } from '../../toolbox/parameters/data-reference.js';
import { createParameterFinder, formatParameterName, type ParameterFinder } from '../../toolbox/parameters/finder.js';
import { countMapOverLevels, JOBS_PER_EXPANSION } from '../../toolbox/parameters/map-over.js';
import { createToolRequestInterpreterBudget } from '../../toolbox/parameters/scope.js';
import type {
  ExpandedJobParameters,
  JobOutputPlan,
  Tool,
  Toolbox,
  ToolParameterDataLookup,
} from '../../toolbox/tool.js';
import type { JavaScriptIsolate } from '../../toolbox/user-tool/evaluation.js';
import type { WorkflowStep } from '../definition.js';
import { migrateRequestedParams } from '../former-steps.js';
import { isConditionOrOrderingInput } from '../step-parameters.js';
import { ChosenStepData, rejectWithheldLink } from './chosen-data.js';
import { invocationErrors } from './errors.js';
import { createTargetCheck } from './export-targets.js';
import { type MappedJobInput, mapStepOverCollections, type StepInputsForCollectionElement } from './mapping.js';
import { type ResolvedWorkflowInvocation, resolveInputStepValue } from './progress.js';
import type { WorkflowStepInputsByPath } from './step-readiness.js';
import {
  buildStepStateWithoutDatasets,
  buildStepToolState,
  deleteToolStateValue,
  isDataParameter,
} from './step-state.js';
import type { WorkflowStepDatasetValueReader } from './step-values.js';
import { getSubcollectionTypePerJob } from './subcollections.js';
import { evaluateStepCondition } from './when.js';

export interface WorkflowStepJobPlanDeps {
  toolbox: Pick<Toolbox, 'expand' | 'outputPlan' | 'loadChoices'>;
  isolate: JavaScriptIsolate;
  context: ToolParameterDataLookup;
  values: WorkflowStepDatasetValueReader;
  /**
   * Called before a validation error is reported or corrected. Throws if the cause is reference data missing on this
   * node.
   */
  onInvalid?(state: JsonObject, errors: Record<string, string>): void;
}

export interface PlannedWorkflowStepJob {
  job: ExpandedJobParameters;
  isSkipped: boolean;
  /**
   * Whether the job's parameters are valid. Only a skipped job may be invalid, as a missing input is a common reason to
   * skip.
   */
  isValid: boolean;
  /** Ids of the datasets from which parameter values were read. */
  valuesFrom: string[];
}

export interface WorkflowStepJobPlan {
  submissions: JobSubmission[];
  implicit: ImplicitCollection[];
  /** The planned jobs, in the same order as `submissions`. */
  jobs: PlannedWorkflowStepJob[];
  runLevels: number;
}

/** Planning yields to other requests after this many bytes of parameters. */
const BYTES_PER_TURN = 16 * 1024;
/** Maximum total size of the parameters of a step's jobs, which are all in memory at once. */
const STEP_BYTES_MAX = 64 * 1024 * 1024;

export class WorkflowStepJobPlanner {
  private readonly step: WorkflowStep;
  private readonly options = { effort: createToolRequestInterpreterBudget(), isWorkflowStep: true, keepsInvalid: true };

  constructor(
    private readonly deps: WorkflowStepJobPlanDeps,
    private readonly invocation: ResolvedWorkflowInvocation,
    private readonly index: number,
    private readonly tool: Tool,
  ) {
    this.step = invocation.definition.steps[index] as WorkflowStep;
  }

  private get requested() {
    return migrateRequestedParams(this.step, this.invocation.record.parameters?.[this.index]);
  }

  /**
   * Plans the step's jobs and implicit collections from its connected inputs.
   * @throws `invocations/cannot-run`, or `WorkflowStepFailedError` if the condition cannot be evaluated
   */
  async plan(all: WorkflowStepInputsByPath): Promise<WorkflowStepJobPlan> {
    const { context } = this.deps;
    const connected = await this.withValues(new Map([...this.requestedCollections(), ...all]));
    const finder = this.finder(connected);
    const { slices, mapOver, runLevels, assertSameOrder } = mapStepOverCollections(
      this.invocation,
      this.index,
      connected,
      context,
      (path, type, outerLevels) => {
        const parameter = finder(path).find(isDataParameter);
        if (parameter === undefined) return type.split(':').length;
        // Several collections connected to one parameter are passed together instead of being mapped over.
        if ((connected.get(path)?.length ?? 0) > 1) return outerLevels;
        return countMapOverLevels(parameter, type, getSubcollectionTypePerJob(parameter, type, outerLevels));
      },
    );
    this.deps.values.expect(slices);
    const chosen = new ChosenStepData(this.invocation, this.tool, connected, this.requested);
    const jobs: PlannedWorkflowStepJob[] = [];
    let [bytes, yieldedAt] = [0, 0];
    for (const slice of slices) {
      const planned = await this.jobOf(slice, chosen);
      if (jobs.push(planned) % JOBS_PER_EXPANSION === 0) this.options.effort = createToolRequestInterpreterBudget();
      bytes += getJsonByteLength(planned.job.state);
      if (bytes > STEP_BYTES_MAX)
        throw this.invalidParameters({
          jobs: `The parameters of this step's jobs exceed the total limit of ${STEP_BYTES_MAX} bytes.`,
        });
      if (bytes - yieldedAt < BYTES_PER_TURN) continue;
      yieldedAt = bytes;
      await yieldToEventLoop();
    }
    assertSameOrder(jobs.map(({ isSkipped }) => isSkipped));
    if (this.tool.action === 'export') {
      const checkTarget = await createTargetCheck(this.invocation, this.requested.d_uri);
      for (const { job, isSkipped } of jobs) if (!isSkipped) checkTarget(job.state.d_uri);
    }
    // Without elements there is no job, but the empty outputs need their names and types.
    const unmapped = new Map([...connected].filter(([path]) => !mapOver?.over.some((one) => one.path === path)));
    const pattern = slices.length === 0 ? await this.jobOf({ inputs: unmapped, isSkipped: true }, chosen) : undefined;
    const expansion = {
      jobs: jobs.map(({ job }) => job),
      errors: {},
      ...(mapOver && { mapOver }),
      ...(pattern && { pattern: pattern.job }),
    };
    const planner = { expand: () => expansion, outputPlan: this.outputPlanner(pattern ? [pattern] : jobs) };
    const plan = await planToolRunAsync(planner, this.tool, {}, context);
    if ('errors' in plan) throw this.invalidParameters(plan.errors);
    return { ...plan, jobs, runLevels };
  }

  private async jobOf(slice: StepInputsForCollectionElement, chosen: ChosenStepData): Promise<PlannedWorkflowStepJob> {
    const { toolbox, context, isolate, values } = this.deps;
    const { tool, step, requested } = this;
    const inputs = await this.withValues(slice.inputs);
    let state = buildStepToolState(step.state, requested, inputs, tool.inputs);
    await toolbox.loadChoices?.(tool, { inputs: state, context });
    let { jobs, errors } = toolbox.expand(tool, state, context, this.options);
    if (Object.keys(errors).length > 0 && tool.action === 'command') {
      // As in Galaxy, invalid data fails only its own job when that starts, and the other elements still run.
      const early = toolbox.expand(tool, state, withDatasetsTreatedAsUnfinished(context), this.options);
      if (Object.keys(early.errors).length === 0) ({ jobs, errors } = early);
    }
    const stored = Object.keys(errors).filter((path) => !Object.hasOwn(requested, path) && !inputs.has(path));
    const corrected = this.invocation.record.corrected ? stored : [];
    if (corrected.length > 0 && !slice.isSkipped) this.deps.onInvalid?.(state, errors);
    const defaults = Object.keys(errors).flatMap((path) => this.defaultForNull(path));
    if (corrected.length + defaults.length > 0) {
      state = buildStepToolState(step.state, requested, new Map([...inputs, ...defaults]), tool.inputs);
      for (const path of corrected) deleteToolStateValue(state, path);
      ({ jobs, errors } = toolbox.expand(tool, state, context, this.options));
    }
    const [job] = jobs;
    if (jobs.length > 1)
      throw this.invalidParameters({
        inputs: 'A batch of values must be given with the request, not stored in a step.',
      });
    if (job === undefined) throw this.invalidParameters(errors);
    await chosen.check(job, inputs, step.when !== undefined);
    // Each mapped element may select a different case of a conditional, so rule out a connection only by the cases that
    // the workflow itself fixes.
    const finder = this.finder(new Map([...inputs.keys()].map((path) => [path, []])));
    for (const path of inputs.keys()) {
      // Tolerate an extra input on a step with a `when` condition. New requests are rejected if the condition does not
      // read it, but runs accepted by 0.2.0 must not fail.
      if (step.when !== undefined && !path.includes('|')) continue;
      if (finder(path).length === 0 && !isConditionOrOrderingInput(step, path))
        errors[path] = 'The tool has no such parameter.';
    }
    let { isSkipped } = slice;
    if (!isSkipped && step.when !== undefined) {
      const given = await values.forCondition(step.when, job.state, inputs, (path) =>
        finder(path).some(isDataParameter),
      );
      isSkipped = !(await evaluateStepCondition(isolate, step.when, given, this.index));
    }
    if (!isSkipped) rejectWithheldLink(job.state, tool.name);
    const isValid = Object.keys(errors).length === 0;
    if (!isValid && !isSkipped) {
      this.deps.onInvalid?.(state, errors);
      throw this.invalidParameters(errors, slice);
    }
    const sources = [...inputs.values()].flat().flatMap((one) => (one.kind === 'value' && one.from) || []);
    return { job, isSkipped, isValid, valuesFrom: [...new Set(sources)] };
  }

  /** Returns the collections that the request assigns to parameters. They are mapped over like connected ones. */
  private requestedCollections(): WorkflowStepInputsByPath {
    const collections: WorkflowStepInputsByPath = new Map();
    for (const [path, value] of Object.entries(this.requested)) {
      const read = parseDataReferences(isObject(value) ? value : null);
      const [only, ...more] = 'references' in read ? read.references : [];
      if (only?.src === 'hdca' && more.length === 0) collections.set(path, [{ kind: 'collection', id: only.id }]);
    }
    return collections;
  }

  /**
   * Treats a null input as omitted, for a parameter that rejects null. The run form sends null for an empty optional
   * input.
   */
  private defaultForNull(path: string): [string, MappedJobInput[]][] {
    const source = this.step.connections.find(({ input }) => input === path)?.from.step ?? -1;
    const [input, given] = [this.invocation.definition.steps[source], this.invocation.record.inputs[source]];
    return input && given?.kind === 'value' && given.value === null
      ? [[path, [resolveInputStepValue(input, undefined)]]]
      : [];
  }

  private finder(connected: WorkflowStepInputsByPath): ParameterFinder {
    const { inputs } = this.tool;
    return createParameterFinder(
      inputs,
      buildStepStateWithoutDatasets(this.step.state, this.requested, connected, inputs),
    );
  }

  /**
   * Replaces each dataset connected to a non-data parameter with its value. Recursive, because a value can select a
   * case with more such parameters.
   */
  private async withValues(
    connected: StepInputsForCollectionElement['inputs'],
  ): Promise<StepInputsForCollectionElement['inputs']> {
    const finder = this.finder(connected);
    const unread = [...connected].filter(
      ([path, all]) =>
        all.some(({ kind }) => kind === 'dataset') && finder(path).length > 0 && !finder(path).some(isDataParameter),
    );
    if (unread.length === 0) return connected;
    const read = new Map(connected);
    for (const [path, all] of unread) {
      const isText = finder(path).every(({ type }) => type === 'text');
      const values = all.map(async (one) =>
        one.kind === 'dataset'
          ? { kind: 'value' as const, value: await this.deps.values.read(one.id, isText), from: one.id }
          : one,
      );
      read.set(path, await Promise.all(values));
    }
    return this.withValues(read);
  }

  /** Gives a skipped job every output of the jobs that run, so that the step's collections have no gaps. */
  private outputPlanner(jobs: readonly PlannedWorkflowStepJob[]): Toolbox['outputPlan'] {
    const { toolbox } = this.deps;
    const skipped = new Set(jobs.flatMap(({ job, isSkipped }) => (isSkipped ? [job.state] : [])));
    const running = jobs.find(({ isSkipped }) => !isSkipped);
    return (tool, job, context) => {
      if (!skipped.has(job.state)) return toolbox.outputPlan(tool, job, context);
      let own: JobOutputPlan;
      try {
        own = toolbox.outputPlan(tool, job, context);
      } catch (error) {
        // Output planning can fail because an output's label refers to the missing input, so use the declared outputs.
        if (!isDomainError(error)) throw error;
        own = declaredOutputs(tool);
      }
      if (running === undefined) return own;
      const { outputs, collections } = toolbox.outputPlan(tool, running.job, context);
      const isMissing = ({ name }: { name: string }) =>
        ![...own.outputs, ...own.collections].some((one) => one.name === name);
      return {
        outputs: [...own.outputs, ...outputs.filter((one) => !one.element && isMissing(one))],
        collections: [...own.collections, ...collections.filter(isMissing)],
      };
    };
  }

  private invalidParameters(errors: Record<string, string>, slice?: StepInputsForCollectionElement): Error {
    const element = [...(slice?.inputs.values() ?? [])].flat().find(({ identifier }) => identifier)?.identifier;
    const reasons = Object.entries(errors).map(([path, reason]) => {
      const [parameter] = createParameterFinder(this.tool.inputs, this.step.state)(path);
      return `${formatParameterName(path, parameter)}: ${reason}`;
    });
    const subject = `${this.tool.name} has invalid parameters${element ? ` for the element "${element}"` : ''}`;
    return invocationErrors('cannot-run', { reason: `${subject}. ${reasons.join(' ').replace(/\.$/, '')}` });
  }
}

function declaredOutputs(tool: Tool): JobOutputPlan {
  const plan: JobOutputPlan = { outputs: [], collections: [] };
  for (const { name, kind, label, hidden, collectionType = 'list' } of tool.outputs) {
    const common = { name, label: label?.includes('$') === false ? label : tool.name, hidden, extension: 'data' };
    if (kind === 'collection')
      plan.collections.push({ ...common, collectionType, genomeBuild: undefined, discover: [] });
    else plan.outputs.push({ ...common, fromWorkDir: undefined });
  }
  return plan;
}
