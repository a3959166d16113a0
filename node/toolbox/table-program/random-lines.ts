/**
 * The "Select random lines" tool (`random_lines1`). A seed must select the same lines as in Galaxy, so the three
 * sampling algorithms, and the sizes at which each applies, must not change.
 */
import { type LineWriter, readLineChunks } from './lines.js';
import { MersenneTwister } from './mersenne-twister.js';

export function randomLines(input: string, out: LineWriter, wanted: number, seed: string): string {
  let total = 0;
  for (const chunk of readLineChunks(input)) total += linesWithEnds(chunk).length;
  if (wanted > total) throw new Error(`Cannot select ${wanted} lines, because the dataset has only ${total}.`);
  const random = new MersenneTwister(BigInt(Array.from(seed, (character) => character.codePointAt(0)).join('')));
  const poolMax = 21 + (wanted > 5 ? 4 ** Math.ceil(Math.log2(wanted * 3) / 2) : 0);
  const draw = wanted > total / 2 ? drawByRemoval : total <= poolMax ? drawFromPool : drawWithRetries;
  const chosen = new Uint8Array(total);
  draw(chosen, wanted, random);
  let index = 0;
  for (const chunk of readLineChunks(input)) {
    for (const line of linesWithEnds(chunk)) if (chosen[index++]) out.write(line, '');
  }
  return `Kept ${wanted} of ${total} total lines.`;
}

function linesWithEnds(chunk: string): string[] {
  return chunk.match(/[^\n]+\n?|\n/g) ?? [];
}

function drawWithRetries(chosen: Uint8Array, wanted: number, random: MersenneTwister): void {
  for (let left = wanted; left > 0;) {
    const index = random.below(chosen.length);
    if (!chosen[index]) left -= 1;
    chosen[index] = 1;
  }
}

/** A partial Fisher-Yates shuffle. */
function drawFromPool(chosen: Uint8Array, wanted: number, random: MersenneTwister): void {
  const pool = new Uint32Array(chosen.length).map((_, index) => index);
  for (let size = pool.length; size > pool.length - wanted; size--) {
    const at = random.below(size);
    chosen[pool[at] as number] = 1;
    pool[at] = pool[size - 1] as number;
  }
}

/** Removes lines by their rank among the remaining ones, which a Fenwick tree finds in logarithmic time. */
function drawByRemoval(chosen: Uint8Array, wanted: number, random: MersenneTwister): void {
  const remaining = new Uint32Array(chosen.length + 1).map((_, index) => index & -index);
  const widest = 1 << (31 - Math.clz32(chosen.length));
  chosen.fill(1);
  for (let size = chosen.length; size > wanted; size--) {
    let rank = random.below(size);
    let index = 0;
    for (let width = widest; width > 0; width >>= 1) {
      const count = remaining[index + width];
      if (count === undefined) continue;
      if (count > rank) remaining[index + width] = count - 1;
      else {
        rank -= count;
        index += width;
      }
    }
    chosen[index] = 0;
  }
}
