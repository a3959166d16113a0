/**
 * A dataset's UUID, derived from its id (RFC 9562, version 8), because an id is already unique network-wide and two
 * random sources for one thing would have to be kept in step.
 */
import { hash } from 'node:crypto';

export function uuidOf(id: string): string {
  return uuidFrom(`galaxy-dataset-uuid:${id}`);
}

/** The same text gives the same UUID. */
export function uuidFrom(text: string): string {
  const hex = hash('sha256', text);
  const variant = ((Number.parseInt(hex.charAt(16), 16) & 0x3) | 0x8).toString(16);
  return [
    hex.slice(0, 8),
    hex.slice(8, 12),
    `8${hex.slice(13, 16)}`,
    variant + hex.slice(17, 20),
    hex.slice(20, 32),
  ].join('-');
}
