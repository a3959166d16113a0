/**
 * Finds and disarms the ids in text that another author wrote. Ids can be guessed, so such text could otherwise select
 * or share its reader's private data. All functions are pure.
 */
import type { JsonValue } from '../../../protocol/account/entry.js';
import type { AccountView } from '../../../protocol/account/records.js';

/** Replaces a planted id. No item has it, so the reference fails visibly instead of falling back to a default. */
export const BLANK_ID = '0000000000000000';

const ID = /(?<![0-9a-f])[0-9a-f]{16}(?![0-9a-f])/g;
const ESCAPE = /(?<!\\)\\+(?:u([0-9a-fA-F]{4})|[bf])/g;
/** Tool parameters decode JSON inside strings, to a smaller depth than this. */
const ESCAPE_DEPTH_MAX = 12;
const ITEM_KINDS = ['dataset', 'collection', 'job', 'history', 'workflow', 'page', 'visualization'] as const;

/** Returns everything in a text that a tool's parameter could read as an id, even after decoding it as JSON. */
export function listMentionedIds(text: string): string[] {
  let plain = text;
  for (let depth = 0, before = ''; depth < ESCAPE_DEPTH_MAX && plain !== before; depth += 1) {
    before = plain;
    plain = plain.replace(ESCAPE, (_, code?: string) => (code ? String.fromCharCode(Number.parseInt(code, 16)) : ' '));
  }
  return [...new Set(plain.match(ID))];
}

export function hasItem(view: Pick<AccountView, 'get'>, id: string): boolean {
  return ITEM_KINDS.some((kind) => view.get(kind, id) !== undefined);
}

/** Replaces the planted ids in a value's strings with `BLANK_ID`. */
export function blankPlantedIds<T extends JsonValue>(value: T, isPlanted: (id: string) => boolean): T {
  if (typeof value === 'string') {
    const text = value.replace(ID, (id) => (isPlanted(id) ? BLANK_ID : id));
    return (listMentionedIds(text).some((id) => id !== BLANK_ID && isPlanted(id)) ? BLANK_ID : text) as T;
  }
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) return value.map((one) => blankPlantedIds(one, isPlanted)) as T;
  return Object.fromEntries(Object.entries(value).map(([name, one]) => [name, blankPlantedIds(one, isPlanted)])) as T;
}
