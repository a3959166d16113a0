/**
 * This folder implements sign-in through OpenID Connect providers.
 *
 * OpenID Connect client: authorisation code flow with PKCE, state and nonce. The only importer of openid-client.
 */
import { readFile } from 'node:fs/promises';
import * as client from 'openid-client';
import { z } from 'zod';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { defineErrors, describeError } from '../../../protocol/runtime/errors.js';
import type { OpenIdProvider } from './options.js';

export const openIdErrors = defineErrors('openid', {
  'no-provider': {
    kind: 'not-found',
    say: 'The identity provider "{provider}" is not configured on this node.',
    mend: '',
  },
  away: {
    kind: 'unavailable',
    say: 'The identity provider {provider} cannot be used at the moment: {reason}.',
    mend: 'Try again later, or sign in with your password.',
  },
  refused: {
    kind: 'unauthenticated',
    say: 'Sign-in with {provider} failed: {reason}.',
    mend: 'Start the sign-in again.',
  },
});

/** State of an OpenID Connect flow, which the browser stores encrypted while the user is at the provider. */
export const openIdFlowSchema = z.object({
  provider: z.string(),
  redirectUri: z.string(),
  state: z.string(),
  nonce: z.string(),
  verifier: z.string(),
});
export type OpenIdFlowState = z.output<typeof openIdFlowSchema>;

export interface OpenIdClaims {
  provider: string;
  issuer: string;
  subject: string;
  /** The user's e-mail address. Empty if the provider omits it or marks it as unverified. */
  email: string;
  /** The provider states that it has verified the address. */
  emailVerified?: boolean | undefined;
  name: string;
  idToken: string;
}

const TIMEOUT_SECONDS = 15;
/** Maximum age of an ID token forwarded by another node. */
const FORWARDED_TOKEN_AGE_MS_MAX = 120_000;

export class OpenIdClient {
  private readonly known = new Map<string, Promise<client.Configuration>>();

  constructor(
    private readonly deps: { clock: Clock },
    private providers: readonly OpenIdProvider[],
  ) {}

  /** Replaces the provider list. Discovery runs again, and secret files are re-read, at the next sign-in. */
  use(providers: readonly OpenIdProvider[]): void {
    this.providers = providers;
    this.known.clear();
  }

  /**
   * Builds the provider's authorisation URL and the state for a new flow.
   * @throws `openid/no-provider`, `openid/away`
   */
  async begin(id: string, redirectUri: string): Promise<{ url: string; flow: OpenIdFlowState }> {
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

  /**
   * Exchanges the authorisation code for the user's claims. `query` is the callback URL's query string.
   * @throws `openid/refused`, `openid/away`
   */
  async finish(
    { provider, redirectUri, state, nonce, verifier }: OpenIdFlowState,
    query: string,
  ): Promise<OpenIdClaims> {
    const config = await this.configuration(provider, 'code');
    try {
      const tokens = await client.authorizationCodeGrant(config, new URL(`${redirectUri}?${query}`), {
        expectedState: state,
        expectedNonce: nonce,
        pkceCodeVerifier: verifier,
        idTokenExpected: true,
      });
      return claimsOf(provider, tokens.claims(), tokens.id_token);
    } catch (error) {
      throw openIdErrors('refused', { provider, reason: describeError(error) }, { cause: error });
    }
  }

  /**
   * Verifies a recent ID token forwarded by another node.
   * @throws `openid/refused`, `openid/no-provider`
   */
  async check(issuer: string, idToken: string, nonce: string): Promise<OpenIdClaims> {
    const provider = this.providers.find((one) => one.issuer === issuer)?.id;
    if (provider === undefined) throw openIdErrors('no-provider', { provider: issuer });
    const config = await this.configuration(provider, 'id_token');
    try {
      const responseUrl = new URL(
        `http://localhost/#${new URLSearchParams({ id_token: idToken, state: 'passed-on' })}`,
      );
      const claims = await client.implicitAuthentication(config, responseUrl, nonce, { expectedState: 'passed-on' });
      if (claims.iat * 1000 < this.deps.clock.now() - FORWARDED_TOKEN_AGE_MS_MAX)
        throw new Error('the ID token is too old');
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

  /** Returns the provider's configuration from OpenID discovery, cached after the first request. */
  private async configuration(id: string, responseType: 'code' | 'id_token'): Promise<client.Configuration> {
    const provider = this.provider(id);
    const key = `${responseType} ${id}`;
    const discovery = this.known.get(key) ?? discover(provider, responseType);
    this.known.set(key, discovery);
    try {
      return await discovery;
    } catch (error) {
      this.known.delete(key);
      throw openIdErrors('away', { provider: id, reason: describeError(error) }, { cause: error });
    }
  }
}

async function discover(
  { issuer, clientId, secretFile }: OpenIdProvider,
  responseType: 'code' | 'id_token',
): Promise<client.Configuration> {
  const secret = secretFile === undefined ? undefined : (await readFile(secretFile, 'utf8')).trim();
  const authentication = secret === undefined ? client.None() : client.ClientSecretPost(secret);
  const config = await client.discovery(new URL(issuer), clientId, secret, authentication, {
    timeout: TIMEOUT_SECONDS,
    // Option validation allows plain HTTP only for issuers on the loopback interface.
    execute: issuer.startsWith('http:') ? [client.allowInsecureRequests] : [],
  });
  if (responseType === 'id_token') client.useIdTokenResponseType(config);
  return config;
}

function claimsOf(provider: string, claims: client.IDToken | undefined, idToken: string | undefined): OpenIdClaims {
  if (claims === undefined || idToken === undefined) throw new Error('the provider returned no ID token');
  const { iss: issuer, sub: subject, email, email_verified: verified, preferred_username, name } = claims;
  const text = (value: unknown) => (typeof value === 'string' && value.length <= 255 ? value : '');
  return {
    provider,
    issuer,
    subject,
    idToken,
    email: verified === false ? '' : text(email),
    emailVerified: verified === true,
    name: text(preferred_username) || text(name),
  };
}
