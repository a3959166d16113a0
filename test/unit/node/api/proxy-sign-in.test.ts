/** Tests that the person whom a proxy names cannot go on with the open page of another. */
import cookie from '@fastify/cookie';
import { fastify } from 'fastify';
import { expect, it, onTestFinished } from 'vitest';
import { installProxySignIn } from '../../../../node/api/users/proxy-sign-in.js';
import { systemClock } from '../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';

it("rejects a page's pass once the proxy names another person", async () => {
  let email = 'ada';
  const app = fastify();
  await app.register(cookie);
  onTestFinished(() => app.close());
  installProxySignIn(app, {
    proxySignIn: {
      options: { header: 'Remote-User' },
      readClaim: () => ({ is: 'person', email }),
      isOwner: (account: string, named: string) => account === named,
    },
    accounts: { sessions: { open: () => undefined, openPass: () => ({ account: 'ada' }) } },
    options: { trustedProxies: [], publicUrl: null },
    server: {},
    clock: systemClock,
    log: silentLogger,
  } as never);
  app.get('/api/histories', async () => 'served');
  const url = await app.listen({ host: '127.0.0.1', port: 0 });
  const send = async () => (await fetch(`${url}/api/histories`, { headers: { 'x-galaxy-pass': 'pass' } })).text();
  expect(await send()).toBe('served');
  email = 'ben';
  expect(await send()).toContain('Another person is now signed in');
});
