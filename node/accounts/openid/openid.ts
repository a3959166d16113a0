/**
 * This folder implements sign-in through OpenID Connect providers.
 *
 * OpenID Connect client: authorisation code flow with PKCE, state and nonce. The only importer of openid-client.
 */
import { readFile } from 'node:fs/promises';
import * as client from 'openid-client';
import { z } from 'zod';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { type DomainError, defineErrors, describeError } from '../../../protocol/runtime/errors.js';
import { outgoingFetch } from '../../../protocol/runtime/outgoing/client.js';
import { type CilogonInstitution, CilogonInstitutionList } from './institutions.js';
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
  'client-rejected': {
    kind: 'unavailable',
    say: 'The identity provider {provider} does not accept this node: {reason}.',
    mend: 'Ask the administrator to check clientId and secretFile in openid.providers.',
  },
  'no-email': {
    kind: 'unauthenticated',
    say: 'An account needs an e-mail address, and {provider} did not supply yours.',
    mend: 'Add an address to your profile there and agree to share it, or ask the administrator to enable the "email" scope.',
  },
  'unverified-email': {
    kind: 'unauthenticated',
    say: '{provider} reports that your e-mail address is not verified.',
    mend: 'Verify the address there, or ask its administrator to mark it as verified. Then sign in again.',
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
  /** Why `email` is empty. It does not keep a user with a linked identity from signing in. */
  emailError?: DomainError;
  name: string;
  idToken: string;
}

/** The code flow with the preferred or the other client authentication, or the check of a forwarded ID token. */
type ConfigurationUse = 'code' | 'code-fallback' | 'id_token';

type OAuthErrorFields = { error?: string | undefined; error_description?: string | undefined };

const REASON_CHARS_MAX = 300;
const TIMEOUT_SECONDS = 15;
/** Maximum age of an ID token forwarded by another node. */
const FORWARDED_TOKEN_AGE_MS_MAX = 120_000;

export class OpenIdClient {
  private readonly known = new Map<string, Promise<client.Configuration>>();
  private institutions: CilogonInstitutionList | undefined;

  constructor(
    private readonly deps: { clock: Clock },
    private providers: readonly OpenIdProvider[],
  ) {}

  /** Replaces the provider list. Discovery runs again, and secret files are re-read, at the next sign-in. */
  use(providers: readonly OpenIdProvider[]): void {
    this.providers = providers;
    this.known.clear();
    this.institutions = undefined;
  }

  /**
   * Lists the institutions of the provider with the id `cilogon`.
   * @throws `openid/no-provider`, `openid/away`
   */
  async listInstitutions(): Promise<CilogonInstitution[]> {
    const { id: provider, issuer } = this.provider('cilogon');
    this.institutions ??= new CilogonInstitutionList(this.deps, issuer);
    return this.institutions.get().catch((cause: unknown) => {
      throw openIdErrors('away', { provider, reason: describeFailure(cause) }, { cause });
    });
  }

