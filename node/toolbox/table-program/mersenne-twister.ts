/**
 * MT19937 of Matsumoto and Nishimura, seeded so that it gives the sequence of Python's `random.seed(n)` and `random()`.
 */

const WORDS = 624;
const SHIFT = 397;

export class MersenneTwister {
  private readonly state = new Uint32Array(WORDS);
  private position = 0;

  constructor(seed: bigint) {
    const key: number[] = [];
    for (let rest = seed; rest > 0n || key.length === 0; rest >>= 32n) key.push(Number(rest & 0xffffffffn));
    const { state } = this;
    const spread = (at: number, factor: number) => Math.imul(this.word(at - 1) ^ (this.word(at - 1) >>> 30), factor);
    state[0] = 19650218;
    for (let at = 1; at < WORDS; at++) state[at] = spread(at, 1812433253) + at;

    let at = 1;
    const mix = (factor: number, added: number) => {
      state[at] = (this.word(at) ^ spread(at, factor)) + added;
      if (at === WORDS - 1) state[0] = this.word(at);
      at = (at % (WORDS - 1)) + 1;
    };
    for (let round = 0; round < Math.max(WORDS, key.length); round++) {
      const index = round % key.length;
      mix(1664525, (key[index] as number) + index);
    }
    for (let round = 1; round < WORDS; round++) mix(1566083941, -at);
    state[0] = 0x80000000;
  }

  /** Returns a random integer in [0, bound), like Python's `int(random() * bound)`. */
  below(bound: number): number {
    const fraction = ((this.next() >>> 5) * 2 ** 26 + (this.next() >>> 6)) / 2 ** 53;
    return Math.floor(fraction * bound);
  }

  private word(at: number): number {
    return this.state[at % WORDS] as number;
  }

  private next(): number {
    const at = this.position;
    const joined = (this.word(at) & 0x80000000) | (this.word(at + 1) & 0x7fffffff);
    let value = this.word(at + SHIFT) ^ (joined >>> 1) ^ (joined & 1 ? 0x9908b0df : 0);
    this.state[at] = value;
    this.position = (at + 1) % WORDS;
    value ^= value >>> 11;
    value ^= (value << 7) & 0x9d2c5680;
    value ^= (value << 15) & 0xefc60000;
    return value ^ (value >>> 18);
  }
}
