/**
 * Counters for the numbers that a coordinator must never issue twice: lease epochs, node numbers, revocation numbers
 * and receipt numbers. Each number comes with a store operation, which the caller commits together with the record that
 * uses the number. If the write fails, the number is skipped.
 * The term is 1 until a restore or takeover; see terms.ts. A coordinator recreated from its key issues no number until
 * a member has reported its earlier progress.
 */
import { z } from 'zod';
import { type KeyValueStore, type KeyValueWriteOp, parseStoredJson } from '../../protocol/runtime/store/store.js';
import { SOLE_COORDINATOR_MACHINE_NUMBER } from '../../protocol/trust/coordinator-list.js';
import { ASSIGNED_NODE_NUMBER_MAX } from '../../protocol/trust/credential.js';
import { composeEpochFromCoordinatorTerm } from '../../protocol/trust/epoch.js';
import { coordinatorErrors } from '../errors.js';
import { COORDINATOR_STORE_NAMESPACES } from '../namespaces.js';

const countersSchema = z.object({
  term: z.number().int().positive(),
  epoch: z.number().int().nonnegative(),
  nodeNumber: z.number().int().nonnegative(),
  revocation: z.number().int().nonnegative(),
  receipt: z.number().int().nonnegative(),
});
type Numbers = z.output<typeof countersSchema>;

const KEY = 'counters';

/**
 * How far to advance a counter after a restore from backup, since the coordinator may have issued more numbers than
 * members have reported.
 */
const SKIPPED = 1000;

export interface IssuedCoordinatorSerialNumber {
  number: number;
  op: KeyValueWriteOp;
}

/** Whether a store operation issues a number for a credential, lease, revocation, receipt or term. */
export function isSerialNumberCounterWrite({ ns, key }: KeyValueWriteOp): boolean {
  return ns === COORDINATOR_STORE_NAMESPACES.meta && key === KEY;
}

/**
 * Each coordinator machine issues terms, node numbers and receipt numbers from its own residue class modulo this value.
 */
const SEAT_MODULUS = 8;

/**
 * Returns the remainder modulo `SEAT_MODULUS` of the serial numbers that a coordinator machine issues. 0 is reserved
 * for a single coordinator that replaces both machines.
 */
export function getCoordinatorSerialNumberOffset(seat: number): number {
  return seat === SOLE_COORDINATOR_MACHINE_NUMBER ? 0 : 1 + ((seat - 1) % (SEAT_MODULUS - 1));
}

/** Returns the lowest term, node number or receipt number above `last` that coordinator machine `seat` may issue. */
export function getNextCoordinatorSerialNumber(last: number, seat: number): number {
  return last + SEAT_MODULUS - ((last + SEAT_MODULUS - getCoordinatorSerialNumberOffset(seat)) % SEAT_MODULUS);
}

/**
 * Merges the active coordinator's counters into a standby's. The term, node number and receipt number never decrease.
 */
export function mergeSerialNumberCounters(own: Uint8Array | undefined, other: string): string {
  const theirs = countersSchema.parse(JSON.parse(other));
  const ours = countersSchema.parse(parseStoredJson(own) ?? theirs);
  const highest = (kind: keyof Numbers) => Math.max(ours[kind], theirs[kind]);
  return JSON.stringify({
    ...theirs,
    term: highest('term'),
    nodeNumber: highest('nodeNumber'),
    receipt: highest('receipt'),
  });
}

export class CoordinatorSerialNumberCounters {
  private numbers: Numbers = { term: 1, epoch: 0, nodeNumber: 0, revocation: 0, receipt: 0 };

  private needsRecovery = false;

  constructor(
    private readonly deps: {
      store: Pick<KeyValueStore, 'get'>;
      seat: { number: number; requireActive(): void } | undefined;
    },
    private readonly options: { isFromKey?: boolean } = {},
  ) {}

  async start(): Promise<void> {
    const found = parseStoredJson<unknown>(await this.deps.store.get(COORDINATOR_STORE_NAMESPACES.meta, KEY));
    if (found !== undefined) this.numbers = countersSchema.parse(found);
    else this.needsRecovery = this.options.isFromKey ?? false;
  }

