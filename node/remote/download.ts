/**
 * This folder downloads files from other servers, and decides which hosts may be contacted.
 *
 * This file streams an http, https, ftp or zip URL. It resumes an interrupted transfer if the server confirms that the
 * file is unchanged, and waits when the server limits its request rate.
 */

import type { IncomingMessage } from 'node:http';
import { getPlaceholderSecretId } from '../../protocol/account/url-secrets.js';
import { sleep } from '../../protocol/runtime/clock.js';
import { ForwardProxyError, IdleConnectionError } from '../../protocol/runtime/outgoing/client.js';
import { getExponentialDelayMs } from '../../protocol/runtime/waiting/backoff.js';
import { startDeadline } from '../../protocol/runtime/waiting/deadline.js';
import { formatRedactedUrl } from './allowed-hosts.js';
import { decodeContentEncoding } from './content-coding.js';
import { parseRetryAfterHeaderMs, RetryAfterPausesByHost } from './host-pauses.js';
import { buildRangeRequestHeaders, describeHttpStatus, followRedirects, wrapResponseAsDownload } from './http.js';
import { findAllowedRoute } from './route.js';
import {
  type DownloadRange,
  describeDownloadFailure,
  type OpenDownloadConnection,
  REMOTE_FILE_CHANGED_MESSAGE,
  type RemoteFileRequest,
  TransientDownloadError,
  type UrlDownloadDeps,
  type UrlDownloadOptions,
} from './transfer.js';
import { parseZipMemberUrl, readZipMember, resolveDownloadUrl } from './zip-member.js';

export type { RemoteFileRequest, UrlDownloadDeps, UrlDownloadOptions };

const DOWNLOAD_TIMEOUT_MS = 24 * 60 * 60 * 1000;
/** Maximum number of consecutive download attempts that fail without receiving any data. */
const FAILURES_MAX = 3;
const RESUMED_MAX = 20;
const PAUSE = { firstMs: 1000, mostMs: 10_000 };
/** Default total wait for rate limits, short enough for downloads that an API request waits for. */
const WAIT_MAX_MS = 40_000;
/** Backoff after a 429 response without `Retry-After`. Such limits are usually per minute. */
const RATE_PAUSE = { firstMs: 2000, mostMs: 60_000 };
const REFUSALS_MAX = 30;
const TRANSIENT_CODES = new Set([
  'ECONNRESET',
  'ECONNREFUSED',
  'ETIMEDOUT',
  'EPIPE',
  'EAI_AGAIN',
  'ERR_STREAM_PREMATURE_CLOSE',
]);

/** Part of the file has arrived and the server cannot resume, so only a new download can succeed. */
export class UnresumableDownloadError extends Error {}

/** Carries an error that reaches the caller unchanged, as its `cause`. */
class Rejected extends Error {}

export function downloadTooLargeError(bytesMax: number): Error {
  return new Error(`The file exceeds this node's size limit of ${bytesMax} bytes.`);
}

/**
 * Streams the content of a remote file.
 * @throws A plain `Error` worded for the user who supplied the URL
 */
export async function* download(
  deps: UrlDownloadDeps,
  remote: RemoteFileRequest,
  options: UrlDownloadOptions,
): AsyncGenerator<Buffer> {
  if (getPlaceholderSecretId(remote.url) !== undefined) {
    throw new Error(
      'The URL was sealed for another account, or with a key that this node has lost. Import the file again from its original link.',
    );
  }
  const ended = new AbortController();
  const limit = startDeadline(deps.clock, DOWNLOAD_TIMEOUT_MS, options.signal, ended.signal);
  const member = parseZipMemberUrl(remote.url);
  const source = member ? { ...remote, url: member.archive.href } : remote;
  const file = new RemoteFile(deps, source, { ...options, signal: limit.signal });
  try {
    const content = member
      ? readZipMember(member, (from, length) => file.read({ from, to: from + length }))
      : file.whole();
    let bytes = 0;
    for await (const chunk of content) {
      bytes += chunk.length;
      checkSize(bytes, options);
      yield chunk;
    }
    limit.signal.throwIfAborted();
  } catch (cause) {
    if (cause instanceof Rejected) throw cause.cause;
    options.signal.throwIfAborted();
    if (limit.signal.aborted) throw new Error('The download took longer than a day.');
    const url = resolveDownloadUrl(remote.url);
    const message = `${url ? formatRedactedUrl(url) : 'The URL'} could not be fetched: ${describeDownloadFailure(cause)}.`;
    throw cause instanceof UnresumableDownloadError
      ? new UnresumableDownloadError(message, { cause })
      : new Error(message, { cause });
  } finally {
    // Close any connection that a decoder's read-ahead left open, and cancel the deadline.
    ended.abort();
  }
}

function checkSize(bytes: number, { bytesMax }: UrlDownloadOptions): void {
  if (bytes > bytesMax) throw new Rejected('too large', { cause: downloadTooLargeError(bytesMax) });
}

/** Whether an error of `download` was caused by a server that may only be restarting. */
export function isTransientDownloadFailure(error: unknown): boolean {
  return error instanceof Error && error.cause instanceof Error && isTransient(error.cause);
}

function isTransient(error: unknown): boolean {
  if (error instanceof ForwardProxyError) return error.status === undefined || error.status >= 500;
  if (error instanceof TransientDownloadError || error instanceof IdleConnectionError) return true;
  return TRANSIENT_CODES.has((error as NodeJS.ErrnoException).code ?? '');
}

