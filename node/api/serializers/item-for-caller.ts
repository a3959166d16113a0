/** Serialises a dataset or collection with the details that the caller may see. */
import type { AccountView } from '../../../protocol/account/records.js';
import type {
  ComputedCollectionState,
  ComputedDatasetState,
  ComputedHistoryItemState,
} from '../../data/datasets/item-info.js';
import type { ApiCaller, ApiDeps } from '../http/context.js';
import { serializeDatasetDetails } from './dataset.js';
import { selectHistoryItemFields } from './item-keys.js';
import type { ResponseFieldSelection } from './keys.js';
import { serializeCollectionLazily } from './long-collection.js';

export type CollectionSerializerDepKeys = 'histories' | 'collections' | 'datatypes';

/** The fields of a dataset's details that Galaxy repeats in each element of a collection. */
const ELEMENT_FIELD = /^(metadata_|misc_|validated_state|(peek|uuid|data_type)$)/;

/** Serialises a collection with its datasets' previews and metadata. Access to it does not cover restricted datasets. */
export function serializeCollectionForCaller(
  { histories, collections, datatypes }: Pick<ApiDeps, CollectionSerializerDepKeys>,
  caller: ApiCaller,
  view: AccountView,
  facts: ComputedCollectionState,
) {
  return serializeCollectionLazily(collections, view, facts, (dataset) => {
    if (!histories.items.mayRead(caller, view, dataset.record)) return { accessible: false };
    const details = Object.entries(serializeDatasetDetails(dataset, datatypes, view.account));
    return Object.fromEntries(details.filter(([key]) => ELEMENT_FIELD.test(key)));
  });
}

/** Serialises the requested fields of an item that the caller may read; by default all of them. */
export function serializeItemForCaller(
  deps: Pick<ApiDeps, CollectionSerializerDepKeys | 'blobs'>,
  caller: ApiCaller,
  view: AccountView,
  item: ComputedHistoryItemState,
  wanted: ResponseFieldSelection,
) {
  const detailed = () => {
    if (item.kind === 'dataset') {
      const details = serializeDatasetDetails(item, deps.datatypes, view.account);
      return caller.admin ? Object.assign(details, { file_name: findLocalPath(deps.blobs, item) }) : details;
    }
    return wanted.view === 'element-reference'
      ? serializeCollectionLazily(deps.collections, view, item)
      : serializeCollectionForCaller(deps, caller, view, item);
  };
  return selectHistoryItemFields(item, detailed, wanted, 'detailed');
}

function findLocalPath(blobs: ApiDeps['blobs'], { content, purged }: ComputedDatasetState): string | undefined {
  const blob = purged ? undefined : content?.files.find(({ role }) => role === 'primary')?.blob;
  return blob !== undefined && blobs.has(blob) ? blobs.path(blob) : undefined;
}
