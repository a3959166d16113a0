/** What a route requires of its caller: an account, a sign-in or an administrator's rights. */

import type { FastifyRequest } from 'fastify';
import type { AccountView } from '../../../protocol/account/records.js';
import type { ApiCaller } from './context.js';
import { apiErrors } from './errors.js';

type Owner = ApiCaller & { account: string; view: AccountView };

/**
 * Returns the caller, who must be a signed-in user.
 * @throws `api/sign-in-needed`
 */
export function requireSignedInUser(request: FastifyRequest): Owner {
  if (request.caller.via === 'visitor') throw apiErrors('sign-in-needed');
  return requireUserOrAnonymousAccount(request);
}

/**
 * Returns the caller, who must have a registered or an anonymous account.
 * @throws `api/sign-in-needed`, `api/user-needed`
 */
export function requireUserOrAnonymousAccount(request: FastifyRequest): Owner {
  const { account, view } = request.caller;
  if (account === undefined || view === undefined) {
    throw apiErrors(request.caller.via === 'master-key' ? 'user-needed' : 'sign-in-needed');
  }
  return { ...request.caller, account, view };
}

/**
 * Returns the caller, who must be an administrator.
 * @throws `api/sign-in-needed`, `api/admin-needed`
 */
export function requireAdmin(request: FastifyRequest): ApiCaller {
  request.usesAdminRights = request.caller.admin;
  if (request.caller.admin) return request.caller;
  throw apiErrors(isAnonymousCaller(request.caller) ? 'sign-in-needed' : 'admin-needed');
}

/**
 * Returns the caller, who must be a signed-in user or use the master key.
 * @throws `api/sign-in-needed`
 */
export function requireAuthenticated(request: FastifyRequest): ApiCaller {
  if (isAnonymousCaller(request.caller)) throw apiErrors('sign-in-needed');
  return request.caller;
}

/**
 * Like `requireAuthenticated`, but also accepts an anonymous account.
 * @throws `api/sign-in-needed`
 */
export function requireAccountOrMasterKey(request: FastifyRequest): ApiCaller {
  return request.caller.via === 'visitor' ? request.caller : requireAuthenticated(request);
}

/** Whether the caller is not signed in, with or without an anonymous account. */
export function isAnonymousCaller({ via }: Pick<ApiCaller, 'via'>): boolean {
  return via === 'anonymous' || via === 'visitor';
}