class RemoteFile {
  private readonly pauses: RetryAfterPausesByHost;
  private readonly waitMaxMs: number;
  private waitedMs = 0;

  constructor(
    private readonly deps: UrlDownloadDeps,
    private readonly remote: RemoteFileRequest,
    private readonly options: UrlDownloadOptions,
  ) {
    this.pauses = deps.pauses ?? new RetryAfterPausesByHost();
    this.waitMaxMs = options.waitMaxMs ?? WAIT_MAX_MS;
  }

  /** Yields the whole decoded file. Decoding wraps `read`, because resume offsets count encoded bytes. */
  async *whole(): AsyncGenerator<Buffer> {
    let codings: string[] = [];
    const encoded = this.read({ from: 0 }, (transfer) => {
      codings = transfer.codings ?? [];
      if (transfer.name !== undefined) this.options.onName?.(transfer.name);
    });
    // The response's `Content-Encoding` values are known once the first chunk has arrived.
    const first = await encoded.next();
    if (first.done) return;
    async function* all() {
      yield first.value;
      yield* encoded;
    }
    yield* decodeContentEncoding(all(), codings);
  }

  /** Yields exactly the bytes of the span, over as many connections as it takes. */
  async *read(
    { from, to }: DownloadRange,
    onStart?: (transfer: OpenDownloadConnection) => void,
  ): AsyncGenerator<Buffer> {
    const { onProgress, onSize, signal } = this.options;
    let size: number | undefined;
    let version: string | undefined;
    let arrived = 0;
    let failures = 0;
    for (let tries = 0; ; tries++) {
      let transfer: OpenDownloadConnection | undefined;
      try {
        transfer = await this.open({ from: from + arrived, to, version: arrived > 0 ? version : undefined });
        if (arrived === 0) {
          ({ size, version } = transfer);
          checkSize(size ?? 0, this.options);
          onStart?.(transfer);
          await onSize?.(size).catch((cause: unknown) => {
            throw new Rejected('rejected by the caller', { cause });
          });
        }
        for await (const chunk of transfer.body) {
          arrived += chunk.length;
          failures = 0;
          checkSize(arrived, this.options);
          if (size !== undefined && arrived > size) throw new Error(REMOTE_FILE_CHANGED_MESSAGE);
          onProgress?.(arrived, size);
          yield chunk;
        }
        if (size === undefined || arrived === size) return;
        throw new TransientDownloadError('the connection closed before the whole file was received');
      } catch (error) {
        if (signal.aborted || !isTransient(error) || failures >= FAILURES_MAX || tries >= RESUMED_MAX) throw error;
        if (arrived > 0 && version === undefined)
          throw new UnresumableDownloadError(describeDownloadFailure(error), { cause: error });
      } finally {
        transfer?.close();
      }
      await sleep(this.deps.clock, getExponentialDelayMs(failures++, PAUSE), signal);
    }
  }

  private async open(span: DownloadRange): Promise<OpenDownloadConnection> {
    const { deps, remote, options, pauses } = this;
    const request = {
      ...options,
      publicHeaders: buildRangeRequestHeaders(span),
      beforeRequest: (url: URL) => this.awaitHost(url),
    };
    for (let refusals = 0; ; refusals++) {
      const { url, response } = await followRedirects(deps, remote, request);
      if (response === undefined) {
        // The FTP library is loaded on demand, because most processes never need it.
        const { openFtp } = await import('./ftp.js');
        return openFtp(url, await findAllowedRoute(deps, url, options), span, options.signal);
      }
      const pauseMs = requestedPause(response, refusals, deps.clock.now());
      if (pauseMs === undefined) {
        pauses.served(url.host, deps.clock.monotonic());
        return wrapResponseAsDownload(remote, url, response, span, options.keepsGzip);
      }
      response.destroy();
      // Apply the server's requested pause to other downloads only if it is within `waitMaxMs`, so that one response
      // cannot block a host for all users for hours.
      if (pauseMs <= this.waitMaxMs) pauses.refused(url.host, pauseMs, deps.clock.monotonic());
      if (this.waitedMs + pauseMs > this.waitMaxMs || refusals >= REFUSALS_MAX) {
        throw new Error(`${describeHttpStatus(response)}; ${retryAdvice(pauseMs)}`);
      }
    }
  }

  /**
   * Waits out the host's rate limit. Fails immediately if it has lasted too long, so that each link does not wait
   * again.
   */
  private async awaitHost({ host }: URL): Promise<void> {
    const { clock } = this.deps;
    const pause = this.pauses.current(host, clock.monotonic());
    if (pause === undefined) return;
    this.waitedMs += pause.remainingMs;
    if (Math.floor(Math.max(this.waitedMs, pause.totalMs)) > this.waitMaxMs) {
      throw new Error(`its server keeps asking this node to wait; ${retryAdvice(pause.remainingMs)}`);
    }
    this.options.onWait?.(host, pause.remainingMs);
    await sleep(clock, Math.ceil(pause.remainingMs), this.options.signal);
  }
}

function requestedPause({ statusCode, headers }: IncomingMessage, refusals: number, now: number): number | undefined {
  if (statusCode === 429) return parseRetryAfterHeaderMs(headers, now) ?? getExponentialDelayMs(refusals, RATE_PAUSE);
  return statusCode === 503 ? parseRetryAfterHeaderMs(headers, now) : undefined;
}

function retryAdvice(pauseMs: number): string {
  const minutes = Math.ceil(pauseMs / 60_000);
  return `try again in ${minutes === 1 ? 'a minute' : `${minutes} minutes`}`;
}
