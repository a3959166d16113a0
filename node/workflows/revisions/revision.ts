/**
 * This folder changes the samples of a run in place. A *revision* gives the run new input collections, and has the steps
 * that depend on them planned again, which adopt the jobs that the run already has. This file builds a revision's log
 * entries. See docs/design/revisions.md. No I/O.
 */
import { createDraftEntry } from '../../../protocol/account/entries.js';
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import type { SampleChange } from '../../../protocol/account/invocation-revisions.js';
import type { RevisionCause } from '../../../protocol/account/kinds/invocation.js';
import type { InvocationInput, InvocationRecord } from '../../../protocol/account/records.js';
import { isCopiedInvocation } from '../../../protocol/ops/usage/origin.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import { requirePopulated } from '../../data/collections/new-collection.js';
import { requireMutableHistory } from '../../data/histories/mutable.js';
import {
  flattenInvocations,
  getProducedOutputs,
  getSubworkflowInvocation,
  type ResolvedWorkflowInvocation,
  resolveStepOutput,
} from '../invocations/progress.js';
import { listRunSamples, listSampleInputs, type SampleInput } from '../samples/run-samples.js';
import { createSampleNameMatcher } from '../samples/sample-names.js';
import { sampleErrors } from './errors.js';
import { GivenFiles } from './given-files.js';
import { assertListsAligned } from './list-alignment.js';
import { type DatatypeCheck, RevisedInputBuilder } from './revised-inputs.js';
import { listLeftOutSamples, listRevisionCauses, REVISIONS_PER_RUN_MAX } from './sample-changes.js';
import {
  addSamples,
  type ChangedSampleLists,
  type GivenSample,
  leaveOutSamples,
  listNames,
  readSampleLists,
  replaceSamples,
  type SampleLists,
} from './sample-lists.js';
import { buildSupersededDrafts } from './superseded.js';

export interface SampleChangeRequest extends Pick<SampleChange, 'action' | 'by' | 'reason'> {
  /** The samples to leave out, or to take back with their former files. */
  names: string[];
  /** The files of the samples to add or replace, by the index of the input step. */
  files: ReadonlyMap<number, readonly GivenSample[]>;
}

type ListChange = Pick<SampleChangeRequest, 'action' | 'names' | 'files'>;
type Steps = Generator<DraftLogEntry | undefined, void>;

/**
 * Generates the entries of the revision `id`. Nothing of the run changes before the revision's own entry.
 * @throws the errors of `sampleErrors`, `datasets/bad-collection`, `datasets/not-populated`
 */
export function* generateRevision(
  run: ResolvedWorkflowInvocation,
  request: SampleChangeRequest,
  { id, now, accepts }: { id: string; now: number; accepts: DatatypeCheck },
): Steps {
  const inputs = listChangeableInputs(run);
  const { by, reason } = request;
  const { lists, names, isTakenBack } = changeLists(run, inputs, request);
  if (names.length === 0) throw sampleErrors('bad-input', { reason: 'the request names no sample' });
  const after = yield* new RevisedInputBuilder(run, { id, now, accepts }).build(inputs, lists);
  yield* buildRevisionDrafts(run, id, inputs, after, {
    action: isTakenBack ? 'take_back' : request.action,
    samples: names,
    at: now,
    by,
    ...(reason && { reason }),
  });
}

/**
 * Lists the inputs that have the run's samples.
 * @throws `samples/not-changeable`, `samples/inner-run`, and the errors of `requirePopulated`
 */
