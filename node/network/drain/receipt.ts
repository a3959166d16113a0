/**
 * The last drain step: the coordinator verifies the inventory against the serving holders and signs a receipt. The
 * verification runs on the coordinator and may take hours; this step starts it and polls, so a lost call does no harm.
 * If items are unsafe, the drain returns to copying and the next round checks only those. A receipt is accepted only if
 * it is from this coordinator, for this node and this inventory.
 */
import { z } from 'zod';
import { DRAIN_RECEIPT_TOKEN_KIND, type DrainInventoryComparisonResponse } from '../../../protocol/calls/handover.js';
import { drainAndReceiptErrors } from '../../../protocol/calls/handover-errors.js';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { formatBytes, pluralise } from '../../../protocol/runtime/text/amounts.js';
import { getExponentialDelayMs } from '../../../protocol/runtime/waiting/backoff.js';
import { verifySignedToken } from '../../../protocol/trust/signed.js';
import type { ReplicateAllDataDrainStep } from './data.js';
import type { CoordinatorDrainApi } from './handover.js';
import type { SendInventoryDrainStep } from './inventory.js';
import type { DrainLeftoverGuard } from './leftovers/guard.js';
import { countAcceptedDrainLeftovers } from './leftovers/leftovers.js';
import type { NodeDrainStep, NodeDrainStepContext, NodeDrainStepResult } from './step.js';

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
export type VerifiedDrainReceipt = z.output<typeof receiptFieldsSchema>;

/**
 * Verifies a receipt's signature and that it matches `expected`, and returns its fields.
 * @throws `handover/receipt-invalid`
 */
export function verifyOwnDrainReceipt(
  text: string,
  expected: { coordinator: string; node: string; root: string | undefined; boot: number },
): VerifiedDrainReceipt {
  const invalid = (reason: string, cause?: unknown) => drainAndReceiptErrors('receipt-invalid', { reason }, { cause });
  let read: { payload: VerifiedDrainReceipt; signer: string };
  try {
    read = verifySignedToken(text.trim(), DRAIN_RECEIPT_TOKEN_KIND, receiptFieldsSchema);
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

export function formatDrainReceiptSummary({
  number,
  accounts,
  blobs,
  bytes,
  copiesAsked,
  copiesLeast,
  root,
}: VerifiedDrainReceipt): string[] {
  // The coordinator accepts fewer copies than were asked for only of local-only items.
  const hasLocalOnly = copiesLeast < copiesAsked;
  const holders = `${pluralise(Math.max(copiesLeast, copiesAsked), 'other verified holder')} (${copiesAsked} required)`;
  const except = hasLocalOnly
    ? ', except local-only data, which needs 1 and has it, at another node of the institution'
    : '';
  return [
    `Receipt ${number}: ${pluralise(blobs, 'object')} (${formatBytes(bytes)}) and ${pluralise(accounts, 'account')}, each with at least ${holders}${except}.`,
    `Merkle root of the inventory: ${root}`,
  ];
}

export interface ObtainReceiptDrainStepDeps {
  handover: Pick<CoordinatorDrainApi, 'compare' | 'receipt'>;
  inventory: Pick<SendInventoryDrainStep, 'root' | 'forget'>;
  data: Pick<ReplicateAllDataDrainStep, 'distrust' | 'explain'>;
  leftovers: Pick<DrainLeftoverGuard, 'require'>;
  /** Throws if the receipt is not valid for the inventory with this Merkle root. */
  check: (receipt: string, root: string) => unknown;
  clock: Clock;
}

/** Backoff for polling the verification's progress, which takes long for a large inventory. */
const POLL_BACKOFF = { firstMs: 100, mostMs: 2000 };

export class ObtainReceiptDrainStep implements NodeDrainStep {
  readonly name = 'receipt';
  readonly say = 'waiting for the coordinator to verify the copies on other nodes and sign the receipt';
  readonly bar = 'comparing';
  /** Whether a receipt has been requested and may have been issued without the response arriving. */
  private isPending = false;
  /** The number of the verification round. Incremented each time the drain returns to copying. */
  private round = 1;

  constructor(private readonly deps: ObtainReceiptDrainStepDeps) {}

  async run(context: NodeDrainStepContext): Promise<NodeDrainStepResult> {
    const { handover, inventory, check } = this.deps;
    const { root } = inventory;
    if (root === undefined) return { backTo: 'inventory' };
    try {
      const { state, missing } = await this.waitForVerification(root, context);
      context.unsafe(missing.objects === 0 ? undefined : missing);
      if (state === 'unsafe') {
        this.round += 1;
        this.deps.data.distrust(missing);
        return { backTo: 'data' };
      }
      // Leftovers can arise until the end, as when the institution's other node leaves. An issued receipt is past that.
      if (!this.isPending) await this.deps.leftovers.require(context);
      this.isPending = true;
      const receipt = await handover.receipt(root, countAcceptedDrainLeftovers(context.accepted), context.signal);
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
  private async waitForVerification(
    root: string,
    { signal, report, unsafe }: NodeDrainStepContext,
  ): Promise<DrainInventoryComparisonResponse> {
    for (let polls = 0; ; polls++) {
      const compared = await this.deps.handover.compare(root, this.round, signal);
      const response = { ...compared, missing: this.deps.data.explain(compared.missing) };
      const { state, checked, total, missing } = response;
      const lacking = missing.objects > 0 ? `, ${missing.objects} not yet safe` : '';
      report({
        objects: total.objects - checked.objects,
        bytes: total.bytes - checked.bytes,
        bytesDone: checked.bytes,
        bytesTotal: total.bytes,
        say: `${checked.objects} of ${pluralise(total.objects, 'object')} checked${lacking}`,
      });
      if (missing.objects > 0) unsafe(missing);
      if (state !== 'comparing') return response;
      await sleep(this.deps.clock, getExponentialDelayMs(polls, POLL_BACKOFF), signal);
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
