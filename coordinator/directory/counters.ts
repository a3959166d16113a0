/**
 * The numbers that a coordinator gives out and never gives twice: epochs of leases, node numbers, numbers of
 * revocations. A number comes with the write that remembers it, to be committed together with what it is for; a number
 * whose write failed is skipped, never given again.
 *
 * The term is 1 until the coordinator was restored from a backup; see terms.ts. One that was made anew from its key gives
 * nothing before a member has shown how far it was.
 */
import { z } from 'zod';
import { readJson, type Store, type StoreOp } from '../../protocol/runtime/store/store.js';
import { NODE_NUMBER_MAX } from '../../protocol/trust/credential.js';
import { epochOf } from '../../protocol/trust/epoch.js';
import { coordinatorErrors } from '../errors.js';
import { NAMESPACES } from '../namespaces.js';

const stored = z.object({
  term: z.number().int().positive(),
  epoch: z.number().int().nonnegative(),
  nodeNumber: z.number().int().nonnegative(),
  revocation: z.number().int().nonnegative(),
  receipt: z.number().int().nonnegative(),
});
type Numbers = z.output<typeof stored>;

const KEY = 'counters';

/** Members may have joined since what was heard. */
const SKIPPED = 1000;

export interface Numbered {
  number: number;
  op: StoreOp;
}

/** Whether a write gives out a number: a credential, a lease, a revocation, a receipt or a term. */
export function givesNumber({ ns, key }: StoreOp): boolean {
  return ns === NAMESPACES.meta && key === KEY;
}

export class Counters {
  private numbers: Numbers = { term: 1, epoch: 0, nodeNumber: 0, revocation: 0, receipt: 0 };

  private mustHear = false;

  constructor(
    private readonly deps: { store: Pick<Store, 'get'> },
    private readonly options: { isFromKey?: boolean } = {},
  ) {}

  async start(): Promise<void> {
    const found = readJson<unknown>(await this.deps.store.get(NAMESPACES.meta, KEY));
    if (found !== undefined) this.numbers = stored.parse(found);
    else this.mustHear = this.options.isFromKey ?? false;
  }

  /** What was given under this key is not known yet. */
  get isUnheard(): boolean {
    return this.mustHear;
  }

  /** Error: `coordinator/unheard`. */
  assertHeard(): void {
    if (this.mustHear) throw coordinatorErrors('unheard');
  }

  get term(): number {
    return this.numbers.term;
  }

  /** The last one in this term. */
  get epoch(): number {
    return this.numbers.epoch;
  }

  /** The highest that was given. */
  get nodeNumber(): number {
    return this.numbers.nodeNumber;
  }

  /** As they are: for a term whose first write failed. */
  sameTerm(): StoreOp {
    return this.op();
  }

  /** `nodeNumber`: the highest that was heard of. */
  beginTerm(term: number, nodeNumber: number): StoreOp {
    this.mustHear = false;
    this.numbers = {
      term,
      epoch: 0,
      revocation: 0,
      nodeNumber: Math.min(nodeNumber + SKIPPED, NODE_NUMBER_MAX),
      receipt: this.numbers.receipt + SKIPPED,
    };
    return this.op();
  }

  nextEpoch(): Numbered {
    return this.next('epoch', (count, term) => epochOf(term, count));
  }

  /** Error: `coordinator/numbers-exhausted`. */
  nextNodeNumber(): Numbered {
    if (this.numbers.nodeNumber >= NODE_NUMBER_MAX) {
      throw coordinatorErrors('numbers-exhausted', { max: NODE_NUMBER_MAX });
    }
    return this.next('nodeNumber', (count) => count);
  }

  nextRevocation(): Numbered {
    return this.next('revocation', (count, term) => epochOf(term, count));
  }

  nextReceipt(): Numbered {
    return this.next('receipt', (count) => count);
  }

  private next(kind: Exclude<keyof Numbers, 'term'>, make: (count: number, term: number) => number): Numbered {
    this.assertHeard();
    this.numbers = { ...this.numbers, [kind]: this.numbers[kind] + 1 };
    return { number: make(this.numbers[kind], this.numbers.term), op: this.op() };
  }

  private op(): StoreOp {
    return { ns: NAMESPACES.meta, key: KEY, value: JSON.stringify(this.numbers) };
  }
}
