/**
 * Reads an invocation's progress from the account log alone. The ids of a step's jobs and outputs are derived from the
 * invocation and the step, so a new home node knows as much as the one that started it. No I/O.
 */

import type { JsonObject } from '../../../protocol/account/entry.js';
import { type JobStretch, toRevisedStepKey } from '../../../protocol/account/invocation-revisions.js';
import {
  type InvocationStepProgress,
  type RevisedStepPlan,
  STEP_JOB_IDS_PER_PART,
} from '../../../protocol/account/kinds/invocation.js';
import type { AccountView, InvocationInput, InvocationRecord, JobRecord } from '../../../protocol/account/records.js';
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import { findCurrentAttempt } from '../../data/provenance/attempts.js';
import { getSubworkflowOutputs } from '../check.js';
import type { WorkflowDefinition, WorkflowStep } from '../definition.js';
import { migrateLegacyStepOutputName } from '../former-steps.js';
import { sortPickInputs } from '../pick-value.js';
import { getStepDefaults, isFileOrCollectionDefault } from '../step-defaults.js';
import { getInputConstraints } from './input-rules.js';

/** An invocation's record, with its workflow definition and its owner's account view. */
export interface ResolvedWorkflowInvocation {
  view: AccountView;
  record: InvocationRecord;
  definition: WorkflowDefinition;
}

export type WorkflowStepOutputStatus =
  /** The output is a value, or a dataset or collection that exists even if its job has not finished. */
  | { is: 'known'; value: InvocationInput }
  /** The output's step has no jobs yet. */
  | { is: 'open' }
  /** The step has been scheduled, but has no such output. */
  | { is: 'missing' };

const NULL_INPUT: InvocationInput = { kind: 'value', value: null };

/** Sentinel for an omitted optional input, compared by identity. Unlike null, it leaves a parameter at its default. */
export const OMITTED_WORKFLOW_INPUT: InvocationInput = { kind: 'value', value: null };

/** The value of an input step: the given one, or else its default. */
export function resolveInputStepValue(step: WorkflowStep, given: InvocationInput | undefined): InvocationInput {
  const { default: value = null, optional } = getInputConstraints(step);
  const isNull = given?.kind === 'value' && given.value === null;
  if (given !== undefined && given !== OMITTED_WORKFLOW_INPUT && (optional || !isNull)) return given;
  return value === null ? OMITTED_WORKFLOW_INPUT : { kind: 'value', value };
}

export function deriveInvocationStepId(invocation: string, step: number): string {
  return deriveEntityId(invocation, `step/${step}`);
}

export function getInvocationStepId(record: InvocationRecord, step: number): string {
  return record.steps[step]?.id ?? deriveInvocationStepId(record.id, step);
}

export function getStepProgress(record: InvocationRecord, step: number): InvocationStepProgress | undefined {
  return isRevisedStep(record, step) ? getRevisedPlan(record, step) : (record.forks?.[step] ?? record.steps[step]);
}

/** Counts the jobs of the current plans, except those of steps that have recorded no progress. */
export function countPlannedJobs(record: InvocationRecord | undefined): number {
  if (record === undefined) return 0;
  const steps = Object.keys({ ...record.steps, ...record.forks, ...record.revision?.steps });
  return steps.reduce((count, step) => count + (getStepProgress(record, Number(step))?.jobs ?? 1), 0);
}

type PlannedRecord = Pick<InvocationRecord, 'id' | 'forks' | 'revision' | 'plans'>;

/** Whether a revision of the run has discarded the step's first plan. */
export function isRevisedStep({ revision }: PlannedRecord, step: number): boolean {
  return revision?.steps[step] !== undefined;
}

/** Returns the plan of a revised step, or undefined until the step has been planned again. */
export function getRevisedPlan({ revision, plans }: PlannedRecord, step: number): RevisedStepPlan | undefined {
  const id = revision?.steps[step];
  return id === undefined ? undefined : plans?.[toRevisedStepKey(id, step)];
}

/**
 * Returns the id from which a step's job ids are derived: the invocation's id, unless a later home node planned the
 * step under different ids (forks.ts) or a revision did. Nothing derives from a revision's own id, so a revised step has
 * no jobs until it has a plan.
 */
