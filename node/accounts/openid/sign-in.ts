/**
 * Maps an OpenID Connect sign-in to an account. A linked identity signs in; a new identity gets an account after the
 * user confirms. If the address already has an account, the user must sign in with the password and link the identity,
 * because providers differ in how they verify addresses.
 * The exception is a user whose password the institution no longer accepts: see `migrate`.
 */

import { createHash } from 'node:crypto';
import { z } from 'zod';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { type Random, randomHex } from '../../../protocol/runtime/random.js';
import type { Accounts, SignInResult } from '../accounts.js';
import type { EmailAddressSource } from '../admission/policy.js';
import type { SecretCipher } from '../auth/api-keys.js';
import type { LinkedIdentities } from '../auth/identities.js';
import type { UserDirectoryAccount } from '../directory.js';
import { accountErrors } from '../errors.js';
import type { CilogonInstitution } from './institutions.js';
import { type OpenIdClaims, type OpenIdClient, openIdErrors, openIdFlowSchema } from './openid.js';

/** Time allowed for signing in at the provider, and again for confirming a new account. */
const STATE_LIFETIME_MS = 10 * 60_000;
const NAMES_TRIED_MAX = 50;

const flowStateSchema = z.object({
  until: z.number(),
  flow: openIdFlowSchema.optional(),
  /** The account that was signed in when the flow began, to which the identity will be linked. */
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
type FlowState = z.output<typeof flowStateSchema>;

export type OpenIdSignInOutcome =
  | { what: 'signed-in'; signedIn: SignInResult; to: string | undefined }
  | { what: 'migrated'; signedIn: SignInResult }
  | { what: 'linked' }
  | { what: 'has-account'; email: string }
  /** The identity has no account yet. `keep` is encrypted state for a cookie; `token` is for the confirmation page. */
  | { what: 'new'; keep: string; token: string };

/** Client that forwards an ID token to the account's home node, which verifies it again. */
export interface HomeNodeOpenIdSignInClient {
  enter(account: string, assertion: { issuer: string; idToken: string; nonce: string }): Promise<SignInResult>;
}

export class OpenIdSignIn {
  constructor(
    private readonly deps: {
      openId: OpenIdClient;
      identities: LinkedIdentities;
      accounts: Pick<
        Accounts,
        'isHome' | 'signedIn' | 'record' | 'byLogin' | 'signUp' | 'admission' | 'revokeAccess' | 'changePassword'
      >;
      /**
       * Encrypts the OpenID sign-in state with the network-wide key, because the browser may return to a different
       * node.
       */
      sealer: Pick<SecretCipher, 'seal' | 'open'>;
      elsewhere: () => HomeNodeOpenIdSignInClient;
      clock: Clock;
      random: Random;
      log: Logger;
    },
  ) {}

  listInstitutions(): Promise<CilogonInstitution[]> {
    return this.deps.openId.listInstitutions();
  }

  /**
   * Starts a sign-in. Returns the provider's URL and the encrypted state for the browser to store.
   * @throws `openid/no-provider`, `openid/away`
   */
  async begin(
    provider: string,
    redirectUri: string,
    { account, to, idphint }: { account: string | undefined; to: string | undefined; idphint?: string | undefined },
  ): Promise<{ url: string; keep: string }> {
    const begun = await this.deps.openId.begin(provider, redirectUri, idphint);
    return { url: begun.url, keep: this.sealState({ flow: begun.flow, account, to }) };
  }

  /**
   * Handles the provider's callback and returns the outcome of the sign-in.
   * @throws `openid/refused`, `openid/away`, `accounts/identity-taken`, `accounts/deleted`, `accounts/elsewhere`
   */
  async finish(
    provider: string,
    keep: string,
    query: string,
    caller: string | undefined,
  ): Promise<OpenIdSignInOutcome> {
    const { openId, identities, accounts } = this.deps;
    const begun = this.openState(keep);
    if (begun?.flow?.provider !== provider) throw staleFlowError(provider);
    const claims = await openId.finish(begun.flow, query);
    if (begun.account !== undefined) {
      if (begun.account !== caller) throw openIdErrors('refused', { provider, reason: 'you are no longer signed in' });
      await identities.link(begun.account, claims);
      return { what: 'linked' };
    }
    const account = await identities.accountOf(claims);
    if (account !== undefined) {
      const signedIn = await this.open(account, claims, begun.flow.nonce);
      return { what: 'signed-in', signedIn, to: begun.to };
    }
    const { email, emailError } = claims;
    if (emailError !== undefined) throw emailError;
    const existing = await accounts.byLogin(email);
    if (existing !== undefined) return (await this.migrate(existing, claims)) ?? { what: 'has-account', email };
    accounts.admission.require({ action: 'sign-up', email, source: sourceOf(claims) });
    const { idToken: _, ...known } = claims;
    const sealedClaims = this.sealState({ claims: known });
    return { what: 'new', keep: sealedClaims, token: tokenOf(sealedClaims) };
  }

  /**
   * Creates an account for a new identity. `visitor` is the user's anonymous account, if any.
   * @throws the errors of `Accounts.signUp`
   */
  async create(provider: string, keep: string, token: string, visitor?: string): Promise<SignInResult> {
    const { accounts, identities, random, log } = this.deps;
    const claims = this.openState(keep)?.claims;
    if (claims?.provider !== provider || token !== tokenOf(keep)) throw staleFlowError(provider);
    const name = (claims.name || (claims.email.split('@')[0] ?? ''))
      .toLowerCase()
      .replace(/[^a-z0-9._-]+/g, '-')
      .padEnd(3, '_')
      .slice(0, 200);
    for (let n = 1; ; n += 1) {
      try {
        // Set a random password. The user can choose one later through a reset link.
        const request = {
          email: claims.email,
          password: randomHex(random, 32),
          username: n === 1 ? name : `${name}-${n}`,
        };
        const signedIn = await accounts.signUp(request, visitor, sourceOf(claims));
        await identities.link(signedIn.account, claims);
        log.info({ account: signedIn.account, provider }, 'created an account for an external identity');
        return signedIn;
      } catch (error) {
        if (!isDomainError(error, 'accounts/username-exists') || n >= NAMES_TRIED_MAX) throw error;
      }
    }
  }

  /** Signs a user in with an ID token forwarded by another node. This node must be the account's home. */
  async enter(account: string, assertion: { issuer: string; idToken: string; nonce: string }): Promise<SignInResult> {
    return this.openHere(account, await this.deps.openId.check(assertion.issuer, assertion.idToken, assertion.nonce));
  }

  /**
   * Links the first identity of a user who may no longer use a password, if the provider has verified the address.
   * Revokes the password, keys and sessions, because another person may have registered that address. Returns undefined
   * if passwords are still allowed.
   */
  private async migrate(
    { account, email }: UserDirectoryAccount,
    claims: OpenIdClaims,
  ): Promise<OpenIdSignInOutcome | undefined> {
    const { accounts, identities, clock } = this.deps;
    if (!accounts.isHome(account) || accounts.admission.allowsPassword(account)) return undefined;
    const isProven = claims.emailVerified && claims.email.toLowerCase() === email.toLowerCase();
    if (!isProven || (await identities.hasAny(account))) throw accountErrors('identity-not-linked');
    if ((await accounts.record(account)).deleted) throw accountErrors('deleted');
    await accounts.changePassword(account, { password: randomHex(this.deps.random, 32) });
    await accounts.revokeAccess(account);
    await accounts.admission.setVerified(account);
    await identities.link(account, claims);
    // Wait briefly, because the revocation also covers sessions issued in the same millisecond.
    await sleep(clock, 2);
    return { what: 'migrated', signedIn: await accounts.signedIn(account, 'provider') };
  }

  private async open(account: string, claims: OpenIdClaims, nonce: string): Promise<SignInResult> {
    if (this.deps.accounts.isHome(account)) return this.openHere(account, claims);
    return this.deps.elsewhere().enter(account, { issuer: claims.issuer, idToken: claims.idToken, nonce });
  }

  private async openHere(account: string, claims: OpenIdClaims): Promise<SignInResult> {
    const { accounts, identities } = this.deps;
    if (!(await identities.opens(account, claims))) throw staleFlowError(claims.provider);
    if ((await accounts.record(account)).deleted) throw accountErrors('deleted');
    return accounts.signedIn(account, 'provider');
  }

  private sealState(what: Omit<FlowState, 'until'>): string {
    return this.deps.sealer.seal(
      JSON.stringify({ ...what, until: this.deps.clock.now() + STATE_LIFETIME_MS }),
      'openid',
    );
  }

  private openState(text: string): FlowState | undefined {
    const opened = this.deps.sealer.open(text, 'openid');
    const found = opened === undefined ? undefined : flowStateSchema.parse(JSON.parse(opened));
    return found !== undefined && found.until > this.deps.clock.now() ? found : undefined;
  }
}

function sourceOf({ emailVerified }: Pick<OpenIdClaims, 'emailVerified'>): EmailAddressSource {
  return emailVerified ? 'verifying-provider' : 'provider';
}

function staleFlowError(provider: string) {
  return openIdErrors('refused', { provider, reason: 'the sign-in has expired or was started in another browser' });
}

/**
 * Hashes the OpenID sign-in state into a token that is safe to show in a URL. The state itself stays in the browser's
 * cookie.
 */
function tokenOf(keep: string): string {
  return createHash('sha256').update(keep).digest('hex').slice(0, 32);
}
