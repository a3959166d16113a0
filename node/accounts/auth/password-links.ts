/**
 * Password reset links, sent by e-mail or issued to an administrator. The token is signed by the account's home node
 * and bound to the current password, so it needs no storage and expires when the password changes.
 * Only the home node may change a password; other nodes forward the request to it.
 */

import { createHash } from 'node:crypto';
import { z } from 'zod';
import { isAddressClaimed } from '../../../protocol/account/address-proof.js';
import type { AccountLogWriteLeaseSource } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { formatDuration } from '../../../protocol/runtime/text/amounts.js';
import type { Signer } from '../../../protocol/trust/identity.js';
import { signToken, verifySignedToken } from '../../../protocol/trust/signed.js';
import type { Accounts, SignInResult } from '../accounts.js';
import { accountErrors } from '../errors.js';
import type { OutgoingMailQueue } from '../mail/mail.js';
import { canSignForAccount, type TrustedSessionTokenIssuers } from './session.js';

const KIND = 'new-password';
const HOUR_MS = 3_600_000;
const MAIL_LINK_LIFETIME_MS = HOUR_MS;
const ADMIN_LINK_LIFETIME_MS = 24 * HOUR_MS;

const tokenSchema = z.object({
  account: z.string().regex(/^[0-9a-f]{16}$/),
  /** Digest of the current password hash. The link becomes invalid once the password changes. */
  replaces: z.string().length(32),
  until: z.number().int().nonnegative(),
  lease: z.string().max(2048).optional(),
  /** A digest of the address to which the link was mailed. */
  mailedTo: z.string().length(32).optional(),
});

/** Client that forwards password reset requests to the account's home node. */
export interface HomeNodePasswordResetClient {
  sendLink(account: string): Promise<void>;
  choose(
    account: string,
    token: string,
    password: string,
    revokesKeys?: boolean,
  ): Promise<{ home: string; handOff: string | undefined }>;
}

export interface PasswordResetLinksDeps {
  accounts: Pick<
    Accounts,
    'byLogin' | 'record' | 'isHome' | 'changePassword' | 'signedIn' | 'admission' | 'keys' | 'passwordRules'
  >;
  mail: Pick<OutgoingMailQueue, 'isOn' | 'send'>;
  leases: AccountLogWriteLeaseSource;
  signer: Signer;
  trust: () => TrustedSessionTokenIssuers;
  elsewhere: () => HomeNodePasswordResetClient;
  /** Returns the configured base URL for links. It is never taken from request headers. */
  url: () => string;
  clock: Clock;
  log: Logger;
}

export class PasswordResetLinks {
  constructor(private readonly deps: PasswordResetLinksDeps) {}

  /**
   * Creates a password reset link without sending it.
   * @throws `accounts/not-found`, `accounts/elsewhere`, `accounts/deleted`
   */
  async issue(
    account: string,
    lifetimeMs = ADMIN_LINK_LIFETIME_MS,
    mailedTo?: string,
  ): Promise<{ url: string; hours: number }> {
    const { leases, signer, clock, url } = this.deps;
    const { passwordHash, deleted } = await this.deps.accounts.record(account);
    if (deleted) throw accountErrors('deleted');
    await this.deps.accounts.passwordRules.require(account, 'set');
    const lease = leases.current(account);
    const token = signToken(signer, KIND, {
      account,
      replaces: digest(passwordHash),
      until: clock.now() + lifetimeMs,
      ...(mailedTo === undefined ? {} : { mailedTo: digest(mailedTo) }),
      ...(lease && lease.epoch > 0 ? { lease: lease.token } : {}),
    });
    return { url: `${url().replace(/\/$/, '')}/login/start?token=${token}`, hours: lifetimeMs / HOUR_MS };
  }

  /**
   * Requests a reset e-mail for a public name or address, without revealing whether the account exists.
   * @throws `mail/off`, `directory/away`
   */
  async ask(login: string): Promise<void> {
    const found = await this.deps.accounts.byLogin(login);
    if (found === undefined) return;
    if (this.deps.accounts.isHome(found.account)) await this.mailTo(found.account);
    else await this.deps.elsewhere().sendLink(found.account);
  }

  /** E-mails a password reset link. This node must be the account's home. */
  async mailTo(account: string): Promise<void> {
    const { accounts, mail, clock } = this.deps;
    const { email, username, deleted } = await accounts.record(account);
    if (deleted || !accounts.admission.allowsPassword(account)) return;
    try {
      await accounts.passwordRules.require(account, 'mail');
    } catch (error) {
      if (isDomainError(error) && error.kind === 'forbidden') return;
      throw error;
    }
    const { url } = await this.issue(account, MAIL_LINK_LIFETIME_MS, email);
    await mail.send({
      // A fixed id queues at most one reset e-mail per account, which limits flooding by repeated requests.
      id: `password-${account}`,
      to: email,
      subject: 'Reset your Galaxy password',
      text: [
        `Hello ${username},`,
        `A password reset was requested for your account at ${this.deps.url()}.`,
        `To choose a new password, open this link within ${formatDuration(MAIL_LINK_LIFETIME_MS)}. It works only once:`,
        url,
        'Your API keys stay valid, unless you choose on that page to revoke them. Do so if someone else may have used your account.',
        'If you did not request a reset, ignore this message. Your password will not change.',
      ].join('\n\n'),
      until: clock.now() + MAIL_LINK_LIFETIME_MS,
    });
  }

  /**
   * Sets a new password using a reset token, and signs the user in.
   * @throws `accounts/bad-link`, `accounts/invalid`, `accounts/elsewhere`
   */
  async choose(token: string, password: string, confirm?: string | null, revokesKeys = false): Promise<SignInResult> {
    const { accounts, elsewhere, log } = this.deps;
    const { payload, signer } = openResetToken(token);
    const { account } = payload;
    if (!accounts.isHome(account)) {
      if (confirm != null && confirm !== password)
        throw accountErrors('invalid', { message: "Passwords don't match." });
      return { account, here: false, ...defined(await elsewhere().choose(account, token, password, revokesKeys)) };
    }
    const isTrusted = canSignForAccount(signer, payload, this.deps.trust());
    const record = await accounts.record(account);
    const { passwordHash, deleted } = record;
    const isValid = isTrusted && !deleted && payload.until > this.deps.clock.now();
    if (!isValid || payload.replaces !== digest(passwordHash)) throw accountErrors('bad-link');
    await accounts.changePassword(account, { password, ...(confirm === undefined ? {} : { confirm }) });
    if (revokesKeys) await accounts.keys.revokeAll(account);
    if (payload.mailedTo === digest(record.email) && isAddressClaimed(record))
      await accounts.admission.setVerified(account);
    log.info({ account, revokesKeys }, 'password changed with a reset link');
    return accounts.signedIn(account, 'password-link');
  }
}

function openResetToken(token: string) {
  try {
    return verifySignedToken(token, KIND, tokenSchema);
  } catch (cause) {
    if (isDomainError(cause)) throw accountErrors('bad-link', {}, { cause });
    throw cause;
  }
}

function defined({ home, handOff }: { home: string; handOff: string | undefined }) {
  return { home, ...(handOff === undefined ? {} : { handOff }) };
}

function digest(text: string): string {
  return createHash('sha256').update(`replaces ${text}`).digest('hex').slice(0, 32);
}
