/** Starts a node, and gives it and Galaxy the same tools through a Tool Shed. */
import { cpSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { sendControlCommand } from '../../../protocol/runtime/control.js';
import { packageRoot } from '../../../protocol/runtime/package.js';
import { startStandaloneTestNode } from '../../support/stand-alone.js';
import { ADMIN, type PythonServers, signInAdmin } from './python-servers.js';
import { type Server, waitFor } from './server.js';

const REPOSITORY = { owner: ADMIN.username, name: 'round_trips' };

/** Returns the id that a tool of `tools/` has once it is installed. */
export function getShedToolId(shedUrl: string, tool: string): string {
  return `${new URL(shedUrl).host}/repos/${REPOSITORY.owner}/${REPOSITORY.name}/${tool}/1.0`;
}

export async function startNode(folder: string, listen: string, shedUrl: string): Promise<Server> {
  const settings = {
    'tools.sheds': [shedUrl],
    'tools.condaChannels': ['conda-forge'],
    'uploads.privateHosts': [new URL(shedUrl).hostname],
  };
  const more = Object.entries(settings).flatMap(([name, value]) => ['--set', `${name}=${JSON.stringify(value)}`]);
  const { url } = await startStandaloneTestNode({ folder, listen, more });
  await sendControlCommand(folder, 'user-create', { ...ADMIN, admin: true });
  return signInAdmin('the node', url);
}

/** Publishes the wrappers in `tools/` with Planemo, from a copy in `folder`. */
export async function publishTools(python: PythonServers, shed: Server, folder: string): Promise<void> {
  await shed.post('categories', { name: 'Tests', description: 'Tests' });
  cpSync(join(packageRoot(), 'test/conformance/round-trips/tools'), folder, { recursive: true });
  writeFileSync(
    join(folder, '.shed.yml'),
    JSON.stringify({ ...REPOSITORY, description: 'Tests', categories: ['Tests'] }),
  );
  const args = ['shed_create', '--shed_target', shed.base, '--shed_key_from_env', 'SHED_KEY'];
  await python.runPlanemo(args, folder, { SHED_KEY: shed.apiKey ?? '' });
}

export async function installTools(server: Server, shed: Server): Promise<void> {
  const revisions = await shed.get<string[]>(
    `repositories/get_ordered_installable_revisions?${new URLSearchParams(REPOSITORY)}`,
  );
  const request = { ...REPOSITORY, tool_shed_url: shed.base, changeset_revision: revisions.at(-1) };
  await server.post('tool_shed_repositories/new/install_repository_revision', request);
  await waitFor(`${server.name} has loaded the tools`, async () =>
    (await server.get<{ id: string }[]>('tools?in_panel=false')).some(
      ({ id }) => id === getShedToolId(shed.base, 'compose'),
    ),
  );
}
