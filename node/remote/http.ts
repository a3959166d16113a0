/** Sends HTTP requests to allowed hosts, and extracts a file's size, name and version from the response. */
import type { IncomingMessage } from 'node:http';
import { parse as parseDisposition } from 'content-disposition';
import { isTunnelForbidden, type OutgoingRoute, sendOutgoingRequest } from '../../protocol/runtime/outgoing/client.js';
import { parseDownloadUrl } from './allowed-hosts.js';
import { findAllowedRoute, PROXY_RESOLVES_ADVICE } from './route.js';
import {
  DOWNLOAD_IDLE_TIMEOUT_MS,
  type DownloadRange,
  type OpenDownloadConnection,
  REMOTE_FILE_CHANGED_MESSAGE,
  type RemoteFileRequest,
  TransientDownloadError,
  type UrlDownloadDeps,
  type UrlDownloadOptions,
} from './transfer.js';

const REDIRECTS_MAX = 10;
/** Idle timeout for form submissions. It is long because the server runs the query before it sends anything. */
const FORM_IDLE_MS = 10 * 60_000;
const TRANSIENT_STATUSES = [408, 425, 429, 500, 502, 503, 504];
const GZIP_NAME = /\.(gz|tgz|bgz|bgzip|bam|bcf)$/i;
const NAME_CHARS_MAX = 255;

export interface DownloadRequestOptions
  extends Pick<UrlDownloadOptions, 'privateHosts' | 'signal' | 'sign' | 'checkUrl'> {
  isHead?: boolean;
  /** Headers that are also sent after a redirect to another server. */
  publicHeaders?: Record<string, string>;
  beforeRequest?: (url: URL) => Promise<void>;
}

/** Follows redirects and checks each host. Returns no response if the final URL uses FTP. */
export async function followRedirects(
  deps: UrlDownloadDeps,
  remote: RemoteFileRequest,
  options: DownloadRequestOptions,
): Promise<{ url: URL; response?: IncomingMessage }> {
  let url = parseDownloadUrl(remote.url);
  let { headers = {}, form } = remote;
  let { sign } = options;
  for (let hops = 0; hops <= REDIRECTS_MAX; hops++) {
    if (url === undefined) throw new Error('it leads to a URL that is not http, https or ftp');
    options.checkUrl?.(url);
    if (url.protocol === 'ftp:') return { url };
    await options.beforeRequest?.(url);
    const sent = { ...headers, ...options.publicHeaders, ...(await sign?.(url)) };
    const response = await send(url, await findAllowedRoute(deps, url, options), { headers: sent, form }, options);
    const status = response.statusCode ?? 0;
    const { location } = response.headers;
    if (status < 300 || status >= 400 || location === undefined) return { url, response };
    response.destroy();
    const next = parseDownloadUrl(location, url);
    if (next?.origin !== url.origin) {
      headers = {};
      sign = undefined;
    }
    if (!keepsForm(status, url, next)) form = undefined;
    url = next;
  }
  throw new Error(`it redirects more than ${REDIRECTS_MAX} times`);
}

export function buildRangeRequestHeaders(span: DownloadRange): Record<string, string> {
  if (isWhole(span)) return {};
  const range = `bytes=${span.from}-${span.to === undefined ? '' : span.to - 1}`;
  return span.version === undefined ? { range } : { range, 'if-range': span.version };
}

function isWhole({ from, to }: DownloadRange): boolean {
  return from === 0 && to === undefined;
}

export function describeHttpStatus({ statusCode, statusMessage = '' }: IncomingMessage): string {
  return `its server answered ${statusCode} ${statusMessage}`.trim();
}

/** Wraps a response from `url` as a transfer. Closes it and throws if it does not contain the requested range. */
export function wrapResponseAsDownload(
  remote: RemoteFileRequest,
  url: URL,
  response: IncomingMessage,
  span: DownloadRange,
  keepsGzip = false,
): OpenDownloadConnection {
  const { statusCode: status = 0, headers } = response;
  const isSpan = isWhole(span)
    ? status === 200
    : status === 206 && headers['content-range']?.startsWith(`bytes ${span.from}-`);
  if (!isSpan) {
    response.destroy();
    if (TRANSIENT_STATUSES.includes(status)) throw new TransientDownloadError(describeHttpStatus(response));
    if (isWhole(span) || status >= 300) throw new Error(describeHttpStatus(response));
    throw new Error(
      span.version === undefined ? 'its server does not support partial downloads' : REMOTE_FILE_CHANGED_MESSAGE,
    );
  }
  const length = /^\d+$/.test(headers['content-length'] ?? '') ? Number(headers['content-length']) : undefined;
  const canResume = (status === 206 || headers['accept-ranges'] === 'bytes') && remote.form === undefined;
  const name = suggestedName(headers['content-disposition']);
  const codings = (headers['content-encoding'] ?? '').toLowerCase().match(/[\w-]+/g) ?? [];
  // Do not decode a .gz file that the server labels as gzip-encoded: users and checksums expect the compressed file.
  const isGzipFile =
    keepsGzip ||
    /^application\/(x-)?gzip/i.test(headers['content-type'] ?? '') ||
    [name, url.pathname, parseDownloadUrl(remote.url)?.pathname].some((one) => GZIP_NAME.test(one ?? ''));
  return {
    body: response,
    size: span.to === undefined ? length : span.to - span.from,
    version: canResume && !headers.etag?.startsWith('W/') ? (headers.etag ?? headers['last-modified']) : undefined,
    name,
    codings: isGzipFile && codings[0]?.endsWith('gzip') ? codings.slice(1) : codings,
    close: () => response.destroy(),
  };
}

/** Returns the file name in `Content-Disposition`, without folders and invisible characters (RFC 6266, 4.3). */
function suggestedName(header = ''): string | undefined {
  const { filename = '' } = parseDisposition(header).parameters;
  const name = (filename.split(/[/\\]/).at(-1) ?? '').replace(/[\p{Cc}\p{Cf}]/gu, '').trim();
  return /^\.*$/.test(name) ? undefined : name.slice(0, NAME_CHARS_MAX);
}

function send(
  url: URL,
  route: OutgoingRoute,
  { headers, form }: Pick<RemoteFileRequest, 'headers' | 'form'>,
  { signal, isHead }: DownloadRequestOptions,
): Promise<IncomingMessage> {
  const method = form === undefined ? 'GET' : 'POST';
  return sendOutgoingRequest(url, route, {
    method: isHead ? 'HEAD' : method,
    headers: {
      'user-agent': 'distributed-galaxy',
      accept: '*/*',
      'accept-encoding': 'identity',
      ...(form === undefined ? {} : { 'content-type': 'application/x-www-form-urlencoded' }),
      ...headers,
    },
    body: form,
    signal,
    idleMs: form === undefined ? DOWNLOAD_IDLE_TIMEOUT_MS : FORM_IDLE_MS,
  }).catch((cause: unknown) => {
    if (route.addresses === undefined || !isTunnelForbidden(cause)) throw cause;
    throw new Error(`${cause.message}; use an https URL, or ${PROXY_RESOLVES_ADVICE}`, { cause });
  });
}

/** Whether to resend a form after a redirect: where browsers would, and for a plain upgrade from http to https. */
function keepsForm(status: number, from: URL, to: URL | undefined): boolean {
  if (status === 307 || status === 308) return true;
  return status !== 303 && to?.protocol === 'https:' && to.host === from.host && to.pathname === from.pathname;
}
