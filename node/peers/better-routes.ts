/**
 * Replaces relayed and WebSocket connections to members with better ones when that becomes possible. Both ends try,
 * because often only one can dial the other. The loop of contacts.ts drives it.
 */
import type { Clock } from '../../protocol/runtime/clock.js';
import { describeError } from '../../protocol/runtime/errors.js';
import type { BackgroundTasks } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import { getRouteTo } from '../../protocol/runtime/p2p/routes.js';
import { getExponentialDelayMs } from '../../protocol/runtime/waiting/backoff.js';

const PAUSES = { firstMs: 2000, mostMs: 300_000 };

export interface BetterRouteSeekerDeps {
  host: Partial<Pick<P2pHost, 'remoteAddress' | 'improveRoute'>>;
  /** Returns a member's addresses, or none for any other peer. */
  addressesOf(peer: string): readonly string[];
  background: Pick<BackgroundTasks, 'run'>;
  clock: Clock;
  log: Logger;
}

export class BetterRouteSeeker {
  /** A peer stays listed until it disconnects, because its better connection may break before the old one closes. */
  private readonly seeking = new Map<string, { attempts: number; dueAt: number; isDialling: boolean }>();

  constructor(private readonly deps: BetterRouteSeekerDeps) {}

  noteConnectionChange(peer: string): void {
    if (this.isIndirect(peer)) this.seeking.set(peer, { attempts: 0, dueAt: 0, isDialling: false });
    else this.seeking.delete(peer);
  }

  /** Starts the attempts that are due, and returns the time until the next one, or infinity. */
  dialDue(): number {
    const { host, addressesOf, background, clock, log } = this.deps;
    const now = clock.monotonic();
    let nextMs = Number.POSITIVE_INFINITY;
    for (const [peer, state] of this.seeking) {
      const isDue = state.dueAt <= now;
      if (isDue) state.dueAt = now + getExponentialDelayMs(++state.attempts, PAUSES);
      nextMs = Math.min(nextMs, state.dueAt - now);
      if (!isDue || state.isDialling || !this.isIndirect(peer)) continue;
      state.isDialling = true;
      background.run('dial a peer directly', async (signal) => {
        try {
          await host.improveRoute?.(peer, addressesOf(peer), signal);
        } catch (error) {
          log.debug({ peer, reason: describeError(error) }, 'failed to connect to a peer directly');
        } finally {
          state.isDialling = false;
        }
      });
    }
    return nextMs;
  }

  private isIndirect(peer: string): boolean {
    return (getRouteTo(this.deps.host, peer) ?? 'tcp') !== 'tcp';
  }
}
