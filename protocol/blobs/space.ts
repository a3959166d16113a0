/**
 * Tracks free disk space. Reservations cover data that is accepted but not yet written, so that two large blobs are not
 * both accepted when only one fits.
 */
import { blobErrors } from './errors.js';

export interface DiskSpaceOptions {
  /** Disk space to leave free for the rest of the machine, in bytes. */
  minFreeBytes: number;
  /**
   * Total blob size, in bytes, above which this node accepts no more copies from others. Null means that only the disk
   * limits it.
   */
  capacityBytes: number | null;
}

export interface DiskSpaceDeps {
  freeBytes(): number;
  storedBytes(): number;
  /** Called with the reserved bytes that have been written, for a `freeBytes` that does not see them yet. */
  onWritten?(bytes: number): void;
}

export interface DiskSpaceReservation {
  /**
   * Reserves additional bytes.
   * @throws `blobs/no-space`
   */
  grow(bytes: number): void;
  /** Reduces the reservation by bytes that have been written, which `freeBytes` now accounts for. */
  used(bytes: number): void;
  /** Releases the unused part of the reservation. Idempotent. */
  release(): void;
}

const KEPT_SHARE = 0.05;
const KEPT_BYTES_MAX = 50e9;

/**
 * Returns the space for files that have enough copies elsewhere. The rest is kept for new data. The files in a bucket
 * say nothing about the size of the disk that they pass through.
 */
export function getSpareBytes({ bytes, freeBytes }: { bytes: number; freeBytes: number }, hasBucket: boolean): number {
  const totalBytes = hasBucket ? freeBytes : bytes + freeBytes;
  return Math.max(0, freeBytes - Math.min(KEPT_BYTES_MAX, Math.ceil(totalBytes * KEPT_SHARE)));
}

export class DiskSpaceTracker {
  private reservedBytes = 0;
  private reservations = 0;

  constructor(
    private readonly deps: DiskSpaceDeps,
    private readonly options: DiskSpaceOptions,
  ) {}

  get reserved(): number {
    return this.reservedBytes;
  }

  /** Whether every reservation has been released. */
  get isIdle(): boolean {
    return this.reservations === 0;
  }

  /** Returns the number of bytes that can still be written on this node. */
  room(): number {
    return Math.max(0, this.deps.freeBytes() - this.options.minFreeBytes - this.reservedBytes);
  }

  /** Returns the bytes available for other nodes' data, which `capacityBytes` also limits. */
  roomForCopies(): number {
    const { capacityBytes } = this.options;
    if (capacityBytes === null) return this.room();
    return Math.max(0, Math.min(this.room(), capacityBytes - this.deps.storedBytes() - this.reservedBytes));
  }

  /**
   * Reserves disk space. An upload of unknown size starts with 0 and grows its reservation.
   * @throws `blobs/no-space`
   */
  reserve(bytes: number, kind: 'own' | 'copy'): DiskSpaceReservation {
    let held = 0;
    let released = false;
    const grow = (more: number) => {
      if (released) throw new Error('the reservation has already been released');
      const room = kind === 'copy' ? this.roomForCopies() : this.room();
      if (more > room) throw blobErrors('no-space', { needed: more });
      held += more;
      this.reservedBytes += more;
    };
    const shrink = (less: number) => {
      const taken = Math.min(held, less);
      held -= taken;
      this.reservedBytes -= taken;
    };
    grow(bytes);
    this.reservations += 1;
    return {
      grow,
      used: (written) => {
        shrink(written);
        this.deps.onWritten?.(written);
      },
      release: () => {
        shrink(held);
        if (!released) this.reservations -= 1;
        released = true;
      },
    };
  }
}
