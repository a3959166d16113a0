/**
 * Invalidates the confirmations of holders that were restored from a backup, so that their copies are replaced. A
 * restored holder has a new store id, which the coordinator announces to all members.
 */
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { ReplicationLedger } from './ledger.js';

export interface HolderBackupRestoreDetectorDeps {
  holders: {
    statuses(): readonly { peerId: string; storeId?: string | undefined }[];
    onChange(listener: () => void): () => void;
  };
  ledger: Pick<ReplicationLedger, 'lapse'>;
  log: Logger;
}

export class HolderBackupRestoreDetector implements LifecycleService {
  private readonly background: BackgroundTasks;
  private release: (() => void) | undefined;
  private isChecking = false;
  private isDue = false;

  constructor(private readonly deps: HolderBackupRestoreDetectorDeps) {
    this.background = new BackgroundTasks({ log: deps.log });
  }

  async start(): Promise<void> {
    this.release = this.deps.holders.onChange(() => {
      this.isDue = true;
      if (!this.isChecking)
        this.background.run('invalidate confirmations of restored holders', () => this.checkStoreIds());
    });
  }

  async stop(): Promise<void> {
    this.release?.();
    await this.background.stop();
  }

  private async checkStoreIds(): Promise<void> {
    this.isChecking = true;
    try {
      while (this.isDue && !this.background.signal.aborted) {
        this.isDue = false;
        // Checking every holder is cheap: `lapse`, which invalidates confirmations, returns immediately if the store id
        // is unchanged.
        for (const { peerId, storeId } of this.deps.holders.statuses()) {
          if (storeId !== undefined) await this.deps.ledger.lapse(peerId, storeId);
        }
      }
    } finally {
      this.isChecking = false;
    }
  }
}
