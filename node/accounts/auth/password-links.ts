/**
 * Links with which somebody who has forgotten her password chooses a new one: sent by e-mail, or handed over by an
 * administrator. The token in a link is signed by the account's home and names the password that it replaces, so it is of
 * no use after the first time, nor after any other change, and nothing is kept of it.
 *
 * Only the home may change a password. A node that is not asks it.
 */
import { createHash } from 'node:crypto';
import { z } from 'zod';
import type { LeaseSource } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { inTime } from '../../../protocol/runtime/text/amounts.js';
import type { Signer } from '../../../protocol/trust/identity.js';
import { openToken, signToken } from '../../../protocol/trust/signed.js';
import type { Accounts, SignedIn } from '../accounts.js';
import { accountErrors } from '../errors.js';
import type { Mail } from '../mail/mail.js';
import { type SessionIssuers, speaksFor } from './session.js';

const KIND = 'new-password';
const HOUR_MS = 3_600_000;
const BY_MAIL_MS = HOUR_MS;
const BY_ADMIN_MS = 24 * HOUR_MS;

const word = z.object({
  account: z.string().regex(/^[0-9a-f]{16}$/),
  /** Which password it replaces: once that has changed, the link is used up. */
  replaces: z.string().length(32),
  until: z.number().int().nonnegative(),
  lease: z.string().max(2048).optional(),
});

/** What the node where somebody is asks of the node where her account is at home. */
export interface PasswordsElsewhere {
  sendLink(account: string): Promise<void>;
  choose(account: string, token: string, password: string): Promise<{ home: string; handOff: string | undefined }>;
}

export interface PasswordLinksDeps {
  accounts: Pick<Accounts, 'byLogin' | 'record' | 'isHome' | 'changePassword' | 'signedIn'> &
    Partial<Pick<Accounts, 'admission'>>;
  mail: Pick<Mail, 'isOn' | 'send'>;
  leases: LeaseSource;
  signer: Signer;
  trust: () => SessionIssuers;
  elsewhere: () => PasswordsElsewhere;
  /** Where browsers reach this Galaxy, whatever a request says. */
  url: () => string;
  clock: Clock;
  log: Logger;
}

export class PasswordLinks {
  constructor(private readonly deps: PasswordLinksDeps) {}

  /** For an administrator to hand over. Errors: `accounts/not-found`, `accounts/elsewhere`, `accounts/deleted`. */
  async issue(account: string, lifeMs = BY_ADMIN_MS): Promise<{ url: string; hours: number }> {
    const { leases, signer, clock, url } = this.deps;
    const { passwordHash, deleted } = await this.deps.accounts.record(account);
    if (deleted) throw accountErrors('deleted');
    const lease = leases.current(account);
    const token = signToken(signer, KIND, {
      account,
      replaces: digest(passwordHash),
      until: clock.now() + lifeMs,
      ...(lease && lease.epoch > 0 ? { lease: lease.token } : {}),
    });
    return { url: `${url().replace(/\/$/, '')}/login/start?token=${token}`, hours: lifeMs / HOUR_MS };
  }

  /**
   * Somebody says that this is her name or address. Whether there is such an account nobody is told.
   * Errors: `mail/off`, `directory/away`.
   */
  async ask(login: string): Promise<void> {
    const found = await this.deps.accounts.byLogin(login);
    if (found === undefined) return;
    if (this.deps.accounts.isHome(found.account)) await this.mailTo(found.account);
    else await this.deps.elsewhere().sendLink(found.account);
  }

  /** At her home. */
  async mailTo(account: string): Promise<void> {
    const { accounts, mail, clock } = this.deps;
    const { email, username, deleted } = await accounts.record(account);
    if (deleted || accounts.admission?.allowsPassword(account) === false) return;
    const { url } = await this.issue(account, BY_MAIL_MS);
    await mail.send({
      // One at a time: whoever asks again and again fills no mailbox faster than the server takes it.
      id: `password-${account}`,
      to: email,
      subject: 'A new password for Galaxy',
      text: [
        `Hello ${username},`,
        `somebody, most likely you, asked for a new password for your account at ${this.deps.url()}.`,
        `Choose it here within ${inTime(BY_MAIL_MS)}; the link works once:`,
        url,
        'If it was not you, there is nothing to do: your password stays as it is.',
      ].join('\n\n'),
      until: clock.now() + BY_MAIL_MS,
    });
  }

  /** Errors: `accounts/bad-link`, `accounts/invalid`, `accounts/elsewhere`. */
  async choose(token: string, password: string, confirm?: string | null): Promise<SignedIn> {
    const { accounts, elsewhere, log } = this.deps;
    const { payload, signer } = opened(token);
    const { account } = payload;
    if (!accounts.isHome(account)) {
      if (confirm != null && confirm !== password)
        throw accountErrors('invalid', { message: "Passwords don't match." });
      return { account, here: false, ...defined(await elsewhere().choose(account, token, password)) };
    }
    const isTrusted = speaksFor(signer, payload, this.deps.trust());
    const { passwordHash, deleted } = await accounts.record(account);
    const isGood = isTrusted && !deleted && payload.until > this.deps.clock.now();
    if (!isGood || payload.replaces !== digest(passwordHash)) throw accountErrors('bad-link');
    await accounts.changePassword(account, { password, ...(confirm === undefined ? {} : { confirm }) });
    log.info({ account }, 'password changed with a link');
    return accounts.signedIn(account, 'password-link');
  }
}

function opened(token: string) {
  try {
    return openToken(token, KIND, word);
  } catch (cause) {
    if (isDomainError(cause)) throw accountErrors('bad-link', {}, { cause });
    throw cause;
  }
}

function defined({ home, handOff }: { home: string; handOff: string | undefined }) {
  return { home, ...(handOff === undefined ? {} : { handOff }) };
}

function digest(passwordHash: string): string {
  return createHash('sha256').update(`replaces ${passwordHash}`).digest('hex').slice(0, 32);
}
