/**
 * Up to when this node has reported its log: everything that it wrote until then is in the repository, and what others wrote
 * for accounts at home here; and it has let go of all copies elsewhere that no account here needed then. The coordinator lets
 * nobody delete what was needed later than that. Looked at from time to time: a node that always writes is never quite done,
 * so what it had written at one moment is waited for, and then that moment is told.
 */
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { Background, type Part } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { Ledger } from '../replication/ledger.js';

const LOOK_MS = 30_000;

export interface WrittenUntilDeps {
  log: Pick<AccountLog, 'writers'>;
  ledger: Pick<Ledger, 'logConfirmation'>;
  /** The coordinator's word at the last welcome; undefined before it, and of one of an older version. */
  repository: () => { peer: string; storeId: string } | undefined;
  /** Whether a peer has all that other nodes wrote for accounts at home here. */
  hasForeign: (peer: string) => boolean;
  /** Since when nothing is counted on that no account here needed then. */
  releasedAt: () => number | undefined;
  clock: Clock;
  logger: Logger;
}

export class WrittenUntil implements Part {
  private readonly background: Background;
  private awaited: { at: number; writers: { writer: string; last: number }[] } | undefined;
  private reached: { until: number; storeId: string } | undefined;
  private cancel: (() => void) | undefined;

  constructor(private readonly deps: WrittenUntilDeps) {
    this.background = new Background({ log: deps.logger });
  }

  async start(): Promise<void> {
    const look = () => this.background.run('see what the repository has', () => this.look());
    this.cancel = this.deps.clock.every(LOOK_MS, look);
    look();
  }

  async stop(): Promise<void> {
    this.cancel?.();
    await this.background.stop();
  }

  /** For the next digest. */
  get written(): { until: number; storeId: string } | undefined {
    const releasedAt = this.deps.releasedAt();
    if (this.reached === undefined || releasedAt === undefined) return undefined;
    return { ...this.reached, until: Math.min(this.reached.until, releasedAt) };
  }

  /** The repository's store, if it has everything that this process had written by `time`. */
  async storeWithLogUntil(time: number): Promise<string | undefined> {
    await this.look();
    return this.reached !== undefined && this.reached.until >= time ? this.reached.storeId : undefined;
  }

  async look(): Promise<void> {
    const { log, ledger, clock, hasForeign } = this.deps;
    const at = clock.now();
    this.awaited ??= { at, writers: await log.writers() };
    const repository = this.deps.repository();
    if (repository === undefined) return;
    const { peer, storeId } = repository;
    if (this.reached?.storeId !== storeId) this.reached = undefined;
    const isThere = this.awaited.writers.every(({ writer, last }) => {
      const confirmed = ledger.logConfirmation(writer, peer);
      return last === 0 || (confirmed?.storeId === storeId && confirmed.position >= last);
    });
    if (!isThere || !hasForeign(peer)) return;
    this.reached = { until: this.awaited.at, storeId };
    this.awaited = undefined;
  }
}
