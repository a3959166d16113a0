/**
 * Identifies the account of a gateway request. An API key takes precedence over a cookie. A login name is used for
 * routing without checking its password, because the home node checks that.
 */

import { z } from 'zod';
import type { Clock } from '../../protocol/runtime/clock.js';
import { isDomainError } from '../../protocol/runtime/errors.js';
import { PAGE_PASS_KIND } from '../../protocol/trust/page-pass.js';
import { VerifiedTokenCache } from '../../protocol/trust/token-cache.js';
import { entityIdSchema } from '../../protocol/wire/ids.js';
import { getViewerLinkAccount } from '../../protocol/wire/viewer-links.js';
import type { AccountDirectoryEntry, CoordinatorAccountDirectory } from '../directory/directory.js';
import type { GatewayBrowserSessions } from '../directory/sessions.js';
import { gatewayErrors } from '../errors.js';
import type { MemberNodeRegistry } from '../members/registry.js';
import {
  computeApiKeyHash,
  extractApiKey,
  type GatewayRequestInfo,
  getAccountIdFromApiKey,
  getBasicAuthLogin,
} from './request-kind.js';

export interface GatewayCallerIdentity {
  account: AccountDirectoryEntry | undefined;
  /** Whether a valid cookie or known API key proves the identity. If false, the caller has only named the account. */
  isShown: boolean;
}

export interface GatewayCallerDeps {
  directory: Pick<CoordinatorAccountDirectory, 'byId' | 'byKeyHash' | 'find' | 'isKeyRevoked'>;
  sessions: Pick<GatewayBrowserSessions, 'account'>;
}

/**
 * Identifies a request's account from its viewer link, API key, Basic credentials or network cookie.
 * @throws `gateway/key-revoked`
 */
export async function identifyGatewayCaller(
  deps: GatewayCallerDeps,
  request: GatewayRequestInfo,
  networkCookie: string | undefined,
): Promise<GatewayCallerIdentity> {
  const { directory } = deps;
  const sender = getViewerLinkAccount(request.url);
  if (sender !== undefined) return { account: await directory.byId(sender), isShown: false };
  const key = extractApiKey(request);
  if (key !== undefined) {
    const owner = await directory.byKeyHash(computeApiKeyHash(key));
    if (owner !== undefined) return { account: owner, isShown: true };
    // Reject revoked keys at the gateway, because the current or former home may not know of the revocation.
    if (await directory.isKeyRevoked(computeApiKeyHash(key))) throw gatewayErrors('key-revoked');
    const claimed = getAccountIdFromApiKey(key);
    return { account: claimed === undefined ? undefined : await directory.byId(claimed), isShown: false };
  }
  const login = getBasicAuthLogin(request);
  if (login !== undefined) return { account: await directory.find(login), isShown: false };
  return identifyCallerByCookie(deps, networkCookie);
}

export async function identifyCallerByCookie(
  { sessions }: Pick<GatewayCallerDeps, 'sessions'>,
  networkCookie: string | undefined,
) {
  const account = await sessions.account(networkCookie);
  return { account, isShown: account !== undefined } satisfies GatewayCallerIdentity;
}

const sessionClaims = z.object({ account: entityIdSchema, expiresAt: z.number() });

/**
 * Finds the account that a node's session cookie or a page pass names. A client that signed in at an entrance while the
 * coordinator was away has no other cookie, and a page of another origin has none at all. These tokens only route the
 * request, and the home checks them.
 */
export class NodeSessionResolver {
  private readonly tokens = {
    session: new VerifiedTokenCache('session', sessionClaims),
    pass: new VerifiedTokenCache(PAGE_PASS_KIND, sessionClaims),
  };

  constructor(
    private readonly deps: Pick<GatewayCallerDeps, 'directory'> & {
      sessions: Pick<GatewayBrowserSessions, 'issuer'>;
      registry: Pick<MemberNodeRegistry, 'get'>;
      clock: Clock;
    },
  ) {}

  async account(kind: 'session' | 'pass', token: unknown): Promise<AccountDirectoryEntry | undefined> {
    const { directory, sessions, registry, clock } = this.deps;
    if (typeof token !== 'string' || token === '') return undefined;
    try {
      const session = this.tokens[kind].open(
        token,
        ({ payload, signer }) =>
          payload.expiresAt > clock.now() && (signer === sessions.issuer || registry.get(signer) !== undefined),
      );
      return session && directory.byId(session.account);
    } catch (error) {
      if (isDomainError(error)) return undefined;
      throw error;
    }
  }
}
