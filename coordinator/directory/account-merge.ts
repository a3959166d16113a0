/** Pure functions that merge two versions of an account written by the coordinator's two machines. */

import { z } from 'zod';
import { composeEpochFromCoordinatorTerm, getCoordinatorTermFromEpoch } from '../../protocol/trust/epoch.js';

const FIELDS = ['email', 'username', 'passwordHash'] as const;
type Field = (typeof FIELDS)[number];

/**
 * Per-field revision numbers. A revision starts with the term, so a later coordinator's change wins regardless of
 * clocks.
 */
export const accountFieldRevisionsSchema = z.partialRecord(z.enum(FIELDS), z.number());

type WithRevisions = Record<Field, string> & { revisions?: z.output<typeof accountFieldRevisionsSchema> | undefined };

/** Returns the account with a new revision number for each changed field. */
export function bumpAccountRevisions<T extends WithRevisions>(before: T, after: T, term: number): T {
  const changed = FIELDS.filter((field) => before[field] !== after[field]);
  if (changed.length === 0) return after;
  const revisions = { ...before.revisions };
  for (const field of changed)
    revisions[field] = Math.max(revisions[field] ?? 0, composeEpochFromCoordinatorTerm(term, 0)) + 1;
  return { ...after, revisions };
}

/**
 * Merges two versions of an account: the higher epoch decides the home, and the higher revision each field. Revoked
 * sessions stay revoked.
 */
export function mergeDirectoryAccountVersions<T extends WithRevisions & { epoch: number; sessionsAfter: number }>(
  own: T,
  other: T,
): T {
  const fields: Partial<WithRevisions> = { revisions: own.revisions };
  for (const field of FIELDS) {
    const revision = other.revisions?.[field] ?? 0;
    const isNewer = revision > (own.revisions?.[field] ?? 0);
    fields[field] = (isNewer ? other : own)[field];
    if (isNewer) fields.revisions = { ...fields.revisions, [field]: revision };
  }
  const sessionsAfter = Math.max(own.sessionsAfter, other.sessionsAfter);
  return { ...(other.epoch > own.epoch ? other : own), ...fields, sessionsAfter };
}

export const ACCOUNT_NAME_FIELDS = ['email', 'username'] as const;
type NameField = (typeof ACCOUNT_NAME_FIELDS)[number];

/**
 * Whether `claimant` claimed the name in a later term than `holder`. A coordinator knows every name acknowledged before
 * its term, so the earlier claim was never acknowledged.
 */
export function isLaterNameClaim(claimant: WithRevisions, holder: WithRevisions, field: NameField): boolean {
  const [later, earlier] = [claimant.revisions?.[field], holder.revisions?.[field]];
  return (
    later !== undefined &&
    earlier !== undefined &&
    getCoordinatorTermFromEpoch(later) > getCoordinatorTermFromEpoch(earlier)
  );
}

export function getPlaceholderForAccountNameClash(account: string, field: NameField): string {
  return field === 'email' ? `${account}@name-conflict.invalid` : `user-${account}`;
}
