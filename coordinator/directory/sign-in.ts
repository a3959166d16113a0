/**
 * Verifies user passwords for the whole network. Argon2id is deliberately expensive, so concurrency and queue length
 * are limited. An unknown name takes as long as a wrong password, so timing does not reveal which names exist.
 */
import { hash, parseOptions, verify } from '@node-rs/argon2';
import { accountDirectoryErrors } from '../../protocol/calls/directory-errors.js';
import { type Clock, sleep } from '../../protocol/runtime/clock.js';
import { LruCache } from '../../protocol/runtime/lru-cache.js';
import { PasswordAttemptLimiter } from '../../protocol/runtime/waiting/password-attempt-limiter.js';
import { Semaphore } from '../../protocol/runtime/waiting/semaphore.js';
import { getArgon2Hash, PasswordChecker } from '../../protocol/trust/wrapped-password.js';
import { LIBP2P_PROTOCOL_LIMITS } from '../../protocol/wire/limits.js';
import type { AccountDirectoryEntry, CoordinatorAccountDirectory } from './directory.js';
import { normaliseLoginName } from './name-index.js';

export interface SignInPasswordVerifierOptions {
  /** Maximum number of password hashes computed concurrently. */
  concurrent: number;
  waitingMax: number;
  /**
   * Maximum failed attempts per minute for one name through one node, after which that node's attempts are rejected.
   */
  failuresPerMinuteMax: number;
  /**
   * Failed attempts across all nodes after which attempts are delayed. They are not blocked, so an attacker cannot lock
   * the owner out.
   */
  failuresSlowAfter: number;
  slowMs: number;
}

const DEFAULTS: SignInPasswordVerifierOptions = {
  concurrent: 2,
  waitingMax: 256,
  failuresPerMinuteMax: 10,
  failuresSlowAfter: 100,
  slowMs: 2000,
};
const MINUTE_MS = 60_000;
/** Maximum number of failure counters (per name, and per name and node). The oldest is evicted. */
const FAILURES_MAX = 10_000;
/** Upper limits on the Argon2 cost parameters of a hash supplied by a node. */
const MEMORY_KIB_MAX = 256 * 1024;
const ITERATIONS_MAX = 16;
const PARALLELISM_MAX = 16;

export class SignInPasswordVerifier {
  private slowed = 0;
  private readonly checks: Semaphore;
  private readonly checker = new PasswordChecker((hashed, password) => verify(hashed, password));
  private readonly guesses: PasswordAttemptLimiter;
  private readonly failures = new LruCache<string, { sinceMs: number; count: number }>(FAILURES_MAX);
  private readonly options: SignInPasswordVerifierOptions;
  private decoy: Promise<string> | undefined;

  constructor(
    private readonly deps: { directory: Pick<CoordinatorAccountDirectory, 'find'>; clock: Clock },
    options: Partial<SignInPasswordVerifierOptions> = {},
  ) {
    this.options = { ...DEFAULTS, ...options };
    const { concurrent, waitingMax } = this.options;
    const busy = () => accountDirectoryErrors('busy');
    this.checks = new Semaphore(concurrent, { max: waitingMax, full: busy });
    this.guesses = new PasswordAttemptLimiter(deps, {
      // Concurrent password checks are already limited by the `checks` semaphore and by `slowDown`.
      atOnceMax: Number.POSITIVE_INFINITY,
      waitingMax,
      waitingPerKeyMax: waitingMax / 2,
      waitMs: LIBP2P_PROTOCOL_LIMITS.directory.deadlineMs,
      busy,
      spent: busy,
    });
  }

  /**
   * Verifies a password on behalf of `node` and returns the account.
   * @throws `directory/wrong-password` (also for an unknown name), `directory/busy`
   */
  check(login: string, password: string, node: string): Promise<AccountDirectoryEntry> {
    const name = normaliseLoginName(login);
    const nameAtNode = `${node} ${name}`;
    const left = () => this.options.failuresPerMinuteMax - this.countFailures(nameAtNode);
    return this.guesses.run([{ key: nameAtNode, left }], () =>
      this.verifyPassword(login, password, { name, there: nameAtNode }),
    );
  }

  private async verifyPassword(
    login: string,
    password: string,
    { name, there }: { name: string; there: string },
  ): Promise<AccountDirectoryEntry> {
    if (this.countFailures(name) >= this.options.failuresSlowAfter) await this.slowDown();
    const account = await this.deps.directory.find(login);
    // The decoy hash for unknown names uses the nodes' default cost parameters.
    this.decoy ??= hash('an unknown name', { memoryCost: 19_456, timeCost: 2, parallelism: 1 });
    const hashed = account?.passwordHash ?? (await this.decoy);
    const isCorrect =
      isArgon2idHashWithinCostLimits(hashed) && (await this.checks.run(() => this.checker.verify(hashed, password)));
    if (account === undefined || !isCorrect) {
      this.recordFailure(name);
      this.recordFailure(there);
      throw accountDirectoryErrors('wrong-password');
    }
    this.failures.delete(there);
    return account;
  }

  private async slowDown(): Promise<void> {
    if (this.slowed >= this.options.waitingMax) throw accountDirectoryErrors('busy');
    this.slowed++;
    try {
      await sleep(this.deps.clock, this.options.slowMs);
    } finally {
      this.slowed--;
    }
  }

  private countFailures(name: string): number {
    const at = this.failures.get(name);
    if (at === undefined || this.deps.clock.monotonic() - at.sinceMs > MINUTE_MS) return 0;
    return at.count;
  }

  private recordFailure(name: string): void {
    const count = this.countFailures(name) + 1;
    const sinceMs = count === 1 ? this.deps.clock.monotonic() : (this.failures.get(name)?.sinceMs ?? 0);
    this.failures.set(name, { sinceMs, count });
  }
}

/**
 * Whether a hash is Argon2id, plain or wrapped, with acceptable cost parameters. Nodes supply the hashes, so the
 * parameters are untrusted.
 */
export function isArgon2idHashWithinCostLimits(stored: string): boolean {
  const hashed = getArgon2Hash(stored);
  if (!hashed.startsWith('$argon2id$')) return false;
  try {
    const { memoryCost, timeCost, parallelism } = parseOptions(hashed);
    return memoryCost <= MEMORY_KIB_MAX && timeCost <= ITERATIONS_MAX && parallelism <= PARALLELISM_MAX;
  } catch {
    return false;
  }
}
