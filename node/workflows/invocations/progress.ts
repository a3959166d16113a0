/**
 * How far an invocation is, read from the log alone. The ids of what a step makes follow from the invocation and the
 * step, so a home that has never heard of it knows as much as the one that began it. Pure.
 */

import type { JsonObject } from '../../../protocol/account/entry.js';
import type { StepProgress } from '../../../protocol/account/kinds/invocation.js';
import type { AccountView, InvocationInput, InvocationRecord } from '../../../protocol/account/records.js';
import { derivedId } from '../../../protocol/wire/ids.js';
import { innerOutputs } from '../check.js';
import type { WorkflowDefinition, WorkflowStep } from '../definition.js';
import { outputName } from '../former-steps.js';
import { inputRules } from './input-rules.js';

/** An invocation with what it runs. */
export interface Invocation {
  view: AccountView;
  record: InvocationRecord;
  definition: WorkflowDefinition;
}

export type StepOutput =
  /** A dataset or collection that exists, however far its job is, or a value. */
  | { is: 'known'; value: InvocationInput }
  /** Its step has no jobs yet. */
  | { is: 'open' }
  /** The step has been scheduled, and made no such thing. */
  | { is: 'missing' };

const NOTHING: InvocationInput = { kind: 'value', value: null };

/** An optional input that was left out, compared by identity. Unlike a null, it leaves a parameter at its default. */
export const UNSET: InvocationInput = { kind: 'value', value: null };

/** The value of an input step: the given one, or else its default. */
export function inputOf(step: WorkflowStep, given: InvocationInput | undefined): InvocationInput {
  const { default: value = null, optional } = inputRules(step);
  const isNull = given?.kind === 'value' && given.value === null;
  if (given !== undefined && given !== UNSET && (optional || !isNull)) return given;
  return value === null ? UNSET : { kind: 'value', value };
}

export function stepId(invocation: string, step: number): string {
  return derivedId(invocation, `step/${step}`);
}

export function progressOf(record: InvocationRecord, step: number): StepProgress | undefined {
  return record.forks?.[step] ?? record.steps[step];
}

/** The id from which the step's jobs derive theirs. See forks.ts. */
function baseOf({ id, forks }: Pick<InvocationRecord, 'id' | 'forks'>, step: number): string {
  return forks?.[step]?.base ?? id;
}

export function jobId(invocation: string, step: number, number: number): string {
  return derivedId(invocation, `step/${step}/job/${number}`);
}

/** The invocation of a subworkflow. */
export function innerId(invocation: string, step: number): string {
  return derivedId(invocation, `step/${step}/invocation`);
}

/** The jobs of a tool's step in order; undefined as long as not all of them are in the log. */
export function jobsOf({ view, record }: Pick<Invocation, 'view' | 'record'>, step: number): string[] | undefined {
  const jobs = jobIds(record, step);
  return jobs.every((job) => view.get('job', job) !== undefined) ? jobs : undefined;
}

function jobIds(record: InvocationRecord, step: number): string[] {
  const said = progressOf(record, step);
  return Array.from({ length: said?.jobs ?? 1 }, (_, number) => jobId(baseOf(record, step), step, number));
}

export function innerOf({ view, record, definition }: Invocation, step: number): Invocation | undefined {
  const inner = view.get('invocation', innerId(baseOf(record, step), step));
  const workflow = definition.steps[step]?.subworkflow;
  return inner && workflow && { view, record: inner, definition: workflow };
}

/** A subworkflow does what its step in the outer one holds. */
export function invocationOf(
  view: AccountView,
  record: InvocationRecord,
  definition: (view: AccountView, version: string) => WorkflowDefinition,
): Invocation | undefined {
  const { parent } = record;
  if (parent === undefined) return { view, record, definition: definition(view, record.version) };
  const outer = view.get('invocation', parent.invocation);
  const around = outer && invocationOf(view, outer, definition);
  const inner = around?.definition.steps[parent.step]?.subworkflow;
  return inner && { view, record, definition: inner };
}

