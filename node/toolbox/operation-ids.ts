/**
 * Ids of the collection operation tools. They only rearrange datasets, so the node runs them in-process
 * (node/jobs/collection-ops).
 */
export const COLLECTION_OPERATION_IDS = [
  '__ZIP_COLLECTION__',
  '__UNZIP_COLLECTION__',
  '__EXTRACT_DATASET__',
  '__FLATTEN__',
  '__MERGE_COLLECTION__',
  '__BUILD_LIST__',
  '__DUPLICATE_FILE_TO_COLLECTION__',
  '__CROSS_PRODUCT_FLAT__',
  '__CROSS_PRODUCT_NESTED__',
  '__SPLIT_PAIRED_AND_UNPAIRED__',
  '__HARMONIZELISTS__',
  '__SORTLIST__',
  '__FILTER_FAILED_DATASETS__',
  '__KEEP_SUCCESS_DATASETS__',
  '__FILTER_EMPTY_DATASETS__',
  '__FILTER_NULL__',
  '__FILTER_FROM_FILE__',
  '__RELABEL_FROM_FILE__',
  '__TAG_FROM_FILE__',
  '__APPLY_RULES__',
  '__NEST__',
  '__CONVERT_SAMPLE_SHEET__',
] as const;

export type CollectionOperationId = (typeof COLLECTION_OPERATION_IDS)[number];

export function isCollectionOperationId(id: string): id is CollectionOperationId {
  return (COLLECTION_OPERATION_IDS as readonly string[]).includes(id);
}
