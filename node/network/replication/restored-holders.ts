/**
 * Invalidates the confirmations of holders that were restored from a backup, so that their copies are replaced. A
 * restored holder has a new store id, which the coordinator announces to all members.
 */
import type { Clock } from '../../../protocol/runtime/clock.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { ReplicationLedger } from './ledger.js';

export interface HolderBackupRestoreDetectorDeps {
  holders: {
    statuses(): readonly { peerId: string; storeId?: string | undefined }[];
    onChange(listener: () => void): () => void;
  };
  ledger: Pick<ReplicationLedger, 'lapse'>;
  clock: Clock;
  log: Logger;
}

export class HolderBackupRestoreDetector implements LifecycleService {
  private readonly background: BackgroundTasks;

  constructor(private readonly deps: HolderBackupRestoreDetectorDeps) {
    this.background = new BackgroundTasks({ log: this.deps.log });
  }

  async start(): Promise<void> {
    const { holders, ledger, clock } = this.deps;
    let hasChanged = false;
    this.background.repeat('invalidate confirmations of restored holders', {
      clock,
      wakeOn: [
        (wake) =>
          holders.onChange(() => {
            hasChanged = true;
            wake();
          }),
      ],
      pass: async () => {
        // Checking every holder is cheap: `lapse`, which invalidates confirmations, returns immediately if the store id
        // is unchanged.
        for (const { peerId, storeId } of hasChanged ? holders.statuses() : []) {
          if (storeId !== undefined) await ledger.lapse(peerId, storeId);
        }
        return 'idle' as const;
      },
    });
  }

  stop(): Promise<void> {
    return this.background.stop();
  }
}
