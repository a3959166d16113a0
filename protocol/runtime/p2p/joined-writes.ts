/**
 * libp2p writes each piece of a message to its socket by itself, the two bytes of its length too: up to four system calls
 * and as many packets for one small message, each of which wakes the other end. Here all that is sent in one go leaves together.
 */
import type { Socket } from 'node:net';

/** What is used of libp2p's TCP connection, which leaves these out of its public type. */
export interface TcpConnection {
  socket: Pick<Socket, 'cork' | 'uncork' | 'writableLength'>;
  sendData(data: { byteLength: number }): unknown;
  sendReset(): void;
}

/** Half of what a socket takes before it asks its writer to wait. */
const HELD_BYTES_MAX = 8 * 1024;

export function joinWrites(connection: TcpConnection): void {
  const { socket } = connection;
  const sendData = connection.sendData.bind(connection);
  const sendReset = connection.sendReset.bind(connection);
  let isHolding = false;
  const flush = () => {
    if (!isHolding) return;
    isHolding = false;
    socket.uncork();
  };
  connection.sendData = (data) => {
    if (socket.writableLength + data.byteLength > HELD_BYTES_MAX) flush();
    if (!isHolding && data.byteLength <= HELD_BYTES_MAX) {
      isHolding = true;
      socket.cork();
      process.nextTick(flush);
    }
    return sendData(data);
  };
  connection.sendReset = () => {
    flush();
    sendReset();
  };
}
