/**
 * Finds the first responsive address of a peer. libp2p tries addresses sequentially, for seconds each, so a few that
 * drop packets (VPNs, container networks) can prevent it from reaching the right one. This module sends the libp2p
 * greeting to all of them at once. A TCP connection alone proves nothing, since a firewall or a suspended process may
 * accept it.
 * Loopback addresses are tried slightly later, because they usually lead to this machine and not to the peer.
 */
import { connect, isIP, type Socket } from 'node:net';
import type { Clock } from '../clock.js';

export interface TcpAddress {
  host: string;
  port: number;
}

const LOOPBACK_LATER_MS = 200;
/** The multistream-select header that starts every libp2p connection: length, protocol and newline. */
const GREETING = Buffer.from('\u0013/multistream/1.0.0\n');

/**
 * Returns the first address that responds to a libp2p greeting. `onAccept` is called if another machine accepts a
 * connection, which it does before a busy process can respond.
 * @throws An `AggregateError` of all failures, or the signal's reason
 */
export async function findFirstResponsiveAddress<Address extends TcpAddress>(
  addresses: readonly Address[],
  clock: Pick<Clock, 'after'>,
  signal: AbortSignal,
  onAccept = () => {},
): Promise<Address> {
  signal.throwIfAborted();
  const over = new AbortController();
  const ended = AbortSignal.any([signal, over.signal]);
  const others = addresses.filter((address) => !isLoopback(address));
  const loopback = addresses.filter(isLoopback);
  const greeted = others.map((address) => greet(address, ended, onAccept));
  // Try loopback after the delay, or as soon as all other attempts have finished.
  const later = new Promise<void>((resolve) => {
    const cancel = clock.after(LOOPBACK_LATER_MS, resolve);
    ended.addEventListener('abort', () => {
      cancel();
      resolve();
    });
    void Promise.allSettled(greeted).then(() => resolve());
  });
  try {
    return await Promise.any([...greeted, ...loopback.map((address) => later.then(() => greet(address, ended)))]);
  } catch (error) {
    signal.throwIfAborted();
    throw error;
  } finally {
    over.abort();
  }
}

function greet<Address extends TcpAddress>(
  address: Address,
  ended: AbortSignal,
  onAccept = () => {},
): Promise<Address> {
  return new Promise((resolve, reject) => {
    if (ended.aborted) return reject(ended.reason);
    const socket: Socket = connect({ host: address.host, port: address.port });
    const end = (act: () => void) => {
      ended.removeEventListener('abort', onAbort);
      socket.destroy();
      act();
    };
    const onAbort = () => end(() => reject(ended.reason));
    ended.addEventListener('abort', onAbort, { once: true });
    socket.once('connect', onAccept);
    socket.write(GREETING);
    // The 20-byte greeting arrives in one piece, and its first byte distinguishes it from other protocols.
    socket.once('data', (bytes: Buffer) => {
      if (bytes[0] === GREETING[0]) end(() => resolve(address));
      else end(() => reject(new Error(`the service at ${address.host}:${address.port} is not a libp2p peer`)));
    });
    socket.once('close', () => end(() => reject(new Error(`${address.host}:${address.port} closed the connection`))));
    // Keep this listener, because errors can also occur after the socket is destroyed.
    socket.on('error', (error) => end(() => reject(error)));
  });
}

function isLoopback({ host }: TcpAddress): boolean {
  return host === 'localhost' || host === '::1' || (isIP(host) === 4 && host.startsWith('127.'));
}
