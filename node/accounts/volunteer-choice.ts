/**
 * A user's choice about volunteers. It is a preference in the account log, so it follows the account, other nodes read
 * it with the user's shared datasets, and older releases store it unchanged.
 */
import type { JsonObject } from '../../protocol/account/entry.js';
import type { AccountRecord } from '../../protocol/account/records.js';

export const VOLUNTEER_OPT_OUT_PREFERENCE = 'volunteers_opt_out';

export function hasOptedOutOfVolunteers({ preferences }: Pick<AccountRecord, 'preferences'>): boolean {
  return preferences[VOLUNTEER_OPT_OUT_PREFERENCE] === true;
}

/** Returns the preferences that record the choice. */
export function buildVolunteerChoice(allowsVolunteers: boolean): JsonObject {
  return { [VOLUNTEER_OPT_OUT_PREFERENCE]: allowsVolunteers ? null : true };
}
