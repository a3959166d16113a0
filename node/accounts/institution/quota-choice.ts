/**
 * Decides which of an institution's quotas apply to a user. All functions are pure.
 *
 * Quotas that were imported from different nodes never applied together, and are not combined now: an administrator who gave a
 * user 10 GB more at each of two nodes did not mean 20 GB.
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

/**
 * Chooses among the quotas `given` to a user who signed up at `origin`, as the node `self` applies them. The imports of one node
 * count, on top of that node's default. A sibling's grant stays at that sibling, unless the sibling's default binds her too.
 */
export function applicableQuotas(
  { active, given }: { active: readonly Quota[]; given: readonly Quota[] },
  kind: UserKind,
  { origin, self }: { origin: string | undefined; self: string | undefined },
): { quotas: Quota[]; byDefault: Quota | undefined } {
  const candidates = [origin, self, defaultQuota(active, kind, origin)?.importedFrom];
  const source = candidates.find((node) => node && given.some(({ importedFrom }) => importedFrom === node)) ?? origin;
  return {
    quotas: given.filter(({ importedFrom }) => !importedFrom || importedFrom === source),
    byDefault: defaultQuota(active, kind, source),
  };
}
