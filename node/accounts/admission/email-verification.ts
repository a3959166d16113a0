/**
 * Mailed links that prove that a user receives mail at an address: that of her new account, or one that she changes to.
 *
 * A link holds its whole state, encrypted, so the node stores nothing. It works only for the signed-in account that asked
 * for it. Otherwise a mail scanner, or the real owner of the address, would activate a stranger's account by opening it.
 */

import { z } from 'zod';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { checkEmail } from '../account-rules.js';
import type { Accounts } from '../accounts.js';
import type { Sealer } from '../auth/api-keys.js';
import { Attempts } from '../auth/attempts.js';
import { accountErrors } from '../errors.js';
import type { Mail } from '../mail/mail.js';

export const ACTIVATE_PATH = '/user/activate';
const LIFE_HOURS = 24;

const linkContent = z.object({ email: z.string(), currentEmail: z.string(), until: z.number() });

export interface EmailVerificationDeps {
  accounts: Pick<Accounts, 'record' | 'administration' | 'rename' | 'byLogin' | 'admission'>;
  mail: Pick<Mail, 'send'>;
  sealer: Pick<Sealer, 'seal' | 'open'>;
  url: () => string;
  clock: Clock;
}

export class EmailVerification {
  private readonly attempts: Attempts;

  constructor(private readonly deps: EmailVerificationDeps) {
    this.attempts = new Attempts(deps);
  }

  /**
   * Mails a link to `newEmail`, or else to the account's address if that awaits verification.
   * Errors: `accounts/too-many-mails`, `mail/off`, `mail/full`.
   */
  async send(account: string, clientAddress: string, newEmail?: string): Promise<void> {
    const { accounts, mail, sealer, clock } = this.deps;
    const { record } = await accounts.administration.user(account);
    if (newEmail === undefined && !accounts.admission.awaitsVerification(record)) return;
    if (!this.attempts.allowed(account, clientAddress)) throw accountErrors('too-many-mails');
    this.attempts.failed(account, clientAddress);
    const email = newEmail ?? record.email;
    const until = clock.now() + LIFE_HOURS * 3_600_000;
    const token = sealer.seal(JSON.stringify({ email, currentEmail: record.email, until }), purposeOf(account));
    const site = this.deps.url().replace(/\/$/, '');
    const text = [
      `This address was entered for an account at ${site}.`,
      `To confirm it, open this link within ${LIFE_HOURS} hours, and sign in if you are asked to:`,
      `${site}${ACTIVATE_PATH}?token=${token}`,
      'If you did not enter it, ignore this message.',
    ].join('\n\n');
    // The address may be a stranger's, so it stays off the disk. The user can ask for another link.
    const letter = { id: `verify-${account}`, to: email, subject: 'Confirm your address for Galaxy', text, until };
    await mail.send(letter, { persist: false });
  }

  /**
   * Changes the public name at once, and mails a link for a new address. Resolves with whether a link was sent.
   * Errors: those of `Accounts.rename` and `send`.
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

  /** Errors: `accounts/bad-verification`, and those of `Accounts.rename`. */
  async confirm(account: string, token: string): Promise<void> {
    const { accounts, sealer, clock } = this.deps;
    const opened = sealer.open(token, purposeOf(account));
    if (opened === undefined) throw accountErrors('bad-verification');
    const { email, currentEmail, until } = linkContent.parse(JSON.parse(opened));
    const record = await accounts.record(account);
    if (until <= clock.now() || ![email, currentEmail].includes(record.email)) throw accountErrors('bad-verification');
    await accounts.rename(account, { email }, 'user');
    if (accounts.admission.awaitsVerification(record)) await accounts.admission.setVerified(account);
  }
}

function purposeOf(account: string): string {
  return `verify-email ${account}`;
}
