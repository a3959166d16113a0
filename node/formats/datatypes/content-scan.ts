/**
 * Hashes a file and counts its lines while it is being written, so that nothing has to read it afterwards (decision
 * 090). A scan only saves work: whatever it lacks is computed from the file, which is also how errors are reported.
 */
import { createReadStream } from 'node:fs';
import { stat } from 'node:fs/promises';
import type { StampedManifest } from '../../../protocol/blobs/blob.js';
import { getFileStamp, ManifestHasher } from '../../../protocol/blobs/manifest-hasher.js';
import { IncrementalGunzip } from '../archives/decompress.js';
import type { CountedText } from './line-counts.js';
import { detectCompression } from './prefix.js';
import { type LineEndingAndEncodingScan, type TextEnding, TextScanner, TextTailBuffer } from './text-lines.js';

export interface ContentScan {
  hashed: StampedManifest;
  counted?: CountedText;
  /** Set for an uncompressed text. */
  lines?: LineEndingAndEncodingScan;
  /** Set for a gzipped text that was decompressed to its end without an error. */
  ending?: TextEnding;
}

/** A smaller file is cheaper to read again than its scan is to store. */
const SCANNED_BYTES_MIN = 2 ** 20;
const READ_BYTES = 2 ** 20;
/** Limits on decompression during a scan, which is not scheduled as a job is. */
const INFLATION_MAX = 20;
const INFLATION_FREE_BYTES = 16 * 2 ** 20;
/** The start of FASTQ and FASTA. Most other gzipped texts are stored decompressed, and are scanned then. */
const STAYS_COMPRESSED = /^[@>]/;

export class ContentScanner {
  private readonly hasher = new ManifestHasher();
  private readonly tail = new TextTailBuffer();
  private text: TextScanner | undefined = new TextScanner();
  private gunzip: IncrementalGunzip | undefined;

  get isDecompressing(): boolean {
    return this.gunzip !== undefined;
  }

  /** Scans the next bytes of the file. Calls must not overlap. */
  async add(parts: readonly Buffer[]): Promise<void> {
    const [first] = parts;
    if (first !== undefined && this.hasher.size === 0) {
      if (detectCompression(first) === 'gzip') this.gunzip = new IncrementalGunzip((text) => this.addInflated(text));
      else if (first.includes(0)) this.skipText();
    }
    const inflating = this.gunzip?.write(parts);
    for (const part of parts) {
      this.hasher.add(part);
      if (inflating === undefined) this.text?.add(part);
    }
    await inflating;
  }

  /** Continues with hashing only, and frees the decompressor. */
  skipText(): void {
    this.gunzip?.close();
    this.gunzip = undefined;
    this.text = undefined;
  }

  /** Returns the scan of the closed file, unless the file is small or has bytes that were not scanned. */
  async end(file: string): Promise<ContentScan | undefined> {
    if (this.gunzip !== undefined && !(await this.gunzip.end())) this.skipText();
    if (this.hasher.size < SCANNED_BYTES_MIN) return undefined;
    const stats = await stat(file);
    if (stats.size !== this.hasher.size) return undefined;
    const hashed = { stamp: getFileStamp(stats), manifest: Buffer.from(this.hasher.end()).toString('base64') };
    if (this.text === undefined) return { hashed };
    const { lines, counted } = this.text.end();
    if (this.gunzip === undefined) return { hashed, counted, lines };
    return { hashed, counted: { ...counted, packing: 'gzip' }, ending: this.tail.ending() };
  }

  private addInflated(bytes: Buffer): void {
    const { text } = this;
    if (text === undefined) return;
    // NUL bytes indicate UTF-16 or binary data, whose last lines must not be judged as UTF-8.
    const isWanted = text.size > 0 || (STAYS_COMPRESSED.test(bytes.toString('latin1', 0, 1)) && !bytes.includes(0));
    if (isWanted && text.size <= INFLATION_FREE_BYTES + INFLATION_MAX * this.hasher.size) {
      text.add(bytes);
      this.tail.add(bytes);
    } else this.skipText();
  }
}

/** Scans a file that was not scanned when it was written. */
export async function scanFile(file: string, signal: AbortSignal): Promise<ContentScan | undefined> {
  if ((await stat(file)).size < SCANNED_BYTES_MIN) return undefined;
  const scanner = new ContentScanner();
  for await (const chunk of createReadStream(file, { highWaterMark: READ_BYTES, signal })) await scanner.add([chunk]);
  return scanner.end(file);
}
