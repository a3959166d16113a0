/** Normalises the many forms in which Galaxy clients refer to datasets and collections. */

import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import { parseEmbeddedJsonString } from '../../../protocol/runtime/input/json.js';

export interface DataInputReference {
  /**
   * The kind of item: a dataset (`hda`), a collection (`hdca`), or a collection element or nested collection (`dce`).
   */
  src: 'hda' | 'hdca' | 'dce';
  id: string;
  /** The dataset's identifier in the collection that it came from. */
  elementIdentifier?: string;
  /** The subcollection type that each job receives when the collection is mapped over. */
  mapOver?: string;
  /** Whether the dataset, or each one in the collection, stands for a `paired_or_unpaired` collection of only itself. */
  isUnpaired?: boolean;
}

export type ParsedDataReferences = { references: DataInputReference[] } | { wrong: string };

/** Parses a batch value (`{batch: true, values}` or `{__class__: "Batch", values}`), which runs one job per value. */
export function parseBatchValue(raw: JsonValue | undefined): { values: JsonValue[]; linked: boolean } | undefined {
  if (!isObject(raw) || !Array.isArray(raw.values)) return undefined;
  if (raw.__class__ === 'Batch') return { values: raw.values, linked: raw.linked !== false };
  if (raw.batch !== true && raw.batch !== 'true') return undefined;
  return { values: raw.values, linked: raw.product !== true && raw.linked !== false };
}

/** Parses dataset and collection references in any supported form. Null, "" and "None" give an empty list. */
export function parseDataReferences(raw: JsonValue | undefined, depth = 0): ParsedDataReferences {
  if (depth > 5) return { wrong: 'The dataset reference is nested too deeply.' };
  if (raw === undefined || raw === null || raw === '' || raw === 'None' || raw === 'null') return { references: [] };
  if (typeof raw === 'string') return fromText(raw, depth);
  if (Array.isArray(raw)) return fromList(raw, depth);
  if (!isObject(raw)) return { wrong: 'A dataset reference must have the form {"src": "hda", "id": "…"}.' };
  if (Array.isArray(raw.values)) return fromList(raw.values, depth);
  if (raw.__class__ === 'RuntimeValue' || raw.__class__ === 'ConnectedValue') return { references: [] };
  const { src = 'hda', id } = raw;
  if (typeof id !== 'string')
    return { wrong: 'The dataset reference has no id. Use the form {"src": "hda", "id": "…"}.' };
  if (src !== 'hda' && src !== 'hdca' && src !== 'dce') {
    return { wrong: `"${String(src).slice(0, 40)}" is not a supported dataset source: use hda or hdca.` };
  }
  const { element_identifier: identifier, map_over_type: mapOver } = raw;
  return {
    references: [
      {
        src,
        id,
        ...(typeof identifier === 'string' ? { elementIdentifier: identifier } : {}),
        ...(typeof mapOver === 'string' && mapOver !== '' ? { mapOver } : {}),
        ...(raw.is_unpaired === true ? { isUnpaired: true } : {}),
      },
    ],
  };
}

function fromText(text: string, depth: number): ParsedDataReferences {
  const trimmed = text.trim();
  if (trimmed.startsWith('{') || trimmed.startsWith('[')) {
    const parsed = tryParseToolParameterJson(trimmed);
    return parsed === undefined
      ? { wrong: 'The dataset reference is not valid JSON.' }
      : parseDataReferences(parsed, depth + 1);
  }
  const reduced = /^__collection_reduce__\|(.+)$/.exec(trimmed);
  if (reduced?.[1]) return { references: [{ src: 'hdca', id: reduced[1] }] };
  return { references: trimmed.split(',').map((id) => ({ src: 'hda', id: id.trim() })) };
}

function fromList(list: JsonValue[], depth: number): ParsedDataReferences {
  const references: DataInputReference[] = [];
  for (const item of list) {
    const read = parseDataReferences(item, depth + 1);
    if ('wrong' in read) return read;
    for (const reference of read.references) references.push(reference);
  }
  return { references };
}

/**
 * Parses JSON in a parameter value. Returns undefined if the text is not valid JSON.
 * @throws `json/too-deep`
 */
export function tryParseToolParameterJson(text: string): JsonValue | undefined {
  return parseEmbeddedJsonString(text, 'The JSON in the value of a parameter') as JsonValue | undefined;
}

export function isObject(value: unknown): value is JsonObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** Serialises a dataset or collection reference for a job's tool state. */
export function serializeDataReference({ src, id, elementIdentifier, isUnpaired }: DataInputReference): JsonObject {
  return {
    src,
    id,
    ...(elementIdentifier === undefined ? {} : { element_identifier: elementIdentifier }),
    ...(isUnpaired && { is_unpaired: true }),
  };
}

/** Whether a tool state has a dataset that stands for a collection, also inside a list. */
export function hasUnpairedDataset(state: JsonValue): boolean {
  if (typeof state !== 'object' || state === null) return false;
  return (
    (isObject(state) && typeof state.src === 'string' && state.is_unpaired === true) ||
    Object.values(state).some(hasUnpairedDataset)
  );
}
