/**
 * Trims the list of discovered outputs (discovered-list.ts) so that each dataset fits in a log entry and the list fits
 * its size limit. Peeks are dropped first, then datatype metadata, which can be recomputed from the content.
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

type Step = (dataset: DiscoveredDataset) => DiscoveredDataset;

const STEPS: readonly Step[] = [
  ({ content, ...dataset }) => ({ ...dataset, content: { ...content, peek: '' } }),
  ({ content, ...dataset }) => ({ ...dataset, content: { ...content, metadata: {} } }),
];

/** Trims the list to `bytesMax`. Throws a user-facing error if it is too large even without peeks and metadata. */
export function trimDiscoveredOutputList(
  list: DiscoveredOutputList,
  bytesMax = DISCOVERED_OUTPUT_LIST_BYTES_MAX,
): DiscoveredOutputList {
  let fitting = { ...list, datasets: list.datasets.map(trimDataset) };
  for (const step of STEPS) {
    if (listBytes(fitting) <= bytesMax) return fitting;
    fitting = { ...fitting, datasets: fitting.datasets.map(step) };
  }
  const bytes = listBytes(fitting);
  if (bytes <= bytesMax) return fitting;
  throw new Error(`the list of the tool's output files is too large (${bytes} bytes; the limit is ${bytesMax})`);
}

function trimDataset(dataset: DiscoveredDataset): DiscoveredDataset {
  let fitting = dataset;
  for (const step of STEPS) {
    const { key: _, content, ...rest } = fitting;
    if (getJsonByteLength({ ...rest, content: { ...content, files: [] } }) <= DESCRIPTION_BYTES_MAX) return fitting;
    fitting = step(fitting);
  }
  return fitting;
}

/** Measures the list's JSON size one dataset at a time, since the whole text may be far above the limit. */
function listBytes({ datasets, ...rest }: DiscoveredOutputList): number {
  return datasets.reduce(
    (bytes, dataset) => bytes + getJsonByteLength(dataset) + 1,
    getJsonByteLength({ ...rest, datasets: [] }),
  );
}