  /**
   * Builds the provider's authorisation URL and the state for a new flow. `idphint` names the user's institution.
   * @throws `openid/no-provider`, `openid/away`
   */
  async begin(id: string, redirectUri: string, idphint?: string): Promise<{ url: string; flow: OpenIdFlowState }> {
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
      ...(idphint ? { idphint } : {}),
    });
    return { url: url.href, flow: { provider: id, redirectUri, state, nonce, verifier } };
  }

  /**
   * Exchanges the authorisation code for the user's claims. `query` is the callback URL's query string.
   * @throws `openid/refused`, `openid/client-rejected`, `openid/away`
   */
  async finish(
    { provider, redirectUri, state, nonce, verifier }: OpenIdFlowState,
    query: string,
  ): Promise<OpenIdClaims> {
    const config = await this.configuration(provider, 'code');
    const exchange = (using: client.Configuration) =>
      client.authorizationCodeGrant(using, new URL(`${redirectUri}?${query}`), {
        expectedState: state,
        expectedNonce: nonce,
        pkceCodeVerifier: verifier,
        idTokenExpected: true,
      });
    try {
      const tokens = await exchange(config).catch(async (error: unknown) => {
        // Discovery lists the methods of all the provider's clients, but this client may be registered for only one.
        if (!isClientRejected(error) || listSecretMethods(config.serverMetadata()).length < 2) throw error;
        return exchange(await this.configuration(provider, 'code-fallback'));
      });
      return await completeClaims(provider, config, tokens);
    } catch (cause) {
      const code = isClientRejected(cause) ? 'client-rejected' : 'refused';
      throw openIdErrors(code, { provider, reason: describeFailure(cause) }, { cause });
    }
  }

  /**
   * Verifies a recent ID token forwarded by another node.
   * @throws `openid/refused`, `openid/no-provider`
   */
  async check(issuer: string, idToken: string, nonce: string): Promise<OpenIdClaims> {
    // Several entries can have one issuer, each with its own client.
    let failure: unknown;
    const isExact = (one: OpenIdProvider) => Number(one.issuer === issuer);
    for (const provider of this.providers.toSorted((a, b) => isExact(b) - isExact(a))) {
      if (!mayAnnounceIssuer(provider.issuer, issuer)) continue;
      try {
        const config = await this.configuration(provider.id, 'id_token');
        if (isExact(provider) || isAnnouncedIssuer(config.serverMetadata().issuer, issuer))
          return await this.verify(provider.id, config, idToken, nonce);
      } catch (error) {
        failure ??= error;
      }
    }
    throw failure ?? openIdErrors('no-provider', { provider: issuer });
  }

  private async verify(
    provider: string,
    config: client.Configuration,
    idToken: string,
    nonce: string,
  ): Promise<OpenIdClaims> {
    try {
      const responseUrl = new URL(
        `http://localhost/#${new URLSearchParams({ id_token: idToken, state: 'passed-on' })}`,
      );
      const claims = await client.implicitAuthentication(config, responseUrl, nonce, { expectedState: 'passed-on' });
      if (claims.iat * 1000 < this.deps.clock.now() - FORWARDED_TOKEN_AGE_MS_MAX)
        throw new Error('the ID token is too old');
      return claimsOf(provider, claims, idToken);
    } catch (error) {
      throw openIdErrors('refused', { provider, reason: describeFailure(error) }, { cause: error });
    }
  }

  private provider(id: string): OpenIdProvider {
    const found = this.providers.find((one) => one.id === id);
    if (found === undefined) throw openIdErrors('no-provider', { provider: id });
    return found;
  }

  /** Returns the provider's configuration from OpenID discovery, cached after the first request. */
  private async configuration(id: string, use: ConfigurationUse): Promise<client.Configuration> {
    const provider = this.provider(id);
    const key = `${use} ${id}`;
    const discovery = this.known.get(key) ?? discover(provider, use);
    this.known.set(key, discovery);
    try {
      return await discovery;
    } catch (error) {
      this.known.delete(key);
      throw openIdErrors('away', { provider: id, reason: describeFailure(error) }, { cause: error });
    }
  }
}

/** Whether discovery can accept `issuer` for a configured address. At Microsoft's hosts, it accepts any issuer. */
function mayAnnounceIssuer(configured: string, issuer: string): boolean {
  const { href, hostname } = new URL(configured);
  return (
    /^login\.microsoftonline\.com$|\.b2clogin\.com$/.test(hostname) ||
    (URL.canParse(issuer) && new URL(issuer).href === href)
  );
}

/** Whether a token's issuer is the one from discovery, in which Entra has a placeholder if it serves several tenants. */
function isAnnouncedIssuer(announced: string, issuer: string): boolean {
  const [before = '', after] = announced.split('{tenantid}');
  return after === undefined ? announced === issuer : issuer.startsWith(before) && issuer.endsWith(after);
}

async function discover(
  { issuer, clientId, secretFile }: OpenIdProvider,
  use: ConfigurationUse,
): Promise<client.Configuration> {
  const secret = secretFile === undefined ? undefined : (await readFile(secretFile, 'utf8')).trim();
  const authentication: client.ClientAuth = (server, ...request) => {
    const method = listSecretMethods(server)[use === 'code-fallback' ? 1 : 0] ?? client.ClientSecretPost;
    return (secret === undefined ? client.None() : method(secret))(server, ...request);
  };
  const config = await client.discovery(new URL(issuer), clientId, secret, authentication, {
    timeout: TIMEOUT_SECONDS,
    [client.customFetch]: (url, init) => outgoingFetch(url, init as RequestInit),
    // Option validation allows plain HTTP only for issuers on the loopback interface.
    execute: issuer.startsWith('http:') ? [client.allowInsecureRequests] : [],
  });
  if (use === 'id_token') client.useIdTokenResponseType(config);
  return config;
}

