/** Tests `accounts.authConf` and `accounts.recheckSeconds` at a real node. */
import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { SimulatedUser } from '../../../bin/demo/simulated-user.js';
import { sendControlCommand } from '../../../protocol/runtime/control.js';
import { startLdapServer, writeAuthConf } from '../../support/ldap-server.js';
import { killAllPrograms, scratchFolder } from '../../support/processes.js';
import { itWithPrograms } from '../../support/programs.js';
import { eventually, startStandaloneTestNode } from '../../support/stand-alone.js';

itWithPrograms('ldapsearch')('signs a script in, reports an outage, and revokes its key by itself', async () => {
  const scratch = scratchFolder();
  const folder = join(scratch.path, 'node');
  const server = await startLdapServer(join(scratch.path, 'ldap'));
  onTestFinished(async () => {
    await Promise.all([server.stop(), killAllPrograms()]);
    scratch.remove();
  });
  const script = new SimulatedUser((await startStandaloneTestNode({ folder, listen: '127.0.0.1' })).url);
  const setOption = (name: string, value: unknown) => sendControlCommand(folder, 'option', { name, value });
  const file = join(scratch.path, 'auth_conf.xml');
  writeAuthConf(file, server.authenticator({ 'bind-password': 'fixed' }));
  await expect(setOption('accounts.authConf', file)).rejects.toThrow(/bind-password must contain/);
  await setOption('accounts.authConf', writeAuthConf(file, server.authenticator()));
  await server.addUser('ada', 'secret');
  const headers = { authorization: `Basic ${btoa('ada:secret')}` };
  const { api_key: key } = await script.api<{ api_key: string }>('/api/authenticate/baseauth', { headers });
  const keyStatus = async () => (await script.fetch(`/api/histories?key=${key}`)).status;

  await server.stop();
  await setOption('accounts.recheckSeconds', 1);
  await eventually('the health report names the outage', async () =>
    JSON.stringify(await sendControlCommand(folder, 'overview', {})).includes('Nobody has lost access'),
  );
  expect((await script.fetch('/api/authenticate/baseauth', { headers })).status).toBe(503);
  expect(await keyStatus()).toBe(200);
  await server.start();
  await server.removeUser('ada');
  await eventually('the key is revoked', async () => (await keyStatus()) === 401);
});
