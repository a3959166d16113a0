/**
 * From a provider's word to an account: an identity that is linked opens its account; one that is new gets an account, if its
 * owner says so; and one whose address has an account already opens it only once she has signed in with her password and
 * linked the two herself. An address alone opens nothing: providers differ in how they make sure of it.
 * The exception is a user whose password the institution no longer accepts: see `migrate`.
 */

import { createHash } from 'node:crypto';
import { z } from 'zod';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { type Random, randomHex } from '../../../protocol/runtime/random.js';
import type { Accounts, SignedIn } from '../accounts.js';
import type { AddressSource } from '../admission/policy.js';
import type { Sealer } from '../auth/api-keys.js';
import type { Identities } from '../auth/identities.js';
import type { DirectoryAccount } from '../directory.js';
import { accountErrors } from '../errors.js';
import { type Claims, flow, type OpenId, openIdErrors } from './openid.js';

/** How long somebody may take at the provider, and to think about a new account. */
const KEPT_MS = 10 * 60_000;
const NAMES_TRIED_MAX = 50;

const kept = z.object({
  until: z.number(),
  flow: flow.optional(),
  /** Who was signed in when it began: the identity is to be linked to her account. */
  account: z.string().optional(),
  to: z.string().optional(),
  claims: z
    .object({
      provider: z.string(),
      issuer: z.string(),
      subject: z.string(),
      email: z.string(),
      emailVerified: z.boolean().optional(),
      name: z.string(),
    })
    .optional(),
});
type Kept = z.output<typeof kept>;

export type Entered =
  | { what: 'signed-in'; signedIn: SignedIn; to: string | undefined }
  | { what: 'migrated'; signedIn: SignedIn }
  | { what: 'linked' }
  | { what: 'has-account'; email: string }
  /** `keep` for the browser, `token` for the page that asks her. */
  | { what: 'new'; keep: string; token: string };

/** The node where an account is at home checks the provider's word itself. */
export interface EntranceElsewhere {
  enter(account: string, word: { issuer: string; idToken: string; nonce: string }): Promise<SignedIn>;
}

export class Entrance {
  constructor(
    private readonly deps: {
      openId: OpenId;
      identities: Identities;
      accounts: Pick<Accounts, 'isHome' | 'signedIn' | 'record' | 'byLogin' | 'signUp'> &
        Partial<Pick<Accounts, 'admission' | 'revokeAccess' | 'changePassword'>>;
      /** Every node of the network opens what one has sealed: the browser may come back to another. */
      sealer: Pick<Sealer, 'seal' | 'open'>;
      elsewhere: () => EntranceElsewhere;
      clock: Clock;
      random: Random;
      log: Logger;
    },
  ) {}

  /** Errors: `openid/no-provider`, `openid/away`. */
  async begin(
    provider: string,
    redirectUri: string,
    { account, to }: { account: string | undefined; to: string | undefined },
  ): Promise<{ url: string; keep: string }> {
    const begun = await this.deps.openId.begin(provider, redirectUri);
    return { url: begun.url, keep: this.keep({ flow: begun.flow, account, to }) };
  }

  /** Errors: `openid/refused`, `openid/away`, `accounts/identity-taken`, `accounts/deleted`, `accounts/elsewhere`. */
  async finish(provider: string, keep: string, query: string, caller: string | undefined): Promise<Entered> {
    const { openId, identities, accounts } = this.deps;
    const begun = this.kept(keep);
    if (begun?.flow?.provider !== provider) throw stale(provider);
    const claims = await openId.finish(begun.flow, query);
    if (begun.account !== undefined) {
      if (begun.account !== caller)
        throw openIdErrors('refused', { provider, reason: 'you are not signed in any more' });
      await identities.link(begun.account, claims);
      return { what: 'linked' };
    }
    const account = await identities.accountOf(claims);
    if (account !== undefined) {
      const signedIn = await this.open(account, claims, begun.flow.nonce);
      return { what: 'signed-in', signedIn, to: begun.to };
    }
    const { email } = claims;
    const existing = email === '' ? undefined : await accounts.byLogin(email);
    if (existing !== undefined) return (await this.migrate(existing, claims)) ?? { what: 'has-account', email };
    accounts.admission?.require({ action: 'sign-up', email, source: sourceOf(claims) });
    const { idToken: _, ...known } = claims;
    const asked = this.keep({ claims: known });
    return { what: 'new', keep: asked, token: tokenOf(asked) };
  }

