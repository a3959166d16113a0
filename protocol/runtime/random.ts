/** The injectable source of randomness for identities, nonces and tie-breaks. Tests pass a seeded one. */
import { randomBytes, randomFillSync } from 'node:crypto';

export interface Random {
  bytes(length: number): Uint8Array;
  /** Returns a uniformly distributed number in [0, 1). */
  float(): number;
}

/**
 * A pool of random bytes. Every request needs an id, and a system call costs the same for a few bytes as for thousands.
 */
const pool = new Uint8Array(4096);
const POOLED_BYTES_MAX = 16;
let drawn = pool.length;

function bytes(length: number): Uint8Array {
  // Bypass the pool for keys, so that key material is not generated in advance.
  if (length > POOLED_BYTES_MAX) return new Uint8Array(randomBytes(length));
  if (drawn + length > pool.length) {
    randomFillSync(pool);
    drawn = 0;
  }
  drawn += length;
  return pool.slice(drawn - length, drawn);
}

export const systemRandom: Random = {
  bytes,
  float: () => Buffer.from(bytes(6)).readUIntBE(0, 6) / 2 ** 48,
};

export function randomHex(random: Random, bytes: number): string {
  return Buffer.from(random.bytes(bytes)).toString('hex');
}
