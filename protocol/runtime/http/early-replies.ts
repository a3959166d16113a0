/**
 * Error responses that an HTTP server writes directly to the socket, in Galaxy's format, before it has parsed a
 * request. Further input is discarded for a while; rest-of-body.ts explains why.
 */
import { maxHeaderSize, STATUS_CODES } from 'node:http';
import type { Duplex } from 'node:stream';
import type { Clock } from '../clock.js';
import { type DomainError, defineErrors, describeError } from '../errors.js';
import { REQUEST_BODY_DISCARD_BYTES_MAX, REQUEST_BODY_DISCARD_MS_MAX } from './rest-of-body.js';

export const earlyHttpRejectionErrors = defineErrors('door', {
  'address-too-long': {
    kind: 'too-large',
    say: 'The URL of the request is longer than {kib} KiB.',
    mend: 'Send fewer or shorter query parameters, in several requests if need be.',
  },
  'headers-too-large': {
    kind: 'too-large',
    say: 'The headers of the request, with its URL, are larger than {kib} KiB.',
    mend: "Send shorter headers and fewer query parameters; in a browser, delete this site's cookies.",
  },
  'too-slow': {
    kind: 'timeout',
    say: 'The request did not arrive in time.',
    mend: 'Check the connection, and send it again.',
  },
  'not-http': {
    kind: 'bad-request',
    say: 'The request could not be read as HTTP.',
    mend: 'Send plain HTTP/1.1 to this port: an address that begins with http://, not https://.',
  },
  stopping: {
    kind: 'unavailable',
    say: 'This server is shutting down and did not process the request.',
    mend: 'Send it again in a few seconds.',
  },
  'no-room': {
    kind: 'unavailable',
    say: 'This server cannot accept another connection from your address: too many requests are in progress.',
    mend: 'Try again in a few seconds, with fewer requests at a time.',
  },
});

const RETRY_AFTER_SECONDS = 5;

/** Handles an HTTP server's `clientError` event by sending a suitable error response. */
export function rejectMalformedRequest(
  error: Error & { code?: string; rawPacket?: unknown },
  socket: Duplex,
  clock: Clock,
): void {
  const size = { kib: Math.floor(maxHeaderSize / 1024) };
  if (error.code === 'ECONNRESET' || !socket.writable) socket.destroy();
  else if (error.code === 'ERR_HTTP_REQUEST_TIMEOUT')
    refuse(socket, clock, 408, 408001, earlyHttpRejectionErrors('too-slow'));
  else if (error.code !== 'HPE_HEADER_OVERFLOW')
    refuse(socket, clock, 400, 400008, earlyHttpRejectionErrors('not-http'));
  else if (isUrlTooLong(error.rawPacket))
    refuse(socket, clock, 414, 400008, earlyHttpRejectionErrors('address-too-long', size));
  else refuse(socket, clock, 431, 400008, earlyHttpRejectionErrors('headers-too-large', size));
}

/** Rejects a new connection with status 503, without serving any request. */
export function refuseConnectionWith503(socket: Duplex, clock: Clock): void {
  refuse(socket, clock, 503, 503001, earlyHttpRejectionErrors('no-room'));
}

/**
 * Whether the URL alone caused a header overflow. Only the last packet is available, so a URL split across packets
 * counts as headers.
 */
function isUrlTooLong(packet: unknown): boolean {
  if (!Buffer.isBuffer(packet) || packet.length < maxHeaderSize) return false;
  return /^[A-Z]+ \/[^\n]*$/.test(packet.toString('latin1', 0, maxHeaderSize));
}

function refuse(socket: Duplex, clock: Clock, status: number, code: number, error: DomainError): void {
  const body = JSON.stringify({ err_msg: describeError(error), err_code: code });
  const head = [
    `HTTP/1.1 ${status} ${STATUS_CODES[status]}`,
    'Content-Type: application/json',
    `Content-Length: ${Buffer.byteLength(body)}`,
    'Connection: close',
    ...(status === 503 ? [`Retry-After: ${RETRY_AFTER_SECONDS}`] : []),
  ];
  // Replace the server's data listener, so that its parser receives no more input.
  socket.removeAllListeners('data');
  let left = REQUEST_BODY_DISCARD_BYTES_MAX;
  socket.on('data', (chunk: Buffer) => {
    left -= chunk.length;
    if (left < 0) socket.destroy();
  });
  const cancel = clock.after(REQUEST_BODY_DISCARD_MS_MAX, () => socket.destroy());
  socket.once('close', cancel);
  socket.resume();
  socket.end(`${head.join('\r\n')}\r\n\r\n${body}`);
}
