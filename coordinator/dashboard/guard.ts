/**
 * Protects the operator dashboard from unauthorised access, including by pages of the same origin
 * (docs/reference/security.md).
 */
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import type { z } from 'zod';
import { type ErrorKind, isDomainError } from '../../protocol/runtime/errors.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import { formatSchemaProblem, validateWithSchema } from '../../protocol/runtime/text/schema-messages.js';
import { dashboardErrors } from '../watch/errors.js';
import type { OperatorDashboardSessions } from '../watch/operator-sessions.js';

export const DASHBOARD_PATH = '/operator';
/** Name of the operator's session cookie. The gateway never forwards cookies that begin with `galaxy_network`. */
export const OPERATOR_COOKIE = 'galaxy_network_operator';
export const OPERATOR_SESSION_KEY_HEADER = 'x-operator-key';

export const DASHBOARD_SECURITY_HEADERS = {
  'content-security-policy': [
    "default-src 'none'",
    ...['script', 'style', 'img', 'connect'].map((kind) => `${kind}-src 'self'`),
    ...['base-uri', 'form-action', 'frame-ancestors'].map((directive) => `${directive} 'none'`),
    "require-trusted-types-for 'script'",
    'trusted-types vue',
  ].join('; '),
  // A window that opens this page gets no handle on it, even when it has the same origin.
  'cross-origin-opener-policy': 'noopener-allow-popups',
  'cross-origin-resource-policy': 'same-origin',
  'referrer-policy': 'no-referrer',
  'x-content-type-options': 'nosniff',
  'cache-control': 'no-store',
};

const STATUS: Partial<Record<ErrorKind, number>> = {
  unauthenticated: 401,
  forbidden: 403,
  'not-found': 404,
  conflict: 409,
  'too-many': 429,
  unavailable: 503,
  timeout: 503,
  internal: 500,
};

export function formatOperatorCookie(value: string, maxAgeSeconds: number, isSecure: boolean): string {
  const secure = isSecure ? '; Secure' : '';
  return `${OPERATOR_COOKIE}=${value}; Path=${DASHBOARD_PATH}/api; HttpOnly; SameSite=Strict; Max-Age=${maxAgeSeconds}${secure}`;
}

/**
 * CSRF check: requires a same-origin request with a custom header, which other sites cannot send because CORS
 * preflights are never granted.
 * @throws `dashboard/other-site`, `dashboard/signed-out`
 */
export function assertRequestFromDashboard({ headers }: FastifyRequest): void {
  const site = headers['sec-fetch-site'] ?? 'same-origin';
  if (site !== 'same-origin') throw dashboardErrors('other-site');
  if (headers[OPERATOR_SESSION_KEY_HEADER] === undefined) throw dashboardErrors('signed-out');
}

/** Returns all values of the operator cookie. There can be several if another page set a cookie of the same name. */
export function getOperatorCookies({ headers }: FastifyRequest): string[] {
  const pairs = (headers.cookie ?? '').split(';').map((pair) => pair.trim().split('='));
  return pairs.flatMap(([name, value = '']) => (name === OPERATOR_COOKIE ? [value] : []));
}

/**
 * Returns the request's operator session.
 * @throws `dashboard/signed-out`
 */
export function requireOperatorSession(
  request: FastifyRequest,
  sessions: Pick<OperatorDashboardSessions, 'find'>,
): string {
  for (const cookie of getOperatorCookies(request)) {
    const session = sessions.find(cookie, String(request.headers[OPERATOR_SESSION_KEY_HEADER]));
    if (session !== undefined) return session;
  }
  throw dashboardErrors('signed-out');
}

/**
 * Rejects service workers at the root path, which could intercept the dashboard's requests. The proxy limits other
 * workers to their own folders.
 */
export function rejectRootServiceWorkers(app: FastifyInstance): void {
  app.addHook('onRequest', async ({ headers, url }) => {
    if (headers['service-worker'] !== undefined && /^\/[^/?]*(\?|$)/.test(url)) throw dashboardErrors('service-worker');
  });
}

/**
 * Validates request input against a schema.
 * @throws `dashboard/bad-request`
 */
export function parseDashboardInput<S extends z.ZodType>(schema: S, value: unknown): z.output<S> {
  const { data, problem } = validateWithSchema(schema, value);
  if (problem === undefined) return data;
  throw dashboardErrors('bad-request', { reason: formatSchemaProblem(problem) });
}

export function sendDashboardError(reply: FastifyReply, thrown: unknown, log: Logger): void {
  const { statusCode = 500 } = thrown as { statusCode?: number };
  // Replace the parser's message, which would quote the body and could expose a secret.
  const error =
    statusCode < 500
      ? dashboardErrors('bad-request', { reason: 'the body is not valid JSON or is too large' })
      : thrown;
  if (isDomainError(error)) {
    reply.code(STATUS[error.kind] ?? 400).send({ code: error.code, message: `${error.message} ${error.mend}`.trim() });
    return;
  }
  log.error({ err: error }, 'dashboard request failed');
  reply
    .code(500)
    .send({ code: 'internal', message: 'The coordinator had an internal error. See its log for details.' });
}
