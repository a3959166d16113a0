/**
 * A seeded random number generator. Each component gets its own, so that an extra draw in one does not affect the
 * others.
 */
import type { Random } from '../../protocol/runtime/random.js';

export class SimRandom implements Random {
  private readonly state: [number, number, number, number];

  constructor(seed: string) {
    // xmur3, to fill the state of sfc32 from any text.
    let hash = 1779033703 ^ seed.length;
    for (let at = 0; at < seed.length; at++) {
      hash = Math.imul(hash ^ seed.charCodeAt(at), 3432918353);
      hash = (hash << 13) | (hash >>> 19);
    }
    const word = () => {
      hash = Math.imul(hash ^ (hash >>> 16), 2246822507);
      hash = Math.imul(hash ^ (hash >>> 13), 3266489909);
      hash ^= hash >>> 16;
      return hash >>> 0;
    };
    this.state = [word(), word(), word(), word()];
    for (let round = 0; round < 12; round++) this.word();
  }

  /** Returns the next 32-bit value of the sfc32 generator. */
  private word(): number {
    const { state } = this;
    let [a, b, c, d] = state;
    const sum = (((a + b) | 0) + d) | 0;
    d = (d + 1) | 0;
    a = b ^ (b >>> 9);
    b = (c + (c << 3)) | 0;
    c = (c << 21) | (c >>> 11);
    c = (c + sum) | 0;
    state[0] = a;
    state[1] = b;
    state[2] = c;
    state[3] = d;
    return sum >>> 0;
  }

  float(): number {
    return this.word() / 2 ** 32;
  }

  bytes(length: number): Uint8Array {
    return Uint8Array.from({ length }, () => this.word() & 0xff);
  }

  /** Returns a random integer from `from` (inclusive) to `to` (exclusive). */
  int(from: number, to: number): number {
    return from + Math.floor(this.float() * (to - from));
  }

  is(probability: number): boolean {
    return this.float() < probability;
  }

  pick<T>(from: readonly T[]): T | undefined {
    return from[this.int(0, from.length)];
  }

  /** Returns an exponentially distributed delay, for the time between independent events. */
  wait(meanMs: number): number {
    return -Math.log(1 - this.float()) * meanMs;
  }
}