export function getStepIdBase(record: PlannedRecord, step: number): string {
  return getRevisedPlan(record, step)?.base ?? record.revision?.steps[step] ?? record.forks?.[step]?.base ?? record.id;
}

export function deriveStepJobId(invocation: string, step: number, number: number): string {
  return deriveEntityId(invocation, `step/${step}/job/${number}`);
}

/** Derives the id of a subworkflow step's invocation. */
export function deriveSubInvocationId(invocation: string, step: number): string {
  return deriveEntityId(invocation, `step/${step}/invocation`);
}

/** Returns the job ids of a tool step in order, or undefined until all its jobs are in the log. */
export function getStepJobsIfAllSubmitted(
  { view, record }: Pick<ResolvedWorkflowInvocation, 'view' | 'record'>,
  step: number,
): string[] | undefined {
  const jobs = jobIds(record, step).map((id) => getCurrentJob(view, id)?.id);
  return jobs.every((job) => job !== undefined) ? jobs : undefined;
}

function jobIds(record: InvocationRecord, step: number): string[] {
  const progress = getStepProgress(record, step);
  return Array.from({ length: progress?.jobs ?? 1 }, (_, number) => getStepJobId(record, step, number));
}

/** Returns the job that stands in the place of the job `id`, which is another one after a repair. */
function getCurrentJob(view: AccountView, id: string): JobRecord | undefined {
  const job = view.get('job', id);
  return job && findCurrentAttempt(view, job);
}

const idsOfStretches = new WeakMap<readonly JobStretch[], string[]>();

export function expandJobStretches(stretches: readonly JobStretch[], step: number): readonly string[] {
  return idsOfStretches.getOrInsertComputed(stretches, (all) =>
    all.flatMap(([base, first, length]) => Array.from({ length }, (_, at) => deriveStepJobId(base, step, first + at))),
  );
}

/** Returns the id of the job that was planned for a place in a step. `iterateStepJobs` follows its replacements. */
export function getStepJobId(record: InvocationRecord, step: number, number: number): string {
  const stretches = getRevisedPlan(record, step)?.stretches;
  if (stretches) return expandJobStretches(stretches, step)[number] ?? '';
  const part = record.jobIds?.[`${step}.${Math.floor(number / STEP_JOB_IDS_PER_PART)}`];
  return part?.[number % STEP_JOB_IDS_PER_PART] ?? deriveStepJobId(getStepIdBase(record, step), step, number);
}

export function getSubInvocationId(record: InvocationRecord, step: number): string {
  return record.steps[step]?.invocation ?? deriveSubInvocationId(getStepIdBase(record, step), step);
}

export function getSubworkflowInvocation(
  { view, record, definition }: ResolvedWorkflowInvocation,
  step: number,
): ResolvedWorkflowInvocation | undefined {
  const inner = view.get('invocation', getSubInvocationId(record, step));
  const workflow = definition.steps[step]?.subworkflow;
  return inner && workflow && { view, record: inner, definition: workflow };
}

/**
 * Pairs an invocation record with its workflow definition. A subworkflow's definition comes from its step in the
 * parent.
 */
export function resolveInvocation(
  view: AccountView,
  record: InvocationRecord,
  definition: (view: AccountView, version: string) => WorkflowDefinition,
): ResolvedWorkflowInvocation | undefined {
  const { parent } = record;
  if (parent === undefined) return { view, record, definition: definition(view, record.version) };
  const outer = view.get('invocation', parent.invocation);
  const enclosing = outer && resolveInvocation(view, outer, definition);
  const inner = enclosing?.definition.steps[parent.step]?.subworkflow;
  return inner && { view, record, definition: inner };
}

