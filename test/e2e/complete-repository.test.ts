/** The repository alone is enough to serve every dataset, although it was restarted and rebuilt while users worked. */
import { randomBytes } from 'node:crypto';
import { copyFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect } from 'vitest';
import { BASEL_INSTITUTION, DEMO_INSTITUTIONS, DemoNetwork, runJsonCommand } from '../../bin/demo/network.js';
import { SimulatedUser } from '../../bin/demo/simulated-user.js';
import type { CoordinatorStatus } from '../../coordinator/coordinator.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { packageRoot } from '../../protocol/runtime/package.js';
import { killAllPrograms, runProgramToExit, scratchFolder } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { eventually, getTestPassword, signUpTestUser } from '../support/stand-alone.js';

const IDS = ['uppsala', 'freiburg', 'melbourne'] as const;
const DATA = join(packageRoot(), 'node/toolbox/tools/test-data');
const scratch = scratchFolder('galaxy-complete-');
const network = new DemoNetwork({ folder: scratch.path, logLevel: 'info', port: 0 });
const folder = network.folderOf('coordinator');
const it = itWithPrograms('fastp', 'bwa', 'samtools', 'bcftools');
/** Each node has one user of its name. */
const users = new Map<string, SimulatedUser>();

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

const status = async () => (await sendControlCommand(folder, 'status', {})) as CoordinatorStatus;
const untilComplete = () => eventually('nothing is missing', async () => (await status()).completeness?.isComplete);
const command = async (...args: string[]) =>
  (await runProgramToExit('galaxy-coordinator', [...args, '--data', folder])).stdout;

/** Every user uploads a file, and one calls variants. It returns once the other nodes hold all of that. */
async function work(analyst: string, quality: number): Promise<void> {
  for (const user of users.values()) {
    const { id: history } = await user.currentHistory();
    await user.paste(history, `${randomBytes(100_000).toString('hex')}\n`, { name: 'notes' });
    await eventually('it is uploaded', async () => (await user.contents(history)).every(({ state }) => state === 'ok'));
  }
  const inputs = [
    `forward reads=${DATA}/reads_1.fastq.gz`,
    `reverse reads=${DATA}/reads_2.fastq.gz`,
    `genome=${DATA}/lambda.fa`,
    `mapping quality=${quality}`,
  ].flatMap((input) => ['--input', input]);
  const workflow = join(packageRoot(), 'test/data/workflows/variant_calling.gxwf.yml');
  const flags = ['--user', `${analyst}@example.org`, '--output', join(scratch.path, `variants-${quality}`)];
  expect(await network.node(analyst).command('workflow', 'run', workflow, ...inputs, ...flags)).toMatchObject({
    ok: true,
  });
  for (const id of IDS) {
    await eventually(
      `the files of ${id} are safe`,
      async () => (await network.node(id).status()).copies.atRisk.objects === 0,
    );
  }
}

async function hashDatasets(user: SimulatedUser): Promise<Record<string, string>> {
  const hashes: Record<string, string> = {};
  for (const history of await user.api<{ id: string }[]>('/api/histories')) {
    for (const { id } of await user.api<{ id: string }[]>(`/api/histories/${history.id}/contents?types=dataset`))
      hashes[id] = (await user.download(id)).sha256;
  }
  return hashes;
}

it('gets the files that it missed during a restart', async () => {
  await network.startCoordinator();
  for (const id of IDS) {
    const { ready } = await network.startNode(id, DEMO_INSTITUTIONS[id]);
    await network.join(id);
    users.set(id, (await signUpTestUser(ready.url, id)).visitor);
  }
  await untilComplete();
  await network.coordinator?.killGroup();
  await work('uppsala', 30);
  await network.startCoordinator();
  await untilComplete();
  expect((await status()).repository.blobs).toBeGreaterThan(10);
  expect(await command('status')).toContain('Missing from the repository: nothing');
});

it('is refilled after a rebuild from its key, and does not claim so while a home withholds its logs', async () => {
  const key = join(scratch.path, 'key');
  copyFileSync(join(folder, 'coordinator.key'), key);
  await network.coordinator?.killGroup();
  rmSync(folder, { recursive: true });
  await work('freiburg', 20);
  await network.node('melbourne').command('config', 'set', 'replication.paused', 'true');
  await runJsonCommand('galaxy-coordinator', ['init', '--key', key, '--network', 'demo', '--data', folder]);
  await network.startCoordinator();
  const { name } = DEMO_INSTITUTIONS.melbourne;
  await eventually('the others have reported', async () => (await status()).completeness?.unreported.join() === name);
  expect(await command('backup', join(scratch.path, 'backup'))).toContain(
    `this backup: unknown until ${name} has reported`,
  );
  await network.node('melbourne').command('config', 'set', 'replication.paused', 'false');
  await untilComplete();
});

it('serves every dataset through a new node after all nodes were destroyed', async () => {
  const expected = await Promise.all([...users.values()].map(hashDatasets));
  expect(expected.flatMap(Object.keys).length).toBeGreaterThan(20);
  await Promise.all(IDS.map((id) => network.node(id).program.killGroup()));
  for (const id of IDS) rmSync(network.folderOf(id), { recursive: true });
  await network.startNode('basel', BASEL_INSTITUTION);
  await network.join('basel');
  for (const [index, name] of IDS.entries()) {
    const user = new SimulatedUser(network.networkUrl);
    await eventually(`${name} signs in`, async () => {
      await user.open(network.networkUrl);
      await user.signIn(`${name}@example.org`, getTestPassword(name));
      return true;
    });
    expect(await hashDatasets(user)).toEqual(expected[index]);
  }
});
