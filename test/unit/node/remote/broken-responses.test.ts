/** Tests that the HTTP client reports a broken exchange, where Node.js itself would hang or end the body normally. */
import type { Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import { expect, it } from 'vitest';
import { sendOutgoingRequest } from '../../../../protocol/runtime/outgoing/client.js';
import { startTestWebServer } from '../../../fixtures/node/remote/servers.js';

/** Requests a URL whose server writes `raw` and leaves the connection open. */
async function requestRaw(raw: string) {
  const sockets: Socket[] = [];
  const site = await startTestWebServer(({ socket }) => {
    sockets.push(socket);
    socket.write(raw);
  });
  const stop = new AbortController();
  const request = { method: 'GET', headers: {}, signal: stop.signal, idleMs: 60_000 };
  return { response: await sendOutgoingRequest(new URL(site.url), {}, request), server: sockets[0], stop };
}

const WITHOUT_LENGTH = 'HTTP/1.0 200 OK\r\n\r\nrows';

it('ends a body of unknown length when the server closes the connection', async () => {
  const { response, server } = await requestRaw(WITHOUT_LENGTH);
  server?.end();
  expect(await text(response)).toBe('rows');
});

it.each(['sent nothing', 'ECONNRESET', 'aborted'])('fails a body of unknown length with "%s"', async (reason) => {
  const { response, server, stop } = await requestRaw(WITHOUT_LENGTH);
  const body = text(response);
  if (reason === 'sent nothing') response.socket.setTimeout(1);
  else if (reason === 'ECONNRESET') server?.resetAndDestroy();
  else stop.abort();
  await expect(body).rejects.toThrow(reason);
});

it('fails if the server switches to another protocol', async () => {
  const upgrade = 'HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n';
  await expect(requestRaw(upgrade)).rejects.toThrow('without a usable response');
});

it('names a silent server as the cause when a body of known length stops', async () => {
  const { response } = await requestRaw('HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\nrows');
  response.socket.setTimeout(1);
  await expect(text(response)).rejects.toThrow('sent nothing');
});
