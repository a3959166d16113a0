/**
 * Verification links for the e-mail address of a new account, or for a changed address.
 * A link carries its whole state, encrypted, so the node stores nothing. It works only for the signed-in account that
 * requested it. Otherwise a mail scanner, or the address's real owner, could activate a stranger's account by opening
 * it.
 */

import { z } from 'zod';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { checkEmail } from '../account-rules.js';
import type { Accounts } from '../accounts.js';
import type { SecretCipher } from '../auth/api-keys.js';
import { SignInThrottle } from '../auth/attempts.js';
import { accountErrors } from '../errors.js';
import type { OutgoingMailQueue } from '../mail/mail.js';
import { isEmailUnproven } from './admission.js';

export const EMAIL_VERIFICATION_PATH = '/user/activate';
const LINK_LIFETIME_HOURS = 24;

const linkContent = z.object({ email: z.string(), currentEmail: z.string(), until: z.number() });

export interface EmailVerificationDeps {
  accounts: Pick<Accounts, 'record' | 'administration' | 'rename' | 'byLogin' | 'admission'>;
  mail: Pick<OutgoingMailQueue, 'send'>;
  sealer: Pick<SecretCipher, 'seal' | 'open'>;
  url: () => string;
  clock: Clock;
}

export class EmailVerification {
  private readonly attempts: SignInThrottle;

  constructor(private readonly deps: EmailVerificationDeps) {
    this.attempts = new SignInThrottle(deps);
  }

  /**
   * Sends a verification link to `newEmail`, or else to the account's address if that is unverified.
   * @throws `accounts/too-many-mails`, `mail/off`, `mail/full`
   */
  async send(account: string, clientAddress: string, newEmail?: string): Promise<void> {
    const { accounts, mail, sealer, clock } = this.deps;
    const { record } = await accounts.administration.user(account);
    if (newEmail === undefined && !accounts.admission.canVerify(record)) return;
    if (!this.attempts.allowed(account, clientAddress)) throw accountErrors('too-many-mails');
    this.attempts.failed(account, clientAddress);
    const email = newEmail ?? record.email;
    const until = clock.now() + LINK_LIFETIME_HOURS * 3_600_000;
    const token = sealer.seal(JSON.stringify({ email, currentEmail: record.email, until }), purposeOf(account));
    const site = this.deps.url().replace(/\/$/, '');
    const text = [
      `This address was entered for an account at ${site}.`,
      `To confirm your address, open this link within ${LINK_LIFETIME_HOURS} hours and sign in if prompted:`,
      `${site}${EMAIL_VERIFICATION_PATH}?token=${token}`,
      'If you did not request this, ignore this message.',
    ].join('\n\n');
    // Do not persist the e-mail, because the address may be a stranger's. The user can request another link.
    const letter = { id: `verify-${account}`, to: email, subject: 'Confirm your address for Galaxy', text, until };
    await mail.send(letter, { persist: false });
  }

  /**
   * Changes the public name immediately, and sends a verification link for a new address.
   * @returns whether a link was sent
   * @throws the errors of `Accounts.rename` and `send`
   */
  async requestChange(
    account: string,
    clientAddress: string,
    change: { email?: string; username?: string },
  ): Promise<boolean> {
    const { accounts } = this.deps;
    const current = (await accounts.record(account)).email;
    const { email: typed = current, ...name } = change;
    const email = checkEmail(typed);
    if (email !== current) {
      accounts.admission.require({ action: 'change-email', email, source: 'user' }, account);
      const owner = (await accounts.byLogin(email))?.account ?? account;
      if (owner !== account) throw accountErrors('email-exists', { email });
      await this.send(account, clientAddress, email);
    }
    await accounts.rename(account, name, 'user');
    return email !== current;
  }

  /**
   * Confirms the e-mail address in a verification token.
   * @throws `accounts/bad-verification` and the errors of `Accounts.rename`
   */
  async confirm(account: string, token: string): Promise<void> {
    const { accounts, sealer, clock } = this.deps;
    const opened = sealer.open(token, purposeOf(account));
    if (opened === undefined) throw accountErrors('bad-verification');
    const { email, currentEmail, until } = linkContent.parse(JSON.parse(opened));
    const record = await accounts.record(account);
    if (until <= clock.now() || ![email, currentEmail].includes(record.email)) throw accountErrors('bad-verification');
    await accounts.rename(account, { email }, 'user');
    if (accounts.admission.canVerify(await accounts.record(account)) || isEmailUnproven(record))
      await accounts.admission.setVerified(account);
  }
}

function purposeOf(account: string): string {
  return `verify-email ${account}`;
}
