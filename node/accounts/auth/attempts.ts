/**
 * Throttles failed sign-ins within a time window; attempts over the limit are rejected without a password check.
 * Failures count per pair of login and IP address, so that an attacker cannot lock a user out, and per address with a
 * higher limit. An IPv6 address counts as its /64.
 */
import { getClientIpOrSubnet } from '../../../protocol/runtime/addresses.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { RemainingPasswordAttempts } from '../../../protocol/runtime/waiting/password-attempt-limiter.js';

const WINDOW_MS = 5 * 60_000;
const PER_LOGIN_MAX = 10;
const PER_ADDRESS_MAX = 60;
/** Maximum concurrent password checks per IP address, so that one busy address cannot starve the others. */
const CONCURRENT_PER_ADDRESS_MAX = 8;
const TRACKED_MAX = 10_000;

export class SignInThrottle {
  private readonly failures = new Map<string, { count: number; until: number }>();

  constructor(private readonly deps: { clock: Clock }) {}

  allowed(login: string, address: string): boolean {
    return this.allowances(login, address).every(({ left }) => left() > 0);
  }

  allowances(login: string, address: string): RemainingPasswordAttempts[] {
    const { ofLogin, ofAddress } = keysOf(login, address);
    return [
      { key: ofLogin, left: () => PER_LOGIN_MAX - this.count(ofLogin) },
      { key: ofAddress, left: () => Math.min(CONCURRENT_PER_ADDRESS_MAX, PER_ADDRESS_MAX - this.count(ofAddress)) },
    ];
  }

  failed(login: string, address: string): void {
    const { ofLogin, ofAddress } = keysOf(login, address);
    this.add(ofLogin);
    this.add(ofAddress);
  }

  /**
   * Records a successful sign-in. Clears the failures of this login only, so that guesses at other accounts still
   * count. The reduction of the IP address's failure count is capped, because one name can belong to two accounts
   * (current-directory.ts).
   */
  succeeded(login: string, address: string): void {
    const { ofLogin, ofAddress } = keysOf(login, address);
    const ofForgiven = `forgiven ${ofLogin}`;
    const forgiven = Math.min(this.count(ofLogin), PER_LOGIN_MAX - this.count(ofForgiven));
    this.failures.delete(ofLogin);
    if (forgiven <= 0) return;
    this.add(ofForgiven, forgiven);
    const entry = this.failures.get(ofAddress);
    if (entry !== undefined) entry.count = Math.max(0, entry.count - forgiven);
  }

  private count(key: string): number {
    const entry = this.failures.get(key);
    if (entry === undefined) return 0;
    if (entry.until > this.deps.clock.monotonic()) return entry.count;
    this.failures.delete(key);
    return 0;
  }

  private add(key: string, count = 1): void {
    const entry = this.failures.get(key);
    const now = this.deps.clock.monotonic();
    if (entry !== undefined && entry.until > now) {
      entry.count += count;
      return;
    }
    // Evict the oldest counter, which is the closest to expiry.
    if (this.failures.size >= TRACKED_MAX) {
      const oldest = this.failures.keys().next();
      if (!oldest.done) this.failures.delete(oldest.value);
    }
    this.failures.set(key, { count, until: now + WINDOW_MS });
  }
}

function keysOf(login: string, address: string): { ofLogin: string; ofAddress: string } {
  const client = getClientIpOrSubnet(address);
  return { ofLogin: `login ${login.trim().toLowerCase()} ${client}`, ofAddress: `address ${client}` };
}
