/**
 * This folder resolves the software that tools require. This file picks a source for each package, in this order: a
 * conda environment with the exact versions, PATH, a container (image-choice.ts), other conda environments, and the
 * administrator's setup script.
 * - The setup script covers every package, so images are not searched when one is configured.
 * - A wrapper with an image but no packages runs in that image if containers are configured, otherwise on PATH.
 * - For R, Perl and Python libraries, conda comes first, because PATH only reveals the interpreter.
 * - If an image folder is configured, a local image takes precedence over PATH.
 * - An untrusted tool (`confine`) only runs in a container or the sandbox, and never causes an image pull.
 * - A program of another version than the pinned one counts as absent, unless the administrator has accepted it.
 * - Environments are only created at the administrator's request (program-installer.ts).
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { toolErrors } from '../errors.js';
import type { ResolvedToolRequirement, Tool } from '../tool.js';
import { stripToolIdVersion } from '../tool-address.js';
import {
  buildCondaActivationScript,
  CONTAINER_CONDA_ACTIVATE_SCRIPT,
  findCondaEnvironment,
  findExactCondaEnvironment,
  getCondaEnvironmentName,
  toCondaPackages,
} from './conda.js';
import {
  type ChosenContainerImage,
  type ContainerImagePolicy,
  type ContainerImageSelection,
  type ContainerImageSource,
  chooseContainerImage,
  findImageConfiguredForAllPackages,
  findImageForPackages,
  getImageForEngine,
  type LocalContainerImages,
} from './image-choice.js';
import { BIOCONTAINERS_PREFIX, type RequiredToolPackage } from './image-names.js';
import { checkInteractivePrerequisites, NSENTER_PROGRAM } from './interactive-needs.js';
import { PathLookup } from './path-lookup.js';
import { describeUnacceptedPrograms, listUnpinnedPrograms, type UnpinnedProgram } from './pinned-versions.js';
import type { ProgramVersionCache } from './program-versions.js';
import type { ContainerEngine } from './requirement-engine.js';
import {
  ASSUMED_NATIVE_LIBRARY_PACKAGES,
  EXECUTABLES_BY_CONDA_PACKAGE,
  INTERPRETERS_BY_PACKAGE_PATTERN,
  NATIVE_LIBRARY_PACKAGE_PATTERN,
  PYTHON_PACKAGES_WITHOUT_PROGRAM,
} from './requirement-programs.js';
import type { ToolContainerRequirement, ToolSoftwareRequirement } from './requirement-xml.js';
import { buildPackageSetupScript } from './set-up.js';

export { buildPackageSetupScript, getImageForEngine };

export interface ToolContainerConfig extends ContainerImagePolicy {
  /** Folders that every container may read: reference data. */
  readable: readonly string[];
  /** Whether containers have network access. */
  network: boolean;
  /** Ids of tools that get network access even if `network` is false. A Tool Shed id may omit the version. */
  networkFor?: readonly string[] | undefined;
  /** Whether the container engine limits cores, memory and processes. */
  limits: boolean;
  /** Extra command-line arguments for the container engine. Not applied to untrusted tools. */
  arguments?: readonly string[] | undefined;
}

export interface ToolDependencyResolverOptions {
  /** The PATH of jobs. */
  path: string;
  /** A shell command template with `{name}` and `{version}`, run once for each package that is not on PATH. */
  environment: string | null;
  container: ToolContainerConfig | null;
  /** Root folder of a conda installation, which contains `envs`. */
  conda?: string | null;
  /** Further installations, whose environments are used but never changed. */
  readOnlyConda?: readonly string[];
  /** Whether the conda folder may be missing, as the node's own is until the first environment is created. */
  isCondaOptional?: boolean;
  /** The node's folders of reference data, which the containers of trusted tools can read. */
  referenceFolders?: readonly string[];
  /** Whether interactive tools may run. */
  interactive?: boolean;
  /** Environment variables for the container engine's process. */
  engineEnvironment?: Readonly<Record<string, string>>;
}

/** The container images and conda environments found by the latest listing. */
export interface InstalledImagesAndCondaEnvs extends LocalContainerImages {
  /** Names of conda environments. */
  environments: ReadonlySet<string> | undefined;
  /** Returns the path of an environment in one of the read-only installations. */
  findReadOnlyEnvironment?(name: string): string | undefined;
  /** Error messages from failed attempts to list container images or conda environments. */
  problems: readonly string[];
}

