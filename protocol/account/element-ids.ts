/**
 * Derives the ids by which Galaxy's clients refer to the elements of collections (`dce`). An element is not a separate
 * record: its id is derived from the collection's id and its index, so it is the same on every node.
 */
import { hash } from 'node:crypto';

export interface ElementPosition {
  collection: string;
  index: number;
}

export function deriveElementId(collection: string, index: number): string {
  return hash('sha256', `element:${collection}:${index}`, 'hex').slice(0, 16);
}
