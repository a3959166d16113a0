/**
 * This folder implements Galaxy's collection operations (zip, filter, merge and so on), which run inside the node.
 *
 * This file lists the operations by tool id. Each is a small function from inputs to outputs; readiness checks and
 * writing to the account log are shared.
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
   * What the operation requires of its input datasets:
   * - `places`: only their positions, so it can run while they are still being computed.
   * - `ends`: they have finished.
   * - `ends-or-pause`: they have finished or are paused, which counts as failed.
   * - `success`: they have all succeeded.
   */
  needs: 'places' | 'ends' | 'ends-or-pause' | 'success';
  /** The output whose datasets are replaced by nulls, if these inputs call for one. */
  nullOutput?(inputs: Inputs): string | undefined;
  /** Parameters whose files the operation reads. These datasets must have succeeded. */
  files?: readonly string[];
  /** Whether the operation needs to read the content of this element. */
  looksInto?(dataset: DatasetRecord, size: number): boolean;
}

const OPERATIONS: Record<OperationId, Operation> = {
  __ZIP_COLLECTION__: { make: zip, needs: 'places' },
  // A plain dataset output gets its content from the job's outcome, so the inputs must have finished.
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

/** Returns the input datasets whose content the operation reads, each with its main file. */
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
