/** Extracts the information needed to route a request. These functions do not authenticate the caller. */

import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import type { AccountIdOrLogin } from '../../../protocol/calls/fallback-routing.js';
import { getViewerLinkAccount } from '../../../protocol/wire/viewer-links.js';
import { accountOfApiKey, getApiKeyHashFromLogin, getApiKeyLogin } from '../../accounts/auth/api-keys.js';
import { isRelayedRequest } from '../http/administration.js';
import { findDecidingPass, getRequestApiKey, isMasterKey } from '../http/auth.js';
import { SESSION_COOKIE } from '../http/cookies.js';
import type { ApiRouteDepsAndOptions } from '../http/route-file.js';
import { parseBasicAuth } from '../users/user-keys.js';

const BASIC_AUTH_PATH = '/api/authenticate/baseauth';
const named = z.object({ login: z.string().min(1).max(2048) });

export function parseLoginField(fields: unknown): AccountIdOrLogin | undefined {
  return named.safeParse(fields).data;
}

/** The account that the request names by its viewer link, its key, its HTTP Basic login or its session. */
export function getRequestUserRef(
  request: FastifyRequest,
  { accounts, options }: ApiRouteDepsAndOptions,
): AccountIdOrLogin | undefined {
  if (request.routeOptions.url === BASIC_AUTH_PATH) return parseLoginField(parseBasicAuth(request));
  const sender = getViewerLinkAccount(request.url);
  if (sender !== undefined) return { account: sender };
  const key = getRequestApiKey(request);
  const token = request.cookies[SESSION_COOKIE];
  if (key !== undefined) {
    if (isMasterKey(key, options)) return undefined;
    if (accounts.keys.mayBeImported(key)) return { login: getApiKeyLogin(key) };
    const account = accountOfApiKey(key);
    return account === undefined ? undefined : { account };
  }
  const pass = findDecidingPass(request, { accounts });
  if (pass !== undefined) return { account: pass.account };
  const session = token ? accounts.sessions.open(token) : undefined;
  return session === undefined || session.visitor ? undefined : { account: session.account };
}

/** Like `getRequestUserRef`, but gives the account of an imported API key if this node holds its log. */
export async function resolveRequestUserRef(
  request: FastifyRequest,
  context: ApiRouteDepsAndOptions,
): Promise<AccountIdOrLogin | undefined> {
  const user = getRequestUserRef(request, context);
  const hash = user && 'login' in user ? getApiKeyHashFromLogin(user.login) : undefined;
  const account = hash && (await context.accounts.keys.heldByHash(hash));
  return account ? { account } : user;
}

export function hasApiCredentials(request: FastifyRequest): boolean {
  return (
    request.routeOptions.url === BASIC_AUTH_PATH ||
    (getViewerLinkAccount(request.url) ?? getRequestApiKey(request)) !== undefined
  );
}

/** Whether the URL contains an API key. Such URLs are never redirected, to keep the key out of more logs. */
export function hasApiKeyInUrl(request: FastifyRequest): boolean {
  return Boolean((request.query as Record<string, unknown>).key);
}

/** The host name and port that the client has used. */
export function getRequestHost({ headers }: FastifyRequest): string {
  return String(headers['x-forwarded-host'] ?? headers.host ?? '');
}

export function isAddressedTo(request: FastifyRequest, url: string | null | undefined): boolean {
  const host = getRequestHost(request).toLowerCase();
  return Boolean(url) && URL.parse(url ?? '')?.host === host.replace(/:(80|443)$/, '');
}

/** Whether the request is addressed to the network's shared host name rather than to this node's own. */
export function isAddressedToNetworkWideHost(
  request: FastifyRequest,
  { server }: Pick<ApiRouteDepsAndOptions, 'server'>,
): boolean {
  return isAddressedTo(request, server.networkUrl?.());
}

/** Whether the network's address is unreachable for this browser. False if the request arrived at that address. */
export async function isNetworkWideUrlUnreachable(
  request: FastifyRequest,
  context: Pick<ApiRouteDepsAndOptions, 'server'>,
): Promise<boolean> {
  return !isAddressedToNetworkWideHost(request, context) && ((await context.server.isNetworkUrlDown?.()) ?? false);
}

/** Whether the request may be passed on to the account's home. It may not if it could contain an institution's password. */
export async function canForwardPassword(
  request: FastifyRequest,
  context: ApiRouteDepsAndOptions,
  user: AccountIdOrLogin,
): Promise<boolean> {
  if (!('login' in user) || ![BASIC_AUTH_PATH, '/user/login'].includes(request.routeOptions.url ?? '')) return true;
  const routes = context.server.detour?.()?.routes;
  return context.accounts.passwordRules.mayForward(user.login, isRelayedRequest(request), async () =>
    routes?.searchOwner(user, request.clientAddress),
  );
}
