/** Accepts an element of a collection (`src: dce`) as a workflow input. No I/O. */

import type { AccountView } from '../../../protocol/account/records.js';
import { findCollectionElementById } from '../../data/collections/lookup.js';
import type { CollectionElementAtPosition } from '../../data/collections/traversal.js';
import { isObject, parseDataReferences } from '../../toolbox/parameters/data-reference.js';
import type { NormalizedInvocationRequest } from './request.js';

/** Returns the ids of the elements among a run's inputs, each with its step. */
export function listElementInputs({ inputs }: NormalizedInvocationRequest): { step: string; id: string }[] {
  return Object.entries(inputs).flatMap(([step, value]) => {
    const read = parseDataReferences(isObject(value) ? value : null);
    const [only, ...more] = 'references' in read ? read.references : [];
    return only?.src === 'dce' && more.length === 0 ? { step, id: only.id } : [];
  });
}

/**
 * Replaces each element among a run's inputs with the dataset or nested collection that it holds. `shared` has the
 * elements of other users.
 */
export function resolveElementInputs(
  view: AccountView,
  run: NormalizedInvocationRequest,
  shared?: ReadonlyMap<string, CollectionElementAtPosition>,
): NormalizedInvocationRequest {
  const inputs = { ...run.inputs };
  for (const { step, id } of listElementInputs(run)) {
    const { dataset, collection } = shared?.get(id) ?? findCollectionElementById(view, id)?.place ?? {};
    if (dataset) inputs[step] = { src: 'hda', id: dataset.id };
    else if (collection) inputs[step] = { src: 'hdca', id: collection.id };
  }
  return { ...run, inputs };
}
