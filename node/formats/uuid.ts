/** Derives UUIDs (RFC 9562) from ids and texts, so that no second identifier has to be stored. */
import { hash } from 'node:crypto';

const UUID = /^[0-9a-f]{8}(?:-?[0-9a-f]{4}){3}-?[0-9a-f]{12}$/i;
const VERSION_4_UUID = /^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/i;

/**
 * Derives a version 8 UUID from an id. Galaxy reads none of these from a file or an archive, and those of tools and
 * invocations are computed each time, so they must not change.
 */
export function deriveDatasetUuid(id: string): string {
  return formatUuid(hash('sha256', `galaxy-dataset-uuid:${id}`), 8);
}

/** Derives a UUID for a workflow or a part of one. It is marked as version 4, because Galaxy accepts no other there. */
export function deriveUuidFromText(text: string): string {
  return formatUuid(hash('sha256', text), 4);
}

/** Returns a version 4 UUID as it is. Any other UUID gets that version, and any other text a UUID derived from it. */
export function toVersion4Uuid(text: string): string {
  if (VERSION_4_UUID.test(text)) return text;
  return UUID.test(text) ? formatUuid(text.replaceAll('-', '').toLowerCase(), 4) : deriveUuidFromText(text);
}

/** Returns a UUID's version, or undefined if the text is no UUID. */
export function getUuidVersion(text: string): number | undefined {
  return UUID.test(text) ? Number.parseInt(text.replaceAll('-', '').charAt(12), 16) : undefined;
}

function formatUuid(hex: string, version: 4 | 8): string {
  const variant = ((Number.parseInt(hex.charAt(16), 16) & 0x3) | 0x8).toString(16);
  return [
    hex.slice(0, 8),
    hex.slice(8, 12),
    version + hex.slice(13, 16),
    variant + hex.slice(17, 20),
    hex.slice(20, 32),
  ].join('-');
}