  /**
   * Whether the coordinator was recreated from its private key alone, and no member has told it yet which epochs and
   * node numbers it had issued.
   */
  get isUnheard(): boolean {
    return this.needsRecovery;
  }

  /**
   * Throws if the coordinator was recreated from its private key and has not yet recovered its counters from a member.
   * @throws `coordinator/unheard`
   */
  assertHeard(): void {
    if (this.needsRecovery) throw coordinatorErrors('unheard');
  }

  get term(): number {
    return this.numbers.term;
  }

  /** Whether the coordinator has or had a standby. */
  get isSeated(): boolean {
    return this.seat !== SOLE_COORDINATOR_MACHINE_NUMBER;
  }

  get seat(): number {
    return this.deps.seat?.number ?? SOLE_COORDINATOR_MACHINE_NUMBER;
  }

  /** The last epoch counter issued in this term. */
  get epoch(): number {
    return this.numbers.epoch;
  }

  /** The highest node number issued so far. */
  get nodeNumber(): number {
    return this.numbers.nodeNumber;
  }

  /** Returns an operation that saves the counters unchanged, for example to retry a term's failed first write. */
  sameTerm(): KeyValueWriteOp {
    return this.op();
  }

  /** Starts a new term after a restore. `nodeNumber` is the highest node number known to have been issued. */
  beginTerm(term: number, nodeNumber: number): KeyValueWriteOp {
    this.needsRecovery = false;
    this.numbers = {
      term,
      epoch: 0,
      revocation: 0,
      nodeNumber: Math.min(nodeNumber + SKIPPED, ASSIGNED_NODE_NUMBER_MAX),
      receipt: this.numbers.receipt + SKIPPED,
    };
    return this.op();
  }

  /** Starts a new term after a takeover. No numbers are skipped, because the two machines issue disjoint numbers. */
  takeOver(term: number): KeyValueWriteOp {
    this.needsRecovery = false;
    this.numbers = { ...this.numbers, term, epoch: 0, revocation: 0 };
    return this.op();
  }

  /** Raises a counter to a number already issued by the other coordinator machine, or by this one before a restore. */
  noteGiven(kind: 'nodeNumber' | 'receipt', number: number): void {
    this.numbers = { ...this.numbers, [kind]: Math.max(this.numbers[kind], number) };
  }

  nextEpoch(): IssuedCoordinatorSerialNumber {
    return this.next('epoch', (count, term) => composeEpochFromCoordinatorTerm(term, count));
  }

  /**
   * Allocates the next node number.
   * @throws `coordinator/numbers-exhausted`
   */
  nextNodeNumber(): IssuedCoordinatorSerialNumber {
    if (this.nextValue('nodeNumber') > ASSIGNED_NODE_NUMBER_MAX) {
      throw coordinatorErrors('numbers-exhausted', { max: ASSIGNED_NODE_NUMBER_MAX });
    }
    return this.next('nodeNumber', (count) => count);
  }

  nextRevocation(): IssuedCoordinatorSerialNumber {
    return this.next('revocation', (count, term) => composeEpochFromCoordinatorTerm(term, count));
  }

  nextReceipt(): IssuedCoordinatorSerialNumber {
    return this.next('receipt', (count) => count);
  }

  private next(
    kind: Exclude<keyof Numbers, 'term'>,
    make: (count: number, term: number) => number,
  ): IssuedCoordinatorSerialNumber {
    this.assertHeard();
    this.deps.seat?.requireActive();
    this.numbers = { ...this.numbers, [kind]: this.nextValue(kind) };
    return { number: make(this.numbers[kind], this.numbers.term), op: this.op() };
  }

  /**
   * Returns a counter's next value. The two coordinator machines issue disjoint node and receipt numbers. Epochs and
   * revocation numbers include the term, so they simply increase by one.
   */
  private nextValue(kind: keyof Numbers): number {
    const isDivided = this.isSeated && (kind === 'nodeNumber' || kind === 'receipt');
    return isDivided ? getNextCoordinatorSerialNumber(this.numbers[kind], this.seat) : this.numbers[kind] + 1;
  }

  private op(): KeyValueWriteOp {
    return { ns: COORDINATOR_STORE_NAMESPACES.meta, key: KEY, value: JSON.stringify(this.numbers) };
  }
}