export function resolveStepOutput(
  invocation: ResolvedWorkflowInvocation,
  step: number,
  output: string,
): WorkflowStepOutputStatus {
  const { record, definition } = invocation;
  const found = definition.steps[step];
  switch (found?.type) {
    case undefined:
      return { is: 'missing' };
    case 'data_input':
    case 'data_collection_input':
    case 'parameter_input':
      return { is: 'known', value: resolveInputStepValue(found, record.inputs[step]) };
    case 'pause': {
      const [from] = found.connections;
      if (record.reviews[step] !== true) return { is: 'open' };
      return from
        ? resolveStepOutput(invocation, from.from.step, from.from.output)
        : { is: 'known', value: NULL_INPUT };
    }
    case 'pick_value':
      return output === 'output' ? resolvePickedOutput(invocation, step) : { is: 'missing' };
    case 'subworkflow': {
      const inner = getSubworkflowInvocation(invocation, step);
      if (inner === undefined) return { is: 'open' };
      const from = getSubworkflowOutputs(inner.definition).get(output);
      return from ? resolveStepOutput(inner, from.step, from.output) : { is: 'missing' };
    }
    case 'tool': {
      const produced = getToolStepOutputs(invocation, step);
      if (produced === undefined) return { is: 'open' };
      const value =
        produced.get(output) ??
        [...produced].find(([name]) => migrateLegacyStepOutputName(found, name) === output)?.[1];
      if (value) return { is: 'known', value };
      // A skipped job's output filters may have seen incomplete parameters, so treat a missing output as null.
      const isSkipped = (id: string) => invocation.view.get('job', id)?.outcome?.state === 'skipped';
      return record.skipped || jobIds(record, step).every(isSkipped)
        ? { is: 'known', value: NULL_INPUT }
        : { is: 'missing' };
    }
  }
}

/** A `pick_value` step that has run without recording an output has picked the first of its plain values. */
function resolvePickedOutput(invocation: ResolvedWorkflowInvocation, step: number): WorkflowStepOutputStatus {
  const { record, definition } = invocation;
  const progress = getStepProgress(record, step);
  if (progress === undefined) return { is: 'open' };
  if (progress.outputs) return { is: 'known', value: progress.outputs.output ?? NULL_INPUT };
  const sources = getStepInputConnections(definition, step);
  const defaults = new Map(getStepDefaults(definition.steps[step] as WorkflowStep));
  for (const name of sortPickInputs([...sources.keys(), ...defaults.keys()])) {
    const [from] = sources.get(name) ?? [];
    if (from === undefined && isFileOrCollectionDefault(defaults.get(name))) continue;
    const given: WorkflowStepOutputStatus = from
      ? resolveStepOutput(invocation, from.step, from.output)
      : { is: 'known', value: { kind: 'value', value: defaults.get(name) ?? null } };
    if (given.is !== 'known' || (given.value.kind === 'value' && given.value.value !== null)) return given;
  }
  return { is: 'missing' };
}

/** Returns the datasets and collections that a tool or `pick_value` step has produced. Undefined for any other step. */
export function getProducedOutputs(
  invocation: ResolvedWorkflowInvocation,
  step: number,
): Map<string, InvocationInput> | undefined {
  const type = invocation.definition.steps[step]?.type;
  if (type === 'tool') return getToolStepOutputs(invocation, step);
  const progress = type === 'pick_value' ? getStepProgress(invocation.record, step) : undefined;
  return progress && new Map(Object.entries(progress.outputs ?? {}));
}

/**
 * Returns a tool step's outputs by name; for a mapped step, its implicit collections. Undefined until the step is
 * submitted.
 */
export function getToolStepOutputs(
  { view, record }: Pick<ResolvedWorkflowInvocation, 'view' | 'record'>,
  step: number,
): Map<string, InvocationInput> | undefined {
  const named = record.steps[step]?.outputs;
  if (named) return new Map(Object.entries(named));
  // A revised step may begin with an adopted job. Its collections are complete only with the last of its new ones.
  const last = getRevisedPlan(record, step)?.stretches?.findLast(([base]) => base === getStepIdBase(record, step));
  if (last && !view.get('job', deriveStepJobId(last[0], step, last[1] + last[2] - 1))) return undefined;
  const job = getCurrentJob(view, getStepJobId(record, step, 0));
  const hasNoJobs = getStepProgress(record, step)?.jobs === 0;
  if (job === undefined && !hasNoJobs) return undefined;
  const produced = new Map<string, InvocationInput>();
  for (const [name, id] of Object.entries(job?.outputs ?? {})) produced.set(name, { kind: 'dataset', id });
  for (const [name, id] of Object.entries(job?.outputCollections ?? {})) produced.set(name, { kind: 'collection', id });
  for (const name of getStepProgress(record, step)?.implicit ?? [])
    produced.set(name, { kind: 'collection', id: deriveImplicitCollectionId(record, step, name) });
  return produced;
}

