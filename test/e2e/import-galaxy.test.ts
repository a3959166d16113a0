/** `galaxy-node import galaxy` with real processes and PostgreSQL, from the first run until the node has left a network. */
import { afterAll, expect, it, onTestFinished } from 'vitest';
import { DEMO_INSTITUTIONS, DemoNetwork } from '../../bin/demo/network.js';
import type { ImportSummary } from '../../node/import/summary.js';
import { fillSmallServer, OLD_API_KEYS, PAPER_CONTENT } from '../fixtures/node/import/small-server.js';
import { createGalaxyServerFixture, skipsPostgres } from '../support/galaxy-server/fixture.js';
import { killAllPrograms, runProgramToExit, scratchFolder, spawnProgram } from '../support/processes.js';
import { CHEAP_HASHING_SETTING, eventually } from '../support/stand-alone.js';

const scratch = scratchFolder('galaxy-import-');
const settings = ['--set', CHEAP_HASHING_SETTING];
const network = new DemoNetwork({ folder: scratch.path, logLevel: 'info', port: 0, nodeArguments: settings });

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

it.skipIf(skipsPostgres)('resumes after kill -9, and old links and keys work after the node has drained', async () => {
  const galaxy = await createGalaxyServerFixture({ system: 'postgres' });
  onTestFinished(() => galaxy.close());
  const rows = await fillSmallServer(galaxy);
  const data = ['--data', network.folderOf('uppsala')];
  await runProgramToExit('galaxy-node', ['init', ...data]);
  const command = ['import', 'galaxy', galaxy.file, ...data, ...settings];
  const unconfirmed = await runProgramToExit('galaxy-node', command);
  expect([unconfirmed.code, unconfirmed.stderr]).toEqual([1, expect.stringContaining('2 users to import')]);

  // The lock stops the run at Ada's preferences, when her histories are written and Bob's are not.
  await galaxy.execute('BEGIN; LOCK TABLE default_user_permissions IN ACCESS EXCLUSIVE MODE');
  const observer = await galaxy.open();
  const killed = spawnProgram('galaxy-node', [...command, '--yes']);
  await eventually(
    'the run waits for the lock',
    async () => (await observer.query('SELECT pid AS id FROM pg_locks WHERE NOT granted')).length > 0,
  );
  await killed.killGroup();
  await galaxy.execute('COMMIT');
  const resumed = await runProgramToExit('galaxy-node', [...command, '--yes', '--json']);
  const { units, files, amounts } = JSON.parse(resumed.stdout) as ImportSummary;
  expect([resumed.code, units.skipped > 0, files.newFiles, amounts.bytes?.here]).toEqual([0, true, 1, 35]);

  const [home, other] = await Promise.all([
    network.startNode('uppsala', DEMO_INSTITUTIONS.uppsala),
    network.startNode('melbourne', DEMO_INSTITUTIONS.melbourne),
    network.startCoordinator(),
  ]);
  const get = (url: string, path: string, user?: keyof typeof OLD_API_KEYS) =>
    fetch(url + path, { headers: user ? { 'x-api-key': OLD_API_KEYS[user] } : {} });
  const draft = `/api/histories/${galaxy.cipher.encode(rows.draft)}`;
  expect((await get(home.ready.url, draft, 'bob')).status).toBe(200);
  await galaxy.remove('history_user_share_association', rows.share);
  expect(await home.command('import', 'galaxy', galaxy.file, '--finish', '--yes')).toMatchObject({
    isMatched: true,
    isFinished: true,
  });
  expect((await get(home.ready.url, draft, 'bob')).ok).toBe(false);

  for (const id of ['uppsala', 'melbourne']) await network.join(id);
  expect(await home.command('drain')).toMatchObject({ safe: true });
  await home.program.exited;
  const { url } = other.ready;
  const figure = `/api/datasets/${galaxy.cipher.encode(rows.figure.id)}/display`;
  expect(await (await get(url, figure, 'ada')).text()).toBe(PAPER_CONTENT);
  expect([(await get(url, draft, 'ada')).ok, (await get(url, draft, 'bob')).ok]).toEqual([true, false]);
  expect(await (await get(url, figure)).text()).toBe(PAPER_CONTENT);
  const link = await fetch(`${url}/u/ada/h/paper`, { redirect: 'manual' });
  expect(link.headers.get('location')).toMatch(/\/published\/history\?id=[0-9a-f]{16}/);
});
