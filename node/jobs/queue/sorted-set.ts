/**
 * An order-statistic set with O(log n) operations, implemented as a treap with deterministic priorities. A heap cannot
 * report a value's rank, and a sorted array would shift 20,000 values to remove the first.
 */

/** A number of jobs, and the cores that they ask for together. */
export interface JobCountAndRequestedCores {
  jobs: number;
  cost: number;
}

interface Branch<V> extends JobCountAndRequestedCores {
  value: V;
  height: number;
  low: Branch<V> | undefined;
  high: Branch<V> | undefined;
}

export class SortedSet<V> {
  private root: Branch<V> | undefined;
  private added = 0;

  /** `compare` must return zero only for identical values, and must not change while a value is in the set. */
  constructor(
    private readonly compare: (a: V, b: V) => number,
    private readonly costOf: (value: V) => number = () => 0,
  ) {}

  get size(): number {
    return this.root?.jobs ?? 0;
  }

  get cost(): number {
    return this.root?.cost ?? 0;
  }

  add(value: V): void {
    this.added += 1;
    const leaf = { value, height: scramble(this.added), low: undefined, high: undefined, jobs: 0, cost: 0 };
    this.root = this.insert(this.root, leaf);
  }

  delete(value: V): void {
    this.root = this.without(this.root, value);
  }

  first(): V | undefined {
    let branch = this.root;
    while (branch?.low) branch = branch.low;
    return branch?.value;
  }

  /** Returns the count and total cost of the values before `value`, which need not be in the set. */
  before(value: V): JobCountAndRequestedCores {
    const sum = { jobs: 0, cost: 0 };
    for (let branch = this.root; branch;) {
      const isBefore = this.compare(branch.value, value) < 0;
      if (isBefore) {
        sum.jobs += 1 + (branch.low?.jobs ?? 0);
        sum.cost += this.costOf(branch.value) + (branch.low?.cost ?? 0);
      }
      branch = isBefore ? branch.high : branch.low;
    }
    return sum;
  }

  /** Iterates over the values from the given end. The set must not change during iteration. */
  *from(end: 'low' | 'high'): Generator<V, undefined> {
    const path: Branch<V>[] = [];
    for (let branch = this.root; ;) {
      for (; branch; branch = branch[end]) path.push(branch);
      const next = path.pop();
      if (next === undefined) return;
      yield next.value;
      branch = end === 'low' ? next.high : next.low;
    }
  }

  private insert(branch: Branch<V> | undefined, leaf: Branch<V>): Branch<V> {
    if (branch === undefined) return this.summed(leaf);
    const side = this.compare(leaf.value, branch.value) < 0 ? 'low' : 'high';
    const child = this.insert(branch[side], leaf);
    branch[side] = child;
    if (child.height <= branch.height) return this.summed(branch);
    const other = side === 'low' ? 'high' : 'low';
    branch[side] = child[other];
    child[other] = this.summed(branch);
    return this.summed(child);
  }

  private without(branch: Branch<V> | undefined, value: V): Branch<V> | undefined {
    if (branch === undefined) return undefined;
    if (branch.value === value) return this.joined(branch.low, branch.high);
    const side = this.compare(value, branch.value) < 0 ? 'low' : 'high';
    branch[side] = this.without(branch[side], value);
    return this.summed(branch);
  }

  private joined(low: Branch<V> | undefined, high: Branch<V> | undefined): Branch<V> | undefined {
    if (low === undefined || high === undefined) return low ?? high;
    if (low.height > high.height) {
      low.high = this.joined(low.high, high);
      return this.summed(low);
    }
    high.low = this.joined(low, high.low);
    return this.summed(high);
  }

  private summed(branch: Branch<V>): Branch<V> {
    branch.jobs = 1 + (branch.low?.jobs ?? 0) + (branch.high?.jobs ?? 0);
    branch.cost = this.costOf(branch.value) + (branch.low?.cost ?? 0) + (branch.high?.cost ?? 0);
    return branch;
  }
}

/** Hashes an insertion count to a treap priority, which keeps the tree shallow when values arrive in order. */
function scramble(count: number): number {
  let bits = count;
  for (let round = 0; round < 3; round++) bits = Math.imul(bits ^ (bits >>> 15), 0x9e3779b1);
  return bits >>> 2;
}
