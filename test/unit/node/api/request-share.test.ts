import { EventEmitter, once } from 'node:events';
import { connect } from 'node:net';
import Fastify from 'fastify';
import { expect, it, onTestFinished } from 'vitest';
import { getCallerFairShare, installFairScheduling } from '../../../../node/api/http/request-share.js';
import { systemClock } from '../../../../protocol/runtime/clock.js';

function serverOfOneUser() {
  const app = Fastify({ forceCloseConnections: true });
  app.addHook('onRequest', async (request) => {
    Object.assign(request, { caller: { account: 'ada' } });
  });
  installFairScheduling(app, systemClock);
  onTestFinished(() => app.close());
  return app;
}

it('frees the slots of queued responses when their connection closes', async () => {
  const app = serverOfOneUser();
  const events = new EventEmitter();
  app.get('/unanswered', () => {});
  app.get('/slot', async (request) => {
    await getCallerFairShare(request).reserve('document');
    events.emit('reserved', request.raw.socket.listenerCount('close'));
    return 'done';
  });
  const { port } = new URL(await app.listen({ host: '127.0.0.1', port: 0 }));
  const client = connect(Number(port), '127.0.0.1');
  const get = (path: string) => `GET ${path} HTTP/1.1\r\nHost: localhost\r\n\r\n`;
  client.write(get('/unanswered').repeat(20) + get('/slot'));
  const [listeners] = await once(events, 'reserved');
  client.destroy();
  expect(listeners).toBeLessThan(EventEmitter.defaultMaxListeners);
  expect((await app.inject('/slot')).body).toBe('done');
});
