/** Keeps revocations of sessions and keys effective when clocks differ or an account changes its home. */
import { draftOf } from '../../../protocol/account/entries.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { CLOCK_SKEW_MAX_MS } from '../../../protocol/wire/limits.js';
import { activeKeys } from './account-keys.js';
import { sessionCutoff } from './session.js';

export type AskRevocations = (hashes: string[]) => Promise<{ revoked: string[]; sessionsNotBefore: number }>;

/** This is far more than an account may have. It bounds what a log from another node can hold. */
const KEYS_ASKED_MAX = 200;

/** The cutoff always rises, so that it revokes sessions also while the clock is behind. */
export async function nextCutoff(
  { accountLog, clock }: { accountLog: Pick<AccountLog, 'view'>; clock: Pick<Clock, 'now'> },
  account: string,
  leadMs: number,
): Promise<number> {
  return Math.max(sessionCutoff(await accountLog.view(account)) + 1, clock.now() + leadMs);
}

/** After a takeover, this writes the revocations that the directory knows and that the received log lacks. */
export async function applyMissedRevocations(
  log: Pick<AccountLog, 'view' | 'append'>,
  account: string,
  ask: AskRevocations,
): Promise<void> {
  const active = activeKeys(await log.view(account)).slice(0, KEYS_ASKED_MAX);
  const { revoked, sessionsNotBefore } = await ask(active.map(({ hash }) => hash));
  await log.append(account, (view) => {
    const record = view.get('account', account);
    if (record === undefined) return [];
    const gone = activeKeys(view).filter(({ hash }) => revoked.includes(hash));
    const drafts = gone.map(({ id }) => draftOf('key.revoked', { id }));
    // The two cutoffs come from different clocks. A password change must not end the sessions that followed it.
    const known = record.sessionsNotBefore;
    const isLater = sessionsNotBefore > (known === undefined ? 0 : known + CLOCK_SKEW_MAX_MS);
    return isLater ? [...drafts, draftOf('account.updated', { id: account, sessionsNotBefore })] : drafts;
  });
}
