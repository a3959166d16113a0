/** A site's prefix and datatypes at the coordinator, another member, a lender and a volunteer. */
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { DEMO_INSTITUTIONS, DemoNetwork } from '../../bin/demo/network.js';
import type { PoolInvitation, PoolStatus } from '../../node/commands/pool.js';
import type { ImportResult } from '../../node/import/run.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { fillSmallServer, OLD_API_KEYS, PAPER_CONTENT } from '../fixtures/node/import/small-server.js';
import { createGalaxyServerFixture } from '../support/galaxy-server/fixture.js';
import { killAllPrograms, scratchFolder, spawnProgram } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { CHEAP_HASHING_SETTING, eventually, signUpTestUser } from '../support/stand-alone.js';

const scratch = scratchFolder();
const galaxy = await createGalaxyServerFixture();
const tool = galaxy.writeFile(
  'own-tools/copy.xml',
  `<tool id="copy" name="copy" version="1" profile="23.0">
    <command>sleep $seconds; cat '$input' > '$out'; echo '# $input.is_of_type("interval") $out.metadata.endCol' >> '$out'</command>
    <inputs><param name="seconds" type="integer" value="0"/><param name="input" type="data" format="tabular"/></inputs>
    <outputs><data name="out" format_source="input"/></outputs>
  </tool>`,
);
const set = (...options: string[]) => options.flatMap((option) => ['--set', option]);
const tools = `tools.folders=["${dirname(tool)}"]`;
const nodeArguments = set(
  CHEAP_HASHING_SETTING,
  tools,
  'jobs.slots=1',
  'jobs.offload=true',
  'jobs.lend=true',
  'volunteers.checkEvery=1000000',
);
const network = new DemoNetwork({ folder: scratch.path, logLevel: 'warn', port: 0, nodeArguments });
let home: Awaited<ReturnType<DemoNetwork['startNode']>>;
let other: typeof home;
let user: Awaited<ReturnType<typeof signUpTestUser>>;
let input: { src: string; id: string };

const ask = (command: string, args = {}) => sendControlCommand(home.folder, command, args);
const submit = (seconds = 0) => user.visitor.runTool(user.history, 'copy', { seconds, input });
const waitFor = (id: string | undefined, state: string) =>
  eventually(`the dataset is ${state}`, async () => {
    const dataset = await user.visitor.api<{ state: string }>(`/api/datasets/${id}`);
    return dataset.state === state && dataset;
  });

async function expectTypedResult(id: string | undefined): Promise<void> {
  expect(await waitFor(id, 'ok')).toMatchObject({ extension: 'peaks', metadata_columns: 3 });
  expect((await user.visitor.fetch(`/api/datasets/${id}/display`)).body.toString()).toBe('chr1\t1\t9\n# True 3\n');
}

beforeAll(async () => {
  const entry = '<datatype extension="peaks" type_extension="bed" subclass="true" display_in_upload="true"/>';
  const conf = galaxy.writeFile('own.xml', `<datatypes><registration>${entry}</registration></datatypes>`);
  [home, other] = await Promise.all([
    network.startNode('uppsala', DEMO_INSTITUTIONS.uppsala, set(`tools.datatypesConf=["${conf}"]`)),
    network.startNode('freiburg', DEMO_INSTITUTIONS.freiburg),
    network.startCoordinator(),
  ]);
  await network.join('uppsala');
  user = await signUpTestUser(home.ready.url, 'eve');
  input = { src: 'hda', id: (await user.visitor.paste(user.history, 'chr1\t1\t9\n', { ext: 'peaks' })).id };
  await waitFor(input.id, 'ok');
  await network.join('freiburg');
});
afterAll(async () => {
  await killAllPrograms();
  await galaxy.close();
  scratch.remove();
});

it("another member learns the site's datatype, and runs a job with it", async () => {
  const blocker = await submit(600);
  await waitFor(blocker.outputs[0]?.id, 'running');
  await expectTypedResult((await submit()).outputs[0]?.id);
  await user.visitor.fetch(`/api/jobs/${blocker.jobs[0]?.id}`, { method: 'DELETE' });
  await eventually('it lists the datatype', async () =>
    (await (await fetch(`${other.ready.url}/api/datatypes`)).text()).includes('"peaks"'),
  );
});

itWithPrograms('bwrap')("a volunteer's result of that datatype passes its check", async () => {
  await sendControlCommand(other.folder, 'option', { name: 'jobs.lend', value: false });
  const blocker = await submit(600);
  await waitFor(blocker.outputs[0]?.id, 'running');
  const terms = { machines: 1, validMs: 3_600_000, url: home.ready.url };
  const { invitation } = (await ask('pool-invite', terms)) as PoolInvitation;
  const flags = ['--data', join(scratch.path, 'desk'), '--cores', '1', '--no-only-on-mains', '--yes', '--json'];
  await spawnProgram('galaxy-node', ['volunteer', ...flags], { input: `${invitation}\n` }).ready;
  const { outputs } = await submit();
  const readDesk = async () => ((await ask('pool-status')) as PoolStatus).volunteers[0];
  await eventually('the volunteer has run the job', async () => (await readDesk())?.jobs === 1);
  await user.visitor.fetch(`/api/jobs/${blocker.jobs[0]?.id}`, { method: 'DELETE' });
  await expectTypedResult(outputs[0]?.id);
  expect(await readDesk()).toMatchObject({ standing: 'active', checks: 1 });
});

it('an import without id_secret is started again, and its prefix then works everywhere', async () => {
  const rows = await fillSmallServer(galaxy);
  const run = async (request = {}) =>
    (await ask('import-galaxy', {
      file: galaxy.file,
      mode: 'import',
      hosts: ['old.example'],
      ...request,
    })) as ImportResult;
  galaxy.writeSettings({ galaxy_url_prefix: '/galaxy', id_secret: undefined });
  // Galaxy shows this id for row 1 with its default secret.
  expect((await run()).warnings?.[0]).toContain('https://old.example/galaxy/api/histories/f2db41e1fa331b3e');
  galaxy.writeSettings({ galaxy_url_prefix: '/galaxy' });
  await ask('import-finish');
  await expect(run()).rejects.toMatchObject({ code: 'import/not-erased' });
  for (const login of ['ada', 'bob']) await ask('user-erase', { login, yes: true, wait: true });
  expect(await run()).toMatchObject({ users: { imported: 2 } });
  expect(await run({ finish: true })).toMatchObject({ isFinished: true, users: { imported: 2 } });
  await ask('import-release');
  for (const url of [home.ready.url, network.networkUrl, other.ready.url]) {
    const address = `${url}/galaxy/api/datasets/${galaxy.cipher.encode(rows.figure.id)}/display`;
    await eventually(`${address} opens`, async () => (await (await fetch(address)).text()) === PAPER_CONTENT);
  }
  const renamed = await fetch(`${network.networkUrl}/galaxy/api/histories/${galaxy.cipher.encode(rows.draft)}`, {
    ...{ method: 'PUT', redirect: 'manual', body: '{"name": "New"}' },
    headers: { 'x-api-key': OLD_API_KEYS.ada, 'content-type': 'application/json' },
  });
  expect(await renamed.json()).toMatchObject({ name: 'New' });
});
