/**
 * Lets a tool or workflow read data that is in a library or belongs to another user. It is copied into the history
 * first, so that the job's input has the restrictions of an import and keeps its content like one.
 */

import { z } from 'zod';
import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import type { AccountView } from '../../../protocol/account/records.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { searchCollectionElement } from '../../data/collections/lookup.js';
import { getCandidateLibraryIdsForItem } from '../../data/libraries/library-finder.js';
import { isObject, parseDataReferences, serializeDataReference } from '../../toolbox/parameters/data-reference.js';
import { createParameterFinder, type ParameterFinder } from '../../toolbox/parameters/finder.js';
import type { ToolParameter } from '../../toolbox/tool.js';
import { isDataParameter } from '../../workflows/invocations/step-state.js';
import type { ApiCaller, ApiDeps } from '../http/context.js';
import { entityId, parseRequestInput } from '../http/validation.js';

type Deps = Pick<ApiDeps, 'libraries' | 'histories' | 'datasets' | 'collections'>;
type Caller = ApiCaller & { account: string; view: AccountView };
type Copy = { src: 'hda' | 'hdca'; id: string };

const ITEMS_MAX = 1000;
const outsideIds = z.object({
  'library datasets': z.array(entityId).max(ITEMS_MAX),
  "other users' inputs": z.array(entityId).max(ITEMS_MAX),
});

export interface InputsWithCopies {
  inputs: JsonObject;
  /** Purges the copies, for a request that is rejected. */
  discardCopies(): Promise<void>;
}

/**
 * Copies the outside data among `inputs` into the history, and refers to the copies. A reference to a dataset that the
 * caller may not read stays, so that it is reported like one that does not exist.
 */
export async function copyOutsideInputs(
  deps: Deps,
  caller: Caller,
  history: string,
  inputs: JsonObject,
  parameters: readonly ToolParameter[] = [],
): Promise<InputsWithCopies> {
  const references: JsonObject[] = [];
  const elements: JsonObject[] = [];
  const changed = collectReferences(inputs, '', {
    view: caller.view,
    finder: createParameterFinder(parameters),
    references,
    elements,
  });
  const shared = await findOutsideElements(
    deps,
    caller,
    elements.map(({ id }) => String(id)),
  );
  for (const reference of elements) {
    const { identifier = '', dataset, collection } = shared.get(String(reference.id)) ?? {};
    if (dataset) Object.assign(reference, { element_identifier: identifier, ...reference, src: 'hda', id: dataset.id });
    else if (collection) Object.assign(reference, { src: 'hdca', id: collection.id });
    if (dataset ?? collection) references.push(reference);
  }
  const copies: Copy[] = [];
  const discardCopies = async () => {
    for (const { src, id } of copies) {
      if (src === 'hda') await deps.datasets.delete(caller.account, id, { purge: true, stopsJob: false });
      else await deps.collections.delete(caller.account, id, { purge: true, recursive: true });
    }
  };
  if (references.length === 0) return { inputs, discardCopies };
  parseRequestInput(outsideIds, {
    'library datasets': references.filter(isLibraryReference).map(({ id }) => id),
    "other users' inputs": references.filter((one) => !isLibraryReference(one)).map(({ id }) => id),
  });
  // Find all items first, so that nothing is copied if the caller may not read one of them.
  const planned = new Map<string, () => Promise<Copy>>();
  const slices = new EventLoopYielder('finding the inputs of other users');
  for (const reference of references) {
    if (slices.isDue()) await slices.pause();
    const copy = planned.get(String(reference.id)) ?? (await planCopy(deps, caller, history, reference));
    if (copy) planned.set(String(reference.id), copy);
  }
  try {
    for (const [original, makeCopy] of planned) {
      const copy = await makeCopy();
      copies.push(copy);
      for (const reference of references) if (reference.id === original) Object.assign(reference, copy);
    }
  } catch (error) {
    await discardCopies();
    throw error;
  }
  return { inputs: changed as JsonObject, discardCopies };
}

