/**
 * Lets a chunk of a resumable upload follow its account to a new home, although it is too large for a proxy to buffer.
 * The proxy sends `Expect: 100-continue`, and leaves the body with the client until a node has admitted the chunk.
 */
import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import { DEFAULT_REPLAYABLE_BODY_BYTE_LIMITS } from './replayable-body.js';

const CHUNK_PATH = /^\/api\/upload\/resumable_upload\/[0-9a-f]{32}(\?|$)/;
const unadmitted = new WeakSet<ServerResponse>();

export function isLargeUploadChunk({ url = '', headers }: Pick<IncomingMessage, 'url' | 'headers'>): boolean {
  const isLarge =
    headers['transfer-encoding'] !== undefined ||
    Number(headers['content-length']) > DEFAULT_REPLAYABLE_BODY_BYTE_LIMITS.eachMax;
  return isLarge && CHUNK_PATH.test(url);
}

/** Makes the server ask a peer for a large chunk only at `admitUploadChunk`. It asks for other bodies at once. */
export function deferUploadChunks(server: Server): void {
  server.on('checkContinue', (request, response) => {
    if ('remotePeer' in request.socket && isLargeUploadChunk(request)) unadmitted.add(response);
    else response.writeContinue();
    server.emit('request', request, response);
  });
}

export function admitUploadChunk(response: ServerResponse): void {
  if (unadmitted.delete(response)) response.writeContinue();
}
