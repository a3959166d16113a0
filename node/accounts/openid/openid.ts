/**
 * Who somebody is by the word of an OpenID Connect provider: code flow with PKCE, state and nonce, by openid-client, which
 * nothing else imports.
 */
import { readFile } from 'node:fs/promises';
import * as client from 'openid-client';
import { z } from 'zod';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { defineErrors, describeError } from '../../../protocol/runtime/errors.js';
import type { OpenIdProvider } from './options.js';

export const openIdErrors = defineErrors('openid', {
  'no-provider': { kind: 'not-found', say: 'There is no sign-in by "{provider}" here.', mend: '' },
  away: {
    kind: 'unavailable',
    say: 'The identity provider {provider} cannot be asked: {reason}.',
    mend: 'Try again later, or sign in with your password.',
  },
  refused: {
    kind: 'unauthenticated',
    say: 'The sign-in by {provider} did not succeed: {reason}.',
    mend: 'Begin it anew.',
  },
});

/** What the browser keeps, sealed, while its user is at the provider. */
export const flow = z.object({
  provider: z.string(),
  redirectUri: z.string(),
  state: z.string(),
  nonce: z.string(),
  verifier: z.string(),
});
export type Flow = z.output<typeof flow>;

export interface Claims {
  provider: string;
  issuer: string;
  subject: string;
  /** Empty: the provider does not say, or does not vouch for it. */
  email: string;
  /** The provider states that it has verified the address. */
  emailVerified?: boolean | undefined;
  name: string;
  idToken: string;
}

const ANSWER_SECONDS = 15;
/** How old a provider's word may be that another node passes on. */
const PASSED_ON_MAX_MS = 120_000;

export class OpenId {
  private readonly known = new Map<string, Promise<client.Configuration>>();

  constructor(
    private readonly deps: { clock: Clock },
    private providers: readonly OpenIdProvider[],
  ) {}

  /** Each provider is asked anew at the next sign-in, and the file with its secret is read again. */
  use(providers: readonly OpenIdProvider[]): void {
    this.providers = providers;
    this.known.clear();
  }

  /** Errors: `openid/no-provider`, `openid/away`. */
  async begin(id: string, redirectUri: string): Promise<{ url: string; flow: Flow }> {
    const { scopes } = this.provider(id);
    const config = await this.configuration(id, 'code');
    const [state, nonce, verifier] = [client.randomState(), client.randomNonce(), client.randomPKCECodeVerifier()];
    const url = client.buildAuthorizationUrl(config, {
      redirect_uri: redirectUri,
      scope: scopes,
      state,
      nonce,
      code_challenge: await client.calculatePKCECodeChallenge(verifier),
      code_challenge_method: 'S256',
    });
    return { url: url.href, flow: { provider: id, redirectUri, state, nonce, verifier } };
  }

  /** `query`: of the address that the provider sent the browser to. Errors: `openid/refused`, `openid/away`. */
  async finish({ provider, redirectUri, state, nonce, verifier }: Flow, query: string): Promise<Claims> {
    const config = await this.configuration(provider, 'code');
    try {
      const tokens = await client.authorizationCodeGrant(config, new URL(`${redirectUri}?${query}`), {
        ...{ expectedState: state, expectedNonce: nonce, pkceCodeVerifier: verifier, idTokenExpected: true },
      });
      return claimsOf(provider, tokens.claims(), tokens.id_token);
    } catch (error) {
      throw openIdErrors('refused', { provider, reason: describeError(error) }, { cause: error });
    }
  }

  /** A provider's word that another node has just got, checked here again. Errors: `openid/refused`, `openid/no-provider`. */
  async check(issuer: string, idToken: string, nonce: string): Promise<Claims> {
    const provider = this.providers.find((one) => one.issuer === issuer)?.id;
    if (provider === undefined) throw openIdErrors('no-provider', { provider: issuer });
    const config = await this.configuration(provider, 'id_token');
    try {
      const answer = new URL(`http://localhost/#${new URLSearchParams({ id_token: idToken, state: 'passed-on' })}`);
      const claims = await client.implicitAuthentication(config, answer, nonce, { expectedState: 'passed-on' });
      if (claims.iat * 1000 < this.deps.clock.now() - PASSED_ON_MAX_MS) throw new Error('it is too old');
      return claimsOf(provider, claims, idToken);
    } catch (error) {
      throw openIdErrors('refused', { provider, reason: describeError(error) }, { cause: error });
    }
  }

  private provider(id: string): OpenIdProvider {
    const found = this.providers.find((one) => one.id === id);
    if (found === undefined) throw openIdErrors('no-provider', { provider: id });
    return found;
  }

  /** What the provider says of itself, asked once. */
  private async configuration(id: string, answers: 'code' | 'id_token'): Promise<client.Configuration> {
    const provider = this.provider(id);
    const key = `${answers} ${id}`;
    const asked = this.known.get(key) ?? discover(provider, answers);
    this.known.set(key, asked);
    try {
      return await asked;
    } catch (error) {
      this.known.delete(key);
      throw openIdErrors('away', { provider: id, reason: describeError(error) }, { cause: error });
    }
  }
}

async function discover(
  { issuer, clientId, secretFile }: OpenIdProvider,
  answers: 'code' | 'id_token',
): Promise<client.Configuration> {
  const secret = secretFile === undefined ? undefined : (await readFile(secretFile, 'utf8')).trim();
  const authentication = secret === undefined ? client.None() : client.ClientSecretPost(secret);
  const config = await client.discovery(new URL(issuer), clientId, secret, authentication, {
    timeout: ANSWER_SECONDS,
    // The options let plain HTTP pass for this machine alone.
    execute: issuer.startsWith('http:') ? [client.allowInsecureRequests] : [],
  });
  if (answers === 'id_token') client.useIdTokenResponseType(config);
  return config;
}

function claimsOf(provider: string, claims: client.IDToken | undefined, idToken: string | undefined): Claims {
  if (claims === undefined || idToken === undefined) throw new Error('it says nothing of who signed in');
  const { iss: issuer, sub: subject, email, email_verified: verified, preferred_username, name } = claims;
  const text = (value: unknown) => (typeof value === 'string' && value.length <= 255 ? value : '');
  return {
    ...{ provider, issuer, subject, idToken },
    email: verified === false ? '' : text(email),
    emailVerified: verified === true,
    name: text(preferred_username) || text(name),
  };
}