export interface ToolDependencyResolution {
  packages: ResolvedToolRequirement[];
  /** Shell code that is sourced before the tool's command and must succeed. */
  setUp: string;
  /** Where the tool runs. `here`: directly on the host; `nowhere`: it needs a sandbox and none is available. */
  place: 'here' | 'sandbox' | 'container' | 'nowhere';
  container: ResolvedContainer | undefined;
  /** Required packages that no source provides. */
  missing: ResolvedToolRequirement[];
  /** The container engine, if an image was selected but the engine is not installed. */
  missingEngine: ContainerEngine | undefined;
  /** The image of a wrapper without packages, if it is not available locally and may not be pulled. */
  missingImage?: string;
  /** The unpinned programs that the tool would get. It cannot run with them. */
  unaccepted?: UnpinnedProgram[];
  /** How the container's image was found. */
  imageFrom?: ContainerImageSource;
  /** Messages that explain where a missing requirement was searched for. */
  reasons?: string[];
}

export interface ResolvedContainer extends Omit<ToolContainerConfig, 'images' | 'folder' | 'pull' | 'networkFor'> {
  image: string;
  /** Whether the container engine may pull the image. */
  pull: boolean;
  engineEnvironment: Readonly<Record<string, string>>;
}

export type ToolWithRequirements = Pick<Tool, 'id' | 'requirements' | 'confine' | 'entryPoints' | 'bundled'>;

/** How a resolver learns the versions of programs, and which other versions than the pinned ones it may use. */
export interface ProgramVersionPolicy {
  cache: Pick<ProgramVersionCache, 'findInEnvironment' | 'findOfProgram' | 'hurry' | 'settle'>;
  /** Whether a program may be started outside a sandbox to ask for its version. */
  mayAsk: boolean;
  isAccepted(tool: string, program: UnpinnedProgram): boolean;
}

export const SANDBOX_PROGRAM = 'bwrap';

const EMPTY_INVENTORY: InstalledImagesAndCondaEnvs = {
  inFolder: undefined,
  inEngine: undefined,
  environments: undefined,
  problems: [],
};

export class ToolDependencyResolver {
  /** The requirements to use in place of those that a wrapper names, by `getRequirementsKey`. */
  private readonly substitutes = new Map<string, ToolWithRequirements['requirements']>();
  private readonly path: PathLookup;
  private readonly inventory: InstalledImagesAndCondaEnvs;

  constructor(
    private readonly deps: {
      clock: Pick<Clock, 'monotonic'>;
      stock?: InstalledImagesAndCondaEnvs;
      versions: ProgramVersionPolicy;
    },
    private readonly options: ToolDependencyResolverOptions,
  ) {
    this.inventory = deps.stock ?? EMPTY_INVENTORY;
    this.path = new PathLookup(deps, options);
  }

  /** The PATH of jobs. */
  get searchPath(): string {
    return this.options.path;
  }

  /** Resolves `used` for every tool whose requirements have this key. A volunteer so follows its sponsor's versions. */
  substitute(key: string, used: ToolWithRequirements['requirements']): void {
    this.substitutes.set(key, used);
  }

  resolve(written: ToolWithRequirements): ToolDependencyResolution {
    const tool = this.withSubstitute(written);
    const needed = this.listNeeded(tool);
    const first = this.chooseSources(tool, needed);
    const unaccepted = this.listUnaccepted(tool, first);
    if (unaccepted.length === 0) return first;
    const isRejected = (one: ResolvedToolRequirement) => unaccepted.some(({ name }) => name === one.name);
    const other = this.chooseSources(
      tool,
      needed.map((one) => (isRejected(one) ? { ...one, by: 'nothing' } : one)),
    );
    const isUsable = describeMissing(other) === '' && this.listUnaccepted(tool, other).length === 0;
    return isUsable ? other : { ...first, unaccepted };
  }

  /** Lists the unpinned programs that the tool would get if all were accepted. */
  listAcceptable(tool: ToolWithRequirements): UnpinnedProgram[] {
    return listUnpinnedPrograms(tool, this.chooseSources(tool, this.listNeeded(tool)));
  }

