/** Maps Format 2's shorthand settings for step outputs to post-job actions. */
import type { JsonObject, JsonValue } from '../../protocol/account/entry.js';

export interface Format2OutputAction {
  name: string;
  type: string;
  read(value: unknown): JsonObject;
  write(given: JsonObject): JsonValue;
}

const mark = (name: string, type: string): Format2OutputAction => ({ name, type, read: () => ({}), write: () => true });
const text = (name: string, type: string, argument: string): Format2OutputAction => ({
  name,
  type,
  read: (value) => ({ [argument]: String(value) }),
  write: (given) => given[argument] ?? '',
});
const tags = (name: string, type: string): Format2OutputAction => ({
  name,
  type,
  read: (value) => ({ tags: Array.isArray(value) ? value.join(',') : String(value) }),
  write: (given) => String(given.tags ?? '').split(','),
});

export const FORMAT2_OUTPUT_ACTIONS: readonly Format2OutputAction[] = [
  mark('hide', 'HideDatasetAction'),
  text('rename', 'RenameDatasetAction', 'newname'),
  mark('delete_intermediate_datasets', 'DeleteIntermediatesAction'),
  text('change_datatype', 'ChangeDatatypeAction', 'newtype'),
  {
    name: 'set_columns',
    type: 'ColumnSetAction',
    read: (value) => (typeof value === 'object' ? (value as JsonObject) : {}),
    write: (given) => given,
  },
  tags('add_tags', 'TagDatasetAction'),
  tags('remove_tags', 'RemoveTagDatasetAction'),
];
