/**
 * The one step that gives tools their programs, whichever way the tools arrived: an image if a container engine would
 * run one, otherwise a conda environment, and the same for the converters that the tools' inputs need.
 */
import { join } from 'node:path';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { getErrorMessage } from '../../../protocol/runtime/errors.js';
import { pickOutgoingVariables } from '../../../protocol/runtime/outgoing/child-environment.js';
import type { Random } from '../../../protocol/runtime/random.js';
import { listInputConverters } from '../converter-table.js';
import type { ResolvedToolRequirement, Tool, Toolbox } from '../tool.js';
import { TOOL_PATHS_IN_DATA_FOLDER } from '../tool-folders.js';
import { getCondaEnvironmentName } from './conda.js';
import {
  CondaEnvironmentCreator,
  type CondaEnvironmentResult,
  findEnvironmentFailure,
  needsCondaEnvironment,
} from './conda-create.js';
import { type CondaProgress, isWritableFolder } from './conda-runner.js';
import { isEnvironmentMoved } from './environment-records.js';
import { formatImageQuery, getImageQueryForPackages } from './image-names.js';
import { BIOCONTAINERS_REGISTRY, ImagePuller } from './image-puller.js';
import { type ExactPackagesByEnvironment, readPackageList } from './package-list.js';
import { condaFolder, type ToolDependencyOptions } from './programs.js';
import { filterContainerEngineEnv, hasImageStore } from './requirement-engine.js';
import { getRequiredPackages, listCondaPrefixes, type ToolDependencyResolver } from './requirements.js';

export interface ProgramInstallerDeps {
  toolbox: Pick<Toolbox, 'tool'>;
  resolver: Pick<ToolDependencyResolver, 'lacks' | 'resolve' | 'wouldUseImage'>;
  conda: Pick<CondaEnvironmentCreator, 'provide'>;
  /** Undefined if this node pulls no images. */
  images: Pick<ImagePuller, 'pull'> | undefined;
  /** Lists the machine's images and environments again. */
  refresh(): Promise<void>;
}

export interface ProgramInstallerSite {
  options: ToolDependencyOptions & { 'tools.condaChannels': readonly string[]; 'storage.minFreeBytes': number };
  dataFolder: string;
  /** Identifies the node as the creator of its environments. */
  peerId: string;
  path: string;
  environment: Readonly<Record<string, string | undefined>>;
}

export interface ProgramRequest {
  /** Whether to build sound environments again. */
  rebuilds?: boolean | undefined;
  /** The publisher's packages, for tools whose own folders do not have that list. */
  listed?: ExactPackagesByEnvironment | undefined;
}

export class ProgramInstaller {
  constructor(
    private readonly deps: ProgramInstallerDeps,
    private readonly options: { toolsFolder: string },
  ) {}

  /** Counts the environments that `install` would build for the tools themselves. */
  countMissing(tools: readonly Tool[], { rebuilds = false } = {}): number {
    const { resolver } = this.deps;
    const isInPlace = ({ exact, prefix }: ResolvedToolRequirement) => exact && !isEnvironmentMoved(prefix ?? '');
    const missing = tools.filter(
      (tool) =>
        getRequiredPackages(tool).length > 0 &&
        needsCondaEnvironment(tool, resolver) &&
        (rebuilds || !resolver.resolve(tool).packages.some(isInPlace)),
    );
    return new Set(missing.map((tool) => getCondaEnvironmentName(getRequiredPackages(tool)))).size;
  }

  /** Installs what is missing, and repairs what has moved. Rejects only if aborted. */
  async install(
    tools: readonly Tool[],
    progress: CondaProgress,
    request: ProgramRequest = {},
  ): Promise<CondaEnvironmentResult[]> {
    const results = await this.provide(tools, progress, request);
    const converterIds = new Set(tools.flatMap(({ inputs, confine }) => (confine ? [] : listInputConverters(inputs))));
    const converters = [...converterIds].flatMap((id) => this.deps.toolbox.tool(id) ?? []);
    if (converters.some((tool) => this.deps.resolver.lacks(tool) !== undefined))
      progress.say("Installing the programs that convert the tools' inputs.");
    const others = (await this.provide(converters, progress, {}))
      .filter(({ name }) => !results.some((one) => one.name === name))
      // A tool runs without its converters, so their failure is no failure of the installation.
      .map((one): CondaEnvironmentResult => (one.state === 'failed' ? { ...one, state: 'skipped' } : one));
    return [...results, ...others];
  }

