/**
 * Invalidates the confirmations of holders that were restored from a backup, so that their copies are replaced. A
 * restored holder has a new store id, which the coordinator announces to all members.
 */
import type { Clock } from '../../../protocol/runtime/clock.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { withDefaults } from '../../../protocol/runtime/with-defaults.js';
import type { ReplicationLedger } from './ledger.js';
import { RESTORE_DETECTOR_DEFAULTS } from './released-defaults.js';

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
  private readonly deps: HolderBackupRestoreDetectorDeps;

  constructor(deps: HolderBackupRestoreDetectorDeps) {
    this.deps = withDefaults(deps, RESTORE_DETECTOR_DEFAULTS);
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
