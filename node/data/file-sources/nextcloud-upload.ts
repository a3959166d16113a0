/**
 * Uploads a file to Nextcloud in chunks, so that no request exceeds the limit of its web server. It uses version 1 of
 * the protocol, which limits neither the size nor the number of chunks:
 * https://docs.nextcloud.com/server/30/developer_manual/client_apis/WebDAV/chunking.html
 *
 * rclone cannot do this in version 1.60, or for content of unknown size.
 */
import { posix } from 'node:path';
import { sleep } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { sendOutgoingRequest } from '../../../protocol/runtime/outgoing/client.js';
import { fileSourceErrors } from '../../remote/errors.js';
import { type FileSourceLocation, formatFileSourceUri, type RemoteFileSource } from './file-sources.js';
import type { FileSourceDeps, MeteredContent } from './source-access.js';
import { findSourceRoute, toConnectionError } from './source-connection.js';
import { WRITE_IDLE_MS } from './source-write.js';

const CHUNK_BYTES_MAX = 8 * 2 ** 20;
const CHUNK_BYTES_MIN = 128 * 1024;
const ASSEMBLY_POLL_MS = 2000;
const ENDPOINT = /^(.*\/remote\.php)\/(?:dav\/files\/([^/]+)|webdav)(\/.*)?$/;
/** The responses of a server that has no folder for this user's chunks, or has it elsewhere. */
const UNSUPPORTED = [301, 302, 307, 308, 400, 401, 403, 404, 405, 409, 501];
/** The responses of a web server that has stopped waiting while Nextcloud joins the chunks. */
const STILL_ASSEMBLING = [502, 504, 524];
const CAUSES: [statuses: number[], name: Parameters<typeof fileSourceErrors>[0]][] = [
  [[401], 'credentials-rejected'],
  [[403], 'access-denied'],
  [[413], 'too-large'],
  [[507], 'full'],
  [[408, 423, 429, 500, 502, 503, 504], 'down'],
];

interface UploadTarget {
  source: RemoteFileSource;
  uri: string;
  chunksUrl: string;
  fileUrl: string;
  authorization: string;
}

/** Returns undefined unless the source has an address of Nextcloud's form. Errors name `location`. */
export function planNextcloudUpload(
  deps: FileSourceDeps,
  { source, path }: FileSourceLocation<RemoteFileSource>,
  partialPath: string,
): NextcloudUpload | undefined {
  if (source.connection.type !== 'webdav') return undefined;
  const { url, user = '', password = '', bearerToken } = source.connection;
  const [, base, userId = encodeURIComponent(user), folder = ''] = ENDPOINT.exec(url) ?? [];
  if (base === undefined || userId === '') return undefined;
  const inside = posix.join('/', source.root, partialPath).split('/').map(encodeURIComponent).join('/');
  const basic = `Basic ${Buffer.from(`${user}:${password}`).toString('base64')}`;
  return new NextcloudUpload(deps, {
    source,
    uri: formatFileSourceUri(source, path),
    chunksUrl: `${base}/dav/uploads/${userId}/${posix.parse(partialPath).name}`,
    fileUrl: `${base}/dav/files/${userId}${folder.replace(/\/$/, '')}${inside}`,
    authorization: bearerToken && !password ? `Bearer ${bearerToken}` : basic,
  });
}

export class NextcloudUpload {
  private chunkBytes = CHUNK_BYTES_MAX;
  private sent = 0;

  constructor(
    private readonly deps: FileSourceDeps,
    private readonly target: UploadTarget,
  ) {}

  /** Returns false if the server accepts no chunks. */
  async begin(signal: AbortSignal): Promise<boolean> {
    return (await this.request('MKCOL', '', { accepted: UNSUPPORTED, signal })) < 300;
  }

  /** Stores the content. The file's folder must exist. `readStoredSize` looks the file up. */
  async send(content: MeteredContent, readStoredSize: () => Promise<number | undefined>, signal: AbortSignal) {
    const buffer = Buffer.allocUnsafe(CHUNK_BYTES_MAX);
    let filled = 0;
    for await (let piece of content.read()) {
      while (filled + piece.length > buffer.length) {
        buffer.set(piece.subarray(0, buffer.length - filled), filled);
        piece = piece.subarray(buffer.length - filled);
        await this.sendChunks(buffer, content, signal);
        filled = 0;
      }
      buffer.set(piece, filled);
      filled += piece.length;
    }
    await this.sendChunks(buffer.subarray(0, filled), content, signal);
    const headers = { destination: this.target.fileUrl, 'oc-total-length': String(this.sent) };
    if ((await this.request('MOVE', '.file', { headers, accepted: STILL_ASSEMBLING, signal })) < 300) return;
    content.report();
    // The idle deadline of the write ends this wait.
    while ((await readStoredSize()) !== this.sent) await sleep(this.deps.clock, ASSEMBLY_POLL_MS, signal);
  }

  async discard(signal: AbortSignal): Promise<void> {
    await this.request('DELETE', '', { accepted: UNSUPPORTED, signal });
  }

  private async sendChunks(bytes: Buffer, content: MeteredContent, signal: AbortSignal): Promise<void> {
    for (let rest = bytes; ;) {
      const body = rest.subarray(0, this.chunkBytes);
      try {
        // The server joins the chunks in the order of their names.
        await this.request('PUT', String(this.sent).padStart(16, '0'), { body, signal });
      } catch (error) {
        // A web server may close the connection before its status 413 has been read.
        const mayBeTooLarge =
          isDomainError(error, 'file-sources/too-large') ||
          (this.sent === 0 && isDomainError(error, 'file-sources/down') && error.cause !== undefined);
        if (!mayBeTooLarge || body.length <= CHUNK_BYTES_MIN) throw error;
        this.chunkBytes = Math.max(CHUNK_BYTES_MIN, Math.floor(body.length / 4));
        continue;
      }
      this.sent += body.length;
      content.report();
      rest = rest.subarray(body.length);
      if (rest.length === 0) return;
    }
  }

  /** Returns the status if it means success or is `accepted`. Redirects are not followed. */
  private async request(
    method: string,
    name: string,
    options: { headers?: Record<string, string>; body?: Buffer; accepted?: number[]; signal: AbortSignal },
  ): Promise<number> {
    const { uri, chunksUrl, authorization } = this.target;
    const { body = Buffer.alloc(0), accepted = [], signal } = options;
    const url = new URL(`${chunksUrl}/${name}`);
    const route = await findSourceRoute(this.deps, this.target, url, signal);
    const headers = {
      ...{ 'user-agent': 'distributed-galaxy', 'content-length': String(body.length), authorization },
      ...options.headers,
    };
    const sending = sendOutgoingRequest(url, route, { method, headers, body, signal, idleMs: WRITE_IDLE_MS });
    const response = await sending.catch((error: unknown) => {
      signal.throwIfAborted();
      throw toConnectionError(error, uri);
    });
    response.destroy();
    const { statusCode: status = 500 } = response;
    if (status < 300 || accepted.includes(status)) return status;
    const [, cause = 'failed'] = CAUSES.find(([statuses]) => statuses.includes(status)) ?? [];
    throw fileSourceErrors(cause, { uri, reason: `it answered ${status} during an upload in chunks` });
  }
}