  private async provide(tools: readonly Tool[], progress: CondaProgress, { rebuilds = false, listed }: ProgramRequest) {
    const { resolver, conda, refresh } = this.deps;
    const images = await this.pullImages(tools, progress);
    const wanted = tools
      .filter((tool) => needsCondaEnvironment(tool, resolver))
      .map(({ requirements, file }) => ({
        requirements,
        listed: listed ?? readPackageList(file, this.options.toolsFolder),
      }));
    const inUse = tools.flatMap((tool) => this.listEnvironmentsToRebuild(tool, rebuilds));
    const pinned = await conda.provide([...wanted, ...inUse], progress, { rebuilds });
    await refresh();
    // Bundled tools accept any version, and a site's channels may lack the one that they name.
    const lacking = tools.filter((tool) => tool.bundled && resolver.lacks(tool) !== undefined);
    if (lacking.length === 0) return [...images, ...pinned];
    const unpinned = await conda.provide(
      lacking.map(({ requirements }) => ({
        requirements: requirements.map((one) => ({ ...one, version: undefined })),
      })),
      progress,
    );
    await refresh();
    const others = tools.filter((tool) => !lacking.includes(tool));
    const isReplaced = (result: CondaEnvironmentResult) =>
      result.state === 'failed' && !others.some((tool) => findEnvironmentFailure(tool, [result]));
    return [...images, ...pinned.filter((one) => !isReplaced(one)), ...unpinned];
  }

  /** Returns the requirements that name a tool's present environments, which may be unversioned or one for each package. */
  private listEnvironmentsToRebuild(tool: Tool, rebuildsAll: boolean): Pick<Tool, 'requirements'>[] {
    const packages = this.deps.resolver.resolve(tool).packages.filter(({ isReadOnly }) => !isReadOnly);
    return listCondaPrefixes(packages)
      .filter((prefix) => rebuildsAll || isEnvironmentMoved(prefix))
      .map((prefix) => ({
        requirements: packages
          .filter((one) => one.prefix === prefix)
          .map(({ name, version, exact }) => ({
            type: 'package' as const,
            name,
            version: exact ? version : undefined,
          })),
      }));
  }

  private async pullImages(tools: readonly Tool[], { signal, say }: CondaProgress): Promise<CondaEnvironmentResult[]> {
    const { images, resolver, refresh } = this.deps;
    if (images === undefined) return [];
    const wanted = tools
      .filter((tool) => needsCondaEnvironment(tool, resolver) && resolver.wouldUseImage(tool))
      .map(getRequiredPackages);
    const results: CondaEnvironmentResult[] = [];
    for (const required of new Map(
      wanted.map((one) => [formatImageQuery(getImageQueryForPackages(one)), one]),
    ).values()) {
      const packages = required.map(({ name, version }) => (version ? `${name}=${version}` : name));
      say(`Downloading the image for ${packages.join(', ')}.`);
      try {
        const image = await images.pull(getImageQueryForPackages(required), signal);
        results.push({ name: image, packages, state: 'created', isImage: true });
      } catch (error) {
        signal.throwIfAborted();
        say(`  ${getErrorMessage(error).replace(/\.?$/, '.')} Trying conda instead.`);
      }
    }
    await refresh();
    return results;
  }
}

/** Creates the installer and its conda for a data folder, for both the node and `galaxy-node tool`. */
export function createProgramInstaller(
  deps: Omit<ProgramInstallerDeps, 'conda' | 'images'> & { clock: Clock; random: Random },
  { options, dataFolder, peerId, path, environment }: ProgramInstallerSite,
): { installer: ProgramInstaller; conda: CondaEnvironmentCreator } {
  const conda = new CondaEnvironmentCreator(deps, {
    folder: condaFolder(options, dataFolder),
    channels: options['tools.condaChannels'],
    path,
    environment,
    creator: peerId,
    minFreeBytes: options['storage.minFreeBytes'],
  });
  const container = options['tools.container'];
  const pulls =
    container !== null &&
    container.pull !== 'never' &&
    (hasImageStore(container.engine) || isWritableFolder(container.folder));
  const engineEnvironment = {
    ...pickOutgoingVariables(environment),
    ...filterContainerEngineEnv(environment),
    PATH: path,
  };
  const images = pulls
    ? new ImagePuller(deps, { ...container, registry: BIOCONTAINERS_REGISTRY, environment: engineEnvironment })
    : undefined;
  const toolsFolder = join(dataFolder, TOOL_PATHS_IN_DATA_FOLDER.installed);
  return { conda, installer: new ProgramInstaller({ ...deps, conda, images }, { toolsFolder }) };
}
