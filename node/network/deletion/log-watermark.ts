/**
 * Tracks this node's log watermark: the time up to which the repository has all entries that this node wrote, and that
 * other nodes wrote for its accounts, and at which the node had released all unneeded blobs. The coordinator allows no
 * deletion of a blob that was needed after the watermark. A busy node is never fully replicated, so the tracker
 * periodically notes the journal positions, waits until they are confirmed, and then reports that time.
 */
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { Listeners } from '../../../protocol/runtime/waiting/listeners.js';
import type { ReplicationLedger } from '../replication/ledger.js';

const POLL_MS = 30_000;

export interface AccountLogSyncWatermarkTrackerDeps {
  log: Pick<AccountLog, 'writers'>;
  ledger: Pick<ReplicationLedger, 'logConfirmation'>;
  /**
   * Returns the repository's ids from the last registration. Undefined before the first one, or if the coordinator is
   * too old.
   */
  repository: () => { peer: string; storeId: string } | undefined;
  /** Whether the peer has all entries that other nodes wrote for accounts whose home is this node. */
  hasForeign: (peer: string) => boolean;
  /** Returns when the ledger last released the blobs that no account on this node needs. */
  releasedAt: () => number | undefined;
  /** Advances `releasedAt`, which otherwise waits for the next sweep. */
  releaseNow: (signal: AbortSignal) => Promise<void>;
  clock: Clock;
  logger: Logger;
}

export class AccountLogSyncWatermarkTracker implements LifecycleService {
  private readonly background: BackgroundTasks;
  private awaited: { at: number; writers: { writer: string; last: number }[] } | undefined;
  private reached: { until: number; storeId: string } | undefined;
  private readonly requests = new Listeners();
  private lastRequest: number | undefined;
  private isWanted = false;

  constructor(private readonly deps: AccountLogSyncWatermarkTrackerDeps) {
    this.background = new BackgroundTasks({ log: deps.logger });
  }

  async start(): Promise<void> {
    this.background.repeat('update the log watermark', {
      clock: this.deps.clock,
      wakeOn: [(wake) => this.requests.add(wake)],
      pass: async (signal) => {
        if (this.isWanted) {
          this.isWanted = false;
          await this.deps.releaseNow(signal);
        }
        await this.look();
        return POLL_MS;
      },
    });
  }

  /** Brings the report up to date, once for each request of the coordinator, which repeats it in every heartbeat. */
  hurry(requestedAt: number): void {
    if (requestedAt === this.lastRequest) return;
    this.lastRequest = requestedAt;
    this.isWanted = true;
    this.requests.tell();
  }

  async stop(): Promise<void> {
    await this.background.stop();
  }

  /** The time up to which the repository has this node's log, sent to the coordinator with the next heartbeat. */
  get written(): { until: number; logUntil: number; storeId: string } | undefined {
    const releasedAt = this.deps.releasedAt();
    if (this.reached === undefined || releasedAt === undefined) return undefined;
    return { ...this.reached, until: Math.min(this.reached.until, releasedAt), logUntil: this.reached.until };
  }

  /** Returns the repository's store id, if the repository has everything that this process had written by `time`. */
  async storeWithLogUntil(time: number): Promise<string | undefined> {
    await this.look();
    return this.reached !== undefined && this.reached.until >= time ? this.reached.storeId : undefined;
  }

  /**
   * Advances the time up to which this node's log counts as replicated, if the repository has confirmed the awaited
   * journal positions.
   */
  async look(): Promise<void> {
    const { log, ledger, clock, hasForeign } = this.deps;
    const at = clock.now();
    this.awaited ??= { at, writers: await log.writers() };
    const repository = this.deps.repository();
    if (repository === undefined) return;
    const { peer, storeId } = repository;
    if (this.reached?.storeId !== storeId) this.reached = undefined;
    const isConfirmed = this.awaited.writers.every(({ writer, last }) => {
      const confirmed = ledger.logConfirmation(writer, peer);
      return last === 0 || (confirmed?.storeId === storeId && confirmed.position >= last);
    });
    if (!isConfirmed || !hasForeign(peer)) return;
    this.reached = { until: this.awaited.at, storeId };
    this.awaited = undefined;
  }
}
