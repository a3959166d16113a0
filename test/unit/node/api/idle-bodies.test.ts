/** Tests request timeouts over real connections. The tests emit the timeout event instead of waiting for it. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { type AddressInfo, connect, type Socket } from 'node:net';
import { afterEach, expect, it } from 'vitest';
import { abortOnIdleBody } from '../../../../node/api/http/idle-bodies.js';
import { HTTP_SERVER_KEEP_ALIVE_TIMEOUT_MS } from '../../../../protocol/runtime/p2p/listen.js';
import { closeTestApis, openTestApi } from '../../../fixtures/node/api/data-api.js';

afterEach(closeTestApis);

it('sets no overall request timeout, but closes a connection whose body has stalled', async () => {
  const { server, user } = await openTestApi();
  const { url } = await server.start();
  const { hostname, port } = new URL(url);
  const { key } = await user('ana');
  const accepted = once(server.httpServer, 'connection') as Promise<[Socket]>;
  const requested = once(server.httpServer, 'request');
  const client = connect(Number(port), hostname);
  const head = ['POST /api/histories HTTP/1.1', 'host: x', `x-api-key: ${key}`, 'content-type: application/json'];
  client.write(`${[...head, 'content-length: 15'].join('\r\n')}\r\n\r\n{"name":`);
  const [[connection]] = await Promise.all([accepted, requested]);
  expect(server.httpServer).toMatchObject({ requestTimeout: 0, headersTimeout: 30_000, timeout: 120_000 });
  expect(connection.timeout).toBe(120_000);
  const closed = once(client, 'close');
  connection.emit('timeout');
  await closed;
});

it('does not time out a request that is complete or that waits for the server to read it', async () => {
  const server = createServer(async (request, response) => {
    abortOnIdleBody(request, response);
    // Wait until the unread body has filled the stream's buffer.
    while (request.readableLength < request.readableHighWaterMark) await new Promise(setImmediate);
    request.socket.emit('timeout', request.socket);
    request.resume();
    await once(request, 'end');
    request.socket.emit('timeout', request.socket);
    response.end('answered');
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  try {
    const { port } = server.address() as AddressInfo;
    const answer = await fetch(`http://127.0.0.1:${port}`, { method: 'POST', body: 'x'.repeat(2 ** 20) });
    expect(await answer.text()).toBe('answered');
  } finally {
    server.closeAllConnections();
    server.close();
  }
});

it('the keep-alive timeout is longer than a reverse proxy’s idle timeout', async () => {
  const { server } = await openTestApi();
  expect(server.httpServer.keepAliveTimeout).toBe(HTTP_SERVER_KEEP_ALIVE_TIMEOUT_MS);
  expect(HTTP_SERVER_KEEP_ALIVE_TIMEOUT_MS).toBeGreaterThan(120_000);
});
