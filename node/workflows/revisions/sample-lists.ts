/**
 * Works out the elements that a run's input lists have after samples are added, replaced or left out. Lists that a step
 * matches by position are changed at the same positions. No I/O.
 */
import type { SampleSheet } from '../../../protocol/account/entries.js';
import type { AccountView } from '../../../protocol/account/records.js';
import {
  getElementsForCopy,
  type NewCollectionElement,
  type ResolvedCollectionElement,
  resolveNewElements,
} from '../../data/collections/new-collection.js';
import { listRunSamples, type SampleInput } from '../samples/run-samples.js';
import { sampleErrors } from './errors.js';

export type SheetRow = SampleSheet['rows'][string];

/** Files for one sample in one input. A pair may have only the side that is replaced. */
export interface GivenSample {
  element: NewCollectionElement;
  row?: SheetRow | undefined;
  /** Set if the sample was one of several keys of a JSON object, which have no order. */
  isUnordered?: boolean;
}

export interface ListedSample {
  /** The sample's name, which differs from the element's identifier in the second of two lists that are matched by position. */
  name: string;
  element: ResolvedCollectionElement;
  row: SheetRow | undefined;
  /** Whether the request has supplied files for it. */
  isGiven?: true;
  /** The files that a replaced or returning sample had before the request. */
  formerFiles?: string[];
}

/** The samples of each input, by the index of its step. */
export type SampleLists = Map<number, ListedSample[]>;

export interface ChangedSampleLists {
  /** Only the lists that have changed. */
  lists: SampleLists;
  names: string[];
  /** Whether the change only returns left-out samples as they were. */
  isTakenBack?: boolean;
}

export function readSampleLists(
  view: AccountView,
  inputs: readonly SampleInput[],
  only?: ReadonlySet<string>,
): SampleLists {
  const lists: SampleLists = new Map(inputs.map(({ step }) => [step, []]));
  const sheets = new Map(
    inputs.map(({ step, collection }) => [step, new Map(Object.entries(collection.sheet?.rows ?? {}))]),
  );
  const placed = listRunSamples(inputs).flatMap(({ name, elements }) =>
    only?.has(name) === false ? [] : elements.map((element) => ({ name, ...element })),
  );
  for (const { name, step, identifier, kind, id } of placed.sort((a, b) => a.position - b.position)) {
    const element = expand(view, kind === 'dataset' ? { identifier, dataset: id } : { identifier, collection: id });
    lists.get(step)?.push({ name, element, row: sheets.get(step)?.get(identifier) });
  }
  return lists;
}

/** @throws `samples/unknown`, `samples/none-left` */
export function leaveOutSamples(
  inputs: readonly SampleInput[],
  current: SampleLists,
  names: string[],
): ChangedSampleLists {
  const leftOut = new Set(names);
  const known = listNames(current);
  const unknown = names.find((name) => !known.has(name));
  if (unknown !== undefined) throw sampleErrors('unknown', { name: unknown, where: '' });
  const lists: SampleLists = new Map();
  for (const { step, label } of inputs) {
    const all = current.get(step) ?? [];
    const remaining = all.filter(({ name }) => !leftOut.has(name));
    if (remaining.length === all.length) continue;
    if (remaining.length === 0) throw sampleErrors('none-left', { input: label });
    lists.set(step, remaining);
  }
  return { lists, names: [...leftOut] };
}

/** @throws `samples/duplicate`, `samples/bad-input`, `datasets/bad-collection` */
export function addSamples(
  view: AccountView,
  inputs: readonly SampleInput[],
  current: SampleLists,
  given: ReadonlyMap<number, readonly GivenSample[]>,
): ChangedSampleLists {
  const lists: SampleLists = new Map();
  const added = new Set<string>();
  for (const input of inputs) {
    const partners = inputs.filter((other) => other.namedBy === input.namedBy || hasSameIdentifiers(input, other));
    const first = partners.find(({ step }) => given.get(step)?.length);
    if (first === undefined) continue;
    const names = (given.get(first.step) ?? []).map(({ element }) => element.identifier);
    const own = orderLike(names, given.get(input.step) ?? [], hasSameIdentifiers(input, first));
    if (own === undefined) {
      const reason = `the inputs "${first.label}" and "${input.label}" are processed side by side, and so need the same new samples`;
      throw sampleErrors('bad-input', { reason });
    }
    const isMatchedByPosition = own.some(({ element }, position) => element.identifier !== names[position]);
    if (isMatchedByPosition && [...own, ...(given.get(first.step) ?? [])].some(({ isUnordered }) => isUnordered)) {
      const reason = `the new samples of "${first.label}" and "${input.label}" have different names, so they must be given as collections, which have an order, or one at a time`;
      throw sampleErrors('bad-input', { reason });
    }
    const all = current.get(input.step) ?? [];
    const used = new Set(all.flatMap(({ name, element }) => [name, element.identifier]));
    const fresh = own.map(({ element, row }, position): ListedSample => {
      const name = names[position] as string;
      const taken = [name, element.identifier].find((one) => used.has(one));
      if (taken !== undefined) throw sampleErrors('duplicate', { name: taken });
      used.add(name).add(element.identifier);
      added.add(name);
      return { name, element: checkStructure(view, input, expand(view, element)), row, isGiven: true };
    });
    lists.set(input.step, [...all, ...fresh]);
  }
  return { lists, names: [...added] };
}

