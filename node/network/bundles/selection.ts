/** Decides which bundles a subscription takes. Pure. */
import { z } from 'zod';
import { inBytes } from '../../../protocol/runtime/text/amounts.js';
import type { BundleSummary } from '../../../protocol/trust/bundle.js';

export const subscriptionSchema = z.object({
  institution: z.string(),
  budgetBytes: z.number(),
  allowCode: z.boolean(),
  programs: z.boolean(),
  /** The ids of bundles that the administrator removed, which must not come back by themselves. */
  removed: z.array(z.string()),
});
export type Subscription = z.output<typeof subscriptionSchema>;

/**
 * Returns the reason for each candidate that is not taken, by id. Earlier candidates get the budget first, and one that does
 * not fit does not keep smaller ones out.
 */
export function refusalsOf(
  { budgetBytes, allowCode, removed }: Subscription,
  usedBytes: number,
  candidates: Iterable<Pick<BundleSummary, 'id' | 'bytes' | 'isCode'>>,
): Map<string, string> {
  const refusals = new Map<string, string>();
  let left = Math.max(0, budgetBytes - usedBytes);
  for (const { id, bytes, isCode } of candidates) {
    if (removed.includes(id)) refusals.set(id, 'The administrator removed it.');
    else if (isCode && !allowCode)
      refusals.set(id, 'It counts as code, and the subscription was made without --allow-code.');
    else if (bytes > left) {
      refusals.set(id, `It does not fit: it needs ${inBytes(bytes)}, and ${inBytes(left)} of the budget are left.`);
    } else left -= bytes;
  }
  return refusals;
}
