/**
 * Warns about nodes whose entries have future timestamps. One clock jump affects all later entries of an account until
 * time catches up, so each node is reported at most once an hour.
 */
import type { Clock } from '../runtime/clock.js';
import type { Logger } from '../runtime/logging/logger.js';
import { REGISTRATION_CLOCK_SKEW_MS_MAX } from '../wire/limits.js';

const WARN_EVERY_MS = 3600_000;
/**
 * Maximum number of nodes to warn about for future timestamps. If more nodes seem ahead, this machine's clock is
 * probably behind.
 */
const NODES_MAX = 16;

export class FutureTimestampWarner {
  /** The monotonic time of the last warning about each node. */
  private readonly warned = new Map<string, number>();

  constructor(private readonly deps: { clock: Pick<Clock, 'monotonic'>; log: Logger }) {}

  note(node: string, segment: string, aheadMs: number): void {
    if (aheadMs <= REGISTRATION_CLOCK_SKEW_MS_MAX) return;
    const now = this.deps.clock.monotonic();
    for (const [other, at] of this.warned) if (now - at >= WARN_EVERY_MS) this.warned.delete(other);
    if (this.warned.has(node) || this.warned.size >= NODES_MAX) return;
    this.warned.set(node, now);
    this.deps.log.warn({ node, segment, aheadMs }, 'received entries with timestamps in the future');
  }
}