  /** Finds out the versions of the tools' programs. Until then, those without a package's record count as unknown. */
  async learnVersions(tools: readonly ToolWithRequirements[]): Promise<void> {
    this.path.expire();
    for (const tool of tools) if (!tool.bundled) this.resolve(tool);
    // A program is often installed just after its tool.
    this.path.expire();
    await this.deps.versions.cache.settle();
  }

  private listUnaccepted(tool: ToolWithRequirements, resolution: ToolDependencyResolution): UnpinnedProgram[] {
    return listUnpinnedPrograms(tool, resolution).filter((one) => !this.deps.versions.isAccepted(tool.id, one));
  }

  private chooseSources(tool: ToolWithRequirements, needed: ResolvedToolRequirement[]): ToolDependencyResolution {
    const resolution = this.chooseUnversioned(tool, needed);
    const packages = resolution.packages.map((one) => {
      const found = this.findVersion(tool, one);
      return found === undefined ? one : { ...one, found };
    });
    return { ...resolution, packages };
  }

  /** Returns the version that conda has installed, which can be longer than the pinned one: 3.10.14 for 3.10. */
  findCondaVersion(one: ResolvedToolRequirement): string | undefined {
    return one.prefix && this.deps.versions.cache.findInEnvironment(one.prefix, one);
  }

  private findVersion({ bundled, confine }: ToolWithRequirements, one: ResolvedToolRequirement): string | undefined {
    const { cache, mayAsk } = this.deps.versions;
    const isPinned = one.version !== undefined;
    if (one.prefix !== undefined) return one.exact && isPinned ? undefined : cache.findInEnvironment(one.prefix, one);
    const [program] = one.programs;
    if (one.by !== 'path' || program === undefined) return undefined;
    // An interpreter would give its own version, and an untrusted tool must not choose what the node runs.
    const isWanted = isPinned && !bundled && confine === undefined && !isLanguageLibrary(one);
    return cache.findOfProgram(this.path.locate(program), one, { mayAsk: mayAsk && isWanted });
  }

  private chooseUnversioned(tool: ToolWithRequirements, packages: ResolvedToolRequirement[]): ToolDependencyResolution {
    const { environment, container } = this.options;
    const lacking = packages.filter(({ by }) => by === 'nothing');
    const named = { packages, setUp: '', container: undefined, missing: [], missingEngine: undefined };
    const hasLibrary = packages.some(isLanguageLibrary);
    const isShort = lacking.length > 0 || (hasLibrary && container?.folder !== undefined);
    const wantsImage = packages.length === 0 || (isShort && environment === null) || tool.entryPoints !== undefined;
    const { chosen, passed } = wantsImage ? this.image(tool, lacking) : this.imageBeforePath(tool, lacking);
    if (container !== null && chosen !== undefined && this.has(container.engine)) {
      const inside = packages.map((one) => ({ ...one, by: 'container' as const }));
      const use = this.use(tool, container, chosen);
      const isOfPackages =
        chosen.image === this.packageImage(tool)?.image || chosen.image.includes(BIOCONTAINERS_PREFIX);
      return {
        ...named,
        setUp: isOfPackages ? CONTAINER_CONDA_ACTIVATE_SCRIPT : '',
        packages: inside,
        container: use,
        imageFrom: chosen.from,
        place: 'container',
      };
    }
    const given = this.withConda(
      tool,
      packages,
      lacking.length > 0 || hasLibrary ? findCondaEnvironment : findExactCondaEnvironment,
    );
    const rest = given.filter(({ by }) => by === 'nothing');
    const activation = buildCondaActivationScript(listCondaPrefixes(given));
    const place = this.outside(tool);
    if (packages.length > 0 && rest.length === 0) return { ...named, packages: given, setUp: activation, place };
    if (rest.length > 0 && environment !== null) {
      const all = given.map((one) => (one.by === 'nothing' ? { ...one, by: 'environment' as const } : one));
      return { ...named, packages: all, setUp: activation + buildPackageSetupScript(environment, rest), place };
    }
    const short = { ...named, packages: given, missing: rest };
    if (chosen !== undefined) return { ...short, missingEngine: container?.engine, place: 'container' };
    if (rest.length > 0)
      return { ...short, place, reasons: [...passed, ...this.notInConda(tool), ...this.inventory.problems] };
    const own = container === null ? undefined : getImageForEngine(container.engine, getToolContainers(tool));
    // Without its image, an untrusted tool falls back to the sandbox. Any other tool would lack its programs, so it
    // cannot run.
    if (own === undefined || tool.confine !== undefined) return { ...named, place };
    return { ...named, missingImage: own, place: 'container', reasons: [...passed, ...this.inventory.problems] };
  }

