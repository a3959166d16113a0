/** Paths of values in a JSON response, such as `.tags[]`. The path of the whole body is empty. */
import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';

export type { JsonObject, JsonValue };

const GENERATED_KEY = /[0-9a-f]{12}|<id \d+>/;

export function isJsonObject(value: JsonValue | undefined): value is JsonObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

export function fieldPath(parent: string, key: string): string {
  return `${parent}.${GENERATED_KEY.test(key) ? '*' : key}`;
}

export function elementPath(parent: string, list: readonly JsonValue[], index: number): string {
  return `${parent}[${kindAt(list as Element[], index)}]`;
}

type Element = { history_content_type?: string; plugin?: string; name?: string } | null;

/**
 * Returns the label that distinguishes a list element's path. Datasets, collections and each job metric get separate
 * paths, so that one kind's fields cannot hide another's missing ones.
 */
function kindAt(list: Element[], index: number): string {
  const { history_content_type: contentType, plugin, name } = list[index] ?? {};
  if (plugin === undefined || name === undefined) return contentType ?? '';
  const earlier = list.slice(0, index).filter((other) => other?.name === name).length;
  return earlier === 0 ? name : `${name}#${earlier + 1}`;
}
