/** Pauses, reconfigures and flushes the replicators of blobs, journals and restricted logs together. */
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { RestrictedAccountLogReplicator } from '../placement/separate-logs.js';
import type { BlobReplicator } from './blob-replicator.js';
import {
  type FlushObstacle,
  findFlushObstacle,
  type WaitUntilPeersHoldAllDataDeps,
  waitUntilPeersHoldAllData,
} from './flush-to-peers.js';
import { createServingFailureDomainLookup, type ReplicaHolderList } from './holders.js';
import type { ReplicationLedger } from './ledger.js';
import type { AccountLogReplicator } from './log-replicator.js';
import type { ReplicationDurabilityTracker } from './replication.js';

const LOG_PARTNERS_MIN = 2;

export type FlushOptions = Parameters<typeof waitUntilPeersHoldAllData>[1] & { onlyChanges?: boolean };

export interface ReplicatorsDeps {
  blobReplicator: Pick<BlobReplicator, 'isPaused' | 'setPaused' | 'isStuck' | 'optionsChanged'>;
  logReplicator: Pick<AccountLogReplicator, 'setPaused' | 'assign' | 'flushed'>;
  separate: Pick<RestrictedAccountLogReplicator, 'reviewAll' | 'unplaceable'>;
  replication: Pick<ReplicationDurabilityTracker, 'onlyHere'>;
  ledger: ReplicationLedger;
  holders: ReplicaHolderList;
  clock: Clock;
  logger: Logger;
}

export class Replicators {
  constructor(private readonly deps: ReplicatorsDeps) {}

  isPaused(): boolean {
    return this.deps.blobReplicator.isPaused();
  }

  setPaused(paused: boolean): void {
    this.deps.blobReplicator.setPaused(paused);
    this.deps.logReplicator.setPaused(paused);
    this.deps.separate.reviewAll();
  }

  applyOptions(): void {
    this.deps.blobReplicator.optionsChanged();
    this.deps.logReplicator.assign();
    this.deps.separate.reviewAll();
  }

  /** Waits for the log partners before a handover. During a pause, the new home receives the entries directly. */
  async flushLog(signal: AbortSignal): Promise<void> {
    if (!this.isPaused()) await this.deps.logReplicator.flushed(signal);
  }

  /** Flushes data that exists only on this node to peers. With `onlyChanges`, waits only for log entries. */
  flush({ onlyChanges = false, ...options }: FlushOptions): Promise<boolean> {
    return waitUntilPeersHoldAllData(this.flushDeps(onlyChanges), options);
  }

  findObstacle(): FlushObstacle | undefined {
    return findFlushObstacle(this.flushDeps(false), this.deps.replication.onlyHere().changes);
  }

  private flushDeps(onlyChanges: boolean): WaitUntilPeersHoldAllDataDeps {
    const { replication, blobReplicator, separate, ledger, holders, clock, logger } = this.deps;
    return {
      replication: {
        onlyHere: () => ({ ...replication.onlyHere(), ...(onlyChanges ? { objects: 0, bytes: 0 } : {}) }),
      },
      isPaused: () => this.isPaused(),
      isStuck: () => blobReplicator.isStuck(),
      unplaceable: () => separate.unplaceable(createServingFailureDomainLookup(holders)),
      ledger,
      holders,
      clock,
      logger,
    };
  }
}

/**
 * Returns the number of log partners: at least `copies`, because the repository may be down and data is safe only once
 * its log is.
 */
export function getAccountLogReplicaPeerCount(copies: number): number {
  return Math.max(LOG_PARTNERS_MIN, copies);
}
