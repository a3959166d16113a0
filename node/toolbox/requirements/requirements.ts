/**
 * Where the programs of a tool come from, decided for each tool by what the machine and the configuration have, in this
 * order: a conda environment of the exact versions, programs on PATH, a container (`image-choice.ts`), other conda
 * environments, a script of the administrator's that is read
 * before the job. That script answers for every package, so where there is one no package is looked for in images. The
 * answer says for each package which of them, or what is missing. A wrapper that names an image and no package says nothing
 * that could be looked for: it runs in its image where containers are configured, and on PATH where they are not.
 *
 * PATH cannot tell whether a library of R, Perl or Python is there, and nearly every machine has the languages: for such a
 * tool conda is asked first, and PATH is what remains. Where there is a folder of images, an image that is here goes before PATH
 * for every tool.
 *
 * A tool that must run confined (`confine`) runs in a container or in the sandbox, and nowhere else. Its image is one that
 * is there already: nobody makes this node fetch something by writing a tool.
 *
 * PATH is looked at, and nothing is run for it: a version is what the wrapper's author used and no promise of ours, so an
 * other version is not refused. Environments are created only when the administrator asks (conda-create.ts).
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
  /** Whether what runs in a container reaches the network. */
  network: boolean;
  /** The ids of tools that reach the network even if others do not. A Tool Shed id may leave out the version. */
  networkFor?: readonly string[] | undefined;
  /** Whether the engine bounds cores, memory and processes. */
  limits: boolean;
  /** Further arguments for the engine. Confined tools do not get them. */
  arguments?: readonly string[] | undefined;
}

export interface RequirementOptions {
  /** The PATH of jobs. */
  path: string;
  /** Shell text, `{name}` and `{version}` replaced, once for each package that is not on PATH. */
  environment: string | null;
  container: ContainerChoice | null;
  /** A conda installation: the folder that has `envs`. */
  conda?: string | null;
  /** True for the node's own folder of environments, which exists only once one has been created. */
  isCondaOptional?: boolean;
  /** The node's folders of reference data, which the containers of trusted tools can read. */
  referenceFolders?: readonly string[];
  /** Whether interactive tools may run. */
  interactive?: boolean;
  /** Variables for the engine's own program. */
  engineEnvironment?: Readonly<Record<string, string>>;
}

/** What the machine had when it was listed last. */
export interface Stock extends ImagesAtHand {
  /** Names of conda environments. */
  environments: ReadonlySet<string> | undefined;
  /** What could not be listed, in sentences. */
  problems: readonly string[];
}

export interface Resolution {
  packages: ResolvedPackage[];
  /** Shell text before the tool's own; it is read and must succeed. */
  setUp: string;
  /** Where its processes run. `nowhere`: it must run confined, and there is nothing to confine it with. */
  place: 'here' | 'sandbox' | 'container' | 'nowhere';
  container: ContainerUse | undefined;
  /** Packages that nothing gives. */
  missing: ResolvedPackage[];
  /** The container program, when only it is missing. */
  missingEngine: Engine | undefined;
  /** The image of a wrapper that names nothing else, when it is not here and may not be fetched. */
  missingImage?: string;
  /** How the container's image was found. */
  imageFrom?: ImageSource;
  /** When something is missing: where else it was looked for in vain, in sentences. */
  reasons?: string[];
}

export interface ContainerUse extends Omit<ContainerChoice, 'images' | 'folder' | 'pull' | 'networkFor'> {
  image: string;
  /** Whether the engine may fetch the image. */
  pull: boolean;
  engineEnvironment: Readonly<Record<string, string>>;
}

export type NeedsPrograms = Pick<Tool, 'id' | 'requirements' | 'confine' | 'entryPoints'>;

/** Whether a folder of PATH has changed. */
const LOOK_AGAIN_MS = 5000;
/** What no folder tells: a file that has become a program where it is, a link whose target has come or gone. */
const FORGET_MS = 3 * 60_000;
const REMEMBERED_MAX = 5000;
export const SANDBOX_PROGRAM = 'bwrap';

const NO_STOCK: Stock = { inFolder: undefined, inEngine: undefined, environments: undefined, problems: [] };

export class RequirementResolver {
  /** Program → whether it is there; forgotten when a folder of PATH changes, because administrators install things. */
  private readonly found = new Map<string, boolean>();
  private readonly folders: readonly string[];
  private readonly stock: Stock;
  private lookedAt = Number.NEGATIVE_INFINITY;
  private forgotAt = Number.NEGATIVE_INFINITY;
  /** What the folders looked like when they were looked at last. */
  private stamp: string | undefined;
  /** They had changed then: what changed in the same tick of the disk's clock shows in no stamp. */
  private isFresh = true;

  constructor(
    private readonly deps: { clock: Pick<Clock, 'monotonic'>; stock?: Stock },
    private readonly options: RequirementOptions,
  ) {
    this.stock = deps.stock ?? NO_STOCK;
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
      return { ...short, place, reasons: [...passed, ...this.notInConda(tool), ...this.stock.problems] };
    const own = container === null ? undefined : imageFor(container.engine, containersOf(tool));
    // A confined tool has the sandbox; any other would run without the programs that it has named.
    if (own === undefined || tool.confine !== undefined) return { ...named, place };
    return { ...named, missingImage: own, place: 'container', reasons: [...passed, ...this.stock.problems] };
  }

