/**
 * Finds the datasets that an archive's runs name, but that it lacks. Galaxy leaves out hidden and deleted ones unless they
 * were requested, and an imported run without them would look complete. Pure.
 */
import { getDatasetArchiveKeys } from '../../data/model-store/archive-ids.js';
import {
  MODEL_STORE_ITEMS_MAX,
  type ModelStoreDataset,
  type ModelStoreInvocationWithSteps,
} from '../../data/model-store/attributes.js';
import { concatLazily } from '../../data/model-store/packed.js';
import { createInvalidModelStoreError, type ParsedModelStore } from '../../data/model-store/read.js';

const PLACEHOLDER: ModelStoreDataset = {
  name: 'Not in the archive',
  state: 'discarded',
  visible: false,
  info: 'The archive of this workflow run lacks the dataset. Export the run again, with its hidden and deleted datasets.',
};

/**
 * Adds a discarded dataset for each that is missing, which says so.
 * @throws `histories/bad-archive`
 */
export function* withMissingRunDatasets(store: ParsedModelStore): Generator<undefined, ParsedModelStore> {
  const missing = new Set(store.invocations.flatMap(listNamedDatasets));
  for (const one of store.datasets) {
    for (const key of getDatasetArchiveKeys(one)) missing.delete(String(key));
    yield;
  }
  if (missing.size > MODEL_STORE_ITEMS_MAX)
    throw createInvalidModelStoreError(`it lacks more than ${MODEL_STORE_ITEMS_MAX} datasets of its workflow runs`);
  const added = Array.from(missing, (key) => ({ ...PLACEHOLDER, encoded_id: key }));
  return { ...store, datasets: concatLazily(store.datasets, added) };
}

function listNamedDatasets({ input_datasets: inputs, steps }: ModelStoreInvocationWithSteps): string[] {
  const links = [...(inputs ?? []), ...(steps ?? []).flatMap(({ outputs }) => outputs ?? [])];
  return links.flatMap(({ dataset }) => (dataset?.encoded_id == null ? [] : String(dataset.encoded_id)));
}
