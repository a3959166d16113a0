/**
 * A list of what was found (found.ts), made to fit: each dataset into a log entry, all of them into the list's own bound.
 * Given up is what a person misses least: first lines, then what was read of the datatype, which looking at the bytes
 * again would give. Pure.
 */
import { ENTRY_PAYLOAD_BYTES_MAX } from '../../../protocol/wire/limits.js';
import { FILES_INLINE_BYTES } from '../../data/datasets/content-files.js';
import { jsonBytes } from '../../data/datasets/outcome-size.js';
import { type FoundDataset, type FoundList, LIST_BYTES_MAX } from './found.js';

/** What a dataset may take without its files; the rest of the entry is for those and for ids. */
const WORDS_BYTES_MAX = ENTRY_PAYLOAD_BYTES_MAX - FILES_INLINE_BYTES - 4 * 1024;

type Step = (dataset: FoundDataset) => FoundDataset;

const STEPS: readonly Step[] = [
  ({ content, ...dataset }) => ({ ...dataset, content: { ...content, peek: '' } }),
  ({ content, ...dataset }) => ({ ...dataset, content: { ...content, metadata: {} } }),
];

/** Throws a plain sentence when not even what the datasets are fits. */
export function fittedList(list: FoundList, bytesMax = LIST_BYTES_MAX): FoundList {
  let fitting = { ...list, datasets: list.datasets.map(fittedDataset) };
  for (const step of STEPS) {
    if (listBytes(fitting) <= bytesMax) return fitting;
    fitting = { ...fitting, datasets: fitting.datasets.map(step) };
  }
  const bytes = listBytes(fitting);
  if (bytes <= bytesMax) return fitting;
  throw new Error(`the list of the files that the tool left is ${bytes} bytes long, and ${bytesMax} are possible`);
}

function fittedDataset(dataset: FoundDataset): FoundDataset {
  let fitting = dataset;
  for (const step of STEPS) {
    const { key: _, content, ...rest } = fitting;
    if (jsonBytes({ ...rest, content: { ...content, files: [] } }) <= WORDS_BYTES_MAX) return fitting;
    fitting = step(fitting);
  }
  return fitting;
}

/** Bit by bit: as one text it may be several times as long as is possible. */
function listBytes({ datasets, ...rest }: FoundList): number {
  return datasets.reduce((bytes, dataset) => bytes + jsonBytes(dataset) + 1, jsonBytes({ ...rest, datasets: [] }));
}
