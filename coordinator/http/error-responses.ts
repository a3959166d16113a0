/**
 * The gateway's error responses: Galaxy's JSON error format for API clients, and a small self-refreshing page for
 * browsers. Statuses and codes are Galaxy's (lib/galaxy/exceptions/error_codes.json).
 */

import type { ServerResponse } from 'node:http';
import type { FastifyReply } from 'fastify';
import { type DomainError, type ErrorKind, isDomainError, sanitiseForDisplay } from '../../protocol/runtime/errors.js';
import { escapeHtml } from '../../protocol/runtime/text/text.js';

const STATUS: Partial<Record<ErrorKind, { status: number; code: number }>> = {
  'bad-request': { status: 400, code: 400008 },
  unauthenticated: { status: 401, code: 401001 },
  forbidden: { status: 403, code: 403002 },
  'not-found': { status: 404, code: 404001 },
  'too-many': { status: 429, code: 429001 },
  unavailable: { status: 503, code: 503001 },
  timeout: { status: 503, code: 503001 },
};
/** Maximum refresh interval of the error page, since the home node may return well before Retry-After. */
const REFRESH_SECONDS_MAX = 5;
const INTERNAL = { status: 500, code: 500001 };

export interface GatewayErrorResponse {
  status: number;
  body: { err_msg: string; err_code: number };
  /** Value of the Retry-After header, in seconds. */
  retryAfter: number | undefined;
}

/** Converts an error to an HTTP response. Only domain errors are shown; others get a generic message. */
export function toGatewayErrorResponse(error: unknown, retryAfterMs = 2000): GatewayErrorResponse {
  const known: DomainError | undefined = isDomainError(error) ? error : undefined;
  const { status, code } = (known && STATUS[known.kind]) ?? INTERNAL;
  const text = known
    ? `${known.message} ${known.mend}`.trim()
    : 'The coordinator had an internal error. Its administrator can find the details in the log.';
  const again = status === 503 || status === 429;
  return {
    status,
    body: { err_msg: text, err_code: code },
    retryAfter: again ? Math.min(60, Math.max(1, Math.ceil(retryAfterMs / 1000))) : undefined,
  };
}

export function sendGatewayError(reply: FastifyReply, rejection: GatewayErrorResponse, asPage: boolean): void {
  reply.code(rejection.status).header('cache-control', 'no-store').header('x-galaxy-node', 'coordinator');
  if (rejection.retryAfter !== undefined) reply.header('retry-after', String(rejection.retryAfter));
  if (asPage) reply.type('text/html; charset=utf-8').send(page(rejection, reply.request.id));
  else reply.send(rejection.body);
}

/** Writes an error directly to a raw response that the proxy has taken over from Fastify. */
export function writeGatewayError(response: ServerResponse, rejection: GatewayErrorResponse): void {
  const body = JSON.stringify(rejection.body);
  response.writeHead(rejection.status, {
    'content-type': 'application/json; charset=utf-8',
    'content-length': Buffer.byteLength(body),
    'cache-control': 'no-store',
    'x-galaxy-node': 'coordinator',
    ...(rejection.retryAfter === undefined ? {} : { 'retry-after': String(rejection.retryAfter) }),
  });
  response.end(body);
}

function page({ body, retryAfter }: GatewayErrorResponse, request: string): string {
  const again =
    retryAfter === undefined
      ? ''
      : `<meta http-equiv="refresh" content="${Math.min(retryAfter, REFRESH_SECONDS_MAX)}">`;
  const heading = retryAfter === undefined ? 'The request failed' : 'Please wait a moment';
  const after = `<p>${retryAfter === undefined ? '<a href="/">Go to your Galaxy</a>' : 'This page will retry automatically.'}</p>`;
  return `<!doctype html><html lang="en"><head><meta charset="utf-8"><title>Galaxy</title>${again}
<meta name="viewport" content="width=device-width"><style>body{font:16px/1.5 system-ui,sans-serif;margin:15vh auto;max-width:36em;padding:0 1em;color:#25303d}</style></head>
<body><h1>${heading}</h1><p>${escapeHtml(sanitiseForDisplay(body.err_msg))}</p>${after}<p><small>Request id: ${escapeHtml(request)}</small></p></body></html>`;
}