export function listChangeableInputs(run: ResolvedWorkflowInvocation): SampleInput[] {
  const { view, record } = run;
  if (record.parent) throw sampleErrors('inner-run', { id: record.parent.invocation });
  requireMutableHistory(view, record.history);
  const inputs = listSampleInputs(run);
  const obstacles: [unknown, string][] = [
    [record.ended?.state === 'cancelled', 'it was cancelled'],
    [view.get('history', record.history)?.deleted, 'its history is deleted'],
    // Nobody has checked the workflow and the parameters of such a run, as a request to run them does.
    [isImported(record), 'it was imported'],
    [inputs.length === 0, 'none of its inputs is a list'],
    [(record.revision?.number ?? 0) >= REVISIONS_PER_RUN_MAX, `they have been changed ${REVISIONS_PER_RUN_MAX} times`],
  ];
  const reason = obstacles.find(([applies]) => applies)?.[1];
  if (reason) throw sampleErrors('not-changeable', { reason });
  for (const { collection } of inputs) requirePopulated(view, collection);
  return inputs;
}

/** Releases up to 0.6.0 did not mark the runs that they imported from archives. */
function isImported(record: InvocationRecord): boolean {
  if (record.uuid !== undefined || record.importedSampleChanges !== undefined) return true;
  return record.needs === undefined && record.revision === undefined && isCopiedInvocation(record, record.writtenAt);
}

function changeLists(
  run: ResolvedWorkflowInvocation,
  inputs: readonly SampleInput[],
  given: ListChange,
): ChangedSampleLists {
  const current = readSampleLists(run.view, inputs);
  const request = matchNames(run, current, given);
  const changed = applyChange(run, inputs, current, request);
  const added = request.action === 'add' ? request.files : new Map();
  assertListsAligned(run, { lists: changed.lists, current, added });
  return changed;
}

/** Spells the names in a request as the run does. */
function matchNames({ record }: ResolvedWorkflowInvocation, current: SampleLists, change: ListChange): ListChange {
  const present = [...current.values()].flat().flatMap(({ name, element }) => [name, element.identifier]);
  const match = createSampleNameMatcher([...present, ...listLeftOutSamples(record).map(({ name }) => name)]);
  const rename = ({ element, ...rest }: GivenSample): GivenSample => ({
    ...rest,
    element: { ...element, identifier: match(element.identifier) },
  });
  const files = new Map(Array.from(change.files, ([step, samples]) => [step, samples.map(rename)]));
  return { action: change.action, names: change.names.map(match), files };
}

function applyChange(
  run: ResolvedWorkflowInvocation,
  inputs: readonly SampleInput[],
  current: SampleLists,
  { action, names, files }: ListChange,
): ChangedSampleLists {
  const { view, record } = run;
  if (action === 'leave_out') return leaveOutSamples(inputs, current, names);
  const leftOut = new Set(listLeftOutSamples(record).map(({ name }) => name));
  const named = new Set([...names, ...[...files.values()].flat().map(({ element }) => element.identifier)]);
  const [unknown] = new Set(names).difference(leftOut).difference(listNames(current));
  if (unknown !== undefined) throw sampleErrors('unknown', { name: unknown, where: '' });
  const given = new GivenFiles(view, record);
  const former = readFormerSamples(run, inputs, named.intersection(leftOut));
  const changed =
    action === 'add'
      ? addSamples(view, inputs, current, files)
      : replaceSamples(view, inputs, current, files, former, (dataset) => given.isEdited(dataset));
  if (changed.names.some((name) => leftOut.has(name))) restoreOrder(run, inputs, changed.lists);
  return changed;
}

/** Returns left-out samples with the files that they had last. */
function readFormerSamples(run: ResolvedWorkflowInvocation, inputs: readonly SampleInput[], names: Set<string>) {
  const former: SampleLists = new Map();
  for (const [, { action, samples, before }] of listRevisionCauses(run.record).reverse()) {
    const found = new Set(action === 'leave_out' ? samples.filter((name) => names.delete(name)) : []);
    if (found.size === 0) continue;
    for (const [step, some] of readSampleLists(run.view, withCollections(run, inputs, before), found))
      former.set(step, [...(former.get(step) ?? []), ...some]);
  }
  return former;
}