/** Derives the id of the implicit collection that gathers one output from all jobs of a mapped step. */
export function deriveImplicitCollectionId(record: PlannedRecord, step: number, output: string): string {
  return deriveEntityId(deriveStepJobId(getStepIdBase(record, step), step, 0), `implicit/${output}`);
}

/** Returns the id of a mapped step's first implicit collection, which also identifies the step's group of jobs. */
export function getFirstImplicitCollectionId(record: InvocationRecord, step: number): string | undefined {
  const { implicit: [name] = [], outputs } = getStepProgress(record, step) ?? {};
  return name === undefined ? undefined : (outputs?.[name]?.id ?? deriveImplicitCollectionId(record, step, name));
}

/** Groups the sources of a step's connections by parameter path, preserving their order. */
export function getStepInputConnections(
  definition: WorkflowDefinition,
  step: number,
): Map<string, { step: number; output: string }[]> {
  const found = new Map<string, { step: number; output: string }[]>();
  for (const { input, from } of definition.steps[step]?.connections ?? []) {
    const known = found.get(input);
    if (known) known.push(from);
    else found.set(input, [from]);
  }
  return found;
}

/**
 * Returns the values for `${name}` in post-job actions: labelled input parameters, overridden by the request's
 * replacements.
 */
export function getPlaceholderReplacements({
  record,
  definition,
}: Pick<ResolvedWorkflowInvocation, 'record' | 'definition'>): Record<string, string> {
  const values: Record<string, string> = {};
  for (const [index, step] of definition.steps.entries()) {
    if (step.type !== 'parameter_input' || !step.label) continue;
    const given = record.inputs[index];
    const value = given?.kind === 'value' ? given.value : getInputConstraints(step).default;
    if (value !== undefined && value !== null)
      values[step.label] = typeof value === 'string' ? value : JSON.stringify(value);
  }
  return { ...values, ...record.replacements };
}

export type InvocationMessage = JsonObject & { reason: string };

/** Returns an invocation followed by all its subworkflow invocations. */
export function flattenInvocations(invocation: ResolvedWorkflowInvocation): ResolvedWorkflowInvocation[] {
  const inner = invocation.definition.steps.flatMap(({ type }, step) => {
    const found = type === 'subworkflow' ? getSubworkflowInvocation(invocation, step) : undefined;
    return found ? flattenInvocations(found) : [];
  });
  return [invocation, ...inner];
}

/** Returns the ids of a step's existing jobs, even if the step is only partly submitted. */
export function getExistingStepJobs(
  invocation: ResolvedWorkflowInvocation,
  step: number,
  limit = Number.POSITIVE_INFINITY,
): string[] {
  return Array.from(iterateStepJobs(invocation, step).take(limit), ({ id }) => id);
}

/** Reads a step's existing jobs one at a time, so that the caller can pause. A replacement stands for a failed job. */
export function* iterateStepJobs(invocation: ResolvedWorkflowInvocation, step: number): Generator<JobRecord> {
  for (const job of iteratePlannedJobs(invocation, step)) yield findCurrentAttempt(invocation.view, job);
}

/** Reads a step's existing jobs as the run submitted them, whether or not they have been replaced. */
export function* iteratePlannedJobs(
  { view, record, definition }: ResolvedWorkflowInvocation,
  step: number,
): Generator<JobRecord> {
  const count = definition.steps[step]?.type === 'tool' ? (getStepProgress(record, step)?.jobs ?? 1) : 0;
  for (let number = 0; number < count; number++) {
    const job = view.get('job', getStepJobId(record, step, number));
    if (job !== undefined) yield job;
  }
}

/** Returns the ids of all jobs of an invocation, including those of its subworkflows. */
export function getAllInvocationJobs(invocation: ResolvedWorkflowInvocation): string[] {
  return Array.from(iterateAllInvocationJobs(invocation), ({ id }) => id);
}

export function* iterateAllInvocationJobs(invocation: ResolvedWorkflowInvocation): Iterable<JobRecord> {
  for (const one of flattenInvocations(invocation))
    for (const step of one.definition.steps.keys()) yield* iterateStepJobs(one, step);
}
