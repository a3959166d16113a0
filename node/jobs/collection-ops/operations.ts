/**
 * This folder implements Galaxy's collection operations (zip, filter, merge and so on), which run inside the node.
 *
 * This file lists the operations by tool id. Each is a small function from inputs to outputs; readiness checks and
 * writing to the account log are shared.
 */
import { type DatasetPrimaryFile, getPrimaryFile } from '../../../protocol/account/entries.js';
import type { AccountView, DatasetRecord } from '../../../protocol/account/records.js';
import { getDatasetContent } from '../../../protocol/account/records.js';
import type { CollectionOperationId } from '../../toolbox/operation-ids.js';
import { applyRulesToCollection } from './apply-rules.js';
import type { CollectionOpInputs, CollectionOpResult, InputSubstitutes } from './elements.js';
import { filterFromFile, relabelFromFile, tagFromFile } from './from-file.js';
import {
  buildListCollection,
  convertSampleSheetToList,
  duplicateToCollection,
  extractDatasetFromCollection,
  flatCrossProduct,
  flattenCollection,
  mergeCollections,
  nestCollection,
  nestedCrossProduct,
  splitPairedAndUnpaired,
  unzipPair,
  zipIntoPair,
} from './reshape.js';
import {
  createCollectionFilterOperation,
  filterNull,
  harmonizeCollections,
  isNonEmptyDataset,
  isSuccessfulDataset,
  mayBeEmptyCompressedFile,
  NULL_DATASET_BYTES_MAX,
  sortCollection,
} from './select.js';

export interface CollectionOperation {
  make(inputs: CollectionOpInputs): CollectionOpResult;
  /**
   * What the operation requires of its input datasets:
   * - `places`: only their positions, so it can run while they are still being computed.
   * - `ends`: they have finished.
   * - `ends-or-pause`: they have finished or are paused, which counts as failed.
   * - `success`: they have all succeeded.
   */
  needs: 'places' | 'ends' | 'ends-or-pause' | 'success';
  /**
   * Returns the name of the output whose datasets must be replaced by null values for these inputs, or undefined if
   * there is none.
   */
  nullOutput?(inputs: CollectionOpInputs): string | undefined;
  /** Parameters whose files the operation reads. These datasets must have succeeded. */
  files?: readonly string[];
  /** Whether the operation needs to read the content of this element. */
  looksInto?(dataset: DatasetRecord, size: number): boolean;
  /** Whether the operation depends on the size of each element of `input`. */
  readsSizes?: boolean;
}

const OPERATIONS: Record<CollectionOperationId, CollectionOperation> = {
  __ZIP_COLLECTION__: { make: zipIntoPair, needs: 'places' },
  // A plain dataset output gets its content from the job's outcome, so the inputs must have finished.
  __UNZIP_COLLECTION__: { make: unzipPair, needs: 'ends' },
  __EXTRACT_DATASET__: { make: extractDatasetFromCollection, needs: 'ends' },
  __FLATTEN__: { make: flattenCollection, needs: 'places' },
  __MERGE_COLLECTION__: { make: mergeCollections, needs: 'places' },
  __BUILD_LIST__: { make: buildListCollection, needs: 'places' },
  __DUPLICATE_FILE_TO_COLLECTION__: { make: duplicateToCollection, needs: 'places' },
  __CROSS_PRODUCT_FLAT__: { make: flatCrossProduct, needs: 'places' },
  __CROSS_PRODUCT_NESTED__: { make: nestedCrossProduct, needs: 'places' },
  __SPLIT_PAIRED_AND_UNPAIRED__: { make: splitPairedAndUnpaired, needs: 'places' },
  __HARMONIZELISTS__: {
    make: harmonizeCollections,
    needs: 'places',
    nullOutput: (inputs) => (inputs.collection('input2') ? undefined : 'output2'),
  },
  __SORTLIST__: { make: sortCollection, needs: 'places', files: ['sort_type|sort_file'] },
  __FILTER_FAILED_DATASETS__: { make: createCollectionFilterOperation(isSuccessfulDataset), needs: 'ends' },
  __KEEP_SUCCESS_DATASETS__: { make: createCollectionFilterOperation(isSuccessfulDataset), needs: 'ends-or-pause' },
  __FILTER_EMPTY_DATASETS__: {
    make: createCollectionFilterOperation(isNonEmptyDataset),
    needs: 'ends',
    looksInto: mayBeEmptyCompressedFile,
    readsSizes: true,
  },
  __FILTER_NULL__: {
    make: filterNull,
    needs: 'ends',
    looksInto: ({ extension }, size) => extension === 'expression.json' && size <= NULL_DATASET_BYTES_MAX,
  },
  __FILTER_FROM_FILE__: { make: filterFromFile, needs: 'places', files: ['how|filter_source'] },
  __RELABEL_FROM_FILE__: { make: relabelFromFile, needs: 'places', files: ['how|labels'] },
  __TAG_FROM_FILE__: { make: tagFromFile, needs: 'places', files: ['tags'] },
  __APPLY_RULES__: { make: applyRulesToCollection, needs: 'success' },
  __NEST__: { make: nestCollection, needs: 'places' },
  __CONVERT_SAMPLE_SHEET__: { make: convertSampleSheetToList, needs: 'places' },
};

export function findCollectionOperation(tool: string): CollectionOperation | undefined {
  return Object.hasOwn(OPERATIONS, tool) ? OPERATIONS[tool as CollectionOperationId] : undefined;
}

/** Whether the operation needs the content of a deferred dataset that is passed in the parameter `path`. */
export function readsDeferredInput(operation: CollectionOperation, path: string, dataset: DatasetRecord): boolean {
  if (operation.files?.includes(path)) return true;
  return path === 'input' && (operation.readsSizes === true || operation.looksInto?.(dataset, 0) === true);
}

/** Returns the input datasets whose content the operation reads, each with its main file or that of its substitute. */
export function getOperationInputFiles(
  operation: CollectionOperation,
  view: AccountView,
  inputs: Readonly<Record<string, readonly { kind: 'dataset' | 'collection'; id: string }[]>>,
  datasets: readonly DatasetRecord[],
  substitutes?: InputSubstitutes,
): { dataset: DatasetRecord; file: DatasetPrimaryFile }[] {
  const named = new Set((operation.files ?? []).flatMap((path) => (inputs[path] ?? []).map(({ id }) => id)));
  return datasets.flatMap((dataset) => {
    const source = substitutes?.get(dataset.id) ?? dataset;
    const file = getPrimaryFile(getDatasetContent(view, source));
    if (file === undefined || file.size === 0) return [];
    if (!named.has(dataset.id) && !operation.looksInto?.(source, file.size)) return [];
    return [{ dataset, file }];
  });
}
