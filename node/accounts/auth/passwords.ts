/**
 * Password hashing with argon2id. One hash takes 19 MiB and tens of milliseconds, so concurrency is limited and further
 * requests wait in a short queue.
 */
import { hash, verify } from '@node-rs/argon2';
import { Semaphore } from '../../../protocol/runtime/waiting/semaphore.js';
import { PasswordChecker } from '../../../protocol/trust/wrapped-password.js';
import { accountErrors } from '../errors.js';

const CONCURRENT_MAX = 2;
const WAITING_MAX = 128;

/** Password hashing implementation. The default runs argon2 on the process's thread pool. */
export interface PasswordHasher {
  hash(password: string, cost: { memoryCost: number; timeCost: number; parallelism: number }): Promise<string>;
  verify(passwordHash: string, password: string): Promise<boolean>;
}

export interface PasswordHashingOptions {
  memoryKiB: number;
  iterations: number;
  parallelism: number;
}

export class PasswordHashingService {
  private readonly hashes = new Semaphore(CONCURRENT_MAX, { max: WAITING_MAX, full: () => accountErrors('busy') });
  private readonly checker = new PasswordChecker((hashed, password) => this.hasher.verify(hashed, password));
  private dummyHash: Promise<string> | undefined;

  constructor(
    private readonly options: PasswordHashingOptions,
    private readonly hasher: PasswordHasher = { hash, verify },
  ) {}

  /**
   * Hashes a password into a PHC string with algorithm, cost and salt.
   * @throws `accounts/busy`
   */
  hash(password: string): Promise<string> {
    const { memoryKiB, iterations, parallelism } = this.options;
    // argon2id is the library's default algorithm; its name cannot be imported, being an ambient constant.
    return this.hashes.run(() =>
      this.hasher.hash(password, { memoryCost: memoryKiB, timeCost: iterations, parallelism }),
    );
  }

  /**
   * Whether the password matches the hash, which may be a wrapped one. False for a malformed hash.
   * @throws `accounts/busy`
   */
  verify(passwordHash: string, password: string): Promise<boolean> {
    return this.hashes.run(() => this.checker.verify(passwordHash, password).catch(() => false));
  }

  /** Verifies against a dummy hash and returns false, so that timing does not reveal whether a login exists. */
  async verifyNobody(password: string): Promise<false> {
    this.dummyHash ??= this.hash('nobody has this password');
    const nobody = await this.dummyHash.catch((error: unknown) => {
      this.dummyHash = undefined;
      throw error;
    });
    await this.verify(nobody, password);
    return false;
  }
}
