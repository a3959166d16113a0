/**
 * Records whether somebody has proved that an account's address is its user's. Pure.
 *
 * Only a reachable node records this. An account from an earlier release or from a laptop's node has no record, and
 * keeps its access.
 */
import type { DraftLogEntry } from './entry.js';
import type { AccountRecord, AccountView } from './records.js';

/** Preferences with this prefix are reserved: no route shows them, or lets a user choose their names. */
export const SIGN_UP_STATUS_PREFERENCE_PREFIX = 'admission:';
export const PROOF_PREFERENCE = `${SIGN_UP_STATUS_PREFERENCE_PREFIX}proof`;

/**
 * `address`: the address is proved. `person`: the institution knows the person, who has typed the address herself.
 * `none`: the account may be anybody's.
 */
export type AddressProof = 'address' | 'person' | 'none';

type WithPreferences = Pick<AccountRecord, 'preferences'>;

export function getRecordedProof({ preferences }: WithPreferences): AddressProof | undefined {
  return (preferences[PROOF_PREFERENCE] ?? undefined) as AddressProof | undefined;
}

/** Whether the user has only claimed the address, so that nothing which is meant for that address may reach her. */
export function isAddressClaimed(record: WithPreferences): boolean {
  return (getRecordedProof(record) ?? 'address') !== 'address';
}

/** Whether the account may be anybody's, and so is not one of "the institution's users". */
export function isStranger(view: Pick<AccountView, 'account' | 'get'> | undefined): boolean {
  const record = view?.get('account', view.account);
  return record !== undefined && getRecordedProof(record) === 'none';
}

export function buildProofDraft(id: string, proof: AddressProof): DraftLogEntry {
  return { type: 'account.updated', payload: { id, preferences: { [PROOF_PREFERENCE]: proof } } };
}
