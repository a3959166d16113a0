/**
 * Warns of a node whose entries are dated in the future. After one step of a clock, every entry of an account is so dated
 * until time has caught up: the operator hears of each node once an hour, and not once for each entry.
 */
import type { Clock } from '../runtime/clock.js';
import type { Logger } from '../runtime/logging/logger.js';
import { CLOCK_SKEW_MAX_MS } from '../wire/limits.js';

const WARN_EVERY_MS = 3600_000;
/** When more nodes than this are ahead, it is this machine's clock that is behind. */
const NODES_MAX = 16;

export class FutureDates {
  /** When each node was warned of, monotonic. */
  private readonly warned = new Map<string, number>();

  constructor(private readonly deps: { clock: Pick<Clock, 'monotonic'>; log: Logger }) {}

  note(node: string, segment: string, aheadMs: number): void {
    if (aheadMs <= CLOCK_SKEW_MAX_MS) return;
    const now = this.deps.clock.monotonic();
    for (const [other, at] of this.warned) if (now - at >= WARN_EVERY_MS) this.warned.delete(other);
    if (this.warned.has(node) || this.warned.size >= NODES_MAX) return;
    this.warned.set(node, now);
    this.deps.log.warn({ node, segment, aheadMs }, 'entries are dated in the future');
  }
}