/** Puts samples that are taken back where they were, because the result of a step that combines samples has their order. */
function restoreOrder(run: ResolvedWorkflowInvocation, inputs: readonly SampleInput[], lists: SampleLists): void {
  const causes = listRevisionCauses(run.record).map(([, cause]) => cause);
  const first = listRunSamples(withCollections(run, inputs, causes[0]?.before ?? {}));
  for (const [step, all] of lists) {
    const ranks = new Map<string, number>();
    for (const { name, elements } of first)
      for (const one of elements) if (one.step === step) ranks.set(name, one.position);
    for (const name of [...causes.flatMap(({ samples }) => samples), ...all.map((one) => one.name)])
      ranks.getOrInsert(name, ranks.size);
    all.sort((a, b) => (ranks.get(a.name) as number) - (ranks.get(b.name) as number));
  }
}

function withCollections(
  { view }: ResolvedWorkflowInvocation,
  inputs: readonly SampleInput[],
  ids: RevisionCause['before'],
) {
  return inputs.map((input) => ({
    ...input,
    collection: view.get('collection', ids[input.step] ?? '') ?? input.collection,
  }));
}

function buildRevisionDrafts(
  run: ResolvedWorkflowInvocation,
  id: string,
  inputs: readonly SampleInput[],
  changed: ReadonlyMap<number, string>,
  change: SampleChange & Pick<RevisionCause, 'repeats'>,
  outdated: readonly number[] = [],
): DraftLogEntry[] {
  const { view, record, definition } = run;
  const affected = new Set([...changed.keys(), ...outdated]);
  // Steps are in the order of their dependencies.
  for (const [index, { connections }] of definition.steps.entries())
    if (connections.some(({ from }) => affected.has(from.step))) affected.add(index);
  const steps = [...affected].filter((step) => !changed.has(step));
  const byStep = <T>(read: (input: SampleInput) => T) => Object.fromEntries(inputs.map((one) => [one.step, read(one)]));
  const collections = [...changed].map(([step, collection]) => [step, { kind: 'collection', id: collection }]);
  const revised = createDraftEntry('invocation.revised', {
    id: record.id,
    revision: {
      id,
      number: (record.revision?.number ?? 0) + 1,
      inputs: { ...record.revision?.inputs, ...Object.fromEntries(collections) },
      steps: { ...record.revision?.steps, ...Object.fromEntries(steps.map((step) => [step, id])) },
    },
    cause: {
      ...change,
      ...(record.revision && { follows: record.revision.id }),
      before: byStep(({ collection }) => collection.id),
      after: byStep(({ step, collection }) => changed.get(step) ?? collection.id),
      namedBy: byStep(({ namedBy }) => namedBy),
    },
  });
  // The user's own lists stay as they are.
  const lists = inputs.flatMap(({ step, collection }) => {
    const isReplaced = (changed.get(step) ?? collection.id) !== collection.id;
    return isReplaced && record.revision?.inputs[step] && collection.isRevised ? collection : [];
  });
  const outputs = steps.flatMap((step) => listOwnOutputs(run, step));
  const items = [...lists, ...outputs.map((one) => (one.kind === 'value' ? undefined : view.get(one.kind, one.id)))];
  // The scheduler reinstates adopted outputs as soon as it sees the revision, so they must be marked before.
  return [...items.flatMap(buildSupersededDrafts), revised];
}

/** Lists what a step or its subworkflow has produced, without the datasets that a `pick_value` step only passes on. */
function listOwnOutputs(invocation: ResolvedWorkflowInvocation, step: number): InvocationInput[] {
  const inner = getSubworkflowInvocation(invocation, step);
  if (inner)
    return flattenInvocations(inner).flatMap((one) => one.definition.steps.flatMap((_, at) => listProduced(one, at)));
  return listProduced(invocation, step);
}

function listProduced(invocation: ResolvedWorkflowInvocation, step: number): InvocationInput[] {
  const read = (invocation.definition.steps[step]?.connections ?? []).flatMap(({ from }) => {
    const given = resolveStepOutput(invocation, from.step, from.output);
    return given.is === 'known' && given.value.kind !== 'value' ? given.value.id : [];
  });
  return [...(getProducedOutputs(invocation, step)?.values() ?? [])].filter(
    (output) => output.kind !== 'value' && !read.includes(output.id),
  );
}

