/**
 * Converts HTTP and libp2p listen failures to clear errors. libp2p's own messages refer to settings that operators
 * cannot change.
 */
import { type DomainError, defineErrors, getErrorMessage, sanitiseForDisplay } from '../errors.js';
import { p2pHostErrors } from './host-errors.js';

const httpErrors = defineErrors('http', {
  'port-taken': {
    kind: 'conflict',
    say: '{address} is already in use by another program.',
    mend: 'Stop that program, or set the listen option to another port (port 0 selects a free one).',
  },
  'cannot-listen': {
    kind: 'bad-request',
    say: 'The web interface cannot listen on {address}: {reason}.',
    mend: 'Check the listen option.',
  },
});

/** Explanations of Node.js and system error codes. */
const REASONS: Record<string, string> = {
  EACCES: 'this user is not permitted to use that port',
  EADDRNOTAVAIL: 'that is not an address of this machine',
  EADDRINUSE: 'another program uses it',
  EAI_AGAIN: 'the DNS lookup of that host name failed',
  ENOTFOUND: 'that host name was not found',
  ERR_SOCKET_BAD_PORT: 'the port must be at most 65535',
};

/**
 * The HTTP keep-alive timeout. It must exceed a reverse proxy's (60 s for nginx and AWS, 120 s for Caddy), or the proxy
 * may reuse a closing connection and return 502.
 */
export const HTTP_SERVER_KEEP_ALIVE_TIMEOUT_MS = 130_000;

/** Splits HOST:PORT. An IPv6 host must be in brackets. */
export function splitHostPort(listen: string): { host: string; port: number } {
  const at = listen.lastIndexOf(':');
  return { host: listen.slice(0, at).replace(/^\[|\]$/g, ''), port: Number(listen.slice(at + 1)) };
}

/** Converts a failure to bind the `listen` address to `http/port-taken` or `http/cannot-listen`. */
export function toHttpListenError(cause: unknown, listen: string): DomainError {
  const { code, message } = cause as { code?: string; message?: string };
  if (code === 'EADDRINUSE') return httpErrors('port-taken', { address: listen }, { cause });
  return httpErrors(
    'cannot-listen',
    { address: listen, reason: getReason(code, message ?? getErrorMessage(cause)) },
    { cause },
  );
}

/** Describes a listen failure, for callers that create their own error. */
export function describeListenFailure(cause: unknown): string {
  const { code, message } = cause as { code?: string; message?: string };
  return getReason(code, message ?? String(cause));
}

/** Matches one line of libp2p's listen error: an address and its failure. */
const LIBP2P_LINE = /^\s*(\/\S+): (.+)$/gm;

/** Converts a libp2p listen failure to `host/port-taken` or `host/cannot-listen`. */
export function toP2pListenError(cause: unknown, listen: readonly string[]): DomainError {
  const text = getErrorMessage(cause);
  const failed = [...text.matchAll(LIBP2P_LINE)].map(([, address = '', why = '']) => {
    const code = /\b(?:E[A-Z]{3,}|ERR_[A-Z_]+)\b/.exec(why)?.[0];
    return { address, isTaken: code === 'EADDRINUSE', reason: getReason(code, why) };
  });
  const taken = failed.filter(({ isTaken }) => isTaken).map(({ address }) => address);
  if (taken.length > 0) return p2pHostErrors('port-taken', { addresses: taken.join(', ') }, { cause });
  const addresses = (failed.length > 0 ? failed.map(({ address }) => address) : listen).join(', ');
  const reason = failed.length > 0 ? [...new Set(failed.map((one) => one.reason))].join('; ') : getReason('', text);
  return p2pHostErrors('cannot-listen', { addresses, reason }, { cause });
}

/** Returns the reason for a failure, without a final full stop so that it fits into a sentence. */
function getReason(code: string | undefined, text: string): string {
  return REASONS[code ?? ''] ?? sanitiseForDisplay(text.trim()).replace(/\.+$/, '');
}
