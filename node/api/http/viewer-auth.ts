/** Authenticates an external viewer by the token in its URL. Only the route that serves viewer links uses this. */
import type { FastifyRequest } from 'fastify';
import type { WaitUntilAccountServedHere } from '../../accounts/auth/account-keys.js';
import type { ApiDeps } from './context.js';
import { apiErrors } from './errors.js';

/**
 * Sets the caller to the user who created the link, without administrator rights. Keys and cookies are ignored.
 * @throws `api/bad-viewer-link`
 */
export async function authenticateViewer(
  { accounts }: Pick<ApiDeps, 'accounts'>,
  request: FastifyRequest,
  whenHere: WaitUntilAccountServedHere | undefined,
): Promise<void> {
  const { account, token } = request.params as { account: string; token: string };
  const found = await accounts.viewerLinks.open(account, token, whenHere);
  if (found === undefined) throw apiErrors('bad-viewer-link');
  await accounts.refreshRights(account);
  const { view, grant } = found;
  const links = new Set(grant.link ? [grant.link] : []);
  request.caller = { account, view, admin: false, via: 'session', request: request.id, links, viewerGrant: grant };
}
