/** Lets Planemo run a workflow that a node has written, on a node or on Galaxy. */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { PythonServers } from './python-servers.js';
import type { Server } from './server.js';
import { getShedToolId } from './set-up.js';
import { listDifferences, type TripServers } from './trips.js';

/** Returns how the result differs from what the wrapper `compose` must give. */
export async function checkPlanemoRun(
  python: PythonServers,
  { node, shedUrl }: TripServers,
  server: Server,
  folder: string,
): Promise<string[]> {
  const step = {
    tool_id: getShedToolId(shedUrl, 'compose'),
    state: { ending: { kind: 'word', word: 'no' }, options: { count: 3 } },
    in: { input: 'text', 'more_0|other': 'text' },
  };
  const workflow = {
    class: 'GalaxyWorkflow',
    inputs: { text: 'data' },
    outputs: { result: { outputSource: 'twice/out' } },
    steps: { twice: step },
  };
  const file = await node.exportWorkflow(await node.importWorkflow(workflow), 'ga');
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, 'workflow.ga'), JSON.stringify(file));
  writeFileSync(join(folder, 'text.txt'), 'a line\n');
  writeFileSync(join(folder, 'job.json'), JSON.stringify({ text: { class: 'File', path: 'text.txt' } }));
  const target = [
    '--engine',
    'external_galaxy',
    '--galaxy_url',
    server.base,
    '--galaxy_user_key',
    server.apiKey ?? '',
    '--no_shed_install',
  ];
  const outputs = ['--download_outputs', '--output_directory', folder, '--output_json', 'outputs.json'];
  await python.runPlanemo(['run', 'workflow.ga', 'job.json', ...target, ...outputs], folder, {});
  const { result } = JSON.parse(readFileSync(join(folder, 'outputs.json'), 'utf8')) as { result: { path: string } };
  return listDifferences('a line\na line\nno\n3\n', readFileSync(result.path, 'utf8'), 'the result');
}
