/** Decides between two versions of an account that the coordinator's two machines wrote. All functions are pure. */

import { z } from 'zod';
import { epochOf, termOf } from '../../protocol/trust/epoch.js';

const FIELDS = ['email', 'username', 'passwordHash'] as const;
type Field = (typeof FIELDS)[number];

/** A revision begins with the term, so the change of a later coordinator wins whatever the clocks say. */
export const accountRevisions = z.partialRecord(z.enum(FIELDS), z.number());

type Revised = Record<Field, string> & { revisions?: z.output<typeof accountRevisions> | undefined };

/** Gives each changed field its next revision. */
export function revised<T extends Revised>(before: T, after: T, term: number): T {
  const changed = FIELDS.filter((field) => before[field] !== after[field]);
  if (changed.length === 0) return after;
  const revisions = { ...before.revisions };
  for (const field of changed) revisions[field] = Math.max(revisions[field] ?? 0, epochOf(term, 0)) + 1;
  return { ...after, revisions };
}

/** The higher epoch decides on the home, and the higher revision on each field. Ended sessions stay ended. */
export function mergedAccount<T extends Revised & { epoch: number; sessionsAfter: number }>(own: T, other: T): T {
  const fields: Partial<Revised> = { revisions: own.revisions };
  for (const field of FIELDS) {
    const revision = other.revisions?.[field] ?? 0;
    const isNewer = revision > (own.revisions?.[field] ?? 0);
    fields[field] = (isNewer ? other : own)[field];
    if (isNewer) fields.revisions = { ...fields.revisions, [field]: revision };
  }
  const sessionsAfter = Math.max(own.sessionsAfter, other.sessionsAfter);
  return { ...(other.epoch > own.epoch ? other : own), ...fields, sessionsAfter };
}

export const NAME_FIELDS = ['email', 'username'] as const;
type NameField = (typeof NAME_FIELDS)[number];

/** A coordinator knows every name that was acknowledged before its term, so the earlier of two claims was not acknowledged. */
export function isLaterClaim(claimant: Revised, holder: Revised, field: NameField): boolean {
  const [later, earlier] = [claimant.revisions?.[field], holder.revisions?.[field]];
  return later !== undefined && earlier !== undefined && termOf(later) > termOf(earlier);
}

export function substituteName(account: string, field: NameField): string {
  return field === 'email' ? `${account}@name-conflict.invalid` : `user-${account}`;
}
