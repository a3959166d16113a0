/**
 * Serialises sorted rows and splits them into content-defined pieces. Whether a piece ends after a row depends only on
 * the row's key hash and size. Adding, removing or changing a row therefore changes one piece, whereas fixed-size
 * pieces would all shift.
 */
import { SMALL_BLOB_CONTENT_DB_NAMESPACE } from '../../blobs/blob-index.js';
import type { RawRowChange } from '../../runtime/store/change-journal.js';
import { crc32c } from '../../runtime/store/crc32c.js';
import type { RawKeyValueRow as Row } from '../../runtime/store/store-snapshots.js';

export type { Row };

/**
 * The namespaces whose short-lived rows hold users' content: small blobs, and previews in undelivered or unchecked results.
 * Each backup reads them whole, and no later snapshot inherits them, so that purged content leaves the target.
 */
export const TRANSIENT_NAMESPACES = [SMALL_BLOB_CONTENT_DB_NAMESPACE, 'jobs.outbox', 'jobs.queue'];

const PIECE_BYTES_USUAL = 64 * 1024;
const PIECE_BYTES_MAX = 1024 * 1024;
const LENGTHS_BYTES = 8;
const PRESENT = Uint8Array.of(1);

export function getEncodedBackupRowSize([key, value]: Row): number {
  return LENGTHS_BYTES + key.length + value.length;
}

/** Whether a piece should end after this row. `pieceBytes` is the piece's size including the row. */
export function isBackupPieceBoundary(row: Row, pieceBytes: number): boolean {
  if (pieceBytes >= PIECE_BYTES_MAX) return true;
  // The multiplication spreads the checksums of similar keys. A cryptographic hash would cost more than reading the
  // row.
  const chance = (Math.imul(crc32c(row[0]), 0x9e3779b1) >>> 0) / 2 ** 32;
  return chance < getEncodedBackupRowSize(row) / PIECE_BYTES_USUAL;
}

/** Encodes each row as its key length and value length (4 bytes each, big-endian), followed by the key and value. */
export function encodeBackupRows(rows: readonly Row[]): Buffer {
  const bytes = Buffer.allocUnsafe(rows.reduce((sum, row) => sum + getEncodedBackupRowSize(row), 0));
  let at = 0;
  for (const row of rows) {
    const [key, value] = row;
    bytes.writeUInt32BE(key.length, at);
    bytes.writeUInt32BE(value.length, at + 4);
    bytes.set(key, at + LENGTHS_BYTES);
    bytes.set(value, at + LENGTHS_BYTES + key.length);
    at += getEncodedBackupRowSize(row);
  }
  return bytes;
}

/** Decodes rows as views into `bytes`. Returns undefined if the last row is truncated. */
export function decodeBackupRows(bytes: Buffer): Row[] | undefined {
  return sliceBackupRows(bytes, (start, end) => bytes.subarray(start, end));
}

/** Like `decodeBackupRows`, with `slice` creating each key and value from its place in `bytes`. */
export function sliceBackupRows<T>(bytes: Buffer, slice: (start: number, end: number) => T): [T, T][] | undefined {
  const rows: [T, T][] = [];
  for (let at = 0; at < bytes.length;) {
    const keyAt = at + LENGTHS_BYTES;
    if (keyAt > bytes.length) return undefined;
    const valueAt = keyAt + bytes.readUInt32BE(at);
    const end = valueAt + bytes.readUInt32BE(at + 4);
    if (end > bytes.length) return undefined;
    rows.push([slice(keyAt, valueAt), slice(valueAt, end)]);
    at = end;
  }
  return rows;
}

/** Encodes a change as a row. Its value is empty for a deletion, and otherwise one byte followed by the new value. */
export function toChangeRow([key, value]: RawRowChange): Row {
  return [key, Buffer.concat(value === undefined ? [] : [PRESENT, value])];
}

export function fromChangeRow([key, value]: Row): RawRowChange {
  return [key, value.length === 0 ? undefined : value.subarray(PRESENT.length)];
}
