/** Keeps revocations of sessions and keys effective when clocks differ or an account changes its home. */
import { createDraftEntry } from '../../../protocol/account/entries.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { REGISTRATION_CLOCK_SKEW_MS_MAX } from '../../../protocol/wire/limits.js';
import { listActiveApiKeys } from './account-keys.js';
import { getSessionRevocationCutoff } from './session.js';

export type QueryRevokedSessionsAndKeys = (
  hashes: string[],
) => Promise<{ revoked: string[]; sessionsNotBefore: number }>;

/** Maximum number of key hashes per revocation query. Far above the account limit; guards against oversized logs. */
const QUERIED_KEYS_MAX = 200;

/** Returns a new time before which sessions are revoked. It always increases, even if the clock is behind. */
export async function getNextSessionCutoff(
  { accountLog, clock }: { accountLog: Pick<AccountLog, 'view'>; clock: Pick<Clock, 'now'> },
  account: string,
  leadMs: number,
): Promise<number> {
  return Math.max(getSessionRevocationCutoff(await accountLog.view(account)) + 1, clock.now() + leadMs);
}

/** Appends the key and session revocations that the directory knows but the log lacks, after an account takeover. */
export async function applyMissedSessionAndKeyRevocations(
  log: Pick<AccountLog, 'view' | 'append'>,
  account: string,
  query: QueryRevokedSessionsAndKeys,
): Promise<void> {
  const active = listActiveApiKeys(await log.view(account)).slice(0, QUERIED_KEYS_MAX);
  const { revoked, sessionsNotBefore } = await query(active.map(({ hash }) => hash));
  await log.append(account, (view) => {
    const record = view.get('account', account);
    if (record === undefined) return [];
    const gone = listActiveApiKeys(view).filter(({ hash }) => revoked.includes(hash));
    const drafts = gone.map(({ id }) => createDraftEntry('key.revoked', { id }));
    // Allow for clock skew between the session revocation times in the directory and in the account log, so that
    // sessions issued after a password change stay valid.
    const known = record.sessionsNotBefore;
    const isLater = sessionsNotBefore > (known === undefined ? 0 : known + REGISTRATION_CLOCK_SKEW_MS_MAX);
    return isLater ? [...drafts, createDraftEntry('account.updated', { id: account, sessionsNotBefore })] : drafts;
  });
}
