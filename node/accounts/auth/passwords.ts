/**
 * argon2id, at most a few at a time: one hash takes 19 MiB and tens of milliseconds, so a crowd at the door must wait
 * in a short line rather than take the machine.
 */
import { hash, verify } from '@node-rs/argon2';
import { Limit } from '../../../protocol/runtime/waiting/limit.js';
import { accountErrors } from '../errors.js';

const CONCURRENT_MAX = 2;
const WAITING_MAX = 128;

/** What does the work. By default threads of the process do. */
export interface Hasher {
  hash(password: string, cost: { memoryCost: number; timeCost: number; parallelism: number }): Promise<string>;
  verify(passwordHash: string, password: string): Promise<boolean>;
}

export interface PasswordOptions {
  memoryKiB: number;
  iterations: number;
  parallelism: number;
}

export class Passwords {
  private readonly hashes = new Limit(CONCURRENT_MAX, { max: WAITING_MAX, full: () => accountErrors('busy') });
  private nobody: Promise<string> | undefined;

  constructor(
    private readonly options: PasswordOptions,
    private readonly hasher: Hasher = { hash, verify },
  ) {}

  /** PHC text with algorithm, cost and salt. Errors: `accounts/busy`. */
  hash(password: string): Promise<string> {
    const { memoryKiB, iterations, parallelism } = this.options;
    // argon2id is the library's default algorithm; its name cannot be imported, being an ambient constant.
    return this.hashes.run(() =>
      this.hasher.hash(password, { memoryCost: memoryKiB, timeCost: iterations, parallelism }),
    );
  }

  /** False also for a hash that cannot be read. Errors: `accounts/busy`. */
  verify(passwordHash: string, password: string): Promise<boolean> {
    return this.hashes.run(() => this.hasher.verify(passwordHash, password).catch(() => false));
  }

  /** As much work as `verify`, for a login that nobody has: time must not tell who is known. Always false. */
  async verifyNobody(password: string): Promise<false> {
    this.nobody ??= this.hash('nobody has this password');
    const nobody = await this.nobody.catch((error: unknown) => {
      this.nobody = undefined;
      throw error;
    });
    await this.verify(nobody, password);
    return false;
  }
}