  /** She wants an account; `visitor`: the one that she has worked with until then. Errors: those of a sign-up. */
  async create(provider: string, keep: string, token: string, visitor?: string): Promise<SignedIn> {
    const { accounts, identities, random, log } = this.deps;
    const claims = this.kept(keep)?.claims;
    if (claims?.provider !== provider || token !== tokenOf(keep)) throw stale(provider);
    if (claims.email === '') throw openIdErrors('refused', { provider, reason: 'it does not say your e-mail address' });
    const name = (claims.name || (claims.email.split('@')[0] ?? ''))
      .toLowerCase()
      .replace(/[^a-z0-9._-]+/g, '-')
      .padEnd(3, '_')
      .slice(0, 200);
    for (let n = 1; ; n += 1) {
      try {
        // Nobody knows this password; a link gives her one of her own.
        const wish = {
          email: claims.email,
          password: randomHex(random, 32),
          username: n === 1 ? name : `${name}-${n}`,
        };
        const signedIn = await accounts.signUp(wish, visitor, sourceOf(claims));
        await identities.link(signedIn.account, claims);
        log.info({ account: signedIn.account, provider }, 'an account was made for an identity');
        return signedIn;
      } catch (error) {
        if (!isDomainError(error, 'accounts/username-exists') || n >= NAMES_TRIED_MAX) throw error;
      }
    }
  }

  /** For another node, at the account's home. */
  async enter(account: string, word: { issuer: string; idToken: string; nonce: string }): Promise<SignedIn> {
    return this.openHere(account, await this.deps.openId.check(word.issuer, word.idToken, word.nonce));
  }

  /**
   * Links the first identity of a user who may not use her password any more, if the provider has verified her address.
   * Her password, keys and sessions are revoked, because somebody else may have registered that address. Undefined if passwords work.
   */
  private async migrate({ account, email }: DirectoryAccount, claims: Claims): Promise<Entered | undefined> {
    const { accounts, identities, clock } = this.deps;
    if (!accounts.isHome(account) || accounts.admission?.allowsPassword(account) !== false) return undefined;
    const isProven = claims.emailVerified && claims.email.toLowerCase() === email.toLowerCase();
    if (!isProven || (await identities.hasAny(account))) throw accountErrors('identity-not-linked');
    if ((await accounts.record(account)).deleted) throw accountErrors('deleted');
    await accounts.changePassword?.(account, { password: randomHex(this.deps.random, 32) });
    await accounts.revokeAccess?.(account);
    await accounts.admission.setVerified(account);
    await identities.link(account, claims);
    // The revocation covers the sessions of its own millisecond.
    await sleep(clock, 2);
    return { what: 'migrated', signedIn: await accounts.signedIn(account, 'provider') };
  }

  private async open(account: string, claims: Claims, nonce: string): Promise<SignedIn> {
    if (this.deps.accounts.isHome(account)) return this.openHere(account, claims);
    return this.deps.elsewhere().enter(account, { issuer: claims.issuer, idToken: claims.idToken, nonce });
  }

  private async openHere(account: string, claims: Claims): Promise<SignedIn> {
    const { accounts, identities } = this.deps;
    if (!(await identities.opens(account, claims))) throw stale(claims.provider);
    if ((await accounts.record(account)).deleted) throw accountErrors('deleted');
    return accounts.signedIn(account, 'provider');
  }

  private keep(what: Omit<Kept, 'until'>): string {
    return this.deps.sealer.seal(JSON.stringify({ ...what, until: this.deps.clock.now() + KEPT_MS }), 'openid');
  }

  private kept(text: string): Kept | undefined {
    const opened = this.deps.sealer.open(text, 'openid');
    const found = opened === undefined ? undefined : kept.parse(JSON.parse(opened));
    return found !== undefined && found.until > this.deps.clock.now() ? found : undefined;
  }
}

function sourceOf({ emailVerified }: Pick<Claims, 'emailVerified'>): AddressSource {
  return emailVerified ? 'verifying-provider' : 'provider';
}

function stale(provider: string) {
  return openIdErrors('refused', { provider, reason: 'it was not begun in this browser, or too long ago' });
}

/** The page's address may be seen by others; what it stands for is in her browser alone. */
function tokenOf(keep: string): string {
  return createHash('sha256').update(keep).digest('hex').slice(0, 32);
}
