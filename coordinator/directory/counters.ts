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
import { SOLE_SEAT } from '../../protocol/trust/roster.js';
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

/** Each seat's terms, node numbers and receipt numbers leave their own remainder when divided by this. */
const SEAT_MODULUS = 8;

/** The remainder 0 is left to a sole coordinator that replaces both machines. */
export function remainderOfSeat(seat: number): number {
  return seat === SOLE_SEAT ? 0 : 1 + ((seat - 1) % (SEAT_MODULUS - 1));
}

/** The seat's lowest number above `last`. */
export function nextOfSeat(last: number, seat: number): number {
  return last + SEAT_MODULUS - ((last + SEAT_MODULUS - remainderOfSeat(seat)) % SEAT_MODULUS);
}

/** A standby's counters, given its own and the active coordinator's. No number goes back. */
export function mergedCounters(own: Uint8Array | undefined, other: string): string {
  const theirs = stored.parse(JSON.parse(other));
  const ours = stored.parse(readJson(own) ?? theirs);
  const highest = (kind: keyof Numbers) => Math.max(ours[kind], theirs[kind]);
  return JSON.stringify({
    ...theirs,
    term: highest('term'),
    nodeNumber: highest('nodeNumber'),
    receipt: highest('receipt'),
  });
}

export class Counters {
  private numbers: Numbers = { term: 1, epoch: 0, nodeNumber: 0, revocation: 0, receipt: 0 };

  private mustHear = false;

  constructor(
    private readonly deps: { store: Pick<Store, 'get'>; seat?: { number: number; requireActive(): void } | undefined },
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

  /** Whether the coordinator has or had a standby. */
  get isSeated(): boolean {
    return this.seat !== SOLE_SEAT;
  }

  get seat(): number {
    return this.deps.seat?.number ?? SOLE_SEAT;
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

  /** A takeover skips no numbers, because the other machine cannot have given those of this seat. */
  takeOver(term: number): StoreOp {
    this.mustHear = false;
    this.numbers = { ...this.numbers, term, epoch: 0, revocation: 0 };
    return this.op();
  }

  /** Continues above a number that the other machine, or an earlier state of this one, has given. */
  noteGiven(kind: 'nodeNumber' | 'receipt', number: number): void {
    this.numbers = { ...this.numbers, [kind]: Math.max(this.numbers[kind], number) };
  }

  nextEpoch(): Numbered {
    return this.next('epoch', (count, term) => epochOf(term, count));
  }

  /** Error: `coordinator/numbers-exhausted`. */
  nextNodeNumber(): Numbered {
    if (this.following('nodeNumber') > NODE_NUMBER_MAX) {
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
    this.deps.seat?.requireActive();
    this.numbers = { ...this.numbers, [kind]: this.following(kind) };
    return { number: make(this.numbers[kind], this.numbers.term), op: this.op() };
  }

  /** Epochs and revocations begin with the term, which already belongs to one seat. */
  private following(kind: keyof Numbers): number {
    const isDivided = this.isSeated && (kind === 'nodeNumber' || kind === 'receipt');
    return isDivided ? nextOfSeat(this.numbers[kind], this.seat) : this.numbers[kind] + 1;
  }

  private op(): StoreOp {
    return { ns: NAMESPACES.meta, key: KEY, value: JSON.stringify(this.numbers) };
  }
}