/**
 * Replaces files of samples. `former` has the left-out samples to take back, which keep the files that are not given.
 * The same files are a change if one `isEdited`.
 * @throws `samples/unknown`, `samples/unchanged`, `datasets/bad-collection`
 */
export function replaceSamples(
  view: AccountView,
  inputs: readonly SampleInput[],
  current: SampleLists,
  given: ReadonlyMap<number, readonly GivenSample[]>,
  former: SampleLists,
  isEdited: (dataset: string) => boolean,
): ChangedSampleLists {
  const lists: SampleLists = new Map();
  const changed = listNames(former);
  const named = new Set<string>();
  let isTakenBack = true;
  for (const input of inputs) {
    const returning = (former.get(input.step) ?? []).map(
      (one): ListedSample => ({ ...one, isGiven: true, formerFiles: listFiles(one.element) }),
    );
    const all = [...(current.get(input.step) ?? []), ...returning];
    const positions = new Map(all.map(({ element }, position) => [element.identifier, position]));
    for (const [position, { name }] of all.entries()) positions.set(name, position);
    for (const { element, row } of given.get(input.step) ?? []) {
      const position = positions.get(element.identifier) ?? -1;
      const before = all[position];
      if (!before) throw sampleErrors('unknown', { name: element.identifier, where: ` in the input "${input.label}"` });
      const files = checkStructure(view, input, completePair(before.element, expand(view, element)));
      const after = { name: before.name, element: files, row: row ?? before.row };
      named.add(before.name);
      const isSame = JSON.stringify([after.element, after.row]) === JSON.stringify([before.element, before.row]);
      if (isSame && !listFiles(files).some(isEdited)) continue;
      all[position] = { ...after, isGiven: true, formerFiles: listFiles(before.element) };
      isTakenBack = false;
      changed.add(before.name);
    }
    if (all.some(({ isGiven }) => isGiven)) lists.set(input.step, all);
  }
  const [unchanged] = named.difference(changed);
  if (unchanged !== undefined && changed.size === 0) throw sampleErrors('unchanged', { name: unchanged });
  return { lists, names: [...changed], isTakenBack };
}

export function listNames(lists: SampleLists): Set<string> {
  return new Set([...lists.values()].flatMap((all) => all.map(({ name }) => name)));
}

export function listFiles(element: ResolvedCollectionElement): string[] {
  return 'dataset' in element ? [element.dataset] : element.elements.flatMap(listFiles);
}

function hasSameIdentifiers({ collection: a }: SampleInput, { collection: b }: SampleInput): boolean {
  return (
    a.elements.length === b.elements.length &&
    a.elements.every((one, at) => one.identifier === b.elements[at]?.identifier)
  );
}

/** Matches new samples with those of another input: by name, or by position if the lists name their elements differently. */
function orderLike(names: string[], given: readonly GivenSample[], needsSameNames: boolean) {
  if (given.length !== names.length) return undefined;
  const byName = new Map(given.map((one) => [one.element.identifier, one]));
  const matched = names.flatMap((name) => byName.get(name) ?? []);
  if (matched.length === names.length) return matched;
  return needsSameNames || matched.length > 0 ? undefined : given;
}

function expand(view: AccountView, element: NewCollectionElement): ResolvedCollectionElement {
  const { identifier } = element;
  if ('dataset' in element) return { identifier, dataset: element.dataset };
  const inner = 'collection' in element ? getElementsForCopy(view, element.collection) : element.elements;
  return { identifier, elements: inner.map((one) => expand(view, one)) };
}

/** Gives new files the identifier of those that they replace, and the other side of the pair if they have only one. */
function completePair(before: ResolvedCollectionElement, files: ResolvedCollectionElement): ResolvedCollectionElement {
  const { identifier } = before;
  if (!('elements' in before && 'elements' in files)) return { ...files, identifier };
  const [only, ...others] = files.elements;
  const isPair = before.elements.map((one) => one.identifier).join() === 'forward,reverse';
  const isSide = isPair && others.length === 0 && before.elements.some((one) => one.identifier === only?.identifier);
  const merged = before.elements.map((one) => (one.identifier === only?.identifier ? only : one));
  return { identifier, elements: isSide ? merged : files.elements };
}

/** @throws `datasets/bad-collection` unless the element has the structure of the input's other elements */
function checkStructure(view: AccountView, { collection }: SampleInput, element: ResolvedCollectionElement) {
  return resolveNewElements(view, collection.collectionType, [element])[0] as ResolvedCollectionElement;
}
