/**
 * Gives an accepted socket the `onread` behaviour that Node offers only to dialling sockets. Otherwise every TLS record
 * from a peer behind NAT costs an allocation and a copy. This uses Node's internals, and does nothing if they differ.
 */
import type { Socket } from 'node:net';

interface SocketInternals {
  _handle?: { useUserBuffer?(buffer: Uint8Array): void } | null;
}

/** Makes the socket read into the given buffers. Returns false if it keeps emitting `data` events instead. */
export function readIntoOwnBuffers(
  socket: Socket,
  { buffer, callback }: { buffer(): Uint8Array; callback(length: number): boolean },
): boolean {
  const symbols = Object.getOwnPropertySymbols(socket);
  const [current, next, onRead] = ['kBuffer', 'kBufferGen', 'kBufferCb'].map((name) =>
    symbols.find(({ description }) => description === name),
  );
  const handle = (socket as SocketInternals)._handle;
  if (!current || !next || !onRead || !handle?.useUserBuffer || socket.readableLength > 0) return false;
  const first = buffer();
  Object.assign(socket, { [current]: first, [next]: buffer, [onRead]: callback });
  handle.useUserBuffer(first);
  return true;
}
