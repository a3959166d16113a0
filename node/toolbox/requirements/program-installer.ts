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
  type CondaProgress,
  isWritableFolder,
  needsCondaEnvironment,
} from './conda-create.js';
import { isEnvironmentMoved } from './environment-records.js';
import { formatImageQuery, getImageQueryForPackages } from './image-names.js';
import { BIOCONTAINERS_REGISTRY, ImagePuller } from './image-puller.js';
import { readPackageList } from './package-list.js';
import { condaFolder, type ToolDependencyOptions } from './programs.js';
import { filterContainerEngineEnv, hasImageStore } from './requirement-engine.js';
import { getRequiredPackages, type ToolDependencyResolver } from './requirements.js';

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
  storeId: string;
  path: string;
  environment: Readonly<Record<string, string | undefined>>;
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
    { rebuilds = false } = {},
  ): Promise<CondaEnvironmentResult[]> {
    const results = await this.provide(tools, progress, rebuilds);
    const converterIds = new Set(tools.flatMap(({ inputs, confine }) => (confine ? [] : listInputConverters(inputs))));
    const converters = [...converterIds].flatMap((id) => this.deps.toolbox.tool(id) ?? []);
    const others = await this.provideForConverters(converters, progress);
    return [...results, ...others.filter(({ name }) => !results.some((one) => one.name === name))];
  }

  private async provide(tools: readonly Tool[], progress: CondaProgress, rebuilds: boolean) {
    const { resolver, conda, refresh } = this.deps;
    const images = await this.pullImages(tools, progress);
    const wanted = tools
      .filter((tool) => needsCondaEnvironment(tool, resolver) || (rebuilds && tool.bundled))
      .map(({ requirements, file }) => ({ requirements, listed: readPackageList(file, this.options.toolsFolder) }));
    const environments = await conda.provide(wanted, progress, { rebuilds });
    await refresh();
    return [...images, ...environments];
  }

  /** A tool runs without its converters, so their failure is no failure of the installation. */
  private async provideForConverters(converters: readonly Tool[], progress: CondaProgress) {
    const { resolver, conda, refresh } = this.deps;
    const listLacking = () => converters.filter((tool) => resolver.lacks(tool) !== undefined);
    if (listLacking().length > 0) progress.say("Installing the programs that convert the tools' inputs.");
    const pinned = await this.provide(converters, progress, false);
    // Converters accept any version, and a site's channels may lack the one that they name.
    const unpinned = listLacking().map(({ requirements }) => ({
      requirements: requirements.map((one) => ({ ...one, version: undefined })),
    }));
    const fallback = await conda.provide(unpinned, progress);
    await refresh();
    return [...pinned.filter(({ state }) => state !== 'failed' || unpinned.length === 0), ...fallback].map(
      (one): CondaEnvironmentResult => (one.state === 'failed' ? { ...one, state: 'skipped' } : one),
    );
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
  { options, dataFolder, storeId, path, environment }: ProgramInstallerSite,
): { installer: ProgramInstaller; conda: CondaEnvironmentCreator } {
  const conda = new CondaEnvironmentCreator(deps, {
    folder: condaFolder(options, dataFolder),
    channels: options['tools.condaChannels'],
    path,
    environment,
    creator: storeId,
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
