import { once } from 'node:events';
import http, { type IncomingMessage, type ServerResponse } from 'node:http';
import { type AddressInfo, connect, type Socket } from 'node:net';
import { Readable } from 'node:stream';
import { afterEach, expect, it } from 'vitest';
import {
  discardBodyAfterResponse,
  REQUEST_BODY_DISCARD_BYTES_MAX,
  REQUEST_BODY_DISCARD_MS_MAX,
} from '../../../../protocol/runtime/http/rest-of-body.js';
import { ManualClock } from '../../../support/manual-clock.js';

/** A manual clock that counts its active interval timers. */
class WatchedClock extends ManualClock {
  pending = 0;
  private waiting: (() => void)[] = [];

  /** Resolves when all interval timers have been cancelled. */
  async quiet(): Promise<void> {
    while (this.pending > 0) await new Promise<void>((resolve) => this.waiting.push(resolve));
  }

  override every(intervalMs: number, run: () => void) {
    const cancel = super.every(intervalMs, run);
    this.pending += 1;
    let isOver = false;
    return () => {
      if (!isOver) this.pending -= 1;
      isOver = true;
      cancel();
      for (const wake of this.waiting.splice(0)) wake();
    };
  }
}

const open: { close(): void }[] = [];
afterEach(() => {
  for (const one of open.splice(0)) one.close();
});

async function serve(handler: (request: IncomingMessage, response: ServerResponse) => void) {
  const clock = new WatchedClock();
  const server = http.createServer((request, response) => {
    discardBodyAfterResponse(request, response, clock);
    handler(request, response);
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const socket = connect((server.address() as AddressInfo).port, '127.0.0.1');
  open.push({
    close() {
      socket.destroy();
      server.closeAllConnections();
      server.close();
    },
  });
  return { clock, socket };
}

/** Resolves once the socket has received the given text. */
async function received(socket: Socket, text: string): Promise<void> {
  let got = '';
  for (;;) {
    got += String((await once(socket, 'data'))[0]);
    if (got.includes(text)) return;
  }
}

/** Resolves when the socket closes, including by a connection reset. */
function closing(socket: Socket): Promise<void> {
  socket.on('error', () => {});
  return new Promise((resolve) => socket.once('close', () => resolve()));
}

const head = (bytes: number) => `POST / HTTP/1.1\r\nHost: x\r\nContent-Length: ${bytes}\r\n\r\n`;

it('discards an unread request body, so that the connection can be reused', async () => {
  const { socket, clock } = await serve((_request, response) => response.writeHead(413).end('no'));
  const body = Buffer.alloc(2 ** 20, 65);
  socket.write(head(body.length));
  await received(socket, 'no');
  socket.write(body);
  socket.write(head(0));
  await received(socket, '413');
  await clock.quiet();
});

it('discards the body even when the handler paused the request', async () => {
  const { socket } = await serve((request, response) => {
    if (request.headers['content-length'] === '0') return response.end();
    request.once('data', () => {
      request.pause();
      response.end('enough');
    });
  });
  const body = Buffer.alloc(8 * 2 ** 20, 65);
  socket.write(head(body.length));
  socket.write(body);
  await received(socket, 'enough');
  socket.write(head(0));
  await received(socket, 'HTTP/1.1 200');
});

it('discards the body even when a web stream pauses it after every chunk', async () => {
  const { socket } = await serve((request, response) => {
    if (request.headers['content-length'] === '0') return response.end();
    const reader = Readable.toWeb(request).getReader();
    void reader.read().then(() => response.end('enough'));
  });
  const body = Buffer.alloc(8 * 2 ** 20, 65);
  socket.write(head(body.length));
  socket.write(body);
  await received(socket, 'enough');
  socket.write(head(0));
  await received(socket, 'HTTP/1.1 200');
});

it('disconnects after a timeout when the client never sends the body', async () => {
  const { socket, clock } = await serve((_request, response) => response.end('no'));
  socket.write(head(1000));
  await received(socket, 'no');
  const closed = closing(socket);
  clock.advance(REQUEST_BODY_DISCARD_MS_MAX);
  await closed;
  expect(clock.pending).toBe(0);
});

it('disconnects before the timeout when the body exceeds the discard limit', async () => {
  const { socket, clock } = await serve((_request, response) => response.end('no'));
  const began = clock.monotonic();
  socket.write(head(REQUEST_BODY_DISCARD_BYTES_MAX * 4));
  await received(socket, 'no');
  const closed = closing(socket);
  const piece = Buffer.alloc(4 * 2 ** 20, 65);
  while (!socket.destroyed && clock.monotonic() < began + REQUEST_BODY_DISCARD_MS_MAX - 1000) {
    await new Promise((resolve) => socket.write(piece, resolve));
    clock.advance(250);
  }
  await closed;
  expect(clock.pending).toBe(0);
});