/** Whether the run has been repaired, and no revision in force has planned the steps again that this has outdated. */
export function mayNeedRepairRevision(record: InvocationRecord): boolean {
  if (!record.repairs || record.parent || record.ended?.state === 'cancelled') return false;
  return !listRevisionCauses(record).some(([id, { follows }]) => id === deriveRepairRevisionId(record, follows));
}

/** Builds the revision that plans outdated steps again. It changes no sample, so users do not see it among the changes. */
export function buildRepairRevision(run: ResolvedWorkflowInvocation, outdated: number[], now: number): DraftLogEntry[] {
  const id = deriveRepairRevisionId(run.record, run.record.revision?.id);
  const change: SampleChange = { action: 'replace', samples: [], at: now, by: '' };
  return buildRevisionDrafts(run, id, listSampleInputs(run), new Map(), change, outdated);
}

function deriveRepairRevisionId({ id, repairs }: InvocationRecord, follows: string | undefined): string {
  return deriveEntityId(follows ?? id, `repair/${repairs}`);
}

/** Finds the oldest change that is not in force, because another home node has revised the run at the same time. */
export function findDisplacedChange({ record }: Pick<ResolvedWorkflowInvocation, 'record'>) {
  if (record.causes === undefined || record.ended?.state === 'cancelled') return undefined;
  const inForce = new Set(listRevisionCauses(record).flatMap(([id, { repeats }]) => [id, repeats]));
  const displaced = Object.entries(record.causes).filter(([id, { repeats }]) => !repeats && !inForce.has(id));
  // A change whose predecessor has not reached this node yet may turn out to be in force.
  const isComplete = Object.values(record.causes).every(({ follows }) => !follows || record.causes?.[follows]);
  return isComplete ? displaced.sort(([a, x], [b, y]) => x.at - y.at || (a < b ? -1 : 1))[0] : undefined;
}

/**
 * Builds the revision that repeats a displaced change, as far as it still applies. Its steps are planned again in any
 * case, which takes the other home node's jobs into or out of the run.
 */
export function buildRepeatedRevision(run: ResolvedWorkflowInvocation, now: number): DraftLogEntry[] {
  const [repeats, cause] = findDisplacedChange(run) ?? [];
  if (repeats === undefined || cause === undefined) return [];
  const { view, record } = run;
  const id = deriveEntityId(record.revision?.id ?? record.id, `repeats/${repeats}`);
  const inputs = listSampleInputs(run);
  const { action, at, by, reason } = cause;
  const touched = inputs.filter(({ step }) => cause.before[step] !== cause.after[step]);
  const finish = (changed: ReadonlyMap<number, string>, samples: string[]) => {
    const all = new Map([...touched.map(({ step, collection }) => [step, collection.id] as const), ...changed]);
    return buildRevisionDrafts(run, id, inputs, all, { action, samples, at, by, ...(reason && { reason }), repeats });
  };
  try {
    const present = new Set(listRunSamples(inputs).map(({ name }) => name));
    const names = cause.samples.filter(
      (name) => action === 'replace' || present.has(name) === (action === 'leave_out'),
    );
    const given = readSampleLists(view, withCollections(run, inputs, cause.after), new Set(names));
    const files = new Map([...given].filter(([step]) => touched.some((input) => input.step === step)));
    const changed = changeLists(run, inputs, { action, names: action === 'leave_out' ? names : [], files });
    const steps = new RevisedInputBuilder(run, { id, now, accepts: () => true }).build(inputs, changed.lists);
    const drafts: DraftLogEntry[] = [];
    for (;;) {
      const next = steps.next();
      if (next.done) return [...drafts, ...finish(next.value, changed.names)];
      if (next.value) drafts.push(next.value);
    }
  } catch (error) {
    if (!isDomainError(error)) throw error;
    return finish(new Map(), []);
  }
}
