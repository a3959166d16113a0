/** A client goes away by closing its connection. So all requests on one share a signal, which is dear to make. */
import { setMaxListeners } from 'node:events';
import type { Socket } from 'node:net';

const signals = new WeakMap<Socket, AbortSignal>();

export function goneSignal(socket: Socket): AbortSignal {
  const known = signals.get(socket);
  if (known !== undefined) return known;
  const gone = new AbortController();
  const abort = () => gone.abort(new Error('the client went away'));
  // A client may send many requests without waiting for answers; the gateway bounds how many.
  setMaxListeners(0, gone.signal);
  if (socket.destroyed) abort();
  else socket.once('close', abort);
  signals.set(socket, gone.signal);
  return gone.signal;
}
