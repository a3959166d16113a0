/** The parts that HTTP and FTP downloads share: their options and their failures. */
import type { Clock } from '../../protocol/runtime/clock.js';
import type { EnvironmentVariables } from '../../protocol/runtime/outgoing/proxy-settings.js';
import type { RetryAfterPausesByHost } from './host-pauses.js';

export interface RemoteFileRequest {
  url: string;
  /** These headers go only to the URL's own server, not to one that it redirects to. */
  headers?: Record<string, string>;
  /** URL-encoded form fields to POST in order to get the file. */
  form?: string;
}

export interface UrlDownloadDeps {
  clock: Clock;
  /** Resolves a host name to all its IP addresses. */
  resolve?: (host: string) => Promise<string[]>;
  /** The proxy variables. The default is the environment of the process. */
  environment?: EnvironmentVariables;
  /** Downloads that share this object all wait when a server tells one of them to. */
  pauses?: RetryAfterPausesByHost;
}

export interface UrlDownloadOptions {
  /** Non-public hosts that may be contacted (see allowed-hosts.ts). */
  privateHosts: readonly string[];
  bytesMax: number;
  signal: AbortSignal;
  /** How long the download may wait in total for servers that limit their request rate. */
  waitMaxMs?: number;
  /** Whether the caller expects a gzip file, so that `Content-Encoding: gzip` describes the file itself. */
  keepsGzip?: boolean;
  /** Returns headers for each request to the URL's own server. It is called when the request is sent. */
  sign?: (url: URL) => Record<string, string> | Promise<Record<string, string>>;
  /** Called with each URL before it is contacted, also after a redirect. If it throws, the download stops. */
  checkUrl?: (url: URL) => void;
  /** Called with the file's size once the server responds. If it throws, the download stops. */
  onSize?: (bytes: number | undefined) => Promise<void>;
  /** Called if the server suggests a file name. */
  onName?: (name: string) => void;
  onProgress?: (arrived: number, size: number | undefined) => void;
  onWait?: (host: string, ms: number) => void;
}

/** The byte range of a file that one connection requests. */
export interface DownloadRange {
  from: number;
  /** The offset after the last byte. The default is the end of the file. */
  to?: number | undefined;
  /** The version that the file must still have, when a download is resumed. */
  version?: string | undefined;
}

/** An open connection that delivers a byte range of a file. */
export interface OpenDownloadConnection {
  body: AsyncIterable<Buffer>;
  /** The length of the range, if the server reports it. */
  size: number | undefined;
  /** Identifies the file's current content. Undefined if the transfer cannot be resumed. */
  version: string | undefined;
  name?: string | undefined;
  /** The content codings to remove, in the order in which the server applied them. */
  codings?: string[];
  close(): void;
}

/** How long a server may send nothing before the connection times out. */
export const DOWNLOAD_IDLE_TIMEOUT_MS = 60_000;
export const REMOTE_FILE_CHANGED_MESSAGE = 'the file changed during the download';

/** A download error that a retry may fix, such as a busy server or a broken connection. */
export class TransientDownloadError extends Error {}

const REASONS: Record<string, string> = {
  ENOTFOUND: 'there is no server of that name',
  EAI_AGAIN: 'its name could not be looked up',
  ECONNREFUSED: 'its server refused the connection',
  ECONNRESET: 'its server closed the connection',
  ETIMEDOUT: 'its server did not respond',
  Z_BUF_ERROR: 'its compressed data is truncated',
  Z_DATA_ERROR: 'its compressed data is damaged',
};

/** Describes a failure in words that follow "could not be fetched:". */
export function describeDownloadFailure(error: unknown): string {
  const { code = '', message } = error as NodeJS.ErrnoException;
  if (/SELF_SIGNED|UNABLE_TO_(VERIFY_LEAF|GET_ISSUER)/.test(code))
    return `its certificate is not trusted (${message}); the administrator can add its authority to NODE_EXTRA_CA_CERTS`;
  return REASONS[code] ?? message;
}
