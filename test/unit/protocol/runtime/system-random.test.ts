import { expect, it } from 'vitest';
import { systemRandom } from '../../../../protocol/runtime/random.js';

it('systemRandom never repeats bytes or shares memory between results', () => {
  const lengths = Array.from({ length: 2000 }, (_, turn) => 12 + (turn % 7));
  const drawn = lengths.map((length) => systemRandom.bytes(length));
  expect(drawn.map(({ buffer }) => buffer.byteLength)).toEqual(lengths);
  expect(new Set(drawn.map((bytes) => bytes.subarray(0, 12).join())).size).toBe(lengths.length);
});
