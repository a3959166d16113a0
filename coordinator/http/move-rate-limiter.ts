/**
 * Rate-limits the account moves that unauthenticated requests can trigger. Some legitimate requests name an account
 * without proof: a cross-site lookup from a page whose node died, an API key not yet registered, or a sign-in name.
 * Requiring proof would leave these clients stuck on a dead node, but an attacker must not be able to keep accounts
 * moving.
 */
import type { Clock } from '../../protocol/runtime/clock.js';

const WINDOW_MS = 2000;
/** Maximum moves per client address in one window. A whole institute may share an address. */
const PER_CLIENT_MAX = 20;
const TRACKED_MAX = 10_000;

export class AccountMoveRateLimiter {
  private readonly windows = new Map<string, { untilMs: number; count: number }>();

  constructor(private readonly deps: { clock: Clock }) {}

  /**
   * Returns whether the rate limits let this client trigger a move of the account to another home node, and if so
   * counts the move.
   */
  take(account: string, client: string): boolean {
    const [byAccount, byClient] = [`account ${account}`, `client ${client}`];
    if (this.count(byAccount) >= 1 || this.count(byClient) >= PER_CLIENT_MAX) return false;
    this.add(byAccount);
    this.add(byClient);
    return true;
  }

  private count(key: string): number {
    const window = this.windows.get(key);
    if (window === undefined) return 0;
    if (window.untilMs > this.deps.clock.monotonic()) return window.count;
    this.windows.delete(key);
    return 0;
  }

  private add(key: string): void {
    const window = this.windows.get(key);
    if (window !== undefined) {
      window.count++;
      return;
    }
    // Evict the oldest rate-limit window, which is the closest to expiry.
    if (this.windows.size >= TRACKED_MAX) this.windows.delete(this.windows.keys().next().value as string);
    this.windows.set(key, { untilMs: this.deps.clock.monotonic() + WINDOW_MS, count: 1 });
  }
}
