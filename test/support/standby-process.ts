/** Adds a standby to a network of real processes, using the commands in docs/operate/standby.md. */

import { join } from 'node:path';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { type DemoNetwork, runJsonCommand } from '../../bin/demo/network.js';
import { runProgramToExit, type SpawnedProgram, spawnProgram } from '../../bin/demo/processes.js';
import { eventually } from '../../bin/demo/waits.js';
import type { CoordinatorStatus } from '../../coordinator/app/status.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';

const ADDRESS = getLoopbackAddress(1, 2);

export async function fetchCoordinatorStatus(folder: string): Promise<CoordinatorStatus> {
  return (await sendControlCommand(folder, 'status', {})) as CoordinatorStatus;
}

export function waitForStandbyCatchUp(activeFolder: string): Promise<void> {
  return eventually('the standby has caught up', 90_000, async () => {
    const { standby } = await fetchCoordinatorStatus(activeFolder);
    const isCurrent = standby?.isConnected === true && standby.directoryLagMs === 0 && standby.repositoryLagMs === 0;
    return isCurrent && standby.role === 'active' && standby.etcd?.holdsLease !== false;
  });
}

/** Enrols a standby in `network.folderOf(name)`. `packageFolder` selects the release that creates the folder. */
export async function enrolStandby(
  network: DemoNetwork,
  name: string,
  active: string,
  packageFolder?: string,
): Promise<void> {
  const add = ['standby', 'add', '--data', network.folderOf(active), '--name', 'Basel', '--out', '-'];
  const input = JSON.stringify(await runJsonCommand('galaxy-coordinator', add));
  const listen = ['lobby', 'network'].flatMap((host) => ['--set', `${host}.listen=["/ip4/${ADDRESS}/tcp/0"]`]);
  const init = ['init', '--data', network.folderOf(name), '--standby', '-', '--listen', `${ADDRESS}:0`, ...listen];
  const { code, stderr } = await runProgramToExit('galaxy-coordinator', init, { input, packageFolder });
  if (code !== 0) throw new Error(stderr);
}

/** Starts the process of an enrolled standby. */
export function spawnStandby(
  network: DemoNetwork,
  name: string,
  more: string[],
  packageFolder?: string,
): SpawnedProgram {
  return spawnProgram(
    'galaxy-coordinator',
    ['start', '--json', '--data', network.folderOf(name), '--set', `metrics.listen=${ADDRESS}:0`, ...more],
    { logFile: join(network.folderOf('logs'), `${name}.log`), packageFolder },
  );
}

/** Enrols and starts a standby in `network.folderOf(name)`, and waits until it has caught up. */
export async function startStandby(
  network: DemoNetwork,
  name = 'standby',
  active = 'coordinator',
  more: string[] = [],
): Promise<SpawnedProgram> {
  await enrolStandby(network, name, active);
  const program = spawnStandby(network, name, more);
  await program.ready;
  await waitForStandbyCatchUp(network.folderOf(active));
  return program;
}
