import { describe, expect, it } from 'vitest';
import { computeMerkleRoot } from '../../../../protocol/blobs/inventory.js';
import { blake3 } from '../../../../protocol/runtime/blake3.js';

/** Reference Merkle root from RFC 9162: splits at the largest power of two below the leaf count. */
function referenceRoot(leaves: readonly string[]): Uint8Array {
  if (leaves.length === 0) return blake3(new Uint8Array());
  if (leaves.length === 1) return blake3(Buffer.concat([Uint8Array.of(0), Buffer.from(leaves[0] as string)]));
  let split = 1;
  while (split * 2 < leaves.length) split *= 2;
  const halves = [referenceRoot(leaves.slice(0, split)), referenceRoot(leaves.slice(split))];
  return blake3(Buffer.concat([Uint8Array.of(1), ...halves]));
}

describe('a Merkle root', () => {
  it('matches RFC 9162 for any number of leaves', () => {
    for (let count = 0; count <= 40; count++) {
      const leaves = Array.from({ length: count }, (_, index) => String(index).padStart(4, '0'));
      expect(Buffer.compare(computeMerkleRoot(leaves), referenceRoot(leaves))).toBe(0);
    }
  });

  it('rejects unsorted or duplicate leaves', () => {
    expect(() => computeMerkleRoot(['b', 'a'])).toThrow(RangeError);
    expect(() => computeMerkleRoot(['a', 'a'])).toThrow(RangeError);
  });
});
