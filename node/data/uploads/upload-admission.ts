/** Decides whether the node accepts more uploaded bytes, and explains a failed upload by the state of the disk. */
import { statfs } from 'node:fs/promises';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { uploadErrors } from '../datasets/errors.js';
import { type TusError, toTusError } from './tus-adapter.js';
import type { UploadSpaceReservations } from './upload-reservations.js';

export class UploadAdmission {
  /** Why no new uploads are accepted, if that is so. */
  closedReason: string | undefined;

  constructor(
    private readonly deps: { log: Logger; freeBytes?: (folder: string) => Promise<number> },
    private readonly options: { folder: string; sizeMaxBytes: number; minFreeBytes: number },
    private readonly reservations: UploadSpaceReservations,
  ) {}

  /** @throws `uploads/closed` */
  requireOpen(): void {
    if (this.closedReason !== undefined) throw uploadErrors('closed', { reason: this.closedReason });
  }

  /**
   * Checks that the node is accepting uploads and has space for `size` bytes.
   * @throws `uploads/closed`, `uploads/no-space`, `uploads/space-taken`
   */
  async admit(size: number): Promise<void> {
    this.requireOpen();
    this.admitBytes(size, await this.freeBytes());
  }

  /**
   * Throws if `size` more bytes do not fit on disk. Synchronous, so that concurrent uploads see each other's
   * reservations.
   */
  admitBytes(size: number, free: number): void {
    const left = free - size - this.options.minFreeBytes;
    if (left < 0) throw this.noSpace(free);
    const bytesToCome = this.reservations.bytesToCome();
    if (left < bytesToCome) throw uploadErrors('space-taken', { free, toCome: bytesToCome });
  }

  /**
   * Reserves disk space for a resumed upload. `length` is the `Upload-Length` header, if the client declares the size
   * late.
   */
  async resume(id: string, length: string | null): Promise<void> {
    const size = length !== null && Number(length) <= this.options.sizeMaxBytes ? Number(length) : undefined;
    const free = await this.freeBytes();
    const more = this.reservations.moreSpaceFor(id, size);
    // An upload that still has its reservation continues regardless of other reservations.
    if (more > 0) this.admitBytes(more, free);
    else if (free < this.options.minFreeBytes) throw this.noSpace(free);
    this.reservations.goesOn(id, size);
  }

  freeBytes(): Promise<number> {
    return (this.deps.freeBytes ?? freeBytesOf)(this.options.folder);
  }

  async explain(error: Error | TusError): Promise<TusError | undefined> {
    if (isDomainError(error)) return toTusError(error);
    if ('status_code' in error && error.status_code === 413) {
      return this.explain(uploadErrors('too-large', { max: this.options.sizeMaxBytes }));
    }
    if ('status_code' in error && error.status_code < 500) return undefined;
    const free = await this.freeBytes().catch(() => Number.POSITIVE_INFINITY);
    if (free < Math.max(this.options.minFreeBytes, 1)) return this.explain(this.noSpace(free));
    const cause = 'body' in error ? error.body : error.message;
    this.deps.log.error({ cause }, 'an upload failed');
    return undefined;
  }

  async receiveError(cause: unknown): Promise<unknown> {
    if (isDomainError(cause)) return cause;
    const code = (cause as NodeJS.ErrnoException).code;
    if (code === 'ENOSPC' || code === 'EDQUOT') {
      return this.noSpace(await this.freeBytes().catch(() => 0), { cause });
    }
    if (code === 'ERR_STREAM_PREMATURE_CLOSE' || code === 'ECONNRESET')
      return uploadErrors('interrupted', {}, { cause });
    return cause;
  }

  private noSpace(free: number, options?: { cause: unknown }) {
    return uploadErrors('no-space', { free, minFree: this.options.minFreeBytes }, options);
  }
}

async function freeBytesOf(folder: string): Promise<number> {
  const { bavail, bsize } = await statfs(folder);
  return bavail * bsize;
}