export function outputOf(invocation: Invocation, step: number, output: string): StepOutput {
  const { record, definition } = invocation;
  const found = definition.steps[step];
  switch (found?.type) {
    case undefined:
      return { is: 'missing' };
    case 'data_input':
    case 'data_collection_input':
    case 'parameter_input':
      return { is: 'known', value: inputOf(found, record.inputs[step]) };
    case 'pause': {
      const [from] = found.connections;
      if (record.reviews[step] !== true) return { is: 'open' };
      return from ? outputOf(invocation, from.from.step, from.from.output) : { is: 'known', value: NOTHING };
    }
    case 'subworkflow': {
      const inner = innerOf(invocation, step);
      if (inner === undefined) return { is: 'open' };
      const from = innerOutputs(inner.definition).get(output);
      return from ? outputOf(inner, from.step, from.output) : { is: 'missing' };
    }
    case 'tool': {
      const made = outputsOf(invocation, step);
      if (made === undefined) return { is: 'open' };
      const value = made.get(output) ?? [...made].find(([name]) => outputName(found, name) === output)?.[1];
      if (value) return { is: 'known', value };
      // The filters of a skipped job may have seen incomplete parameters.
      const isSkipped = (id: string) => invocation.view.get('job', id)?.outcome?.state === 'skipped';
      return record.skipped || jobIds(record, step).every(isSkipped)
        ? { is: 'known', value: NOTHING }
        : { is: 'missing' };
    }
  }
}

/**
 * What the jobs of a tool's step make, by name; of many jobs the collections around it, which are there with the first of
 * them. Undefined as long as there is none.
 */
export function outputsOf(
  { view, record }: Pick<Invocation, 'view' | 'record'>,
  step: number,
): Map<string, InvocationInput> | undefined {
  const job = view.get('job', jobId(baseOf(record, step), step, 0));
  const isWithout = progressOf(record, step)?.jobs === 0;
  if (job === undefined && !isWithout) return undefined;
  const made = new Map<string, InvocationInput>();
  for (const [name, id] of Object.entries(job?.outputs ?? {})) made.set(name, { kind: 'dataset', id });
  for (const [name, id] of Object.entries(job?.outputCollections ?? {})) made.set(name, { kind: 'collection', id });
  for (const name of progressOf(record, step)?.implicit ?? [])
    made.set(name, { kind: 'collection', id: implicitId(record, step, name) });
  return made;
}

/** The collection around the outputs of one name of all jobs. */
export function implicitId(record: Pick<InvocationRecord, 'id' | 'forks'>, step: number, output: string): string {
  return derivedId(jobId(baseOf(record, step), step, 0), `implicit/${output}`);
}

/** What a step takes, by the path of its parameter, several in their order. */
export function connectionsOf(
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

/** For `${name}` in the names that steps give: what was said at the start, and the values of labelled parameters. */
export function replacementsOf({
  record,
  definition,
}: Pick<Invocation, 'record' | 'definition'>): Record<string, string> {
  const values: Record<string, string> = {};
  for (const [index, step] of definition.steps.entries()) {
    if (step.type !== 'parameter_input' || !step.label) continue;
    const given = record.inputs[index];
    const value = given?.kind === 'value' ? given.value : inputRules(step).default;
    if (value !== undefined && value !== null)
      values[step.label] = typeof value === 'string' ? value : JSON.stringify(value);
  }
  return { ...values, ...record.replacements };
}

export type Message = JsonObject & { reason: string };

/** An invocation, and those of its subworkflows. */
export function withInner(invocation: Invocation): Invocation[] {
  const inner = invocation.definition.steps.flatMap(({ type }, step) => {
    const found = type === 'subworkflow' ? innerOf(invocation, step) : undefined;
    return found ? withInner(found) : [];
  });
  return [invocation, ...inner];
}

/** Every job that there is, also of steps that are half submitted. */
export function jobsIn({ view, record, definition }: Invocation, step: number): string[] {
  if (definition.steps[step]?.type !== 'tool') return [];
  return jobIds(record, step).filter((job) => view.get('job', job) !== undefined);
}

/** The jobs of all its steps, those of subworkflows included. */
export function jobsWithin(invocation: Invocation): string[] {
  return withInner(invocation).flatMap((one) => one.definition.steps.flatMap((_, step) => jobsIn(one, step)));
}

/** Those that have not ended, and that nobody has cancelled. The first home's jobs of a forked step are included. */
export function openJobs(invocation: Invocation): string[] {
  const { forks, ...unforked } = invocation.record;
  const jobs = invocation.definition.steps.flatMap((_, step) => [
    ...jobsIn(invocation, step),
    ...(forks?.[step] ? jobsIn({ ...invocation, record: unforked }, step) : []),
  ]);
  return jobs.filter((id) => {
    const job = invocation.view.get('job', id);
    return job !== undefined && job.outcome === undefined && !job.cancelled;
  });
}
