/** `galaxy-node cleanup` in a network of real processes, with periods of seconds. */
import { afterAll, expect, it, onTestFinished } from 'vitest';
import { DEMO_INSTITUTIONS, DemoNetwork, runJsonCommand } from '../../bin/demo/network.js';
import { createErasureTestUser, type ErasureTestUser, uploadTextAndWait } from '../support/erased-user.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { openSmtpServer } from '../support/smtp-server.js';
import { CHEAP_HASHING_SETTING, eventually } from '../support/stand-alone.js';

const scratch = scratchFolder('galaxy-cleanup-');
const { uppsala: UPPSALA, freiburg: FREIBURG } = DEMO_INSTITUTIONS;

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

it('applies to users hosted elsewhere, through a drain, and to local-only users, but never to a guest', async () => {
  const smtp = await openSmtpServer();
  onTestFinished(() => smtp.close());
  const mail = [`mail.server=${smtp.address}`, 'mail.security=none', 'mail.from=galaxy@example.org'];
  const nodeArguments = [CHEAP_HASHING_SETTING, 'accounts.verifyEmail=false', ...mail].flatMap((setting) => [
    '--set',
    setting,
  ]);
  const network = new DemoNetwork({ folder: scratch.path, logLevel: 'info', port: 0, nodeArguments });
  const [uppsala, freiburg, melbourne] = await Promise.all([
    network.startNode('uppsala', UPPSALA),
    network.startNode('freiburg', FREIBURG),
    network.startNode('melbourne', DEMO_INSTITUTIONS.melbourne),
    network.startCoordinator(),
  ]);
  const signUp = async ({ ready }: typeof uppsala, name: string) => {
    const user = await createErasureTestUser(ready.url, name);
    await user.visitor.rename(user.history, `work-of-${name}`);
    const dataset = await uploadTextAndWait(user, 'old', `${name}\n`);
    await user.send('PUT', `/api/histories/${user.history}/contents/${dataset}`, { deleted: true });
    return { ...user, dataset };
  };
  const [ada, lea, gus] = [await signUp(uppsala, 'ada'), await signUp(uppsala, 'lea'), await signUp(melbourne, 'gus')];
  for (const id of ['uppsala', 'freiburg', 'melbourne']) await network.join(id);
  // Lists are no use of a history.
  const get = (user: ErasureTestUser, path: string) =>
    fetch(network.networkUrl + path, { headers: { 'x-api-key': user.key } });
  const move = async (user: ErasureTestUser, login: string, to: string) => {
    await eventually('the directory has the user', async () => (await get(user, '/api/histories')).ok);
    await runJsonCommand('galaxy-coordinator', [
      'rehome',
      login,
      '--to',
      to,
      '--data',
      network.folderOf('coordinator'),
    ]);
    const home = async () => (await get(user, '/api/histories')).headers.get('x-galaxy-node');
    await eventually(`${login} has moved`, async () => (await home())?.startsWith(to));
  };
  const untilListed = (user: ErasureTestUser, path: string, id: string) =>
    eventually(`${path} lists ${id}`, async () => (await (await get(user, path)).text()).includes(id));
  await move(ada, 'ada', FREIBURG.name);
  await move(gus, 'gus', UPPSALA.name);
  await uppsala.command('user', 'local-only', 'lea', 'on');

  expect(await uppsala.command('cleanup', 'dry-run', '--purge-deleted', '30')).toMatchObject({
    totals: { 'purge-deleted': { datasets: 2, freedBytes: 8 } },
    isComplete: true,
  });
  await expect(uppsala.command('cleanup', 'set', '--user', 'gus', '--purge-deleted', '5s')).rejects.toThrow(
    /institution/,
  );
  await uppsala.command('cleanup', 'set', '--purge-deleted', '5s', '--force');
  for (const node of [freiburg, uppsala]) {
    const audit = async () => JSON.stringify(await node.command('audit', '--type', 'cleanup'));
    await eventually("the audit log has ada's dataset", async () => (await audit()).includes(ada.dataset));
  }

  await uppsala.command('cleanup', 'set', '--expire-unused', '10s', '--notice', '9s', '--force');
  await smtp.received(2);
  expect(await freiburg.command('drain')).toHaveProperty('receipt');
  for (const user of [ada, lea]) await untilListed(user, '/api/histories?q=purged&qv=True&deleted=true', user.history);
  const mailTo = (name: string) => smtp.letters.find(({ to }) => to.join().includes(name))?.text;
  expect(mailTo('ada@')).toContain('work-of-ada');
  expect(mailTo('lea@')).not.toContain('work-of-lea');
  expect(mailTo('gus@')).toBeUndefined();
  expect(await (await get(gus, `/api/datasets/${gus.dataset}`)).json()).toMatchObject({ deleted: true, purged: false });
});
