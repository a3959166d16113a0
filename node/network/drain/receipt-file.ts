/**
 * Stores the drain receipt in the data folder. The file is renamed at the next start, so that an operator does not rely
 * on an outdated receipt and delete a folder that has new data.
 */
import { renameSync } from 'node:fs';
import { OUTDATED_DRAIN_RECEIPT_FILE } from '../../../protocol/calls/handover.js';
import { type DataFolder, writeDurably } from '../../../protocol/runtime/data-folder.js';

export const DRAIN_RECEIPT_FILE = 'receipt.txt';

export interface DrainReceiptStore {
  save(receipt: string): void;
  retire(): void;
  /** The path of the receipt file, as shown to the operator. */
  readonly path: string;
}

export class DrainReceiptFile implements DrainReceiptStore {
  constructor(private readonly folder: Pick<DataFolder, 'path' | 'file'>) {}

  get path(): string {
    return this.folder.file(DRAIN_RECEIPT_FILE);
  }

  save(receipt: string): void {
    writeDurably(this.folder.path, DRAIN_RECEIPT_FILE, `${receipt.trim()}\n`, 0o644);
  }

  retire(): void {
    try {
      renameSync(this.path, this.folder.file(OUTDATED_DRAIN_RECEIPT_FILE));
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    }
  }
}
