/**
 * This folder describes a run by sample. This file says what the samples are: the elements of the lists among the run's
 * inputs, except lists that its steps only read as a whole, such as one of reference genomes. No I/O.
 */
import type { CollectionRecord, JobRecord } from '../../../protocol/account/records.js';
import { getSubmittedJob } from '../../data/provenance/recomputed.js';
import { findCollectionOperation } from '../../jobs/collection-ops/operations.js';
import { sampleSheetToListType } from '../../toolbox/parameters/collection-type.js';
import {
  getStepJobId,
  getToolStepOutputs,
  type ResolvedWorkflowInvocation,
  resolveStepOutput,
} from '../invocations/progress.js';
import { isMappedStep, listRunSteps } from './run-steps.js';

/** An input of the run whose elements are samples. */
export interface SampleInput {
  /** The index of the input step. */
  step: number;
  /** The step's label, or else its number. */
  label: string;
  collection: CollectionRecord;
  /**
   * The first input with which a step matches this one by position, as it does with lists of forward and reverse reads.
   * That input's identifiers name the samples of both. Without such an input, it is `step`.
   */
  namedBy: number;
}

export interface RunSample {
  name: string;
  /** The sample's element in each input that has one. */
  elements: (CollectionRecord['elements'][number] & { step: number; position: number })[];
}

/** Lists the inputs that are lists, whether or not they have samples. */
export function listInputLists({ view, record, definition }: ResolvedWorkflowInvocation): SampleInput[] {
  return definition.steps.flatMap(({ label }, step) => {
    const given = record.inputs[step];
    const collection = given?.kind === 'collection' ? view.get('collection', given.id) : undefined;
    const isList = collection && sampleSheetToListType(collection.collectionType).split(':')[0] === 'list';
    return isList ? { step, label: label ?? String(step + 1), collection, namedBy: step } : [];
  });
}

/** Reads at most one job of each step. */
export function listSampleInputs(run: ResolvedWorkflowInvocation): SampleInput[] {
  // The steps of a new revision have no jobs yet that would show how they read the lists.
  const known = run.record.causes?.[run.record.revision?.id ?? '']?.namedBy;
  const lists = listInputLists(run).flatMap((list) => {
    const namedBy = known ? known[list.step] : list.step;
    return namedBy === undefined ? [] : { ...list, namedBy };
  });
  if (lists.length < 2) return lists;
  const { split, matched } = traceLists(run, lists);
  for (const group of matched) {
    const names = new Set(group.map(({ namedBy }) => namedBy));
    for (const list of lists) if (names.has(list.namedBy)) list.namedBy = Math.min(...names);
  }
  // A list that steps read only as a whole still has the samples if its elements have their names.
  const namesOf = ({ collection }: SampleInput) =>
    JSON.stringify(collection.elements.map((one) => one.identifier).sort());
  const named = new Set([...split].map(namesOf));
  return split.size > 0 ? lists.filter((list) => named.has(namesOf(list))) : lists;
}

/** Lists the samples in the order of the inputs. Elements of several inputs that have one name are one sample. */
export function listRunSamples(inputs: readonly SampleInput[]): RunSample[] {
  const samples = new Map<string, RunSample>();
  for (const { step, collection, namedBy } of inputs) {
    const naming = inputs.find((input) => input.step === namedBy)?.collection.elements ?? [];
    const names = naming.length === collection.elements.length ? naming : collection.elements;
    for (const [position, element] of collection.elements.entries()) {
      const name = (names[position] ?? element).identifier;
      samples.getOrInsertComputed(name, () => ({ name, elements: [] })).elements.push({ ...element, step, position });
    }
  }
  return [...samples.values()];
}

/** Finds the lists that a step takes apart or may yet take apart, and the groups that a step matches by position. */
function traceLists(run: ResolvedWorkflowInvocation, lists: readonly SampleInput[]) {
  const split = new Set<SampleInput>();
  const matched: SampleInput[][] = [];
  /** For each collection, the lists whose order it has. */
  const orders = Map.groupBy(lists, ({ collection }) => collection.id);
  for (const one of listRunSteps(run)) {
    const { invocation, index, step } = one;
    if (invocation === undefined) continue;
    const job = step.type === 'tool' ? run.view.get('job', getStepJobId(invocation.record, index, 0)) : undefined;
    const isOpen = job === undefined || findCollectionOperation(job.tool) !== undefined;
    const mappedOver = new Set<SampleInput>();
    for (const { input, from } of step.connections) {
      const given = resolveStepOutput(invocation, from.step, from.output);
      if (given.is !== 'known' || given.value.kind !== 'collection') continue;
      const collection = run.view.get('collection', given.value.id);
      const isMappedOver = job && collection && isMappedStep(one) && !readsWhole(job, input, collection);
      for (const list of orders.get(given.value.id) ?? []) {
        if (isMappedOver) mappedOver.add(list);
        if (isMappedOver || isOpen) split.add(list);
      }
    }
    if (mappedOver.size === 0) continue;
    matched.push([...mappedOver]);
    for (const output of getToolStepOutputs(invocation, index)?.values() ?? [])
      if (output.kind === 'collection') orders.set(output.id, [...mappedOver]);
  }
  return { split, matched };
}

export function readsWhole(job: JobRecord, path: string, { id, elements }: CollectionRecord): boolean {
  const read = new Set(getSubmittedJob(job).inputs[path]?.map((input) => input.id));
  return read.has(id) || (elements.length > 1 && elements.every((element) => read.has(element.id)));
}
