/** Changes passwords and replaces imported password hashes, first in the directory and then in the account log. */

import { createDraftEntry } from '../../../protocol/account/entries.js';
import { isAccountReadOnly } from '../../../protocol/account/read-only.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { assertAccountWritable } from '../../../protocol/log/draft-check.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { KeyedMutex } from '../../../protocol/runtime/waiting/keyed-mutex.js';
import { isWrappedPasswordHash } from '../../../protocol/trust/wrapped-password.js';
import { validateNewPassword } from '../account-rules.js';
import { buildEmailUnprovenDraft, isEmailUnproven, type SignUpAndSignInGuard } from '../admission/admission.js';
import { retryOnCoordinatorFailover, type UserDirectory, type UserDirectoryAccount } from '../directory.js';
import { accountErrors } from '../errors.js';
import type { AccountApiKeys } from './account-keys.js';
import type { LinkedIdentities } from './identities.js';
import type { LoginVerifier } from './logins.js';
import { getNextSessionCutoff } from './revocations.js';

export interface PasswordChangesDeps {
  accountLog: AccountLog;
  directory: UserDirectory;
  clock: Clock;
  logins: Pick<LoginVerifier, 'hash' | 'confirm'>;
  admission: Pick<SignUpAndSignInGuard, 'isAddressInDoubt'>;
  identities: Pick<LinkedIdentities, 'unlink'>;
  keys: Pick<AccountApiKeys, 'revokeAll'>;
}

export interface PasswordChangeRequest {
  /** Omitted only for an authorised reset, which the caller has already checked. */
  current?: string;
  password: string;
  confirm?: string | null;
}

export class PasswordChanges {
  /** Prevents the replacement of a wrapped hash from overwriting a password that is changed at the same time. */
  private readonly mutex = new KeyedMutex();

  constructor(private readonly deps: PasswordChangesDeps) {}

  /**
   * Changes the password and revokes all existing sessions.
   * @throws `accounts/invalid`, `accounts/wrong-password`
   */
  async change(account: string, request: PasswordChangeRequest): Promise<void> {
    const { accountLog, directory, logins } = this.deps;
    const password = validateNewPassword(request.password, request.confirm);
    assertAccountWritable(await accountLog.view(account));
    const known = await retryOnCoordinatorFailover(directory, () => directory.byId(account));
    if (!known) throw accountErrors('not-found', { id: account });
    if (request.current !== undefined) await logins.confirm(known, request.current);
    await this.mutex.take(account, () => this.setPassword(account, password, request.current === undefined));
  }

  /**
   * Replaces an imported password hash with a plain one, once no further run of the import can change it. The caller has
   * verified `password`. Returns whether the hash was replaced.
   */
  async replaceWrappedHash(known: UserDirectoryAccount, password: string): Promise<boolean> {
    const { accountLog, directory, logins } = this.deps;
    const { account } = known;
    if (!isWrappedPasswordHash(known.passwordHash)) return false;
    return this.mutex.take(account, async () => {
      const view = await accountLog.view(account);
      if (isAccountReadOnly(view) || view.get('account', account)?.passwordHash !== known.passwordHash) return false;
      try {
        const passwordHash = await logins.hash(password);
        await directory.update(account, { passwordHash });
        // The log must agree with the network's directory, or the next move would end the new session too.
        const ended = known.epoch > 0 && { sessionsNotBefore: await getNextSessionCutoff(this.deps, account, 0) };
        await accountLog.append(account, () => [
          createDraftEntry('account.updated', { id: account, passwordHash, ...ended }),
        ]);
        return true;
      } catch (error) {
        // The wrapped hash still works, and the next sign-in tries again.
        if (isDomainError(error)) return false;
        throw error;
      }
    });
  }

  private async setPassword(account: string, password: string, isReset: boolean): Promise<void> {
    const { accountLog, admission, directory, identities, keys, logins } = this.deps;
    const passwordHash = await logins.hash(password);
    await directory.update(account, { passwordHash });
    // A password reset may mean that the real owner of an unverified e-mail address is reclaiming the account, so
    // revoke the credentials of the person who registered it.
    const record = (await accountLog.view(account)).get('account', account);
    if (isReset && record && admission.isAddressInDoubt(record)) {
      await identities.unlink(account);
      await keys.revokeAll(account);
      if (isEmailUnproven(record)) await accountLog.append(account, () => [buildEmailUnprovenDraft(account, false)]);
    }
    const sessionsNotBefore = await getNextSessionCutoff(this.deps, account, 0);
    await accountLog.append(account, () => [
      createDraftEntry('account.updated', { id: account, passwordHash, sessionsNotBefore }),
    ]);
  }
}
