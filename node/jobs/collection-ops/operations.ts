/**
 * The operations on collections, by the ids that Galaxy's tools have. Each is a small function from what stands in the
 * inputs to what is to stand in the outputs; when it may be asked, and how the log comes to say it, is the same for all.
 */
import { type MainFile, mainFile } from '../../../protocol/account/entries.js';
import type { AccountView, DatasetRecord } from '../../../protocol/account/records.js';
import { contentOf } from '../../../protocol/account/records.js';
import type { OperationId } from '../../toolbox/operation-ids.js';
import { reorganize } from './apply-rules.js';
import type { Inputs, Made } from './elements.js';
import { filterFromFile, relabel, tagFromFile } from './from-file.js';
import {
  buildList,
  convertSheet,
  crossFlat,
  crossNested,
  duplicate,
  extract,
  flatten,
  merge,
  nest,
  splitPaired,
  unzip,
  zip,
} from './reshape.js';
import { filter, filterNull, harmonize, isNotEmpty, isOk, mayHoldNothing, NULL_BYTES_MAX, sort } from './select.js';

export interface Operation {
  make(inputs: Inputs): Made;
  /**
   * What it needs to know of its datasets. `places`: where they stand, so that it is done while they are still made.
   * `ends`: how they ended. `ends-or-pause`: the same, and one that waits for a person is taken for failed.
   * `success`: they must all have succeeded.
   */
  needs: 'places' | 'ends' | 'ends-or-pause' | 'success';
  /** The output whose datasets are replaced by nulls, if these inputs call for one. */
  nullOutput?(inputs: Inputs): string | undefined;
  /** Parameters whose files it reads: these must have succeeded. */
  files?: readonly string[];
  /** Which datasets of the collection it has to look into. */
  looksInto?(dataset: DatasetRecord, size: number): boolean;
}

const OPERATIONS: Record<OperationId, Operation> = {
  __ZIP_COLLECTION__: { make: zip, needs: 'places' },
  // An output that is a dataset of its own gets its content with the end of the job.
  __UNZIP_COLLECTION__: { make: unzip, needs: 'ends' },
  __EXTRACT_DATASET__: { make: extract, needs: 'ends' },
  __FLATTEN__: { make: flatten, needs: 'places' },
  __MERGE_COLLECTION__: { make: merge, needs: 'places' },
  __BUILD_LIST__: { make: buildList, needs: 'places' },
  __DUPLICATE_FILE_TO_COLLECTION__: { make: duplicate, needs: 'places' },
  __CROSS_PRODUCT_FLAT__: { make: crossFlat, needs: 'places' },
  __CROSS_PRODUCT_NESTED__: { make: crossNested, needs: 'places' },
  __SPLIT_PAIRED_AND_UNPAIRED__: { make: splitPaired, needs: 'places' },
  __HARMONIZELISTS__: {
    make: harmonize,
    needs: 'places',
    nullOutput: (inputs) => (inputs.collection('input2') ? undefined : 'output2'),
  },
  __SORTLIST__: { make: sort, needs: 'places', files: ['sort_type|sort_file'] },
  __FILTER_FAILED_DATASETS__: { make: filter(isOk), needs: 'ends' },
  __KEEP_SUCCESS_DATASETS__: { make: filter(isOk), needs: 'ends-or-pause' },
  __FILTER_EMPTY_DATASETS__: { make: filter(isNotEmpty), needs: 'ends', looksInto: mayHoldNothing },
  __FILTER_NULL__: {
    make: filterNull,
    needs: 'ends',
    looksInto: ({ extension }, size) => extension === 'expression.json' && size <= NULL_BYTES_MAX,
  },
  __FILTER_FROM_FILE__: { make: filterFromFile, needs: 'places', files: ['how|filter_source'] },
  __RELABEL_FROM_FILE__: { make: relabel, needs: 'places', files: ['how|labels'] },
  __TAG_FROM_FILE__: { make: tagFromFile, needs: 'places', files: ['tags'] },
  __APPLY_RULES__: { make: reorganize, needs: 'success' },
  __NEST__: { make: nest, needs: 'places' },
  __CONVERT_SAMPLE_SHEET__: { make: convertSheet, needs: 'places' },
};

export function operationOf(tool: string): Operation | undefined {
  return Object.hasOwn(OPERATIONS, tool) ? OPERATIONS[tool as OperationId] : undefined;
}

/** What an operation reads, by dataset. */
export function filesRead(
  operation: Operation,
  view: AccountView,
  inputs: Readonly<Record<string, readonly { kind: 'dataset' | 'collection'; id: string }[]>>,
  datasets: readonly DatasetRecord[],
): { dataset: DatasetRecord; file: MainFile }[] {
  const named = new Set((operation.files ?? []).flatMap((path) => (inputs[path] ?? []).map(({ id }) => id)));
  return datasets.flatMap((dataset) => {
    const file = mainFile(contentOf(view, dataset));
    if (file === undefined || file.size === 0) return [];
    if (!named.has(dataset.id) && !operation.looksInto?.(dataset, file.size)) return [];
    return [{ dataset, file }];
  });
}
