/**
 * Keeps a change of samples from shifting one list against another. Lists whose elements have different names are known to
 * belong together only once a step has matched them directly. Until then, each can be changed alone. If their lengths
 * then differ, a step that matches them fails, so only lists of equal length can mix samples. No I/O.
 */
import { ORDER_ONLY_CONNECTION } from '../definition.js';
import {
  getStepJobId,
  getSubworkflowInvocation,
  type ResolvedWorkflowInvocation,
  resolveStepOutput,
} from '../invocations/progress.js';
import { listInputLists, readsWhole, type SampleInput } from '../samples/run-samples.js';
import { isMappedStep } from '../samples/run-steps.js';
import { sampleErrors } from './errors.js';
import { listRevisionCauses } from './sample-changes.js';
import type { GivenSample, SampleLists } from './sample-lists.js';

/** The indices of input steps. */
type Sources = ReadonlySet<number>;

export interface ListChange {
  /** The changed lists. */
  lists: SampleLists;
  /** The lists of all inputs with samples, before the change. */
  current: SampleLists;
  /** The new samples. Empty unless the change adds some. */
  added: ReadonlyMap<number, readonly GivenSample[]>;
}

/** @throws `samples/misaligned` if a step could match an element with one that the user has not given with it */
export function assertListsAligned(run: ResolvedWorkflowInvocation, change: ListChange): void {
  const inputs = listInputLists(run);
  if (inputs.length < 2) return;
  const matched = new Set<string>();
  traceMatches(run, new Map(inputs.map(({ step }) => [step, new Set([step])])), matched);
  const lists = inputs.map((input) => readList(input, change));
  for (const [at, a] of lists.entries()) {
    for (const b of lists.slice(at + 1)) {
      if (!matched.has(`${a.step} ${b.step}`) || !(a.hasMoved || b.hasMoved)) continue;
      const position = findMisalignment(run, change, a, b);
      if (position < 0) continue;
      const [name, otherName] = [a.identifiers[position], b.identifiers[position]];
      throw sampleErrors('misaligned', { input: a.label, otherInput: b.label, name, otherName });
    }
  }
}

type ChangedList = ReturnType<typeof readList>;

function readList(input: SampleInput, { lists, current }: ListChange) {
  const before = input.collection.elements.map(({ identifier }) => identifier);
  const samples = lists.get(input.step) ?? current.get(input.step);
  const identifiers = samples?.map(({ element }) => element.identifier) ?? before;
  const hasMoved = identifiers.length !== before.length || identifiers.some((one, at) => one !== before[at]);
  return { ...input, identifiers, names: samples?.map(({ name }) => name) ?? before, hasMoved };
}

/** Returns the first position whose elements may be of different samples, or -1. */
function findMisalignment(run: ResolvedWorkflowInvocation, change: ListChange, a: ChangedList, b: ChangedList): number {
  if (a.names.length !== b.names.length) return -1;
  const [ownNames, otherNames] = [new Set(a.names), new Set(b.names)];
  // A step rejects equal names in different orders, unless the workflow has put them in order.
  if (ownNames.isSubsetOf(otherNames)) return -1;
  const [own, others] = [listArrivals(run, change, a), listArrivals(run, change, b)];
  return a.names.findIndex((name, at) => {
    const other = b.names[at] as string;
    if (name === other) return false;
    return own[at] === undefined || own[at] !== others[at] || otherNames.has(name) || ownNames.has(other);
  });
}

/**
 * Says for each element which request gave it, as which of how many. Two lists are matched as the user gave them where
 * that is equal. It is undefined for new samples that have no order.
 */
function listArrivals(run: ResolvedWorkflowInvocation, { added }: ListChange, list: ChangedList) {
  const { step, collection } = list;
  const read = (id = '') => run.view.get('collection', id)?.elements.map(({ identifier }) => identifier) ?? [];
  const arrivals = new Map<string, string | undefined>();
  const note = (request: string, identifiers: readonly string[]) => {
    for (const [at, one] of identifiers.entries()) arrivals.set(one, `${request} ${at} of ${identifiers.length}`);
  };
  const causes = listRevisionCauses(run.record);
  note('first', read(causes[0]?.[1].before[step] ?? collection.id));
  for (const [id, { action, before, after }] of causes)
    if (action === 'add') note(id, [...new Set(read(after[step])).difference(new Set(read(before[step])))]);
  const fresh = added.get(step) ?? [];
  note(
    'now',
    fresh.map(({ element }) => element.identifier),
  );
  for (const { element, isUnordered } of fresh) if (isUnordered) arrivals.delete(element.identifier);
  return list.identifiers.map((identifier) => arrivals.get(identifier));
}

/**
 * Adds to `matched` each pair of lists that a step matches by position, or may match once it is planned, also after
 * other steps have copied or rewritten them. Returns the lists from which any step's collections derive.
 */
function traceMatches(
  invocation: ResolvedWorkflowInvocation,
  given: ReadonlyMap<number, Sources>,
  matched: Set<string>,
): Sources {
  const { view, record, definition } = invocation;
  const sources = new Map(given);
  const unite = (all: readonly Sources[]) => new Set(all.flatMap((one) => [...one]));
  for (const [index, step] of definition.steps.entries()) {
    const read = step.connections.flatMap((connection) => {
      const output = resolveStepOutput(invocation, connection.from.step, connection.from.output);
      const value = output.is === 'known' ? output.value : undefined;
      if (connection.input === ORDER_ONLY_CONNECTION || (value && value.kind !== 'collection')) return [];
      const collection = value && view.get('collection', value.id);
      return { ...connection, collection, lists: sources.get(connection.from.step) ?? new Set<number>() };
    });
    if (read.length === 0) continue;
    const inner = getSubworkflowInvocation(invocation, index);
    if (inner) {
      sources.set(index, traceMatches(inner, new Map(read.map((one) => [one.inner ?? -1, one.lists])), matched));
      continue;
    }
    const job = step.type === 'tool' ? view.get('job', getStepJobId(record, index, 0)) : undefined;
    const mappedOver = read.filter(
      ({ input, collection }) =>
        job === undefined ||
        (isMappedStep({ invocation, index }) && !(collection && readsWhole(job, input, collection))),
    );
    for (const { lists: own } of mappedOver)
      for (const { lists: others } of mappedOver)
        for (const a of own.difference(others)) for (const b of others.difference(own)) matched.add(`${a} ${b}`);
    sources.set(index, unite((mappedOver.length > 0 ? mappedOver : read).map(({ lists }) => lists)));
  }
  return unite([...sources.values()]);
}
