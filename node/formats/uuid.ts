/**
 * Derives a dataset's UUID (RFC 9562, version 8) from its id, which is already unique across the network, so that no
 * second identifier has to be stored.
 */
import { hash } from 'node:crypto';

export function deriveDatasetUuid(id: string): string {
  return deriveUuidFromText(`galaxy-dataset-uuid:${id}`);
}

/** Derives a deterministic version 8 UUID from a string. */
export function deriveUuidFromText(text: string): string {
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
