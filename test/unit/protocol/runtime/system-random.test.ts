import { expect, it } from 'vitest';
import { systemRandom } from '../../../../protocol/runtime/random.js';

it('the system’s chance never gives the same bytes twice, nor changes those that it gave', () => {
  const lengths = Array.from({ length: 2000 }, (_, turn) => 12 + (turn % 7));
  const drawn = lengths.map((length) => systemRandom.bytes(length));
  expect(drawn.map(({ buffer }) => buffer.byteLength)).toEqual(lengths);
  expect(new Set(drawn.map((bytes) => bytes.subarray(0, 12).join())).size).toBe(lengths.length);
});
