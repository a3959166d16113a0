/**
 * Saves the rows that hold journal positions. Under a steady stream of pushes, each row is written once a second with
 * its latest value, because it would cost every push a further fsync. A position that a crash sets back only makes the
 * sender repeat entries.
 */
import type { Cancel, Clock } from '../runtime/clock.js';
import { BackgroundTasks } from '../runtime/lifecycle.js';
import type { Logger } from '../runtime/logging/logger.js';
import type { KeyValueStore, KeyValueWriteOp } from '../runtime/store/store.js';
import { PushAllowance } from './push-allowance.js';

export class PositionWriter {
  private readonly allowances = new Map<string, PushAllowance>();
  private readonly unsaved = new Map<string, { op: KeyValueWriteOp; cancel: Cancel }>();
  private readonly background: BackgroundTasks;

  constructor(private readonly deps: { store: Pick<KeyValueStore, 'commit'>; clock: Clock; logger: Logger }) {
    this.background = new BackgroundTasks({ log: deps.logger });
  }

  /** Resolves when the row is saved, or when its saving has been postponed. All rows must have one namespace. */
  async advance(op: KeyValueWriteOp): Promise<void> {
    if (this.getDelayMs(op.key) === 0) return this.save(op);
    this.unsaved.set(op.key, { op, cancel: this.unsaved.get(op.key)?.cancel ?? this.saveWhenDue(op.key) });
  }

  /** Drops a row's postponed value. Call it before the row is written or deleted in another way. */
  discard(key: string): void {
    this.unsaved.get(key)?.cancel();
    this.unsaved.delete(key);
  }

  async flush(): Promise<void> {
    await Promise.all([...this.unsaved.keys()].map((key) => this.savePostponed(key)));
  }

  private getDelayMs(key: string): number {
    return Math.ceil(this.allowances.get(key)?.delayMs(this.deps.clock.monotonic()) ?? 0);
  }

  private saveWhenDue(key: string): Cancel {
    const { clock } = this.deps;
    const discarded = new AbortController();
    this.background.repeat('save a journal position', {
      clock,
      until: discarded.signal,
      firstDelayMs: this.getDelayMs(key),
      pass: async () => {
        await this.savePostponed(key);
        return 'done' as const;
      },
    });
    return () => discarded.abort();
  }

  private async savePostponed(key: string): Promise<void> {
    const op = this.unsaved.get(key)?.op;
    // The store reports a failed write itself, and the consequence is the same as that of a crash.
    if (op !== undefined) await this.save(op).catch(() => {});
  }

  private async save(op: KeyValueWriteOp): Promise<void> {
    this.discard(op.key);
    const allowance = this.allowances.get(op.key) ?? new PushAllowance();
    allowance.spend(this.deps.clock.monotonic());
    this.allowances.set(op.key, allowance);
    await this.deps.store.commit([op]);
  }
}
