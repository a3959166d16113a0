/**
 * Abort signals that fire when a client disconnects. Signals are expensive to create, so all requests on a connection
 * share one.
 */
import { setMaxListeners } from 'node:events';
import type { Socket } from 'node:net';

const signals = new WeakMap<Socket, AbortSignal>();

export function getClientDisconnectSignal(socket: Socket): AbortSignal {
  const known = signals.get(socket);
  if (known !== undefined) return known;
  const controller = new AbortController();
  const abort = () => controller.abort(new Error('the client disconnected'));
  // A client may pipeline many requests, each adding a listener. The gateway limits their number.
  setMaxListeners(0, controller.signal);
  if (socket.destroyed) abort();
  else socket.once('close', abort);
  signals.set(socket, controller.signal);
  return controller.signal;
}
