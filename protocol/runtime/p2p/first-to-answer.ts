/**
 * Which of a peer's addresses answers first. A machine has several: its networks, a VPN, what containers made. libp2p tries
 * them one after the other, some seconds each, so a few that swallow what is sent keep it from ever coming to the good one.
 * Here all are greeted together, and the first that greets back as libp2p does is dialled in earnest. A TCP connection alone
 * proves nothing: a firewall or a stopped process may take it and stay silent.
 *
 * Loopback comes a little later: everybody has it, so the one who answers there is mostly this machine itself.
 */
import { connect, isIP, type Socket } from 'node:net';
import type { Clock } from '../clock.js';

export interface TcpAddress {
  host: string;
  port: number;
}

const LOOPBACK_LATER_MS = 200;
/** Each side's first word on every connection of libp2p (multistream-select): its length, the protocol, a line end. */
const GREETING = Buffer.from('\u0013/multistream/1.0.0\n');

/** Rejects with what each of them said, as an AggregateError, or with the signal's reason. */
export async function firstToAnswer<Address extends TcpAddress>(
  addresses: readonly Address[],
  clock: Pick<Clock, 'after'>,
  signal: AbortSignal,
): Promise<Address> {
  signal.throwIfAborted();
  const over = new AbortController();
  const ended = AbortSignal.any([signal, over.signal]);
  const others = addresses.filter((address) => !isLoopback(address));
  const loopback = addresses.filter(isLoopback);
  const greeted = others.map((address) => greet(address, ended));
  // Sooner when nobody else is left who could answer.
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

function greet<Address extends TcpAddress>(address: Address, ended: AbortSignal): Promise<Address> {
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
    socket.write(GREETING);
    // What comes in one piece here is 20 bytes long; anybody else's first byte is another one.
    socket.once('data', (bytes: Buffer) => {
      if (bytes[0] === GREETING[0]) end(() => resolve(address));
      else end(() => reject(new Error(`somebody else answers at ${address.host}:${address.port}`)));
    });
    socket.once('close', () => end(() => reject(new Error(`${address.host}:${address.port} hung up`))));
    // Stays: an error may come after the end, too.
    socket.on('error', (error) => end(() => reject(error)));
  });
}

function isLoopback({ host }: TcpAddress): boolean {
  return host === 'localhost' || host === '::1' || (isIP(host) === 4 && host.startsWith('127.'));
}
