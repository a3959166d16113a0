/** Stores the pieces of tables and ordinary files: gzipped, and named after their content. */
import { promisify } from 'node:util';
import { gunzip, gzip } from 'node:zlib';
import { BACKUP_CHECKSUM_MISMATCH_REASON, BackupSourceFileReadError, collectBytes } from './copying.js';
import type { BackupObjects } from './objects.js';
import { blake3Hex } from './snapshot.js';

/** Limit on a piece's decompressed size. It is generous because a piece's last row can be very large. */
const PIECE_BYTES_MAX = 2 ** 30;
const compress = promisify(gzip);
const decompress = promisify(gunzip);

export interface BackupPiecesDeps {
  objects: BackupObjects;
  blind: (hash: string) => string;
  onStored: (bytes: number) => void;
  damage: (what: string, reason: string) => Error;
  readError: (failure: BackupSourceFileReadError, what: string) => unknown;
}

export class BackupPieces {
  /** The writes of this command. Encrypting a piece twice would leave two files. */
  private readonly writes = new Map<string, Promise<void>>();

  /** With `checksExisting`, a piece is read before it is reused, and replaced if it is damaged. */
  constructor(
    private readonly deps: BackupPiecesDeps,
    private readonly options: { checksExisting: boolean },
  ) {}

  nameOf(bytes: Uint8Array): string {
    return this.deps.blind(blake3Hex(bytes));
  }

  async has(name: string): Promise<boolean> {
    return this.writes.has(name) || this.deps.objects.has(name);
  }

  putPiece(name: string, bytes: Uint8Array): Promise<void> {
    const write = this.writes.get(name) ?? this.write(name, bytes);
    this.writes.set(name, write);
    return write;
  }

  /**
   * Reads, decompresses and verifies a piece.
   * @throws `backup/damaged`, with `what` as the damaged item
   */
  async piece(name: string, what: string): Promise<Buffer> {
    const stored = await collectBytes(this.deps.objects.read(name, 0), PIECE_BYTES_MAX).catch((error: unknown) => {
      throw error instanceof BackupSourceFileReadError ? this.deps.readError(error, what) : error;
    });
    const bytes = stored && (await decompress(stored, { maxOutputLength: PIECE_BYTES_MAX }).catch(() => undefined));
    if (bytes === undefined || this.nameOf(bytes) !== name) throw this.damage(what, BACKUP_CHECKSUM_MISMATCH_REASON);
    return bytes;
  }

  damage(what: string, reason: string): Error {
    return this.deps.damage(what, reason);
  }

  private async write(name: string, bytes: Uint8Array): Promise<void> {
    const { objects, onStored } = this.deps;
    if (await (this.options.checksExisting ? this.piece(name, name).catch(() => false) : objects.has(name))) return;
    const compressed = await compress(bytes, { level: 1 });
    await objects.putBytes(name, compressed);
    onStored(compressed.length);
  }
}