  /** The image of BioContainers that its packages have here, whatever goes before it. */
  packageImage(tool: NeedsPrograms): ChosenImage | undefined {
    const { container } = this.options;
    const packages = packagesOf(tool);
    if (container === null || packages.length === 0) return undefined;
    return imageOfPackages(container, this.stock, { packages, isConfined: tool.confine !== undefined }).chosen;
  }

  /** What the tool lacks, in words; undefined when it can run. */
  lacks(tool: NeedsPrograms): string | undefined {
    const resolution = this.resolve(tool);
    const words = lackingWords(resolution);
    if (words !== '') return `${words} is not installed`;
    if (resolution.place === 'nowhere') return `${SANDBOX_PROGRAM} (to confine it) is not installed`;
    return this.notInteractive(tool, resolution);
  }

  /** Throws `toolbox/programs` when something of the tool is not there, `toolbox/unconfined` when it would run unconfined. */
  refuse(tool: NeedsPrograms): Resolution {
    const resolution = this.resolve(tool);
    const missing = lackingWords(resolution);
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

  /** Without a container. */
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
    this.forget();
    const known = this.found.get(program);
    if (known !== undefined) return known;
    const there = this.folders.some((folder) => isProgram(join(folder, program)));
    this.found.set(program, there);
    return there;
  }

  private forget(): void {
    const now = this.deps.clock.monotonic();
    if (this.found.size > REMEMBERED_MAX) this.found.clear();
    if (now - this.lookedAt <= LOOK_AGAIN_MS) return;
    this.lookedAt = now;
    const stamp = this.folders.map(stampOf).join(delimiter);
    const hasChanged = stamp !== this.stamp;
    if (hasChanged || this.isFresh || now - this.forgotAt > FORGET_MS) {
      this.found.clear();
      this.forgotAt = now;
    }
    this.stamp = stamp;
    this.isFresh = hasChanged;
  }

  /** Who has given the node a folder of images wants the versions that wrappers name, if that costs no download. */
  private imageBeforePath(tool: NeedsPrograms, lacking: readonly Package[]): ImageVerdict {
    const isWanted = this.options.container?.folder !== undefined && this.options.environment === null;
    const chosen = isWanted ? this.image(tool, lacking).chosen : undefined;
    const isHere = chosen?.from === 'folder' || chosen?.from === 'engine' || chosen?.image.startsWith('/');
    return { chosen: isHere ? chosen : undefined, passed: [] };
  }

  private image(tool: NeedsPrograms, lacking: readonly Package[]): ImageVerdict {
    const { container } = this.options;
    if (container === null) return { chosen: undefined, passed: [] };
    const isConfined = tool.confine !== undefined;
    const needs = { containers: containersOf(tool), packages: packagesOf(tool), lacking, isConfined };
    return chooseImage(container, this.stock, needs);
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

  /** One environment for all its packages, else one for each that has one. */
  private withConda(tool: NeedsPrograms, resolved: ResolvedPackage[], find: typeof findEnvironment): ResolvedPackage[] {
    const { conda } = this.options;
    const { environments } = this.stock;
    const packages = packagesOf(tool);
    if (!conda || environments === undefined || packages.length === 0) return resolved;
    const together = find(packages, environments);
    // Each environment has an interpreter of its own, which does not see the libraries of another.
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

/** The folders of their conda environments, each once. That of a library is activated last, so its interpreter is found. */
export function condaPrefixes(packages: readonly ResolvedPackage[]): string[] {
  const inConda = packages.filter(({ by }) => by === 'conda');
  inConda.sort((a, b) => Number(isLanguageLibrary(a)) - Number(isLanguageLibrary(b)));
  return [...new Set(inConda.flatMap(({ prefix }) => prefix ?? []))];
}

/** What goes into the names of images and environments. Macros often name a package twice, which counts once. */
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

/** What it says of images, in order. */
export function containersOf({ requirements }: Pick<Tool, 'requirements'>): Container[] {
  return requirements.flatMap(({ type, name }) => (isContainer(type) ? [{ type, image: name }] : []));
}

/** Programs of a package, each perhaps with other names: `python3|python`. */
export function programsOf(name: string): readonly string[] {
  const plain = name.toLowerCase();
  const listed = PACKAGE_PROGRAMS.get(name) ?? PACKAGE_PROGRAMS.get(plain);
  if (listed) return listed;
  if (SYSTEM_LIBRARIES.has(plain) || LIBRARY_NAMES.test(plain)) return [];
  if (PYTHON_LIBRARIES.has(plain)) return ['python3|python'];
  for (const [pattern, programs] of LIBRARIES) if (pattern.test(plain)) return programs;
  return [plain === name ? name : `${name}|${plain}`];
}

/** The image that the configuration has for what is not on PATH. */
export function configuredImage(
  packages: readonly ResolvedPackage[],
  images: Readonly<Record<string, string>>,
): string | undefined {
  return onlyImage(
    packages.filter(({ by }) => by !== 'path'),
    images,
  );
}

function lackingWords({ missing, missingEngine, missingImage }: Resolution): string {
  const words = missing.map(inWords);
  if (missingEngine !== undefined) words.push(`${missingEngine} (for its container)`);
  if (missingImage !== undefined) words.push(`the image ${missingImage}`);
  return words.join(', ');
}

function inWords({ name, version, programs }: ResolvedPackage): string {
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
