/**
 * Password hashes that came from a Galaxy server. The old hash is never stored: it is hashed again with argon2, as if it
 * were the password, and only the recipe for recomputing it is written in front of the result:
 * - `$galaxy$sha1$argon2id$…`
 * - `$galaxy$pbkdf2-DIGEST$ITERATIONS$SALT$argon2id$…`, with the salt in base64url
 */
import { hash, pbkdf2 } from 'node:crypto';
import { promisify } from 'node:util';

const PREFIX = '$galaxy$';
const DIGESTS = 'md5|sha1|sha224|sha256|sha384|sha512';
const GALAXY_PBKDF2 = new RegExp(`^PBKDF2\\$(${DIGESTS})\\$(\\d{1,7})\\$([^$]+)\\$([A-Za-z0-9+/]{32})$`, 'i');
const WRAPPED = new RegExp(
  `^\\$galaxy\\$(?:sha1|pbkdf2-(${DIGESTS})\\$([1-9]\\d{0,6})\\$([\\w-]+))(\\$argon2id\\$.+)$`,
);
const KEY_BYTES = 24;
const SALT_BYTES_MAX = 128;
/** The number of iterations that Galaxy writes. */
const USUAL_ITERATIONS = 100_000;
/** Members supply hashes to the coordinator, so their cost must be limited. */
const ITERATIONS_MAX = 10 * USUAL_ITERATIONS;

const deriveKey = promisify(pbkdf2);

export interface GalaxyPasswordHash {
  /** The text to write in front of the argon2 hash. It tells nothing about the password. */
  recipe: string;
  isSalted: boolean;
  /** The old hash itself, which must only be passed to argon2. */
  secret: string;
}

/** Splits the `password` column of a Galaxy user. Undefined if no password matches it, or if its cost is too high. */
export function splitGalaxyPasswordHash(column: string): GalaxyPasswordHash | undefined {
  if (/^[0-9a-f]{40}$/.test(column)) return { recipe: `${PREFIX}sha1`, isSalted: false, secret: column };
  const [, digest, count, salt, secret] = (column.startsWith('PBKDF2') && GALAXY_PBKDF2.exec(column)) || [];
  if (digest === undefined || salt === undefined || secret === undefined) return undefined;
  const [iterations, saltBytes] = [Number(count), Buffer.from(salt)];
  if (iterations < 1 || iterations > ITERATIONS_MAX || saltBytes.length > SALT_BYTES_MAX) return undefined;
  const recipe = `${PREFIX}pbkdf2-${digest.toLowerCase()}$${iterations}$${saltBytes.toString('base64url')}`;
  return { recipe, isSalted: true, secret };
}

export function isWrappedPasswordHash(stored: string): boolean {
  return stored.startsWith(PREFIX);
}

/** Returns the argon2 hash inside a wrapped hash. Any other text, including a malformed wrapped hash, is unchanged. */
export function getArgon2Hash(stored: string): string {
  return unwrap(stored)?.argon2 ?? stored;
}

function unwrap(stored: string) {
  const [, digest, count = '0', salt = '', argon2] = WRAPPED.exec(stored) ?? [];
  const iterations = Number(count);
  return argon2 === undefined || iterations > ITERATIONS_MAX ? undefined : { digest, iterations, salt, argon2 };
}

/**
 * Checks passwords against plain and wrapped hashes, on the thread pool. PBKDF2 takes longer than argon2 alone, so once
 * such a hash has been seen, every failed check takes that long too. Otherwise timing would reveal imported accounts.
 */
export class PasswordChecker {
  private failureIterations = 0;

  constructor(private readonly verifyArgon2: (argon2Hash: string, password: string) => Promise<boolean>) {}

  async verify(stored: string, password: string): Promise<boolean> {
    const wrapped = unwrap(stored);
    const iterations = wrapped?.iterations ?? 0;
    this.failureIterations = Math.max(this.failureIterations, Math.min(iterations, USUAL_ITERATIONS));
    const secret = wrapped === undefined ? password : await computeGalaxyHash(wrapped, password);
    if (await this.verifyArgon2(wrapped?.argon2 ?? stored, secret)) return true;
    const missing = this.failureIterations - iterations;
    if (missing > 0) await deriveKey(password, PREFIX, missing, KEY_BYTES, 'sha256');
    return false;
  }
}

async function computeGalaxyHash(
  { digest, iterations, salt }: { digest: string | undefined; iterations: number; salt: string },
  password: string,
): Promise<string> {
  if (digest === undefined) return hash('sha1', password);
  return (await deriveKey(password, Buffer.from(salt, 'base64url'), iterations, KEY_BYTES, digest)).toString('base64');
}