/** Lists the ways to send the client secret. The form is first, because providers disagree on how Basic encodes it. */
function listSecretMethods({ token_endpoint_auth_methods_supported: supported }: client.ServerMetadata) {
  const methods = { client_secret_post: client.ClientSecretPost, client_secret_basic: client.ClientSecretBasic };
  return Object.entries(methods).flatMap(([name, method]) => (supported?.includes(name) === false ? [] : [method]));
}

function isClientRejected(error: unknown): boolean {
  if (error instanceof client.ResponseBodyError) return error.error === 'invalid_client' || error.status === 401;
  return error instanceof client.WWWAuthenticateChallengeError || responseOf(error)?.status === 401;
}

function responseOf(error: unknown): Response | undefined {
  return error instanceof Error && error.cause instanceof Response ? error.cause : undefined;
}

/** Returns the provider's own error or the underlying failure, which the library's general messages leave out. */
function describeFailure(error: unknown): string {
  const clause = (text: unknown) => describeError(text).slice(0, REASON_CHARS_MAX).replace(/\.$/, '');
  const quote = ({ error: code = 'unauthorized', error_description: text }: OAuthErrorFields) =>
    `the provider answered ${clause(code)}${text ? ` (${clause(text)})` : ''}`;
  if (error instanceof client.ResponseBodyError || error instanceof client.AuthorizationResponseError)
    return quote(error);
  if (error instanceof client.WWWAuthenticateChallengeError) return quote(error.cause[0]?.parameters ?? {});
  const response = responseOf(error);
  if (response !== undefined) return `${clause(error)} (status ${response.status})`;
  const isWrapper = error instanceof client.ClientError || error instanceof TypeError;
  return isWrapper && error.cause instanceof Error ? describeFailure(error.cause) : clause(error);
}

/** Adds what the ID token lacks from the UserInfo endpoint, where the code flow puts it (OpenID Connect Core, 5.4). */
async function completeClaims(
  provider: string,
  config: client.Configuration,
  tokens: client.TokenEndpointResponse & client.TokenEndpointResponseHelpers,
): Promise<OpenIdClaims> {
  const signed = tokens.claims();
  if (signed === undefined || tokens.id_token === undefined) throw new Error('the provider returned no ID token');
  const known = claimsOf(provider, signed, tokens.id_token);
  if ((known.emailVerified && known.name) || config.serverMetadata().userinfo_endpoint === undefined) return known;
  try {
    const info = await client.fetchUserInfo(config, tokens.access_token, signed.sub);
    // `email_verified` applies only to the address that it comes with.
    const usesInfo = !signed.email || (signed.email === info.email && signed.email_verified === undefined);
    const { email, email_verified } = usesInfo ? info : signed;
    return claimsOf(provider, { ...info, ...signed, email, email_verified }, tokens.id_token);
  } catch (cause) {
    if (signed.email) return known;
    const reason = `the request for your profile failed: ${describeFailure(cause)}`;
    return { ...known, emailError: openIdErrors('refused', { provider, reason }, { cause }) };
  }
}

function claimsOf(provider: string, claims: client.IDToken, idToken: string): OpenIdClaims {
  const text = (value: unknown) => (typeof value === 'string' && value.length <= 255 ? value : '');
  const name = text(claims.preferred_username) || text(claims.name);
  const identity = { provider, issuer: claims.iss, subject: claims.sub, idToken, name };
  const email = text(claims.email);
  // Some providers send this boolean as a string.
  const verified = String(claims.email_verified);
  if (email !== '' && verified !== 'false') return { ...identity, email, emailVerified: verified === 'true' };
  const emailError = openIdErrors(email === '' ? 'no-email' : 'unverified-email', { provider });
  return { ...identity, email: '', emailVerified: false, emailError };
}
