/**
 * This folder resolves the software that tools require. This file picks a source for each package, in this order: a
 * conda environment with the exact versions, PATH, a container (image-choice.ts), other conda environments, and the
 * administrator's setup script.
 * - The setup script covers every package, so images are not searched when one is configured.
 * - A wrapper with an image but no packages runs in that image if containers are configured, otherwise on PATH.
 * - For R, Perl and Python libraries, conda comes first, because PATH only reveals the interpreter.
 * - If an image folder is configured, a local image takes precedence over PATH.
 * - An untrusted tool (`confine`) only runs in a container or the sandbox, and never causes an image pull.
 * - Programs on PATH are not executed, so their versions are not checked.
 * - Environments are only created at the administrator's request (conda-create.ts).
 */
import { accessSync, constants, existsSync, statSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { toolErrors } from '../errors.js';
import type { ResolvedPackage, Tool } from '../tool.js';
import { lineageOf } from '../tool-address.js';
import {
  activationText,
  environmentName,
  exactEnvironment,
  findEnvironment,
  IMAGE_ACTIVATION,
  inLowerCase,
} from './conda.js';
import {
  type ChosenImage,
  chooseImage,
  type ImageRules,
  type ImageSource,
  type ImagesAtHand,
  type ImageVerdict,
  imageFor,
  imageOfPackages,
  onlyImage,
} from './image-choice.js';
import { BIOCONTAINERS, type Package } from './image-names.js';
import { ENTER_PROGRAM, whyNotInteractive } from './interactive-needs.js';
import type { Engine } from './requirement-engine.js';
import {
  LIBRARIES,
  LIBRARY_NAMES,
  PACKAGE_PROGRAMS,
  PYTHON_LIBRARIES,
  SYSTEM_LIBRARIES,
} from './requirement-programs.js';
import type { Container, Requirement } from './requirement-xml.js';
import { setUpText } from './set-up.js';

export { imageFor, setUpText };

export interface ContainerChoice extends ImageRules {
  /** Folders that every container may read: reference data. */
  readable: readonly string[];
  /** Whether containers have network access. */
  network: boolean;
  /** Ids of tools that get network access even if `network` is false. A Tool Shed id may omit the version. */
  networkFor?: readonly string[] | undefined;
  /** Whether the container engine limits cores, memory and processes. */
  limits: boolean;
  /** Extra command-line arguments for the engine. Not applied to untrusted tools. */
  arguments?: readonly string[] | undefined;
}

export interface RequirementOptions {
  /** The PATH of jobs. */
  path: string;
  /** A shell command template with `{name}` and `{version}`, run once for each package that is not on PATH. */
  environment: string | null;
  container: ContainerChoice | null;
  /** Root folder of a conda installation, which contains `envs`. */
  conda?: string | null;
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
export interface Stock extends ImagesAtHand {
  /** Names of conda environments. */
  environments: ReadonlySet<string> | undefined;
  /** Error messages for the sources that could not be listed. */
  problems: readonly string[];
}

export interface Resolution {
  packages: ResolvedPackage[];
  /** Shell code that is sourced before the tool's command and must succeed. */
  setUp: string;
  /** Where the tool runs. `here`: directly on the host; `nowhere`: it needs a sandbox and none is available. */
  place: 'here' | 'sandbox' | 'container' | 'nowhere';
  container: ContainerUse | undefined;
  /** Required packages that no source provides. */
  missing: ResolvedPackage[];
  /** The container engine, if an image was selected but the engine is not installed. */
  missingEngine: Engine | undefined;
  /** The image of a wrapper without packages, if it is not available locally and may not be pulled. */
  missingImage?: string;
  /** How the container's image was found. */
  imageFrom?: ImageSource;
  /** Messages that explain where a missing requirement was searched for. */
  reasons?: string[];
}

export interface ContainerUse extends Omit<ContainerChoice, 'images' | 'folder' | 'pull' | 'networkFor'> {
  image: string;
  /** Whether the container engine may pull the image. */
  pull: boolean;
  engineEnvironment: Readonly<Record<string, string>>;
}

export type NeedsPrograms = Pick<Tool, 'id' | 'requirements' | 'confine' | 'entryPoints'>;

/** Minimum interval between checks for changes to the PATH folders. */
const PATH_CHECK_MS = 5000;
/**
 * Lifetime of cached PATH lookups. Covers changes that leave folder timestamps intact, such as `chmod` or symlink
 * targets.
 */
const PATH_CACHE_TTL_MS = 3 * 60_000;
const PATH_CACHE_ENTRIES_MAX = 5000;
export const SANDBOX_PROGRAM = 'bwrap';

const EMPTY_INVENTORY: Stock = { inFolder: undefined, inEngine: undefined, environments: undefined, problems: [] };

export class RequirementResolver {
  /** Caches whether each program is on PATH. Cleared when a PATH folder changes. */
  private readonly found = new Map<string, boolean>();
  private readonly folders: readonly string[];
  private readonly inventory: Stock;
  private checkedAt = Number.NEGATIVE_INFINITY;
  private clearedAt = Number.NEGATIVE_INFINITY;
  /** The modification times and inodes of the PATH folders at the last check. */
  private stamp: string | undefined;
  /**
   * Whether the last check found a change. If so, the cache is cleared once more, to catch changes with the same
   * timestamp.
   */
  private changedRecently = true;

  constructor(
    private readonly deps: { clock: Pick<Clock, 'monotonic'>; stock?: Stock },
    private readonly options: RequirementOptions,
  ) {
    this.inventory = deps.stock ?? EMPTY_INVENTORY;
    this.folders = options.path.split(delimiter).filter((folder) => folder !== '');
  }

  resolve(tool: NeedsPrograms): Resolution {
    const { environment, container } = this.options;
    const packages = tool.requirements.filter(({ type }) => !isContainer(type)).map((one) => this.onPath(one));
    const lacking = packages.filter(({ by }) => by === 'nothing');
    const named = { packages, setUp: '', container: undefined, missing: [], missingEngine: undefined };
    const hasLibrary = packages.some(isLanguageLibrary);
    const isShort = lacking.length > 0 || (hasLibrary && container?.folder !== undefined);
    const wantsImage = packages.length === 0 || (isShort && environment === null) || tool.entryPoints !== undefined;
    const { chosen, passed } = wantsImage ? this.image(tool, lacking) : this.imageBeforePath(tool, lacking);
    if (container !== null && chosen !== undefined && this.has(container.engine)) {
      const inside = packages.map((one) => ({ ...one, by: 'container' as const }));
      const use = this.use(tool, container, chosen);
      const isOfPackages = chosen.image === this.packageImage(tool)?.image || chosen.image.includes(BIOCONTAINERS);
      return {
        ...named,
        setUp: isOfPackages ? IMAGE_ACTIVATION : '',
        packages: inside,
        container: use,
        imageFrom: chosen.from,
        place: 'container',
      };
    }
    const given = this.withConda(tool, packages, lacking.length > 0 || hasLibrary ? findEnvironment : exactEnvironment);
    const rest = given.filter(({ by }) => by === 'nothing');
    const activation = activationText(condaPrefixes(given));
    const place = this.outside(tool);
    if (packages.length > 0 && rest.length === 0) return { ...named, packages: given, setUp: activation, place };
    if (rest.length > 0 && environment !== null) {
      const all = given.map((one) => (one.by === 'nothing' ? { ...one, by: 'environment' as const } : one));
      return { ...named, packages: all, setUp: activation + setUpText(environment, rest), place };
    }
    const short = { ...named, packages: given, missing: rest };
    if (chosen !== undefined) return { ...short, missingEngine: container?.engine, place: 'container' };
    if (rest.length > 0)
      return { ...short, place, reasons: [...passed, ...this.notInConda(tool), ...this.inventory.problems] };
    const own = container === null ? undefined : imageFor(container.engine, containersOf(tool));
    // Without its image, an untrusted tool falls back to the sandbox. Any other tool would lack its programs, so it
    // cannot run.
    if (own === undefined || tool.confine !== undefined) return { ...named, place };
    return { ...named, missingImage: own, place: 'container', reasons: [...passed, ...this.inventory.problems] };
  }

  /** Returns the BioContainers image for the tool's packages, even if another source takes precedence. */
  packageImage(tool: NeedsPrograms): ChosenImage | undefined {
    const { container } = this.options;
    const packages = packagesOf(tool);
    if (container === null || packages.length === 0) return undefined;
    return imageOfPackages(container, this.inventory, { packages, isConfined: tool.confine !== undefined }).chosen;
  }

  /** Describes the tool's missing requirements. Undefined if the tool can run. */
  lacks(tool: NeedsPrograms): string | undefined {
    const resolution = this.resolve(tool);
    const words = describeMissing(resolution);
    if (words !== '') return `${words} is not installed`;
    if (resolution.place === 'nowhere') return `${SANDBOX_PROGRAM} (needed for the sandbox) is not installed`;
    return this.notInteractive(tool, resolution);
  }

  /**
   * Resolves a tool's requirements, and throws if the tool cannot run.
   * @throws `toolbox/programs`, `toolbox/unconfined`, `toolbox/interactive`
   */
  refuse(tool: NeedsPrograms): Resolution {
    const resolution = this.resolve(tool);
    const missing = describeMissing(resolution);
    if (missing !== '') throw toolErrors('programs', { tool: tool.id, missing });
    if (resolution.place === 'nowhere') throw toolErrors('unconfined', { tool: tool.id });
    const reason = this.notInteractive(tool, resolution);
    if (reason !== undefined) throw toolErrors('interactive', { tool: tool.id, reason });
    return resolution;
  }

  private notInteractive(tool: NeedsPrograms, { container }: Resolution): string | undefined {
    if (tool.entryPoints === undefined) return undefined;
    return whyNotInteractive({
      isOn: this.options.interactive ?? false,
      isConfined: tool.confine !== undefined,
      engine: this.options.container?.engine,
      isInContainer: container !== undefined,
      canEnter: this.has(ENTER_PROGRAM),
    });
  }

  /** Returns where a tool runs when it has no container. */
  private outside({ confine }: NeedsPrograms): 'here' | 'sandbox' | 'nowhere' {
    if (confine === undefined) return 'here';
    return this.has(SANDBOX_PROGRAM) ? 'sandbox' : 'nowhere';
  }

  private onPath({ name, version, type }: Requirement): ResolvedPackage {
    const programs = type === 'python-module' ? ['python3|python'] : programsOf(name);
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
    this.expireCache();
    const known = this.found.get(program);
    if (known !== undefined) return known;
    const exists = this.folders.some((folder) => isProgram(join(folder, program)));
    this.found.set(program, exists);
    return exists;
  }

  private expireCache(): void {
    const now = this.deps.clock.monotonic();
    if (this.found.size > PATH_CACHE_ENTRIES_MAX) this.found.clear();
    if (now - this.checkedAt <= PATH_CHECK_MS) return;
    this.checkedAt = now;
    const stamp = this.folders.map(stampOf).join(delimiter);
    const hasChanged = stamp !== this.stamp;
    if (hasChanged || this.changedRecently || now - this.clearedAt > PATH_CACHE_TTL_MS) {
      this.found.clear();
      this.clearedAt = now;
    }
    this.stamp = stamp;
    this.changedRecently = hasChanged;
  }

  /**
   * Selects a local image in preference to PATH if an image folder is configured, to get the wrapper's exact versions.
   */
  private imageBeforePath(tool: NeedsPrograms, lacking: readonly Package[]): ImageVerdict {
    const isWanted = this.options.container?.folder !== undefined && this.options.environment === null;
    const chosen = isWanted ? this.image(tool, lacking).chosen : undefined;
    const isLocal = chosen?.from === 'folder' || chosen?.from === 'engine' || chosen?.image.startsWith('/');
    return { chosen: isLocal ? chosen : undefined, passed: [] };
  }

  private image(tool: NeedsPrograms, lacking: readonly Package[]): ImageVerdict {
    const { container } = this.options;
    if (container === null) return { chosen: undefined, passed: [] };
    const isConfined = tool.confine !== undefined;
    const needs = { containers: containersOf(tool), packages: packagesOf(tool), lacking, isConfined };
    return chooseImage(container, this.inventory, needs);
  }

  private use(tool: NeedsPrograms, choice: ContainerChoice, { image, pull }: ChosenImage): ContainerUse {
    const { engine, readable, limits } = choice;
    const { engineEnvironment = {} } = this.options;
    const isListed = (choice.networkFor ?? []).some((id) => id === tool.id || id === lineageOf(tool.id));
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
  private withConda(tool: NeedsPrograms, resolved: ResolvedPackage[], find: typeof findEnvironment): ResolvedPackage[] {
    const { conda } = this.options;
    const { environments } = this.inventory;
    const packages = packagesOf(tool);
    if (!conda || environments === undefined || packages.length === 0) return resolved;
    const together = find(packages, environments);
    // Several libraries cannot come from separate environments: each has its own interpreter, which sees only its own.
    const isApart = (one: Package) => !isLanguageLibrary(one) || packages.filter(isLanguageLibrary).length === 1;
    return resolved.map((one) => {
      if (!packages.some(({ name }) => name === one.name)) return one;
      const name = together ?? (isApart(one) ? find([one], environments) : undefined);
      return name === undefined
        ? one
        : {
            ...one,
            by: 'conda',
            prefix: join(conda, 'envs', name),
            exact: name === exactEnvironment(together ? packages : [one], environments),
          };
    });
  }

  private notInConda(tool: NeedsPrograms): string[] {
    const { conda } = this.options;
    const packages = inLowerCase(packagesOf(tool));
    if (!conda || this.options.isCondaOptional || packages.length === 0) return [];
    return [`${join(conda, 'envs')} has no environment ${environmentName(packages)}.`];
  }
}

/**
 * Returns the packages' distinct conda prefixes. Library environments come last, so their interpreter is first on PATH.
 */
export function condaPrefixes(packages: readonly ResolvedPackage[]): string[] {
  const inConda = packages.filter(({ by }) => by === 'conda');
  inConda.sort((a, b) => Number(isLanguageLibrary(a)) - Number(isLanguageLibrary(b)));
  return [...new Set(inConda.flatMap(({ prefix }) => prefix ?? []))];
}

/** Returns a tool's package requirements without duplicates, which macros often introduce. */
export function packagesOf({ requirements }: Pick<Tool, 'requirements'>): Package[] {
  const packages = requirements.filter(({ type }) => type === 'package');
  return [...new Map(packages.map((one) => [`${one.name}\n${one.version}`, one])).values()];
}

export function isLanguageLibrary({ name }: Package): boolean {
  const plain = name.toLowerCase();
  if (PACKAGE_PROGRAMS.has(plain)) return false;
  return PYTHON_LIBRARIES.has(plain) || [...LIBRARIES.keys()].some((pattern) => pattern.test(plain));
}

export function isContainer(type: string): type is Container['type'] {
  return type === 'docker' || type === 'singularity';
}

/** Returns the container images that a tool declares, in order. */
export function containersOf({ requirements }: Pick<Tool, 'requirements'>): Container[] {
  return requirements.flatMap(({ type, name }) => (isContainer(type) ? [{ type, image: name }] : []));
}

/** Returns the programs that a package provides. Alternative names are separated by `|`, as in `python3|python`. */
export function programsOf(name: string): readonly string[] {
  const plain = name.toLowerCase();
  const listed = PACKAGE_PROGRAMS.get(name) ?? PACKAGE_PROGRAMS.get(plain);
  if (listed) return listed;
  if (SYSTEM_LIBRARIES.has(plain) || LIBRARY_NAMES.test(plain)) return [];
  if (PYTHON_LIBRARIES.has(plain)) return ['python3|python'];
  for (const [pattern, programs] of LIBRARIES) if (pattern.test(plain)) return programs;
  return [plain === name ? name : `${name}|${plain}`];
}

/** Returns the image configured for the packages that are not on PATH. */
export function configuredImage(
  packages: readonly ResolvedPackage[],
  images: Readonly<Record<string, string>>,
): string | undefined {
  return onlyImage(
    packages.filter(({ by }) => by !== 'path'),
    images,
  );
}

function describeMissing({ missing, missingEngine, missingImage }: Resolution): string {
  const words = missing.map(describePackage);
  if (missingEngine !== undefined) words.push(`${missingEngine} (for its container)`);
  if (missingImage !== undefined) words.push(`the image ${missingImage}`);
  return words.join(', ');
}

function describePackage({ name, version, programs }: ResolvedPackage): string {
  const what = version === undefined ? name : `${name} ${version}`;
  return programs.length === 1 && programs[0] === name ? what : `${what} (${programs.join(', ')})`;
}

function stampOf(folder: string): string {
  try {
    const { mtimeMs, ino } = statSync(folder);
    return `${mtimeMs} ${ino}`;
  } catch {
    return '';
  }
}

function isProgram(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return statSync(path).isFile();
  } catch {
    return false;
  }
}
