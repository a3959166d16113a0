/**
 * Creates the requirement resolver and its software inventory from node options, for both the node and `galaxy-node
 * tool`.
 */
import { resolve } from 'node:path';
import { TOOL_PATHS_IN_DATA_FOLDER } from '../tool-folders.js';
import { AcceptedProgramFile } from './accepted-programs.js';
import { ProgramVersionCache } from './program-versions.js';
import { filterContainerEngineEnv } from './requirement-engine.js';
import { type ProgramVersionPolicy, type ToolContainerConfig, ToolDependencyResolver } from './requirements.js';
import { ImageAndCondaEnvInventory, type ImageAndCondaEnvInventoryDeps } from './software-inventory.js';

export interface ToolDependencyOptions {
  'tools.environment': string | null;
  'tools.container': ToolContainerConfig | null;
  'tools.conda'?: string | null;
  'tools.condaReadOnly'?: readonly string[];
  'tools.dataManagerFolder'?: string | null;
  'interactive.enabled'?: boolean;
}

export interface ProgramMachine {
  path: string;
  dataFolder?: string | undefined;
  environment: Readonly<Record<string, string | undefined>>;
  /** Whether every unpinned program counts as accepted. */
  acceptsAnyVersion?: boolean;
  /** False if the wrappers are not trusted with starting a program outside a sandbox. */
  mayAskVersions?: boolean;
}

export function condaFolder(options: Pick<ToolDependencyOptions, 'tools.conda'>, dataFolder: string): string {
  return options['tools.conda'] ?? resolve(dataFolder, TOOL_PATHS_IN_DATA_FOLDER.conda);
}

/**
 * Creates a resolver and its inventory (`stock`), which is empty until `start` or `look` is called. `path` is the jobs'
 * PATH.
 */
export function createRequirementResolver(
  deps: ImageAndCondaEnvInventoryDeps,
  options: ToolDependencyOptions,
  { path, environment, dataFolder, acceptsAnyVersion = false, mayAskVersions = true }: ProgramMachine,
): { programs: ToolDependencyResolver; stock: ImageAndCondaEnvInventory } {
  const settings = {
    path,
    environment: options['tools.environment'],
    container: options['tools.container'],
    conda: dataFolder === undefined ? (options['tools.conda'] ?? null) : condaFolder(options, dataFolder),
    readOnlyConda: options['tools.condaReadOnly'] ?? [],
    isCondaOptional: !options['tools.conda'],
    referenceFolders: [
      dataFolder && resolve(dataFolder, TOOL_PATHS_IN_DATA_FOLDER.tables),
      options['tools.dataManagerFolder'],
    ].flatMap((one) => one || []),
    interactive: options['interactive.enabled'] ?? false,
    engineEnvironment: filterContainerEngineEnv(environment),
  };
  const stock = new ImageAndCondaEnvInventory(deps, settings);
  const accepted = dataFolder === undefined ? undefined : new AcceptedProgramFile(dataFolder);
  const versions: ProgramVersionPolicy = {
    cache: new ProgramVersionCache({ path }),
    mayAsk: mayAskVersions,
    isAccepted: (tool, program) => acceptsAnyVersion || accepted?.has(tool, program) === true,
  };
  return { programs: new ToolDependencyResolver({ clock: deps.clock, stock, versions }, settings), stock };
}
