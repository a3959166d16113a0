/** The page on which users see and revoke all their API keys. Galaxy's client shows only the newest key. */
import { z } from 'zod';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import { escapeHtml } from '../../../protocol/runtime/text/text.js';
import { runAdminActionOnUser } from '../../accounts/administration/user-actions.js';
import type { ListedApiKey } from '../../accounts/auth/account-keys.js';
import { rejectCrossSiteForm } from '../http/cross-site.js';
import { renderFormPage, sendFormPage } from '../http/form-page.js';
import { isAnonymousCaller, requireSignedInUser } from '../http/required-caller.js';
import type { ApiRouteModuleInstaller } from '../http/route-file.js';
import { reads } from '../http/route-rules.js';
import { entityId, parseRequestInput } from '../http/validation.js';
import { renderMessagePage } from './admission-pages.js';

const PATH = '/user/api_keys';
const revokeForm = z.object({ key: entityId.or(z.literal('all')), session_csrf_token: z.string().max(4096) });

export const apiKeysPageRoutes: ApiRouteModuleInstaller = (app, context) => {
  const { accounts, server } = context;

  app.get(PATH, reads(), async (request, reply) => {
    const { session } = request;
    if (session === undefined || isAnonymousCaller(request.caller))
      return reply.redirect(`/login/start?redirect=${encodeURIComponent(PATH)}`, 303);
    const page = renderKeysPage(await accounts.keys.list(session.account), session.csrf);
    // Another site must not lay the buttons under its own.
    return sendFormPage(reply.header('x-frame-options', 'SAMEORIGIN'), page);
  });

  app.post(PATH, async (request, reply) => {
    const { account } = requireSignedInUser(request);
    const { key, session_csrf_token: token } = parseRequestInput(revokeForm, request.body);
    rejectCrossSiteForm(request, context, server, token);
    try {
      const action = key === 'all' ? ({ type: 'revoke-keys' } as const) : ({ type: 'revoke-key', key } as const);
      await runAdminActionOnUser(context, account, action, account);
    } catch (error) {
      // The routing hooks handle an account that has moved.
      if (!isDomainError(error, 'directory/away') && !isDomainError(error, 'accounts/no-key')) throw error;
      const status = isDomainError(error, 'directory/away') ? 503 : 404;
      return sendFormPage(reply.code(status), renderMessagePage('The key was not revoked', describeError(error)));
    }
    return reply.redirect(PATH, 303);
  });
};

function renderKeysPage(keys: readonly ListedApiKey[], csrf: string): string {
  const back = '<p><a href="/user/api_key">Back to Galaxy</a></p>';
  if (keys.length === 0) return renderFormPage('Your API keys', `<p>You have no valid API key.</p>\n${back}`);
  const rows = keys.map(({ id, ending, createdAt }) => {
    const created = `${new Date(createdAt).toISOString().slice(0, 16).replace('T', ' ')} UTC`;
    const shown = ending === undefined ? 'Cannot be shown on this node' : `<code>…${escapeHtml(ending)}</code>`;
    const label = `Revoke the key ${ending === undefined ? `of ${created}` : `that ends in ${escapeHtml(ending)}`}`;
    return `<tr><td>${shown}</td><td>${created}</td><td><button name="key" value="${id}" aria-label="${label}">Revoke</button></td></tr>`;
  });
  return renderFormPage(
    'Your API keys',
    `<p>Each of these keys gives full access to your account, even after you change your password. Revoke the keys that you
no longer use, or that someone else may know. This cannot be undone.</p>
<form method="post" action="${PATH}"><input type="hidden" name="session_csrf_token" value="${escapeHtml(csrf)}">
<table><thead><tr><th>Key</th><th>Created</th><th>Action</th></tr></thead>
<tbody>${rows.join('\n')}</tbody></table>
${keys.length > 1 ? '<p><button name="key" value="all">Revoke all</button></p>' : ''}</form>
${back}`,
  );
}
