/** The sums of an import's files, and the time that they are expected to take. */

/** Sums over the rows that this run has asked for. Each row counts once, however many items share it. */
export interface DatasetFileTotals {
  /** The files that are here after the run, or would be. */
  files: number;
  bytes: number;
  /** The part of `files` that earlier runs have not stored. */
  newFiles: number;
  /** Their bytes, by method. In a dry run, the method that the import would use. */
  copiedBytes: number;
  clonedBytes: number;
  adoptedBytes: number;
  /** The most disk space that the new files need. Files with equal content are stored once, and need less. */
  neededBytes: number;
  /** The files that cannot be read. */
  missing: number;
}

/** What a sample of the old server's files shows. */
export interface DatasetFileProbe {
  /** The rate of reading and hashing. Undefined if no file was large enough to measure it. */
  bytesPerSecond: number | undefined;
  /** Whether some files can be cloned, or adopted in place. The second is tried only if the import is in place. */
  canClone: boolean;
  canAdopt: boolean;
  /** What the administrator should know before the import, as sentences. */
  warnings: string[];
}

const ASSUMED_BYTES_PER_SECOND = 100e6;
/** The cost of creating, syncing and recording one file on a local SSD. */
const MS_PER_FILE = 0.5;

/** Estimates the time for the new files. A dry run writes nothing, so writing is assumed to be as fast as reading. */
export function estimateFileImportMs(totals: DatasetFileTotals, probe: DatasetFileProbe): number {
  const movedBytes = 2 * totals.copiedBytes + totals.clonedBytes + totals.adoptedBytes;
  return totals.newFiles * MS_PER_FILE + (1000 * movedBytes) / (probe.bytesPerSecond ?? ASSUMED_BYTES_PER_SECOND);
}

const ROWS_PER_PAGE = 8 * 4096;

/** A set of row numbers that needs one bit for each: 1.25 MB for ten million. */
export class RowNumberSet {
  private readonly pages = new Map<number, Uint8Array>();

  /** Returns whether the row is new to the set. */
  add(row: number): boolean {
    const number = Math.floor(row / ROWS_PER_PAGE);
    const page = this.pages.get(number) ?? new Uint8Array(ROWS_PER_PAGE / 8);
    this.pages.set(number, page);
    const offset = row - number * ROWS_PER_PAGE;
    const [before = 0, bit] = [page[offset >> 3], 1 << (offset & 7)];
    page[offset >> 3] = before | bit;
    return (before & bit) === 0;
  }
}
