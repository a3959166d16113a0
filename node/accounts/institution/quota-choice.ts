/**
 * Decides which of an institution's quotas apply to a user. All functions are pure.
 *
 * Quotas that were imported from different nodes never applied together, and are not combined now: an administrator who
 * gave a user 10 GB more at each of two nodes did not mean 20 GB.
 */
import type { RoleGroupOrQuota } from './rights.js';

type Quota = RoleGroupOrQuota<'quota'>;
export type DefaultQuotaUserKind = NonNullable<Quota['defaultFor']>;

/**
 * Picks the default quota: the one imported from `node`, else the institution's own, else the smallest other import.
 */
export function pickDefaultQuota(
  active: readonly Quota[],
  kind: DefaultQuotaUserKind,
  node: string | undefined,
): Quota | undefined {
  const rank = ({ importedFrom }: Quota) => (!importedFrom ? 1 : importedFrom === node ? 0 : 2);
  const bytes = ({ amount }: Quota) => amount ?? Number.MAX_VALUE;
  return active
    .filter(({ defaultFor }) => defaultFor === kind)
    .sort((a, b) => rank(a) - rank(b) || bytes(a) - bytes(b))[0];
}

/**
 * Selects which assigned quotas apply on node `self` to a user who signed up at node `origin`. Of the quotas imported
 * from nodes' local settings, only one node's count, on top of that node's default. A quota imported from another node
 * applies only on that node, unless that node's default also applies to the user.
 */
export function selectApplicableQuotas(
  { active, given }: { active: readonly Quota[]; given: readonly Quota[] },
  kind: DefaultQuotaUserKind,
  { origin, self }: { origin: string | undefined; self: string | undefined },
): { quotas: Quota[]; byDefault: Quota | undefined } {
  const candidates = [origin, self, pickDefaultQuota(active, kind, origin)?.importedFrom];
  const source = candidates.find((node) => node && given.some(({ importedFrom }) => importedFrom === node)) ?? origin;
  return {
    quotas: given.filter(({ importedFrom }) => !importedFrom || importedFrom === source),
    byDefault: pickDefaultQuota(active, kind, source),
  };
}
