/**
 * A user's choice about volunteers. It is a preference in the account log, so it follows the account, other nodes read
 * it with the user's shared datasets, and older releases store it unchanged.
 */

import type { JsonObject } from '../../protocol/account/entry.js';
import type { AccountRecord } from '../../protocol/account/records.js';
import type { AccountLog } from '../../protocol/log/account-log.js';
import type { SignedDataPlacementRules } from '../../protocol/placement/rules.js';

export const VOLUNTEER_OPT_OUT_PREFERENCE = 'volunteers_opt_out';

export function hasOptedOutOfVolunteers({ preferences }: Pick<AccountRecord, 'preferences'>): boolean {
  return preferences[VOLUNTEER_OPT_OUT_PREFERENCE] === true;
}

/** Returns the preferences that record the choice. */
export function buildVolunteerChoice(allowsVolunteers: boolean): JsonObject {
  return { [VOLUNTEER_OPT_OUT_PREFERENCE]: allowsVolunteers ? null : true };
}

/** Subscribes to the events that may withdraw consent: an opt-out, or a change of the placement rules. */
export function watchConsent(
  {
    rules,
    accountLog,
  }: { rules: Pick<SignedDataPlacementRules, 'onChange'>; accountLog: Pick<AccountLog, 'onApplied'> },
  listener: () => void,
): () => void {
  const optsOut = ({ type, payload }: { type: string; payload: JsonObject }) =>
    type === 'account.updated' &&
    (payload.preferences as JsonObject | undefined)?.[VOLUNTEER_OPT_OUT_PREFERENCE] === true;
  const releases = [
    rules.onChange(listener),
    accountLog.onApplied(({ entries }) => entries.some(optsOut) && listener()),
  ];
  return () => {
    for (const release of releases) release();
  };
}