  /** Returns the BioContainers image for the tool's packages, even if another source takes precedence. */
  packageImage(tool: ToolWithRequirements): ChosenContainerImage | undefined {
    const { container } = this.options;
    const packages = getRequiredPackages(tool);
    if (container === null || packages.length === 0) return undefined;
    return findImageForPackages(container, this.inventory, { packages, isConfined: tool.confine !== undefined }).chosen;
  }

  /** Whether the tool would run in the image of its packages, if this machine had it, and has no environment instead. */
  wouldUseImage(tool: ToolWithRequirements): boolean {
    const { container, environment } = this.options;
    const { packages, unaccepted } = this.resolve(tool);
    if (container === null || environment !== null || !this.has(container.engine)) return false;
    if (getRequiredPackages(tool).length === 0 || packages.some(({ exact }) => exact)) return false;
    if (unaccepted !== undefined) return true;
    return container.folder !== undefined || this.listNeeded(tool).some(({ by }) => by === 'nothing');
  }

  /** Describes the tool's missing requirements. Undefined if the tool can run. */
  lacks(tool: ToolWithRequirements): string | undefined {
    const resolution = this.resolve(tool);
    const words = describeMissing(resolution);
    if (words !== '') return `${words} is not installed`;
    if (resolution.unaccepted) return describeUnacceptedPrograms(tool, resolution.unaccepted);
    if (resolution.place === 'nowhere') return `${SANDBOX_PROGRAM} (needed for the sandbox) is not installed`;
    return this.notInteractive(tool, resolution);
  }

  /**
   * Resolves a tool's requirements, and throws if the tool cannot run.
   * @throws `toolbox/programs`, `toolbox/program-version`, `toolbox/unconfined`, `toolbox/interactive`
   */
  refuse(tool: ToolWithRequirements): ToolDependencyResolution {
    let resolution = this.resolve(tool);
    if (resolution.unaccepted) {
      for (const one of resolution.packages)
        if (one.by === 'path' && one.programs[0])
          this.deps.versions.cache.hurry(this.path.locate(one.programs[0]), one);
      resolution = this.resolve(tool);
    }
    const missing = describeMissing(resolution);
    if (missing !== '') throw toolErrors('programs', { tool: tool.id, missing });
    const { unaccepted } = resolution;
    if (unaccepted)
      throw toolErrors('program-version', { tool: tool.id, reason: describeUnacceptedPrograms(tool, unaccepted) });
    if (resolution.place === 'nowhere') throw toolErrors('unconfined', { tool: tool.id });
    const reason = this.notInteractive(tool, resolution);
    if (reason !== undefined) throw toolErrors('interactive', { tool: tool.id, reason });
    return resolution;
  }

  private withSubstitute(tool: ToolWithRequirements): ToolWithRequirements {
    const requirements = this.substitutes.size > 0 ? this.substitutes.get(getRequirementsKey(tool)) : undefined;
    if (requirements === undefined) return tool;
    const { id, confine, entryPoints, bundled } = tool;
    return {
      id,
      requirements,
      ...(bundled && { bundled }),
      ...(confine && { confine }),
      ...(entryPoints && { entryPoints }),
    };
  }

  private notInteractive(tool: ToolWithRequirements, { container }: ToolDependencyResolution): string | undefined {
    if (tool.entryPoints === undefined) return undefined;
    return checkInteractivePrerequisites({
      isOn: this.options.interactive ?? false,
      isConfined: tool.confine !== undefined,
      engine: this.options.container?.engine,
      isInContainer: container !== undefined,
      canEnter: this.has(NSENTER_PROGRAM),
    });
  }

  /** Returns where a tool runs when it has no container. */
  private outside({ confine }: ToolWithRequirements): 'here' | 'sandbox' | 'nowhere' {
    if (confine === undefined) return 'here';
    return this.has(SANDBOX_PROGRAM) ? 'sandbox' : 'nowhere';
  }

