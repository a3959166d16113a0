/** Chance as an argument. Identities, nonces and tie-breaks draw from here; tests pass a seeded one. */
import { randomBytes, randomFillSync } from 'node:crypto';

export interface Random {
  bytes(length: number): Uint8Array;
  /** Uniform in [0, 1). */
  float(): number;
}

/** Asking the system costs the same for a few bytes as for thousands, and every request draws its id. */
const pool = new Uint8Array(4096);
const POOLED_BYTES_MAX = 16;
let drawn = pool.length;

function bytes(length: number): Uint8Array {
  // Keys are longer, and do not lie in memory before their time.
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