/** Finds those of the collection elements that belong to other users, and that the caller may read. */
export async function findOutsideElements({ histories }: Pick<Deps, 'histories'>, caller: Caller, ids: string[]) {
  const outside = new Set(ids.filter((id) => entityId.safeParse(id).success));
  const slices = new EventLoopYielder('finding collection elements');
  for (const id of outside) {
    if (await slices.run(searchCollectionElement(caller.view, id))) outside.delete(id);
    if (slices.isDue()) await slices.pause();
  }
  return histories.items.sharedElements(caller, outside);
}

async function planCopy(
  { libraries, histories, datasets, collections }: Deps,
  caller: Caller,
  history: string,
  reference: JsonObject,
): Promise<(() => Promise<Copy>) | undefined> {
  const id = String(reference.id);
  if (isLibraryReference(reference)) {
    const place = await libraries.dataset(caller, id);
    return async () => ({
      src: 'hda',
      id: (await libraries.copyDatasets(caller, place, [place.dataset], history))[0]?.id ?? id,
    });
  }
  const view = await histories.items.holderIfReadable(caller, reference.src === 'hdca' ? 'collection' : 'dataset', id);
  if (view === undefined) return undefined;
  const mayRead = histories.items.readableBy(caller, view);
  if (reference.src !== 'hdca')
    return async () => ({ src: 'hda', id: (await datasets.copy(caller.account, view, id, history, mayRead)).id });
  await collections.waitUntilPopulated([{ view, id }]);
  const options = { history, copyElements: true, from: { view, mayRead } };
  return async () => ({ src: 'hdca', id: (await collections.copy(caller.account, id, options)).id });
}

function isLibraryReference({ src }: JsonObject): boolean {
  return src === 'ldda' || src === 'ld';
}

/**
 * Returns a copy of a value, and adds the objects in it that refer to outside data to `references`, and those that
 * name any collection element to `elements`.
 */
function collectReferences(
  value: JsonValue,
  path: string,
  found: { view: AccountView; finder: ParameterFinder; references: JsonObject[]; elements: JsonObject[] },
): JsonValue {
  const { view, finder, references } = found;
  const isOutside = ({ src = 'hda', id }: JsonObject) => {
    if (!entityId.safeParse(id).success) return false;
    if (src === 'hdca') return view.get('collection', String(id)) === undefined;
    // The caller's own log holds only a part of a library, without the restrictions that others have added.
    return (
      src === 'hda' && (!view.get('dataset', String(id)) || getCandidateLibraryIdsForItem(view, String(id)).length > 0)
    );
  };
  const isData = () => finder(path).length > 0 && finder(path).every(isDataParameter);
  if (typeof value === 'string' && /[0-9a-f]{16}/.test(value) && isData()) {
    const read = parseDataReferences(value);
    const plain = 'references' in read && !/batch/i.test(value) && !read.references.some(({ mapOver }) => mapOver);
    const objects = plain ? read.references.map(serializeDataReference) : [];
    return objects.some((one) => one.src === 'dce' || isOutside(one)) ? collectReferences(objects, path, found) : value;
  }
  if (Array.isArray(value)) {
    const isList = isData();
    return value.map((one, index) => collectReferences(one, isList ? path : `${path}_${index}`, found));
  }
  if (!isObject(value)) return value;
  if (isLibraryReference(value) || ('id' in value && ('src' in value || isData()))) {
    const reference = { ...value };
    if (isLibraryReference(value) || isOutside(value)) references.push(reference);
    else if (value.src === 'dce') found.elements.push(reference);
    return reference;
  }
  const inner = (name: string) => (name === 'values' && isData() ? path : path === '' ? name : `${path}|${name}`);
  return Object.fromEntries(
    Object.entries(value).map(([name, one]) => [name, collectReferences(one, inner(name), found)]),
  );
}
