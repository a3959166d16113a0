/**
 * Trims the list of discovered outputs (found.ts) so that each dataset fits in a log entry and the list fits its size
 * limit. Peeks are dropped first, then datatype metadata, which can be recomputed from the content.
 */
import { ENTRY_PAYLOAD_BYTES_MAX } from '../../../protocol/wire/limits.js';
import { FILES_INLINE_BYTES } from '../../data/datasets/content-files.js';
import { jsonBytes } from '../../data/datasets/outcome-size.js';
import { type FoundDataset, type FoundList, LIST_BYTES_MAX } from './found.js';

/** Maximum size of a dataset's description. The rest of a log entry is reserved for its files and ids. */
const DESCRIPTION_BYTES_MAX = ENTRY_PAYLOAD_BYTES_MAX - FILES_INLINE_BYTES - 4 * 1024;

type Step = (dataset: FoundDataset) => FoundDataset;

const STEPS: readonly Step[] = [
  ({ content, ...dataset }) => ({ ...dataset, content: { ...content, peek: '' } }),
  ({ content, ...dataset }) => ({ ...dataset, content: { ...content, metadata: {} } }),
];

/** Trims the list to `bytesMax`. Throws a user-facing error if it is too large even without peeks and metadata. */
export function fittedList(list: FoundList, bytesMax = LIST_BYTES_MAX): FoundList {
  let fitting = { ...list, datasets: list.datasets.map(trimDataset) };
  for (const step of STEPS) {
    if (listBytes(fitting) <= bytesMax) return fitting;
    fitting = { ...fitting, datasets: fitting.datasets.map(step) };
  }
  const bytes = listBytes(fitting);
  if (bytes <= bytesMax) return fitting;
  throw new Error(`the list of the tool's output files is too large (${bytes} bytes; the limit is ${bytesMax})`);
}

function trimDataset(dataset: FoundDataset): FoundDataset {
  let fitting = dataset;
  for (const step of STEPS) {
    const { key: _, content, ...rest } = fitting;
    if (jsonBytes({ ...rest, content: { ...content, files: [] } }) <= DESCRIPTION_BYTES_MAX) return fitting;
    fitting = step(fitting);
  }
  return fitting;
}

/** Measures the list's JSON size one dataset at a time, since the whole text may be far above the limit. */
function listBytes({ datasets, ...rest }: FoundList): number {
  return datasets.reduce((bytes, dataset) => bytes + jsonBytes(dataset) + 1, jsonBytes({ ...rest, datasets: [] }));
}
