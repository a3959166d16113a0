import { once } from 'node:events';
import { createServer, type IncomingMessage, request, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { expect, it, onTestFinished } from 'vitest';
import { INTERIM_RESPONSE_INTERVAL_MS, sendInterimResponses } from '../../../../node/api/http/interim-responses.js';
import { ManualClock } from '../../../support/manual-clock.js';

it('sends interim responses only between the end of the body and the final response', async () => {
  const clock = new ManualClock();
  const server = createServer();
  onTestFinished(() => void server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  const statuses: number[] = [];
  const sent = request({ host: '127.0.0.1', port, method: 'POST', agent: false });
  sent.on('information', ({ statusCode }) => statuses.push(statusCode)).write('first half');
  const [incoming, response] = (await once(server, 'request')) as [IncomingMessage, ServerResponse];
  sendInterimResponses(incoming, response, clock);
  clock.advance(INTERIM_RESPONSE_INTERVAL_MS);
  sent.end();
  await text(incoming);
  for (let count = 0; count < 2; count++) clock.advance(INTERIM_RESPONSE_INTERVAL_MS);
  response.write('result');
  clock.advance(INTERIM_RESPONSE_INTERVAL_MS);
  response.end();
  const [final] = (await once(sent, 'response')) as [IncomingMessage];
  expect([statuses, await text(final)]).toEqual([[102, 102], 'result']);
});
