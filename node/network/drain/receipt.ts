/**
 * The last drain step: the coordinator verifies the inventory against the serving holders and signs a receipt. The
 * verification runs on the coordinator and may take hours; this step starts it and polls, so a lost call does no harm.
 * If items are unsafe, the drain returns to copying and the next round checks only those. A receipt is accepted only if
 * it is from this coordinator, for this node and this inventory.
 */
import { z } from 'zod';
import { type CompareAnswer, RECEIPT_KIND } from '../../../protocol/calls/handover.js';
import { handoverErrors } from '../../../protocol/calls/handover-errors.js';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { counted, inBytes } from '../../../protocol/runtime/text/amounts.js';
import { pauseAfter } from '../../../protocol/runtime/waiting/backoff.js';
import { openToken } from '../../../protocol/trust/signed.js';
import type { DataStep } from './data.js';
import type { Handover } from './handover.js';
import type { InventoryStep } from './inventory.js';
import type { Drainable, StepContext, StepResult } from './part.js';

const count = z.number().int().nonnegative();
/** The receipt fields that the node uses. The others are for operators and `galaxy-coordinator receipt verify`. */
const receiptFieldsSchema = z.object({
  number: count,
  node: z.string(),
  boot: count,
  accounts: count,
  blobs: count,
  bytes: count,
  copiesAsked: count,
  copiesLeast: count,
  root: z.string(),
});
export type ReadReceipt = z.output<typeof receiptFieldsSchema>;

/**
 * Verifies a receipt's signature and that it matches `expected`, and returns its fields.
 * @throws `handover/receipt-invalid`
 */
export function readReceipt(
  text: string,
  expected: { coordinator: string; node: string; root: string | undefined; boot: number },
): ReadReceipt {
  const invalid = (reason: string, cause?: unknown) => handoverErrors('receipt-invalid', { reason }, { cause });
  let read: { payload: ReadReceipt; signer: string };
  try {
    read = openToken(text.trim(), RECEIPT_KIND, receiptFieldsSchema);
  } catch (cause) {
    throw invalid('it is incomplete, changed, or not a receipt', cause);
  }
  const { payload, signer } = read;
  if (signer !== expected.coordinator) throw invalid('it is not signed by the coordinator of this network');
  if (payload.node !== expected.node) throw invalid('it is for another node');
  if (payload.boot !== expected.boot) throw invalid('it was issued for a different run of this node');
  if (payload.root !== expected.root) throw invalid('it is for another inventory');
  return payload;
}

export function receiptText({ number, accounts, blobs, bytes, copiesAsked, copiesLeast, root }: ReadReceipt): string[] {
  return [
    `Receipt ${number}: ${counted(blobs, 'object')} (${inBytes(bytes)}) and ${counted(accounts, 'account')}, each with at least ${counted(copiesLeast, 'other verified holder')} (${copiesAsked} required).`,
    `Merkle root of the inventory: ${root}`,
  ];
}

export interface ReceiptDeps {
  handover: Pick<Handover, 'compare' | 'receipt'>;
  inventory: Pick<InventoryStep, 'root' | 'forget'>;
  data: Pick<DataStep, 'distrust'>;
  /** Throws if the receipt is not valid for the inventory with this Merkle root. */
  check: (receipt: string, root: string) => unknown;
  clock: Clock;
}

/** Backoff for polling the verification's progress, which takes long for a large inventory. */
const POLL_BACKOFF = { firstMs: 100, mostMs: 2000 };

export class ReceiptStep implements Drainable {
  readonly name = 'receipt';
  readonly say = 'waiting for the coordinator to verify the copies on other nodes and sign the receipt';
  readonly bar = 'comparing';
  /** Whether a receipt has been requested and may have been issued without the response arriving. */
  private isPending = false;
  /** The number of the verification round. Incremented each time the drain returns to copying. */
  private round = 1;

  constructor(private readonly deps: ReceiptDeps) {}

  async run(context: StepContext): Promise<StepResult> {
    const { handover, inventory, data, check } = this.deps;
    const { root } = inventory;
    if (root === undefined) return { backTo: 'inventory' };
    try {
      const { state, missing } = await this.waitForVerification(root, context);
      context.unsafe(missing.objects === 0 ? undefined : missing);
      if (state === 'unsafe') {
        this.round += 1;
        data.distrust(missing);
        return { backTo: 'data' };
      }
      this.isPending = true;
      const receipt = await handover.receipt(root, context.signal);
      check(receipt, root);
      return { receipt };
    } catch (error) {
      // Only an explicit rejection proves that no receipt was issued.
      if (isDomainError(error) && /^handover\/(?!receipt-)/.test(error.code)) this.isPending = false;
      // A verified holder became unavailable before the receipt was signed, so verify again.
      if (isDomainError(error, 'handover/not-compared')) return { backTo: this.name };
      if (isDomainError(error, 'handover/not-draining')) return { backTo: 'announce' };
      if (isDomainError(error, 'handover/accounts-left')) return { backTo: 'accounts' };
      if (isDomainError(error, 'handover/inventory-order') || isDomainError(error, 'handover/receipt-invalid')) {
        inventory.forget();
        if (isDomainError(error, 'handover/inventory-order')) return { backTo: 'inventory' };
      }
      throw error;
    }
  }

  /** Polls the coordinator and reports progress until the verification has finished. */
  private async waitForVerification(root: string, { signal, report, unsafe }: StepContext): Promise<CompareAnswer> {
    for (let polls = 0; ; polls++) {
      const response = await this.deps.handover.compare(root, this.round, signal);
      const { state, checked, total, missing } = response;
      const lacking = missing.objects > 0 ? `, ${missing.objects} not safe so far` : '';
      report({
        objects: total.objects - checked.objects,
        bytes: total.bytes - checked.bytes,
        bytesDone: checked.bytes,
        bytesTotal: total.bytes,
        say: `${checked.objects} of ${counted(total.objects, 'object')} checked${lacking}`,
      });
      if (missing.objects > 0) unsafe(missing);
      if (state !== 'comparing') return response;
      await sleep(this.deps.clock, pauseAfter(polls, POLL_BACKOFF), signal);
    }
  }

  binding(): boolean {
    return this.isPending;
  }

  async undo(): Promise<void> {
    this.isPending = false;
    this.round = 1;
  }
}
