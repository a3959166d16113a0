/**
 * Writes uploads to disk, and scans and flushes them while they arrive, so that little is left to do after the last
 * byte (decision 090). Unfinished scans exist only in memory. If one is lost, the upload's job reads the file instead.
 */
import { constants } from 'node:fs';
import { type FileHandle, open, rm, stat } from 'node:fs/promises';
import { finished, type Readable } from 'node:stream';
import { systemDisk } from '../../../protocol/blobs/disk.js';
import { getTotalByteLength } from '../../../protocol/blobs/manifest.js';
import { getFileStamp } from '../../../protocol/blobs/manifest-hasher.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { ContentScanner } from '../../formats/datatypes/content-scan.js';
import { uploadErrors } from '../datasets/errors.js';

/** Bytes that a request buffers during a write. Scanning that many blocks the event loop for about a millisecond. */
const BATCH_BYTES = 2 ** 20;
/** Concurrent requests beyond this number are neither buffered nor scanned. */
const SCANNED_REQUESTS_MAX = 32;
/** Limit on the scans that wait for their upload's next request. The oldest is dropped. */
const PAUSED_SCANS_MAX = 64;
/** Decompression and flushing use Node's four I/O threads, which commits need too. */
const DECOMPRESSING_MAX = 2;
const FLUSH_INTERVAL_BYTES = 16 * 2 ** 20;

export interface UploadAppendOptions {
  /** The size that the file must have at the start. */
  offset: number;
  bytesMax: number;
  /** Ends the call without an error, after the bytes that have arrived are written. */
  signal?: AbortSignal;
  onWritten?: (size: number) => void;
}

export class UploadFileWriter {
  private readonly paused = new Map<string, { scanner: ContentScanner; stamp: string }>();
  private requests = 0;
  private decompressing = 0;
  private flush: { path: string; ended: Promise<void> } | undefined;

  constructor(
    private readonly deps: { log: Logger },
    private readonly options: { sizeMaxBytes: number },
  ) {}

  /**
   * Appends a stream to an existing file, and returns the new size. The file is not yet durable.
   * @throws `uploads/too-large`
   */
  async append(
    path: string,
    source: Readable,
    { offset, bytesMax, signal, onWritten }: UploadAppendOptions,
  ): Promise<number> {
    // In append mode no write can replace bytes that were hashed.
    const file = await open(path, constants.O_WRONLY | constants.O_APPEND);
    const isScanned = ++this.requests <= SCANNED_REQUESTS_MAX;
    let scanner: ContentScanner | undefined;
    let size = offset;
    try {
      if ((await file.stat()).size !== offset) throw new Error('the upload does not end at the offset of the request');
      const resumed = await this.takeScanner(path);
      if (isScanned) scanner = offset === 0 ? new ContentScanner() : resumed;
      for await (const parts of readBatches(source, isScanned ? BATCH_BYTES : 0, signal)) {
        const end = size + getTotalByteLength(parts);
        if (end - offset > bytesMax) throw uploadErrors('too-large', { max: this.options.sizeMaxBytes });
        await Promise.all([systemDisk.write(file, parts, size), scanner && this.scan(scanner, parts)]);
        if (Math.floor(end / FLUSH_INTERVAL_BYTES) > Math.floor(size / FLUSH_INTERVAL_BYTES)) this.startFlush(path);
        size = end;
        onWritten?.(size);
      }
      if (scanner !== undefined) await this.pause(path, file, scanner);
      return size;
    } catch (error) {
      scanner?.skipText();
      throw error;
    } finally {
      this.requests -= 1;
      await file.close();
    }
  }

  /** Removes and returns the scanner of a file, if it has seen all of the file's current content. */
  async takeScanner(path: string): Promise<ContentScanner | undefined> {
    const found = this.paused.get(path);
    if (found === undefined) return undefined;
    this.paused.delete(path);
    return (await stat(path).then(getFileStamp, () => undefined)) === found.stamp ? found.scanner : undefined;
  }

  /** Waits for a flush of the file, or of any file. Call this before a rename, because a failed flush removes the file. */
  async whenFlushed(path?: string): Promise<void> {
    if (path === undefined || this.flush?.path === path) await this.flush?.ended;
  }

  private async scan(scanner: ContentScanner, parts: readonly Buffer[]): Promise<void> {
    if (scanner.isDecompressing && this.decompressing >= DECOMPRESSING_MAX) scanner.skipText();
    const scanning = scanner.add(parts);
    if (!scanner.isDecompressing) return scanning;
    this.decompressing += 1;
    await scanning.finally(() => {
      this.decompressing -= 1;
    });
  }

  private async pause(path: string, file: FileHandle, scanner: ContentScanner): Promise<void> {
    this.paused.set(path, { scanner, stamp: getFileStamp(await file.stat()) });
    for (const [oldest, dropped] of this.paused) {
      if (this.paused.size <= PAUSED_SCANS_MAX) break;
      dropped.scanner.skipText();
      this.paused.delete(oldest);
    }
  }

  private startFlush(path: string): void {
    if (this.flush !== undefined) return;
    const ended = flushOrRemove(path)
      .catch((err: unknown) => this.deps.log.error({ err }, 'failed to write an upload to disk'))
      .finally(() => {
        this.flush = undefined;
      });
    this.flush = { path, ended };
  }
}

/**
 * Yields the chunks that have arrived since the previous batch, without copying them. It leaves the stream open, so that
 * a rejected request can still get its response.
 */
async function* readBatches(source: Readable, bufferedMax: number, signal?: AbortSignal): AsyncGenerator<Buffer[]> {
  const parts: Buffer[] = [];
  let buffered = 0;
  let end: { error: unknown } | undefined;
  let wake = () => {};
  const onAbort = () => wake();
  const onData = (chunk: Buffer) => {
    parts.push(chunk);
    buffered += chunk.length;
    if (buffered >= bufferedMax) source.pause();
    wake();
  };
  finished(source, { writable: false }, (error) => {
    end = { error };
    wake();
  });
  source.on('data', onData);
  signal?.addEventListener('abort', onAbort);
  try {
    while (!signal?.aborted && end === undefined) {
      buffered = 0;
      source.resume();
      if (parts.length > 0) yield parts.splice(0);
      else
        await new Promise<void>((resolve) => {
          wake = resolve;
        });
    }
    if (end?.error && !signal?.aborted) throw end.error;
    if (parts.length > 0) yield parts.splice(0);
  } finally {
    signal?.removeEventListener('abort', onAbort);
    // The rest of the stream is discarded, because a client may send all of it before it reads the response.
    source.off('data', onData).resume();
  }
}

async function flushOrRemove(path: string): Promise<void> {
  // The upload may have been cancelled, and it is fsynced in any case before it is accepted.
  const file = await open(path, 'r').catch(() => undefined);
  try {
    await file?.datasync();
  } catch (error) {
    // The kernel reports a failed write only once, so the final fsync would succeed although data is missing.
    await rm(path, { force: true });
    throw error;
  } finally {
    await file?.close();
  }
}