  /**
   * As in Galaxy, only a package can be missing: a binary or Python module usually comes with one of the packages. It is
   * still requested from an image that is configured for it, and from the setup script if there are no packages.
   */
  private listNeeded({ requirements }: ToolWithRequirements): ResolvedToolRequirement[] {
    const { environment, container } = this.options;
    const isLoaded = environment !== null && !requirements.some(({ type }) => type === 'package');
    return requirements.flatMap((one) => {
      if (isContainerType(one.type)) return [];
      const found = this.onPath(one);
      const isNeeded = one.type === 'package' || isLoaded || Object.hasOwn(container?.images ?? {}, one.name);
      return isNeeded || found.by === 'path' ? [found] : [];
    });
  }

  private onPath({ name, version, type }: ToolSoftwareRequirement): ResolvedToolRequirement {
    const programs = type === 'python-module' ? ['python3|python'] : getCondaPackageExecutables(name);
    const absent = programs.filter((program) => !program.split('|').some((one) => this.has(one)));
    const known = { name, version };
    return absent.length === 0
      ? { ...known, by: 'path', programs: programs.map((one) => this.present(one)) }
      : { ...known, by: 'nothing', programs: absent.map((one) => one.split('|')[0] as string) };
  }

  private present(program: string): string {
    return program.split('|').find((one) => this.has(one)) ?? program;
  }

  private has(program: string): boolean {
    return this.path.locate(program) !== '';
  }

  /**
   * Selects a local image in preference to PATH if an image folder is configured, to get the wrapper's exact versions.
   */
  private imageBeforePath(
    tool: ToolWithRequirements,
    lacking: readonly RequiredToolPackage[],
  ): ContainerImageSelection {
    const isWanted = this.options.container?.folder !== undefined && this.options.environment === null;
    const chosen = isWanted ? this.image(tool, lacking).chosen : undefined;
    const isLocal = chosen?.from === 'folder' || chosen?.from === 'engine' || chosen?.image.startsWith('/');
    return { chosen: isLocal ? chosen : undefined, passed: [] };
  }

  private image(tool: ToolWithRequirements, lacking: readonly RequiredToolPackage[]): ContainerImageSelection {
    const { container } = this.options;
    if (container === null) return { chosen: undefined, passed: [] };
    const isConfined = tool.confine !== undefined;
    const needs = { containers: getToolContainers(tool), packages: getRequiredPackages(tool), lacking, isConfined };
    return chooseContainerImage(container, this.inventory, needs);
  }

  private use(
    tool: ToolWithRequirements,
    choice: ToolContainerConfig,
    { image, pull }: ChosenContainerImage,
  ): ResolvedContainer {
    const { engine, readable, limits } = choice;
    const { engineEnvironment = {} } = this.options;
    const isListed = (choice.networkFor ?? []).some((id) => id === tool.id || id === stripToolIdVersion(tool.id));
    const network = tool.confine === undefined && (choice.network || isListed);
    const use = { engine, readable, limits, image, pull, network, engineEnvironment };
    if (tool.confine !== undefined) return use;
    const references = (this.options.referenceFolders ?? []).filter((folder) => existsSync(folder));
    return {
      ...use,
      readable: [...new Set([...readable, ...references])],
      ...(choice.arguments && { arguments: choice.arguments }),
    };
  }

  /** Resolves packages to one combined conda environment, or else to their individual environments. */
  private withConda(
    tool: ToolWithRequirements,
    resolved: ResolvedToolRequirement[],
    find: typeof findCondaEnvironment,
  ): ResolvedToolRequirement[] {
    const { conda } = this.options;
    const packages = getRequiredPackages(tool);
    if (packages.length === 0) return resolved;
    const locate = (name: string) =>
      conda && this.inventory.environments?.has(name)
        ? join(conda, 'envs', name)
        : this.inventory.findReadOnlyEnvironment?.(name);
    const environments = { has: (name: string) => locate(name) !== undefined };
    const together = find(packages, environments);
    // A tool's R, Perl or Python libraries must share one conda environment, because an interpreter sees only the
    // libraries of its own environment.
    const isApart = (one: RequiredToolPackage) =>
      !isLanguageLibrary(one) || packages.filter(isLanguageLibrary).length === 1;
    return resolved.map((one) => {
      if (!packages.some(({ name }) => name === one.name)) return one;
      const name = together ?? (isApart(one) ? find([one], environments) : undefined);
      const prefix = name && locate(name);
      return !prefix
        ? one
        : {
            ...one,
            by: 'conda',
            prefix,
            ...(prefix === this.inventory.findReadOnlyEnvironment?.(name) && { isReadOnly: true }),
            exact: name === findExactCondaEnvironment(together ? packages : [one], environments),
          };
    });
  }

