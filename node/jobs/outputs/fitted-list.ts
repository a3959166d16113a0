/**
 * Trims the list of discovered outputs (discovered-list.ts) so that each dataset fits in a log entry and the list fits
 * its size limit. Only peeks are dropped, because they are read from the content again.
 */
import { ACCOUNT_LOG_ENTRY_PAYLOAD_BYTES_MAX } from '../../../protocol/wire/limits.js';
import { DATASET_INLINE_FILE_LIST_BYTES_MAX } from '../../data/datasets/content-files.js';
import { getJsonByteLength } from '../../data/datasets/outcome-size.js';
import {
  DISCOVERED_OUTPUT_LIST_BYTES_MAX,
  type DiscoveredDataset,
  type DiscoveredOutputList,
} from './discovered-list.js';

/** Maximum size of a dataset's description. The rest of a log entry is reserved for its files and ids. */
const DESCRIPTION_BYTES_MAX = ACCOUNT_LOG_ENTRY_PAYLOAD_BYTES_MAX - DATASET_INLINE_FILE_LIST_BYTES_MAX - 4 * 1024;

/** Trims the list to `bytesMax`. Throws a user-facing error if it or a dataset is too large even without peeks. */
export function trimDiscoveredOutputList(
  list: DiscoveredOutputList,
  bytesMax = DISCOVERED_OUTPUT_LIST_BYTES_MAX,
): DiscoveredOutputList {
  const fitting = { ...list, datasets: list.datasets.map(trimDataset) };
  if (listBytes(fitting) <= bytesMax) return fitting;
  const trimmed = { ...list, datasets: list.datasets.map(dropPeek) };
  const bytes = listBytes(trimmed);
  if (bytes <= bytesMax) return trimmed;
  throw new Error(`the list of the tool's output files is too large (${bytes} bytes; the limit is ${bytesMax})`);
}

function trimDataset(dataset: DiscoveredDataset): DiscoveredDataset {
  const fitting = [dataset, dropPeek(dataset)].find(
    ({ key: _, content, ...rest }) =>
      getJsonByteLength({ ...rest, content: { ...content, files: [] } }) <= DESCRIPTION_BYTES_MAX,
  );
  if (fitting !== undefined) return fitting;
  throw new Error(`the name, Info, tags and metadata of an output exceed the limit of ${DESCRIPTION_BYTES_MAX} bytes`);
}

function dropPeek({ content, ...dataset }: DiscoveredDataset): DiscoveredDataset {
  return { ...dataset, content: { ...content, peek: '' } };
}

/** Measures the list's JSON size one dataset at a time, since the whole text may be far above the limit. */
function listBytes({ datasets, ...rest }: DiscoveredOutputList): number {
  return datasets.reduce(
    (bytes, dataset) => bytes + getJsonByteLength(dataset) + 1,
    getJsonByteLength({ ...rest, datasets: [] }),
  );
}
