/** Renders the pages for confirming an e-mail address and accepting the terms of use. They work without JavaScript. */
import { escapeHtml } from '../../../protocol/runtime/text/text.js';
import { renderFormPage } from '../http/form-page.js';

export const TERMS_PATH = '/user/accept_terms';
export const RESEND_VERIFICATION_PATH = '/user/resend_verification';

export function renderEmailVerificationPage({ email, csrf }: { email: string; csrf: string }): string {
  return renderFormPage(
    'Confirm your e-mail address',
    `<p>To start working, open the link in the message to <strong>${escapeHtml(email)}</strong>.</p>
<p>If this address is wrong, sign out and register again, or ask the administrator to correct it.</p>
<form method="post" action="${RESEND_VERIFICATION_PATH}"><button>Send a new link</button></form>
${signOutLink(csrf)}`,
  );
}

export function renderTermsPage({
  institution,
  url,
  to,
  csrf,
}: Record<'institution' | 'url' | 'to' | 'csrf', string>): string {
  const fields = Object.entries({ terms_url: url, to, session_csrf_token: csrf }).map(
    ([name, value]) => `<input type="hidden" name="${name}" value="${escapeHtml(value)}">`,
  );
  return renderFormPage(
    'Terms of use',
    `<p>To work here, you must accept the
<a href="${escapeHtml(url)}" target="_blank" rel="noopener">terms of use of ${escapeHtml(institution)}</a>.</p>
<form method="post" action="${TERMS_PATH}">${fields.join('')}<button>I accept the terms of use</button></form>
${signOutLink(csrf)}`,
  );
}

export function renderMessagePage(title: string, text: string): string {
  return renderFormPage(title, `<p>${escapeHtml(text)}</p>\n<p><a href="/">Continue to Galaxy</a></p>`);
}

function signOutLink(csrf: string): string {
  return `<p><a href="/user/logout?show_login=true&amp;session_csrf_token=${csrf}">Sign out</a></p>`;
}
