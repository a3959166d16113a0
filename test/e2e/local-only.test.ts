/** `galaxy-node user local-only` with real processes, checked on the holders' disks. */

import { afterAll, expect, it } from 'vitest';
import { DEMO_INSTITUTIONS, DemoNetwork } from '../../bin/demo/network.js';
import type { UserDataPlacementReport } from '../../node/commands/user-placement.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { PROCESS_HANG_MS } from '../support/deadlines.js';
import {
  createErasureTestUser,
  ERASED_USER_EMAIL,
  ERASURE_MARKERS,
  uploadTextAndWait,
} from '../support/erased-user.js';
import { killAllPrograms, runProgramToExit, scratchFolder } from '../support/processes.js';
import { CHEAP_HASHING_SETTING, eventually } from '../support/stand-alone.js';
import { findTextsInDataFolder } from '../support/traces.js';

const scratch = scratchFolder('galaxy-local-only-');
const network = new DemoNetwork({
  folder: scratch.path,
  logLevel: 'info',
  port: 0,
  nodeArguments: ['--set', CHEAP_HASHING_SETTING],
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
  const vera = await createErasureTestUser(home.ready.url, ERASURE_MARKERS.user);
  for (const id of ['uppsala', 'melbourne']) await network.join(id);
  const small = await uploadTextAndWait(vera, ERASURE_MARKERS.name, `${ERASURE_MARKERS.content}\n`);
  await uploadTextAndWait(vera, ERASURE_MARKERS.name, `${ERASURE_MARKERS.content}\n`.repeat(150_000));
  await eventually('both holders have everything', async () => {
    const { atRisk, logEntriesAtRisk } = (await home.status()).copies;
    return atRisk.objects + logEntriesAtRisk === 0;
  });

  const folder = network.folderOf('uppsala');
  const { stdout } = await runProgramToExit('galaxy-node', [
    'user',
    'local-only',
    ERASED_USER_EMAIL,
    'on',
    '--data',
    folder,
  ]);
  expect(stdout).toContain(`${ERASED_USER_EMAIL} is local-only`);
  await uploadTextAndWait(vera, ERASURE_MARKERS.name, `${ERASURE_MARKERS.content} later\n`);
  const outside = async () =>
    ((await sendControlCommand(folder, 'user-local-only', { login: ERASED_USER_EMAIL })) as UserDataPlacementReport)
      .outside;
  await expect
    .poll(outside, { timeout: PROCESS_HANG_MS, interval: 500 })
    .toMatchObject([{ state: 'erased' }, { state: 'erased' }]);

  const response = await fetch(`${coordinator.url}/api/datasets/${small}/display`, {
    headers: { 'x-api-key': vera.key },
  });
  expect([new URL(response.url).origin, await response.text()]).toEqual([
    home.ready.url,
    `${ERASURE_MARKERS.content}\n`,
  ]);

  await Promise.all([network.coordinator?.killGroup(), other.program.killGroup()]);
  for (const id of ['coordinator', 'melbourne']) {
    expect(
      await findTextsInDataFolder(network.folderOf(id), [ERASURE_MARKERS.name, ERASURE_MARKERS.content]),
      id,
    ).toEqual([]);
  }
});
