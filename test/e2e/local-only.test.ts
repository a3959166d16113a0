/** `galaxy-node user local-only` with real processes, checked on the holders' disks. */
import { afterAll, expect, it } from 'vitest';
import { DEMO_INSTITUTIONS, DemoNetwork } from '../../bin/demo/network.js';
import type { PlacementReport } from '../../node/commands/user-placement.js';
import { callControl } from '../../protocol/runtime/control.js';
import { ADDRESS, MARKS, newUser, upload } from '../support/erased-user.js';
import { killAllPrograms, runProgramToExit, scratchFolder } from '../support/processes.js';
import { CHEAP_PASSWORDS, eventually } from '../support/stand-alone.js';
import { tracesIn } from '../support/traces.js';

const scratch = scratchFolder('galaxy-local-only-');
const network = new DemoNetwork({
  folder: scratch.path,
  logLevel: 'info',
  port: 0,
  nodeArguments: ['--set', CHEAP_PASSWORDS],
});

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

it('leaves no dataset name or content of a local-only user at another institution or in the repository', async () => {
  const [home, other, coordinator] = await Promise.all([
    network.startNode('uppsala', DEMO_INSTITUTIONS.uppsala),
    network.startNode('melbourne', DEMO_INSTITUTIONS.melbourne),
    network.startCoordinator(),
  ]);
  // The user signs up before the node joins, so the account id does not identify the institution.
  const vera = await newUser(home.ready.url, MARKS.user);
  for (const id of ['uppsala', 'melbourne']) await network.join(id);
  const small = await upload(vera, MARKS.name, `${MARKS.content}\n`);
  await upload(vera, MARKS.name, `${MARKS.content}\n`.repeat(150_000));
  await eventually('both holders have everything', async () => {
    const { atRisk, logEntriesAtRisk } = (await home.status()).copies;
    return atRisk.objects + logEntriesAtRisk === 0;
  });

  const folder = network.folderOf('uppsala');
  const { stdout } = await runProgramToExit('galaxy-node', ['user', 'local-only', ADDRESS, 'on', '--data', folder]);
  expect(stdout).toContain(`${ADDRESS} is local-only`);
  await upload(vera, MARKS.name, `${MARKS.content} later\n`);
  const outside = async () =>
    ((await callControl(folder, 'user-local-only', { login: ADDRESS })) as PlacementReport).outside;
  await expect
    .poll(outside, { timeout: 60_000, interval: 500 })
    .toMatchObject([{ state: 'erased' }, { state: 'erased' }]);

  const response = await fetch(`${coordinator.url}/api/datasets/${small}/display`, {
    headers: { 'x-api-key': vera.key },
  });
  expect([new URL(response.url).origin, await response.text()]).toEqual([home.ready.url, `${MARKS.content}\n`]);

  await Promise.all([network.coordinator?.killGroup(), other.program.killGroup()]);
  for (const id of ['coordinator', 'melbourne']) {
    expect(await tracesIn(network.folderOf(id), [MARKS.name, MARKS.content]), id).toEqual([]);
  }
});
