/**
 * Sorted rows as bytes, and where a long run of them is cut into pieces. Pure.
 *
 * Whether a piece ends after a row depends on that row alone: on the hash of its key, and on its size. So a row that comes, goes or
 * changes makes one piece new and leaves the others as they were. Pieces of a fixed length would all shift.
 */
import { crc32c } from '../../runtime/store/crc32c.js';
import type { StoreRow as Row } from '../../runtime/store/store-snapshots.js';

export type { Row };

const PIECE_BYTES_USUAL = 64 * 1024;
const PIECE_BYTES_MAX = 1024 * 1024;
const LENGTHS_BYTES = 8;

export function bytesOfRow([key, value]: Row): number {
  return LENGTHS_BYTES + key.length + value.length;
}

/** `pieceBytes` includes this row. */
export function endsPiece(row: Row, pieceBytes: number): boolean {
  if (pieceBytes >= PIECE_BYTES_MAX) return true;
  // The product spreads the checksums of keys that differ in one digit. A cryptographic hash would cost more than reading the row.
  const chance = (Math.imul(crc32c(row[0]), 0x9e3779b1) >>> 0) / 2 ** 32;
  return chance < bytesOfRow(row) / PIECE_BYTES_USUAL;
}

/** Each row is the lengths of key and value, 4 bytes big-endian each, and then both. */
export function packRows(rows: readonly Row[]): Buffer {
  const bytes = Buffer.allocUnsafe(rows.reduce((sum, row) => sum + bytesOfRow(row), 0));
  let at = 0;
  for (const row of rows) {
    const [key, value] = row;
    bytes.writeUInt32BE(key.length, at);
    bytes.writeUInt32BE(value.length, at + 4);
    bytes.set(key, at + LENGTHS_BYTES);
    bytes.set(value, at + LENGTHS_BYTES + key.length);
    at += bytesOfRow(row);
  }
  return bytes;
}

/** Undefined when the bytes end within a row. The rows are views of `bytes`. */
export function unpackRows(bytes: Buffer): Row[] | undefined {
  const rows: Row[] = [];
  for (let at = 0; at < bytes.length; ) {
    const keyAt = at + LENGTHS_BYTES;
    if (keyAt > bytes.length) return undefined;
    const valueAt = keyAt + bytes.readUInt32BE(at);
    const end = valueAt + bytes.readUInt32BE(at + 4);
    if (end > bytes.length) return undefined;
    rows.push([bytes.subarray(keyAt, valueAt), bytes.subarray(valueAt, end)]);
    at = end;
  }
  return rows;
}
