/** Creates a volunteer's conda environments: confined, and within its owner's limit of disk space. */
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { pickOutgoingVariables } from '../../../protocol/runtime/outgoing/child-environment.js';
import type { Random } from '../../../protocol/runtime/random.js';
import { listSandboxSystemFolders } from '../../jobs/runners/start.js';
import { CondaEnvironmentCreator, findCondaProgram } from '../../toolbox/requirements/conda-create.js';
import type { CondaSettings } from '../../toolbox/requirements/conda-runner.js';
import { CondaSandbox } from '../../toolbox/requirements/conda-sandbox.js';
import type { Tool } from '../../toolbox/tool.js';
import { measureTree, type SupplyShelf } from './shelf.js';

export interface EnvironmentSupplyDeps {
  shelf: Pick<SupplyShelf, 'buildingBytes' | 'makeRoom' | 'recordEnvironments' | 'remove' | 'use'>;
  refreshPrograms(): Promise<void>;
  clock: Clock;
  random: Random;
  say(line: string): void;
}

export interface EnvironmentSupplyOptions extends Pick<CondaSettings, 'folder' | 'path' | 'environment'> {
  /** The owner's channels. Null: the sponsor's. */
  channels: readonly string[] | null;
}

/** Conda does not say in advance how much space it needs, so its folder is measured this often. */
const MEASURE_MS = 5000;

export async function createVolunteerEnvironments(
  deps: EnvironmentSupplyDeps,
  options: EnvironmentSupplyOptions,
  { requirements, sponsorChannels }: Pick<Tool, 'requirements'> & { sponsorChannels: readonly string[] },
  signal: AbortSignal,
): Promise<void> {
  const { shelf, clock, say } = deps;
  const { folder, path } = options;
  const channels = options.channels ?? sponsorChannels;
  // Install scripts can read conda's variables, so it gets none of the owner's except those for the proxy.
  const settings = { folder, path, channels, environment: pickOutgoingVariables(options.environment) };
  if (findCondaProgram(settings) === undefined)
    throw new Error('This machine has no conda program. Install micromamba, mamba or conda, and put it on PATH.');
  if (channels.length === 0)
    throw new Error("The sponsor's conda channels are private or local. Set tools.condaChannels on the volunteer.");
  const confinement = new CondaSandbox({ ...settings, system: listSandboxSystemFolders() });
  const creator = new CondaEnvironmentCreator(deps, { ...settings, confinement });
  const building = new AbortController();
  await shelf.makeRoom(0);
  const watch = async () => {
    while (!building.signal.aborted) {
      await sleep(clock, MEASURE_MS, building.signal);
      shelf.buildingBytes = await measureTree(confinement.scratch);
      await shelf.makeRoom(0);
    }
  };
  const watching = watch().catch((error: unknown) => building.abort(error));
  let added: string[] = [];
  const results = await creator
    .provide([{ requirements }], {
      signal: AbortSignal.any([signal, building.signal]),
      say: (line) => say(line.replace(/^\[1\/1\] /, '')),
    })
    .finally(async () => {
      building.abort();
      await watching;
      await confinement.clean();
      shelf.buildingBytes = 0;
      added = await shelf.recordEnvironments();
    });
  shelf.use(results.map(({ name }) => name));
  try {
    const failed = results.find(({ state }) => state === 'failed');
    if (failed) throw new Error(`Conda could not install ${failed.packages.join(', ')}: ${failed.error}`);
    await shelf.makeRoom(0);
  } catch (error) {
    for (const name of added) await shelf.remove(name);
    throw error;
  } finally {
    await deps.refreshPrograms();
  }
  for (const { packages, state } of results) if (state === 'created') say(`Installed ${packages.join(', ')}.`);
}
