/** Authenticates an external viewer or a report by the token in its URL. Only the routes of such links use this. */
import type { FastifyRequest } from 'fastify';
import type { WaitUntilAccountServedHere } from '../../accounts/auth/account-keys.js';
import type { ApiCaller, ApiDeps } from './context.js';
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

/**
 * Returns the caller who opened the report, with the rights that their session has now. Keys and cookies are ignored.
 * @throws `api/bad-report-link`
 */
export async function identifyReportReader(
  { accounts, options }: Pick<ApiDeps, 'accounts' | 'options'>,
  request: FastifyRequest,
  whenHere: WaitUntilAccountServedHere | undefined,
): Promise<ApiCaller> {
  const { reader, dataset, token } = request.params as { reader: string; dataset: string; token: string };
  const grant = accounts.viewerLinks.openForReport(reader, dataset, token);
  if (grant === undefined) throw apiErrors('bad-report-link');
  const { session } = grant;
  const common = { request: request.id, links: new Set(grant.links), admin: false };
  if (session === undefined) return { ...common, account: undefined, view: undefined, via: 'anonymous' };
  const { account, actor } = session;
  const view = await accounts.viewOfSession(session, whenHere);
  if (view === undefined || (actor && !options.allowUserImpersonation)) throw apiErrors('bad-report-link');
  if (session.visitor) return { ...common, account, view, via: 'visitor' };
  await accounts.refreshRights(account);
  const acting = actor && ({ isActing: true, actingAdmin: { account: actor.account } } as const);
  return { ...common, account, view, admin: accounts.isAdmin(account), via: 'session', ...acting };
}
