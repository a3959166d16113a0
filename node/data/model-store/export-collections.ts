/** Serialises the collections of an exported archive. The generators yield after each element. No I/O. */
import type { JsonObject } from '../../../protocol/account/entry.js';
import type { AccountView, CollectionRecord } from '../../../protocol/account/records.js';
import { COLLECTION_NESTING_MAX, iterateCollectionElementRange } from '../collections/traversal.js';
import type { ExportArchiveJobSerializer } from './export-jobs.js';
import { PackedText } from './packed.js';

type Redactor = (record: CollectionRecord) => CollectionRecord;

export function* serializeCollections(
  view: AccountView,
  records: readonly CollectionRecord[],
  jobs: ExportArchiveJobSerializer,
  redact: Redactor = (one) => one,
): Generator<void, PackedText> {
  const text = new PackedText();
  text.append('[');
  for (const [index, record] of records.entries()) {
    const { id, name, tags, visible, deleted, settledHid, hid } = redact(record);
    const serialized = {
      model_class: 'HistoryDatasetCollectionAssociation',
      encoded_id: id,
      hid: settledHid ?? hid,
      display_name: name,
      state: 'ok',
      visible: visible ?? true,
      deleted: deleted ?? false,
      tags: tags ?? [],
      history_encoded_id: record.history,
      ...jobs.mappingOf(record),
      copied_from_history_dataset_collection_association_id_chain: jobs.originalsOf(record),
      collection: yield* serializeTree(view, record, 0, redact),
    };
    text.append((index > 0 ? ',' : '') + JSON.stringify(serialized));
    yield;
  }
  text.append(']');
  return text;
}

function* serializeTree(
  view: AccountView,
  stored: CollectionRecord,
  depth: number,
  redact: Redactor,
): Generator<void, JsonObject> {
  const record = redact(stored);
  const rows = record.sheet?.rows ?? {};
  const elements: JsonObject[] = [];
  for (const place of iterateCollectionElementRange(view, record)) {
    const { index, identifier, dataset, collection } = place;
    // Export an element under its nested collection's id: our jobs refer to that id, whereas Galaxy expects the id of
    // the element.
    const element: JsonObject = {
      encoded_id: collection?.id ?? place.id,
      columns: (Object.hasOwn(rows, identifier) && rows[identifier]) || null,
      element_index: index,
      element_identifier: identifier,
    };
    if (dataset) element.hda = { model_class: 'HistoryDatasetAssociation', encoded_id: dataset.id };
    else if (collection && depth < COLLECTION_NESTING_MAX)
      element.child_collection = yield* serializeTree(view, collection, depth + 1, redact);
    elements.push(element);
    yield;
  }
  return {
    model_class: 'DatasetCollection',
    encoded_id: record.id,
    type: record.collectionType,
    column_definitions: (record.sheet?.columns ?? null) as JsonObject[] | null,
    populated_state: 'ok',
    populated_state_message: null,
    elements,
  };
}
