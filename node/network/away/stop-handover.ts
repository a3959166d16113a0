/**
 * The routine that a member runs however it is stopped (docs/design/decisions/010-signals.md):
 * 1. `begin` lifts the default bandwidth limits, and makes whole first copies precede all others.
 * 2. `send` waits for those copies while the node still serves. Only its time limit depends on the way to stop.
 * 3. `finish` sends the last log entries once all writers have stopped, and reports what remains to the coordinator.
 */

import type { Clock } from '../../../protocol/runtime/clock.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import type { BlobReplicator } from '../replication/blob-replicator.js';
import type { FlushObstacle } from '../replication/flush-to-peers.js';
import type { DefaultLimits } from '../replication/rate-limiter.js';
import type { ReplicationStatus } from '../replication/replication.js';
import type { FlushOptions, Replicators } from '../replication/replicators.js';
import type { UnreplicatedWorkCounts } from './absence.js';

/** Time limit for sending data on `stop` and SIGINT. Short, because an operator or a supervisor is waiting. */
const STOP_TIMEOUT_MS = 10_000;
/** Time limit for the final flush of log entries, during which no node serves this node's users. */
const FINAL_FLUSH_TIMEOUT_MS = 3000;
const REPORT_TIMEOUT_MS = 2000;

export interface StopRemainder {
  /** Counts of the data that still exists only on this node's disk. */
  waiting: UnreplicatedWorkCounts;
  /** Why changes or files remain, if any do. */
  cause?: FlushObstacle | 'timeout' | undefined;
  /** The local-only part of that data, if this node is its institution's only one. */
  localOnly?: ReplicationStatus['localOnly'];
}

export interface StopHandoverDeps {
  blobReplicator: Pick<BlobReplicator, 'allowance' | 'recount'>;
  replicators: Pick<Replicators, 'flush' | 'findObstacle'>;
  defaultLimits: DefaultLimits;
  countWaiting: () => UnreplicatedWorkCounts;
  countLocalOnly: () => ReplicationStatus['localOnly'];
  reportStop: (waiting: UnreplicatedWorkCounts, signal: AbortSignal) => Promise<void>;
  clock: Clock;
  logger: Logger;
}

export class StopHandover {
  private briefSending: Promise<boolean> | undefined;

  constructor(private readonly deps: StopHandoverDeps) {}

  begin(): void {
    const { blobReplicator, defaultLimits } = this.deps;
    if (blobReplicator.allowance.isStopping) return;
    blobReplicator.allowance.beginStop(defaultLimits);
    blobReplicator.recount();
  }

  /** Returns whether all changes and files have a copy elsewhere. */
  send(options: Omit<FlushOptions, 'isPatient'>): Promise<boolean> {
    this.begin();
    return this.deps.replicators.flush({ ...options, isPatient: true });
  }

  /** Sends within the time limit of `stop`, which further calls do not extend. */
  sendBriefly(): Promise<boolean> {
    this.briefSending ??= this.send({ waitMs: STOP_TIMEOUT_MS });
    return this.briefSending;
  }

  remainder(): StopRemainder {
    const waiting = this.deps.countWaiting();
    if (waiting.changes + waiting.objects === 0) return { waiting };
    const cause = this.deps.replicators.findObstacle() ?? 'timeout';
    const localOnly = this.deps.countLocalOnly();
    return localOnly?.nodes === 1 ? { waiting, cause, localOnly } : { waiting, cause };
  }

  async finish(): Promise<void> {
    const { replicators, reportStop, clock, logger } = this.deps;
    await replicators.flush({ waitMs: FINAL_FLUSH_TIMEOUT_MS, onlyChanges: true, isPatient: false });
    const { waiting, cause } = this.remainder();
    if (Object.values(waiting).some((count) => count > 0))
      logger.warn({ ...waiting, cause }, 'stopping with data that no other node has; keep the data folder');
    try {
      await runWithTimeout(clock, REPORT_TIMEOUT_MS, undefined, (limit) => reportStop(waiting, limit));
    } catch (error) {
      logger.info({ reason: describeError(error) }, 'failed to report the stop to the coordinator');
    }
  }
}
