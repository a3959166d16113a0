/**
 * Computes the Merkle root of a sorted list, so that peers can compare lists by hash. Follows RFC 9162, section 2.1,
 * with BLAKE3: leaves and inner nodes have different prefixes, so neither can pose as the other. The tree is built
 * incrementally, without holding the list in memory.
 */
import { blake3 } from '../runtime/blake3.js';

const LEAF = Uint8Array.of(0);
const NODE = Uint8Array.of(1);

export class SortedListMerkleHasher {
  private last: string | undefined;
  /** Complete subtrees from left to right, each larger than the next: as many as the count has bits set. */
  private readonly subtrees: { leaves: number; hash: Uint8Array }[] = [];

  /** Appends a leaf. Leaves must be added in strictly ascending order. */
  add(text: string): void {
    if (this.last !== undefined && this.last >= text)
      throw new RangeError('Merkle leaves must be added in ascending order');
    this.last = text;
    let subtree = { leaves: 1, hash: blake3(Buffer.concat([LEAF, Buffer.from(text)])) };
    for (let left = this.subtrees.at(-1); left?.leaves === subtree.leaves; left = this.subtrees.at(-1)) {
      this.subtrees.pop();
      subtree = { leaves: left.leaves * 2, hash: innerNode(left.hash, subtree.hash) };
    }
    this.subtrees.push(subtree);
  }

  /** Returns the 32-byte root hash. For an empty tree this is the hash of empty input. */
  root(): Uint8Array {
    const last = this.subtrees.at(-1);
    if (last === undefined) return blake3(new Uint8Array());
    return this.subtrees.slice(0, -1).reduceRight((right, left) => innerNode(left.hash, right), last.hash);
  }

  /** Returns the root hash as 64 hex digits. */
  rootHex(): string {
    return Buffer.from(this.root()).toString('hex');
  }
}

export function computeMerkleRoot(sorted: Iterable<string>): Uint8Array {
  const tree = new SortedListMerkleHasher();
  for (const text of sorted) tree.add(text);
  return tree.root();
}

function innerNode(left: Uint8Array, right: Uint8Array): Uint8Array {
  return blake3(Buffer.concat([NODE, left, right]));
}
