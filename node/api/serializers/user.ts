/** Serialises users for Galaxy's API. */

import type { components } from '@galaxyproject/galaxy-api-client';
import { SIGN_UP_STATUS_PREFERENCE_PREFIX } from '../../../protocol/account/address-proof.js';
import {
  type AccountRecord,
  type AccountView,
  getCreationTime,
  isAnonymousAccount,
} from '../../../protocol/account/records.js';
import type { Accounts } from '../../accounts/accounts.js';
import { isEmailUnverified } from '../../accounts/admission/admission.js';
import { formatGalaxySize, formatGalaxyTime } from './time.js';

type Schemas = components['schemas'];
export type DetailedUser = Schemas['DetailedUserModel'] & { model_class: 'User'; tags_used: string[]; active: boolean };
export type BasicUserResponse = Schemas['UserModel'];
export type AnonymousUserResponse = Schemas['AnonUserModel'];

export const ANONYMOUS_USER_RESPONSE: AnonymousUserResponse = {
  total_disk_usage: 0,
  nice_total_disk_usage: formatGalaxySize(0),
  quota_percent: null,
};

/** Serialises the current user for the client. An anonymous user has only disk usage fields. */
export function serializeCurrentUser(
  view: AccountView | undefined,
  accounts: Accounts,
): DetailedUser | AnonymousUserResponse {
  const record = view?.get('account', view.account);
  if (view === undefined || record === undefined) return ANONYMOUS_USER_RESPONSE;
  if (!isAnonymousAccount(record)) return serializeDetailedUser(record, view, accounts);
  const { bytes } = view.usage();
  const { quota_percent } = getUserQuotaFields(accounts, view, bytes);
  return { total_disk_usage: bytes, nice_total_disk_usage: formatGalaxySize(bytes), quota_percent };
}

export function serializeDetailedUser(record: AccountRecord, view: AccountView, accounts: Accounts): DetailedUser {
  const { bytes, tags } = view.usage();
  const quota = getUserQuotaFields(accounts, view, bytes);
  return {
    model_class: 'User',
    id: record.id,
    email: record.email,
    username: record.username,
    deleted: record.deleted ?? false,
    purged: record.purged,
    active: !isEmailUnverified(record),
    is_admin: accounts.isAdmin(record.id),
    preferences: shownPreferences(record),
    preferred_object_store_id: null,
    total_disk_usage: bytes,
    nice_total_disk_usage: formatGalaxySize(bytes),
    ...quota,
    tags_used: record.purged ? [] : tags,
  };
}

/** Returns the user's quota fields, including the percentage that `used` bytes represent. */
export function getUserQuotaFields(accounts: Pick<Accounts, 'usage'>, view: AccountView, used: number) {
  const limit = accounts.usage.limitOf(view);
  if (limit === undefined) return { quota: 'unlimited', quota_bytes: null, quota_percent: null };
  const percent = limit === 0 ? 100 : Math.min(100, Math.floor((used / limit) * 100));
  return { quota: formatGalaxySize(limit), quota_bytes: limit, quota_percent: percent };
}

export function serializeBasicUser(record: AccountRecord): BasicUserResponse {
  return {
    model_class: 'User',
    id: record.id,
    email: record.email,
    username: record.username,
    deleted: record.deleted ?? false,
    active: !isEmailUnverified(record),
    last_password_change: formatGalaxyTime(
      getCreationTime({ ...record, createdAt: record.sessionsNotBefore ?? record.createdAt }),
    ),
  };
}

/** Returns the preferences to send to the client, omitting removed (null) and reserved ones. */
function shownPreferences(record: AccountRecord): Record<string, unknown> {
  return Object.fromEntries(
    Object.entries(record.preferences).filter(
      ([name, value]) => value !== null && !name.startsWith(SIGN_UP_STATUS_PREFERENCE_PREFIX),
    ),
  );
}
