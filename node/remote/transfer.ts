/** The parts that HTTP and FTP downloads share: their options, their failures, and the check of a host's addresses. */
import { lookup } from 'node:dns/promises';
import { isIP } from 'node:net';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { HostPauses } from './host-pauses.js';
import { hostOf, refusalOf } from './reach.js';

export interface Remote {
  url: string;
  /** These headers go only to the URL's own server, not to one that it redirects to. */
  headers?: Record<string, string>;
  /** The encoded fields of a form, which the server answers with the file. */
  form?: string;
}

export interface DownloadDeps {
  clock: Clock;
  /** Returns all addresses of a name. */
  resolve?: (host: string) => Promise<string[]>;
  /** Downloads that share this object all wait when a server tells one of them to. */
  pauses?: HostPauses;
}

export interface DownloadOptions {
  /** See `reach.ts`. */
  privateHosts: readonly string[];
  bytesMax: number;
  signal: AbortSignal;
  /** How long the download may wait in total for servers that limit their request rate. */
  waitMaxMs?: number;
  /** Whether the caller expects a gzip file, so that `Content-Encoding: gzip` describes the file itself. */
  keepsGzip?: boolean;
  /** Returns headers for each request to the URL's own server. It is called when the request is sent. */
  sign?: (url: URL) => Record<string, string>;
  /** Is called when the server has answered. An error from it ends the download. */
  onSize?: (bytes: number | undefined) => Promise<void>;
  /** Is called if the server suggests a file name. */
  onName?: (name: string) => void;
  onProgress?: (arrived: number, size: number | undefined) => void;
  onWait?: (host: string, ms: number) => void;
}

/** The bytes of a file that one connection asks for. */
export interface Span {
  from: number;
  /** The offset after the last byte. The default is the end of the file. */
  to?: number | undefined;
  /** The version that the file must still have, when a download is resumed. */
  version?: string | undefined;
}

/** One open connection that delivers a span. */
export interface Transfer {
  body: AsyncIterable<Buffer>;
  /** The length of the span, if the server tells it. */
  size: number | undefined;
  /** Identifies the file's current content. Undefined if the transfer cannot be resumed. */
  version: string | undefined;
  name?: string | undefined;
  /** The content codings to remove, in the order in which the server applied them. */
  codings?: string[];
  close(): void;
}

/** How long a server may stay silent. */
export const IDLE_MS = 60_000;
export const FILE_CHANGED = 'the file was changed while it was fetched';

/** Another attempt may succeed: the server is busy, or the connection broke. */
export class TransientError extends Error {}

/**
 * Resolves the URL's host and applies the address rules. The caller connects to exactly these addresses, so a name server
 * cannot give one answer to the check and another to the socket.
 */
export async function allowedAddresses(
  { resolve = addressesOf }: DownloadDeps,
  url: URL,
  { privateHosts, signal }: Pick<DownloadOptions, 'privateHosts' | 'signal'>,
): Promise<string[]> {
  const host = hostOf(url);
  const addresses = isIP(host) ? [host] : await resolve(host);
  signal.throwIfAborted();
  const refusal = refusalOf(privateHosts, host, addresses);
  if (refusal !== undefined) throw new Error(refusal);
  return addresses;
}

async function addressesOf(host: string): Promise<string[]> {
  return (await lookup(host, { all: true })).map(({ address }) => address);
}

const REASONS: Record<string, string> = {
  ENOTFOUND: 'there is no server of that name',
  EAI_AGAIN: 'its name could not be looked up',
  ECONNREFUSED: 'its server takes no connections',
  ECONNRESET: 'its server ended the connection',
  ETIMEDOUT: 'its server does not answer',
  Z_BUF_ERROR: 'its compressed data is cut short',
  Z_DATA_ERROR: 'its compressed data is damaged',
};

/** Describes a failure in words that follow "could not be fetched:". */
export function failureReason(error: unknown): string {
  const { code = '', message } = error as NodeJS.ErrnoException;
  return REASONS[code] ?? message;
}