  private notInConda(tool: ToolWithRequirements): string[] {
    const { conda } = this.options;
    const packages = toCondaPackages(getRequiredPackages(tool));
    if (!conda || this.options.isCondaOptional || packages.length === 0) return [];
    return [`${join(conda, 'envs')} has no environment ${getCondaEnvironmentName(packages)}.`];
  }
}

/**
 * Returns the packages' distinct conda prefixes. Library environments come last, so their interpreter is first on PATH.
 */
export function listCondaPrefixes(packages: readonly ResolvedToolRequirement[]): string[] {
  const inConda = packages.filter(({ by }) => by === 'conda');
  inConda.sort((a, b) => Number(isLanguageLibrary(a)) - Number(isLanguageLibrary(b)));
  return [...new Set(inConda.flatMap(({ prefix }) => prefix ?? []))];
}

export function getRequirementsKey({ requirements }: Pick<Tool, 'requirements'>): string {
  return JSON.stringify(requirements.map(({ type, name, version }) => [type, name, version]));
}

/** Returns a tool's package requirements without duplicates, which macros often introduce. */
export function getRequiredPackages({ requirements }: Pick<Tool, 'requirements'>): RequiredToolPackage[] {
  const packages = requirements.filter(({ type }) => type === 'package');
  return [...new Map(packages.map((one) => [`${one.name}\n${one.version}`, one])).values()];
}

export function isLanguageLibrary({ name }: RequiredToolPackage): boolean {
  const plain = name.toLowerCase();
  if (EXECUTABLES_BY_CONDA_PACKAGE.has(plain)) return false;
  return (
    PYTHON_PACKAGES_WITHOUT_PROGRAM.has(plain) ||
    [...INTERPRETERS_BY_PACKAGE_PATTERN.keys()].some((pattern) => pattern.test(plain))
  );
}

export function isContainerType(type: string): type is ToolContainerRequirement['type'] {
  return type === 'docker' || type === 'singularity';
}

/** Returns the container images that a tool declares, in order. */
export function getToolContainers({ requirements }: Pick<Tool, 'requirements'>): ToolContainerRequirement[] {
  return requirements.flatMap(({ type, name }) => (isContainerType(type) ? [{ type, image: name }] : []));
}

/** Returns the programs that a package provides. Alternative names are separated by `|`, as in `python3|python`. */
export function getCondaPackageExecutables(name: string): readonly string[] {
  const plain = name.toLowerCase();
  const listed = EXECUTABLES_BY_CONDA_PACKAGE.get(name) ?? EXECUTABLES_BY_CONDA_PACKAGE.get(plain);
  if (listed) return listed;
  if (ASSUMED_NATIVE_LIBRARY_PACKAGES.has(plain) || NATIVE_LIBRARY_PACKAGE_PATTERN.test(plain)) return [];
  if (PYTHON_PACKAGES_WITHOUT_PROGRAM.has(plain)) return ['python3|python'];
  for (const [pattern, programs] of INTERPRETERS_BY_PACKAGE_PATTERN) if (pattern.test(plain)) return programs;
  return [plain === name ? name : `${name}|${plain}`];
}

/** Returns the image configured for the packages that are not on PATH. */
export function findConfiguredContainerImage(
  packages: readonly ResolvedToolRequirement[],
  images: Readonly<Record<string, string>>,
): string | undefined {
  return findImageConfiguredForAllPackages(
    packages.filter(({ by }) => by !== 'path'),
    images,
  );
}

function describeMissing({ missing, missingEngine, missingImage }: ToolDependencyResolution): string {
  const words = missing.map(describePackage);
  if (missingEngine !== undefined) words.push(`${missingEngine} (for its container)`);
  if (missingImage !== undefined) words.push(`the image ${missingImage}`);
  return words.join(', ');
}

function describePackage({ name, version, programs }: ResolvedToolRequirement): string {
  const what = version === undefined ? name : `${name} ${version}`;
  return programs.length === 1 && programs[0] === name ? what : `${what} (${programs.join(', ')})`;
}
