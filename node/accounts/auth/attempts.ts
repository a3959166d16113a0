/**
 * Failed sign-ins, counted per login and per address in a window; past the limit further tries are refused unread.
 * A login alone is not locked for everyone (that would let anyone lock her out): it is counted together with the address,
 * and the address by itself with a higher limit. An address of IPv6 counts as its /64.
 */
import { clientOf } from '../../../protocol/runtime/addresses.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { Allowance } from '../../../protocol/runtime/waiting/guesses.js';

const WINDOW_MS = 5 * 60_000;
const PER_LOGIN_MAX = 10;
const PER_ADDRESS_MAX = 60;
/** Checks of one address at a time, so that a crowd behind it leaves turns to others. */
const AT_ONCE_PER_ADDRESS_MAX = 8;
const TRACKED_MAX = 10_000;

export class Attempts {
  private readonly failures = new Map<string, { count: number; until: number }>();

  constructor(private readonly deps: { clock: Clock }) {}

  allowed(login: string, address: string): boolean {
    return this.allowances(login, address).every(({ left }) => left() > 0);
  }

  allowances(login: string, address: string): Allowance[] {
    const { ofLogin, ofAddress } = keysOf(login, address);
    return [
      { key: ofLogin, left: () => PER_LOGIN_MAX - this.count(ofLogin) },
      { key: ofAddress, left: () => Math.min(AT_ONCE_PER_ADDRESS_MAX, PER_ADDRESS_MAX - this.count(ofAddress)) },
    ];
  }

  failed(login: string, address: string): void {
    const { ofLogin, ofAddress } = keysOf(login, address);
    this.add(ofLogin);
    this.add(ofAddress);
  }

  /**
   * Her typing errors are forgiven, and nothing else: who has an account must not wipe out her guesses at others. Only so many
   * are, because one name may open two accounts (current-directory.ts), and she may be guessing at the other.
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
    // The oldest goes: it is the nearest to its end anyway.
    if (this.failures.size >= TRACKED_MAX) {
      const oldest = this.failures.keys().next();
      if (!oldest.done) this.failures.delete(oldest.value);
    }
    this.failures.set(key, { count, until: now + WINDOW_MS });
  }
}

function keysOf(login: string, address: string): { ofLogin: string; ofAddress: string } {
  const client = clientOf(address);
  return { ofLogin: `login ${login.trim().toLowerCase()} ${client}`, ofAddress: `address ${client}` };
}
