/**
 * Tracks this node's resumable uploads and their outstanding bytes. An upload can take days, so its declared size
 * counts towards the account's limits and reserves disk space. The state is in memory, and is rebuilt from the folder
 * at startup (`restore`).
 * An upload that is idle for an hour loses its reservation until it resumes; otherwise a declaration alone could block
 * other users for days.
 */
import type { Clock } from '../../../protocol/runtime/clock.js';
import { uploadErrors } from '../datasets/errors.js';

export interface UploadSpaceReservation {
  account: string;
  /** Declared size in bytes; undefined if the client has not declared it yet. */
  size: number | undefined;
  arrived: number;
  /** When the upload last received data, or was created or resumed. */
  movedAtMs: number;
}

export interface UploadSpaceReservationsOptions {
  /**
   * Maximum number of unfinished or unused uploads per account. A collection's files stay unused until all are
   * uploaded.
   */
  perAccountMax: number;
  bytesPerAccountMax: number;
  uploadsMax: number;
}

const SPACE_HELD_MS = 60 * 60 * 1000;

export class UploadSpaceReservations {
  private readonly uploads = new Map<string, UploadSpaceReservation>();

  constructor(
    private readonly deps: { clock: Clock },
    private readonly options: UploadSpaceReservationsOptions,
  ) {}

  /**
   * Registers a new upload, enforcing the limits of the account and the node.
   * @throws `uploads/too-many`, `uploads/too-much`, `uploads/too-many-here`
   */
  declare(id: string, account: string, size: number | undefined): void {
    const { perAccountMax, uploadsMax } = this.options;
    const count = this.of(account).length;
    if (count >= perAccountMax) throw uploadErrors('too-many', { max: perAccountMax });
    if (this.uploads.size >= uploadsMax) throw uploadErrors('too-many-here', { max: uploadsMax });
    this.checkAccountLimit(account, size ?? 0);
    this.restore(id, { account, size, arrived: 0, movedAtMs: this.deps.clock.now() });
  }

  /** Registers an upload that already exists on disk, without enforcing limits. */
  restore(id: string, upload: UploadSpaceReservation): void {
    this.uploads.set(id, upload);
  }

  arrived(id: string, bytes: number): void {
    const upload = this.uploads.get(id);
    if (upload === undefined || upload.arrived === bytes) return;
    upload.arrived = bytes;
    upload.movedAtMs = this.deps.clock.now();
  }

  forget(id: string): UploadSpaceReservation | undefined {
    const upload = this.uploads.get(id);
    this.uploads.delete(id);
    return upload;
  }

  get size(): number {
    return this.uploads.size;
  }

  idsOf(account: string): string[] {
    return [...this.uploads].filter(([, upload]) => upload.account === account).map(([id]) => id);
  }

  accounts(): string[] {
    return [...new Set(Array.from(this.uploads.values(), ({ account }) => account))];
  }

  /**
   * Returns the extra bytes to reserve for an upload to resume. Non-zero if its reservation lapsed or its size is newly
   * declared.
   * @throws `uploads/too-much`
   */
  moreSpaceFor(id: string, size: number | undefined): number {
    const upload = this.uploads.get(id);
    if (upload === undefined) return 0;
    const next = { ...upload, size: upload.size ?? size };
    if (upload.size === undefined) this.checkAccountLimit(upload.account, chargedBytes(next) - chargedBytes(upload));
    return remainingBytes(next) - (this.holdsSpace(upload) ? remainingBytes(upload) : 0);
  }

  /** Marks an upload as resumed, which renews its disk space reservation. */
  goesOn(id: string, size: number | undefined): void {
    const upload = this.uploads.get(id);
    if (upload === undefined) return;
    upload.size ??= size;
    upload.movedAtMs = this.deps.clock.now();
  }

  /** Returns the reserved disk space: the bytes that active uploads have declared but not yet sent. */
  bytesToCome(): number {
    let sum = 0;
    for (const upload of this.uploads.values()) if (this.holdsSpace(upload)) sum += remainingBytes(upload);
    return sum;
  }

  private holdsSpace({ movedAtMs }: UploadSpaceReservation): boolean {
    return this.deps.clock.now() - movedAtMs < SPACE_HELD_MS;
  }

  private checkAccountLimit(account: string, more: number): void {
    const { bytesPerAccountMax } = this.options;
    const had = this.of(account).reduce((sum, upload) => sum + chargedBytes(upload), 0);
    const bytes = had + more;
    if (bytes > bytesPerAccountMax) throw uploadErrors('too-much', { bytes, max: bytesPerAccountMax });
  }

  private of(account: string): UploadSpaceReservation[] {
    return [...this.uploads.values()].filter((upload) => upload.account === account);
  }
}

function remainingBytes(upload: UploadSpaceReservation): number {
  return chargedBytes(upload) - upload.arrived;
}

/** Returns the number of bytes that an upload counts towards its account's limit. */
function chargedBytes({ size, arrived }: UploadSpaceReservation): number {
  return Math.max(size ?? 0, arrived);
}
