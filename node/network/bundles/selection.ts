/** Decides which bundles a subscription installs. */
import { z } from 'zod';
import { formatBytes } from '../../../protocol/runtime/text/amounts.js';
import type { ToolOrDataBundleSummary } from '../../../protocol/trust/bundle.js';

export const toolOrDataBundleSubscriptionSchema = z.object({
  institution: z.string(),
  budgetBytes: z.number(),
  allowCode: z.boolean(),
  programs: z.boolean(),
  /** The ids of bundles that the administrator removed, which the subscription must not reinstall. */
  removed: z.array(z.string()),
});
export type ToolOrDataBundleSubscription = z.output<typeof toolOrDataBundleSubscriptionSchema>;

/**
 * Returns the reason for each candidate bundle that the subscription skips, by id. The subscription's disk allowance
 * goes to earlier candidates first; one that does not fit does not block smaller ones.
 */
export function getBundleSkipReasons(
  { budgetBytes, allowCode, removed }: ToolOrDataBundleSubscription,
  usedBytes: number,
  candidates: Iterable<Pick<ToolOrDataBundleSummary, 'id' | 'bytes' | 'isCode'>>,
): Map<string, string> {
  const refusals = new Map<string, string>();
  let left = Math.max(0, budgetBytes - usedBytes);
  for (const { id, bytes, isCode } of candidates) {
    if (removed.includes(id)) refusals.set(id, 'The administrator removed this bundle.');
    else if (isCode && !allowCode)
      refusals.set(id, 'The bundle counts as code, and the subscription was created without --allow-code.');
    else if (bytes > left) {
      refusals.set(
        id,
        `The bundle needs ${formatBytes(bytes)}, but the subscription's budget has only ${formatBytes(left)} left.`,
      );
    } else left -= bytes;
  }
  return refusals;
}
