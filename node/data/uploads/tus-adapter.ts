/** Adapts @tus/server to real clients and to this project's errors. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { ERRORS, type Server as TusServer, type Upload } from '@tus/server';
import { type DomainError, describeError, isDomainError } from '../../../protocol/runtime/errors.js';

interface Server {
  handle(request: IncomingMessage, response: ServerResponse): Promise<void>;
}

/** A failure as TUS reports it; the client shows the text. */
export interface TusError {
  status_code: number;
  body: string;
}

const STATUS: Partial<Record<DomainError['kind'], number>> = {
  'no-space': 507,
  'too-large': 413,
  'too-many': 429,
  unavailable: 503,
  'not-found': 404,
};

export function toTusError(error: DomainError): TusError {
  return { status_code: STATUS[error.kind] ?? 400, body: `${describeError(error)}\n` };
}

export function uploadNotFound(): TusError {
  const causes = 'It has been used, has expired, or was lost when its node failed.';
  return { status_code: 404, body: `There is no such upload. ${causes} Send the file again.\n` };
}

/**
 * Handles one request, and resolves once the server has stopped writing to the upload.
 *
 * `Server.handle` waits for its response to be flushed, which never happens on a closed connection. The connection's
 * `close` event comes too early, since received bytes are still being written then. The call of `end` marks the right
 * moment.
 */
export function handleTusRequest(server: Server, request: IncomingMessage, response: ServerResponse): Promise<void> {
  dropEmptyMetadata(request);
  return new Promise((resolve, reject) => {
    const { end } = response;
    response.end = (...args: unknown[]) => {
      resolve();
      return Reflect.apply(end, response, args);
    };
    server.handle(request, response).then(resolve, reject);
  });
}

/** Appends a body of at most `bytesMax` to an upload until `signal` aborts, and returns the new offset. */
type BodyWriter = (body: IncomingMessage, upload: Upload, bytesMax: number, signal: AbortSignal) => Promise<number>;

/**
 * Makes the server pass request bodies straight to `write`. Its own chain of six streams costs more than hashing and
 * counting together. The library has no option for this, so a protected method is replaced, and `exposeRawBody` must be
 * called for each request.
 */
export function replaceBodyWriter({ handlers }: TusServer, write: BodyWriter): void {
  const writeToStore = async (
    body: IncomingMessage | null,
    upload: Upload,
    bytesMax: number,
    { signal }: { signal: AbortSignal },
  ) => {
    if (signal.aborted) throw ERRORS.ABORTED;
    // The library creates an empty upload by writing no body.
    if (body === null) return upload.offset;
    return write(body, upload, bytesMax, signal).catch((error: unknown) => {
      if (isDomainError(error)) throw error;
      throw body.readableAborted ? ERRORS.ABORTED : ERRORS.FILE_WRITE_ERROR;
    });
  };
  for (const handler of [handlers.POST, handlers.PATCH]) Object.assign(handler, { writeToStore });
}

export function exposeRawBody(request: Request, raw: IncomingMessage): void {
  Object.defineProperty(request, 'body', { value: raw });
}

/** tuspy sends an empty header when it has no metadata, which the protocol does not allow. */
function dropEmptyMetadata(request: IncomingMessage): void {
  if (request.headers['upload-metadata'] !== '') return;
  delete request.headers['upload-metadata'];
  const { rawHeaders } = request;
  for (let index = rawHeaders.length - 2; index >= 0; index -= 2) {
    if (rawHeaders[index]?.toLowerCase() === 'upload-metadata') rawHeaders.splice(index, 2);
  }
}
