/**
 * Coalesces socket writes made in the same tick. libp2p writes each part of a message separately, which costs up to
 * four system calls and packets for one small message.
 */
import type { Socket } from 'node:net';

/** The members of libp2p's TCP connection that this module uses. Its public type omits them. */
export interface Libp2pTcpConnectionInternals {
  socket: Pick<Socket, 'cork' | 'uncork' | 'writableLength'>;
  sendData(data: { byteLength: number }): unknown;
  sendReset(): void;
}

/** Maximum number of corked bytes: half of the socket's high-water mark. */
const HELD_BYTES_MAX = 8 * 1024;

export function coalesceSocketWrites(connection: Libp2pTcpConnectionInternals): void {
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
