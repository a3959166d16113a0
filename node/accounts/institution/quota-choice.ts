/**
 * Decides which of an institution's quotas apply to a user. All functions are pure.
 *
 * Quotas that were imported from different nodes never applied together, and are not combined now: an administrator who gave a
 * user 10 GB more at each of two nodes did not mean 20 GB. Those of the node where she signed up count, or else the strictest.
 */
import type { Right } from './rights.js';

type Quota = Right<'quota'>;
export type UserKind = NonNullable<Quota['defaultFor']>;

/** The default imported from her own node comes first, then the institution's, then the smallest of the others. */
export function defaultQuota(active: readonly Quota[], kind: UserKind, node: string | undefined): Quota | undefined {
  const rank = ({ importedFrom }: Quota) => (!importedFrom ? 1 : importedFrom === node ? 0 : 2);
  const bytes = ({ amount }: Quota) => amount ?? Number.MAX_VALUE;
  return active
    .filter(({ defaultFor }) => defaultFor === kind)
    .sort((a, b) => rank(a) - rank(b) || bytes(a) - bytes(b))[0];
}

/** Splits the quotas that name a user into the sets that may apply together. The set with the lowest limit applies. */
export function quotaSets(given: readonly Quota[], node: string | undefined): (readonly Quota[])[] {
  const sources = new Set(given.flatMap(({ importedFrom }) => importedFrom ?? []));
  if (sources.size <= 1) return [given];
  const counted = node !== undefined && sources.has(node) ? [node] : [...sources];
  return counted.map((source) => given.filter(({ importedFrom }) => (importedFrom ?? source) === source));
}
