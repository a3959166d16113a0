/** Accepts an element of a collection (`src: dce`) as a workflow input. No I/O. */
import type { AccountView } from '../../../protocol/account/records.js';
import { findCollectionElementById } from '../../data/collections/traversal.js';
import { isObject, parseDataReferences } from '../../toolbox/parameters/data-reference.js';
import type { NormalizedInvocationRequest } from './request.js';

/** Replaces each element among a run's inputs with the dataset or nested collection that it holds. */
export function resolveElementInputs(view: AccountView, run: NormalizedInvocationRequest): NormalizedInvocationRequest {
  const inputs = { ...run.inputs };
  for (const [step, value] of Object.entries(inputs)) {
    const read = parseDataReferences(isObject(value) ? value : null);
    const [only, ...more] = 'references' in read ? read.references : [];
    if (only?.src !== 'dce' || more.length > 0) continue;
    const { dataset, collection } = findCollectionElementById(view, only.id)?.place ?? {};
    if (dataset) inputs[step] = { src: 'hda', id: dataset.id };
    else if (collection) inputs[step] = { src: 'hdca', id: collection.id };
  }
  return { ...run, inputs };
}
