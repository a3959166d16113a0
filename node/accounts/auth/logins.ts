/**
 * This folder authenticates users by password, session, API key or ticket.
 *
 * Verifies passwords against the directory or, while it is unreachable, against the logs of this node's accounts.
 */
import type {
  AccountLog,
  AccountLogEntriesAppliedEvent,
  AccountLogWriteLeaseSource,
} from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { PasswordAttemptLimiter } from '../../../protocol/runtime/waiting/password-attempt-limiter.js';
import { Semaphore } from '../../../protocol/runtime/waiting/semaphore.js';
import type { Signer } from '../../../protocol/trust/identity.js';
import type { UserDirectory, UserDirectoryAccount, VerifiedSignIn } from '../directory.js';
import { accountErrors } from '../errors.js';
import { OfflineAccountLoginIndex } from '../homed-names.js';
import { SignInThrottle } from './attempts.js';
import { type PasswordHasher, type PasswordHashingOptions, PasswordHashingService } from './passwords.js';

/**
 * Maximum number of concurrent password checks, and separately of concurrent hashings of new passwords. Both together
 * fit the queues of `PasswordHashingService` and the user directory.
 */
const CONCURRENT_MAX = 16;
const WAITING_MAX = 1024;
const WAIT_MS = 60_000;
const WRONG_GUESS = /^(accounts|vouching)\/(wrong-login|wrong-password|other-place)$/;

export interface LoginVerifierDeps {
  directory: Pick<UserDirectory, 'signIn'>;
  accountLog: AccountLog;
  leases: AccountLogWriteLeaseSource;
  signer: Signer;
  clock: Clock;
  hasher?: PasswordHasher | undefined;
}

export class LoginVerifier {
  private readonly passwords: PasswordHashingService;
  private readonly attempts: SignInThrottle;
  private readonly guesses: PasswordAttemptLimiter;
  private readonly newHashes = new Semaphore(CONCURRENT_MAX, {
    max: WAITING_MAX / 2,
    full: () => accountErrors('busy'),
  });
  readonly homed: OfflineAccountLoginIndex;

  constructor(
    private readonly deps: LoginVerifierDeps,
    hashing: PasswordHashingOptions,
  ) {
    this.passwords = new PasswordHashingService(hashing, deps.hasher);
    this.attempts = new SignInThrottle(deps);
    this.guesses = new PasswordAttemptLimiter(deps, {
      atOnceMax: CONCURRENT_MAX,
      waitingMax: WAITING_MAX,
      waitingPerKeyMax: WAITING_MAX / 2,
      waitMs: WAIT_MS,
      busy: () => accountErrors('busy'),
      spent: () => accountErrors('too-many-attempts'),
    });
    this.homed = new OfflineAccountLoginIndex(deps);
  }

  applied(entries: AccountLogEntriesAppliedEvent['entries']): void {
    this.homed.applied(entries);
  }

  /**
   * Hashes a new password.
   * @throws `accounts/busy`
   */
  hash(password: string): Promise<string> {
    return this.newHashes.run(() => this.passwords.hash(password));
  }

  /**
   * Verifies a login and password, with throttling.
   * @throws `accounts/wrong-login`, `accounts/too-many-attempts`, `accounts/busy`, `directory/away`
   */
  check({ login, password, from }: { login: string; password: string; from: string }): Promise<VerifiedSignIn> {
    return this.withThrottle(login, from, () => this.verify(login, password));
  }

  /**
   * Re-checks the password of a signed-in user.
   * @throws `accounts/wrong-password`, `accounts/too-many-attempts`, `accounts/busy`
   */
  confirm({ account, passwordHash }: UserDirectoryAccount, password: string): Promise<void> {
    return this.withThrottle(account, `account ${account}`, async () => {
      if (!(await this.passwords.verify(passwordHash, password))) throw accountErrors('wrong-password');
    });
  }

  /** Takes as long as the check of a password, so that timing does not reveal whether a login exists. */
  async verifyNobody(): Promise<void> {
    await this.passwords.verifyNobody('not the typed password');
  }

  /** Whether the password is that of an account whose home is this node. Sends it nowhere, and does not throttle. */
  async matchesHeld(account: string, password: string): Promise<boolean> {
    const record = (await this.deps.accountLog.view(account)).get('account', account);
    return record !== undefined && this.passwords.verify(record.passwordHash, password);
  }

  /** Counts a wrong password whose attempt ends with another error. */
  countFailure(login: string, from: string): void {
    this.attempts.failed(login, from);
  }

  /** Runs the check of a password under the limits on attempts. Calls must not be nested. */
  withThrottle<T>(login: string, from: string, check: () => Promise<T>): Promise<T> {
    return this.guesses.run(this.attempts.allowances(login, from), async () => {
      try {
        const found = await check();
        this.attempts.succeeded(login, from);
        return found;
      } catch (error) {
        // Count only wrong passwords as failures, not a busy or unreachable directory.
        if (isDomainError(error) && WRONG_GUESS.test(error.code)) this.attempts.failed(login, from);
        throw error;
      }
    });
  }

  /** Like `check`, for a caller that is already inside `withThrottle`. */
  async verify(login: string, password: string): Promise<VerifiedSignIn> {
    try {
      return await this.deps.directory.signIn(login, password, this.passwords);
    } catch (error) {
      if (isDomainError(error, 'directory/wrong-password')) throw accountErrors('wrong-login', {}, { cause: error });
      if (isDomainError(error, 'directory/busy')) throw accountErrors('busy', {}, { cause: error });
      const record = isDomainError(error, 'directory/away') ? await this.homed.find(login) : undefined;
      if (record === undefined) throw error;
      if (!(await this.passwords.verify(record.passwordHash, password))) throw accountErrors('wrong-login');
      const { id, email, username, passwordHash } = record;
      const lease = this.deps.leases.current(id);
      const home = this.deps.signer.peerId;
      return { account: { account: id, email, username, passwordHash, home, epoch: lease?.epoch ?? 0 } };
    }
  }
}
