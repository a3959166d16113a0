/** Creates the conda environments of tools with micromamba, mamba or conda, under the names that Galaxy gives them. */

import { execFile } from 'node:child_process';
import {
  accessSync,
  constants,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statfsSync,
  writeFileSync,
} from 'node:fs';
import { rm } from 'node:fs/promises';
import { delimiter, isAbsolute, join } from 'node:path';
import { acquireBackupLock, type BackupLock } from '../../../protocol/ops/backup/lock.js';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { getErrorMessage, isDomainError } from '../../../protocol/runtime/errors.js';
import { fsyncPath } from '../../../protocol/runtime/folders.js';
import {
  buildCertificateVariables,
  buildProxyVariables,
  readCertificateBundle,
  redactUrlCredentials,
} from '../../../protocol/runtime/outgoing/child-environment.js';
import { getProcessStartTime, isLockOwnerAlive } from '../../../protocol/runtime/process-lock.js';
import type { Random } from '../../../protocol/runtime/random.js';
import { formatBytes, formatDuration } from '../../../protocol/runtime/text/amounts.js';
import { runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import type { Tool } from '../tool.js';
import {
  findExactCondaEnvironment,
  getCondaEnvironmentName,
  INCOMPLETE_CONDA_MARKER_SUFFIX,
  toCondaPackages,
} from './conda.js';
import {
  isEnvironmentMoved,
  listExactPackages,
  readLastingCreator,
  recordEnvironmentCreator,
} from './environment-records.js';
import type { RequiredToolPackage } from './image-names.js';
import type { ExactPackagesByEnvironment } from './package-list.js';
import {
  buildPostLinkCommand,
  listDoubtfulScripts,
  POST_LINK_RECORDER_SCRIPT,
  PostLinkError,
  recordPostLinkSuccess,
} from './post-link.js';
import { getRequiredPackages, isLanguageLibrary, type ToolDependencyResolver } from './requirements.js';

export interface CondaSettings {
  /** Root folder of the conda installation, which contains `envs`. */
  folder: string;
  channels: readonly string[];
  path: string;
  /** Environment variables passed to conda, for proxies, certificates and its own settings. */
  environment: Readonly<Record<string, string | undefined>>;
  /** Confines conda and the packages' scripts. Without it, they can do whatever this process can. */
  confinement?: CondaConfinement;
  /** The id that new environments record, so that their node can later remove them. */
  creator?: string;
  /** The free disk space below which no environment is begun. */
  minFreeBytes?: number;
}

export interface CondaConfinement {
  /** Passes `execute` a command that runs `command` so that it can create or change only the environment `prefix`. */
  run(command: readonly string[], prefix: string, execute: (command: string[]) => Promise<void>): Promise<void>;
}

/** The files in the conda folder that conda's environment variables name. */
export const CONDA_SUPPORT_FILES = { recorder: 'record-post-link.sh', authorities: 'authorities.pem' } as const;

export interface CondaEnvironmentResult {
  name: string;
  /** Conda package specifications, such as `samtools=1.20`. */
  packages: string[];
  /** `skipped` is the failure of an environment that only a converter needs. */
  state: 'created' | 'present' | 'failed' | 'skipped';
  error?: string;
  /** Says how a usable environment differs from the wanted one. */
  warning?: string;
  /** Whether the packages came as a container image, which `name` names. */
  isImage?: true;
  /** Whether a package's post-link script failed, so that other versions of the programs are no substitute. */
  hasFailedScript?: true;
}

export interface CondaProgress {
  signal: AbortSignal;
  say(line: string): void;
}

interface WantedEnvironment {
  name: string;
  required: RequiredToolPackage[];
  /** All packages with their builds, if the tool's publisher listed them. */
  listed: readonly string[] | undefined;
  /** Whether to build the environment again although it looks sound. */
  rebuilds: boolean;
  /** The environment's number, for the progress. */
  counter: string;
}

interface RunOptions {
  marker?: string;
  env?: Record<string, string>;
}

const PROGRAMS = ['micromamba', 'mamba', 'conda'];
const CREATE_MS = 2 * 60 * 60_000;
const PROGRESS_MS = 30_000;
const WAIT_MS = 1000;
/** Suffix of an environment that is set aside while it is rebuilt, and put back if that fails. */
export const PREVIOUS_SUFFIX = '.previous';
const OUTPUT_BYTES_MAX = 64 * 2 ** 20;
/** Valid package specifications. Prevents a wrapper from injecting an option, a path or a channel. */
const SPECIFICATION = /^\w[\w.+-]*(?:=\w[\w.+*!=-]*)?$/;

/**
 * Whether to create a conda environment for a tool. Bundled tools accept any version on PATH, and untrusted tools never
 * trigger an installation.
 */
export function needsCondaEnvironment(
  tool: Tool,
  programs: Pick<ToolDependencyResolver, 'lacks' | 'resolve'>,
): boolean {
  if (tool.confine !== undefined) return false;
  if (tool.bundled) return programs.lacks(tool) !== undefined;
  const { container, packages } = programs.resolve(tool);
  const isProvided = packages.length > 0 && packages.every(({ exact, isReadOnly }) => exact && isReadOnly);
  return container === undefined && !isProvided;
}

/** Finds the failure among the results of `provide` that concerns a tool's environment, or that of one of its packages. */
export function findEnvironmentFailure(
  tool: Pick<Tool, 'requirements'>,
  results: readonly CondaEnvironmentResult[],
): CondaEnvironmentResult | undefined {
  const packages = toCondaPackages(getRequiredPackages(tool));
  const findResult = (some: RequiredToolPackage[]) =>
    results.find(({ name }) => name === getCondaEnvironmentName(some));
  const together = findResult(packages);
  return (together ? [together] : packages.map((one) => findResult([one]))).find((one) => one?.state === 'failed');
}

export function findCondaProgram({ folder, path }: Pick<CondaSettings, 'folder' | 'path'>): string | undefined {
  const folders = [join(folder, 'bin'), ...path.split(delimiter).filter(isAbsolute)];
  return PROGRAMS.flatMap((name) => folders.map((one) => join(one, name))).find(existsSync);
}

export class CondaEnvironmentCreator {
  constructor(
    private readonly deps: { clock: Clock; random: Random },
    private readonly settings: CondaSettings,
  ) {}

  private get envs(): string {
    return join(this.settings.folder, 'envs');
  }

  /** Creates one environment per tool, falling back to one per package as Galaxy does. Rejects only if aborted. */
  async provide(
    tools: readonly (Pick<Tool, 'requirements'> & { listed?: ExactPackagesByEnvironment })[],
    progress: CondaProgress,
    { rebuilds = false } = {},
  ): Promise<CondaEnvironmentResult[]> {
    const outcomes = new Map<string, CondaEnvironmentResult>();
    const lists = new Map(tools.flatMap(({ listed = {} }) => Object.entries(listed)));
    const once = async (required: RequiredToolPackage[], counter: string) => {
      const name = getCondaEnvironmentName(toCondaPackages(required));
      const wanted = { name, required, listed: lists.get(name), rebuilds, counter };
      const outcome = outcomes.get(name) ?? (await this.environment(wanted, progress));
      outcomes.set(name, outcome);
      return outcome;
    };
    const sets = new Map(
      tools.map(getRequiredPackages).flatMap((all) => (all.length > 0 ? [[getCondaEnvironmentName(all), all]] : [])),
    );
    for (const [index, packages] of [...sets.values()].entries()) {
      const counter = `[${index + 1}/${sets.size}]`;
      const together = await once(packages, counter);
      // Do not separate a library from its interpreter: its own environment would install another interpreter version.
      const inseparable = toCondaPackages(packages).filter(
        (one) => isLanguageLibrary(one) || /^(?:python|perl|r-base)$/.test(one.name),
      );
      if (together.state !== 'failed' || together.hasFailedScript || packages.length === 1 || inseparable.length > 1)
        continue;
      // Jobs would go on using a combined environment that was kept after a failed repair.
      if (this.findPresent(packages) !== undefined) continue;
      progress.say(
        `${counter} Could not create a combined environment; creating one per package instead: ${together.error}`,
      );
      for (const one of packages) await once([one], counter);
      outcomes.delete(together.name);
    }
    return [...outcomes.values()];
  }

  /** Removes the environments that `choose` names while no other process creates one. Returns their names. */
  async remove(choose: () => Promise<string[]>, progress: CondaProgress): Promise<string[]> {
    const lock = await runWithTimeout(this.deps.clock, CREATE_MS, progress.signal, (signal) =>
      this.lock({ ...progress, signal }),
    );
    try {
      const names = await choose();
      for (const prefix of names.map((name) => join(this.envs, name))) {
        // The marker keeps jobs from a half-deleted environment, if this process is interrupted.
        writeFileSync(prefix + INCOMPLETE_CONDA_MARKER_SUFFIX, '');
        await rm(prefix, { recursive: true, force: true, maxRetries: 3 });
        rmSync(prefix + INCOMPLETE_CONDA_MARKER_SUFFIX);
      }
      return names;
    } finally {
      await lock.release();
    }
  }

  /** Deletes the package cache. It shares its files with the environments, so their removal alone frees little space. */
  async cleanCache(progress: CondaProgress): Promise<void> {
    await runWithTimeout(this.deps.clock, CREATE_MS, progress.signal, async (signal) => {
      const lock = await this.lock({ ...progress, signal });
      await rm(join(this.settings.folder, 'pkgs'), { recursive: true, force: true }).finally(() => lock.release());
    });
  }

  private findPresent(required: readonly RequiredToolPackage[]): string | undefined {
    return existsSync(this.envs) ? findExactCondaEnvironment(required, new Set(readdirSync(this.envs))) : undefined;
  }

  private async environment(
    wanted: WantedEnvironment,
    { signal, say }: CondaProgress,
  ): Promise<CondaEnvironmentResult> {
    const { name, required, listed, rebuilds, counter } = wanted;
    const packages = toCondaPackages(required).map((one) => (one.version ? `${one.name}=${one.version}` : one.name));
    const needsRebuild = (prefix: string) => rebuilds || isEnvironmentMoved(prefix);
    const isSound = (found: string | undefined) => {
      if (found === undefined) return false;
      const prefix = join(this.envs, found);
      // A read-only environment belongs to another installation.
      return !isWritableFolder(prefix) || (!needsRebuild(prefix) && listDoubtfulScripts(prefix).length === 0);
    };
    const describe = (state: 'created' | 'present', exact = listed): CondaEnvironmentResult => {
      const warning = exact && describeDifference(join(this.envs, this.findPresent(required) ?? name), exact, listed);
      return { name, packages, state, ...(warning && { warning }) };
    };
    let hasFailedScript = false;
    try {
      if (isSound(this.findPresent(required))) return describe('present');
      return await runWithTimeout(this.deps.clock, CREATE_MS, signal, async (limit) => {
        const progress = { signal: limit, say };
        const announce = (verb: string) => {
          const invalid = packages.find((one) => !SPECIFICATION.test(one));
          if (invalid !== undefined) throw new Error(`"${invalid}" is not a valid package for conda.`);
          const program = this.program();
          const channels = formatCondaChannels(this.settings.channels);
          say(`${counter} ${verb} the environment for ${packages.join(', ')} from ${channels}.`);
          return program;
        };
        const program = this.findPresent(required) === undefined ? announce('Creating') : undefined;
        const lock = await this.lock(progress);
        try {
          await this.restoreInterrupted(name, progress);
          const present = this.findPresent(required);
          if (isSound(present)) return describe('present');
          const prefix = join(this.envs, present ?? name);
          const isRebuilt = present !== undefined && needsRebuild(prefix);
          if (present !== undefined && !isRebuilt) {
            say(`${counter} Checking the post-link scripts of the environment for ${packages.join(', ')}.`);
            if (await this.repair(prefix, progress)) return describe('present');
            hasFailedScript = true;
          }
          // A rebuilt environment keeps its packages, so that results and their reuse stay the same.
          const exact = listed ?? (isRebuilt ? listExactPackages(prefix) : undefined);
          await this.waitForOrphan(present ?? name, progress);
          const conda = program ?? announce(isRebuilt ? 'Rebuilding' : 'Creating');
          // With one equals sign, micromamba also accepts the later releases of a version, such as 1.0.1 for 1.0.
          const pins = exact?.map((one) => one.replace('=', '=='));
          await this.create(conda, prefix, pins ? [[...packages, ...pins], packages] : [packages], progress);
          return describe('created', exact);
        } finally {
          await lock.release();
        }
      });
    } catch (error) {
      signal.throwIfAborted();
      const failed = { name, packages, state: 'failed', error: getErrorMessage(error) } as const;
      return hasFailedScript || error instanceof PostLinkError ? { ...failed, hasFailedScript: true } : failed;
    }
  }

  /** Puts back the environment that a killed rebuild had set aside, so that the next attempt knows its packages. */
  private async restoreInterrupted(name: string, progress: CondaProgress): Promise<void> {
    const prefix = join(this.envs, name);
    const marker = prefix + INCOMPLETE_CONDA_MARKER_SUFFIX;
    if (!existsSync(prefix + PREVIOUS_SUFFIX) || (existsSync(prefix) && !existsSync(marker))) return;
    await this.waitForOrphan(name, progress);
    await rm(prefix, { recursive: true, force: true, maxRetries: 3 });
    renameSync(prefix + PREVIOUS_SUFFIX, prefix);
    rmSync(marker, { force: true });
  }

  /** Repairs an environment in place, where jobs can go on using it. Returns false if it must be rebuilt. */
  private async repair(prefix: string, progress: CondaProgress): Promise<boolean> {
    try {
      await this.completeScripts(prefix, progress);
      return true;
    } catch (error) {
      if (!(error instanceof PostLinkError)) throw error;
      return false;
    }
  }

  /**
   * Runs the post-link scripts that have no recorded result.
   * @throws PostLinkError if any script fails, or has failed before
   */
  private async completeScripts(prefix: string, progress: CondaProgress): Promise<void> {
    for (const { package: name, failure } of listDoubtfulScripts(prefix)) {
      if (failure !== undefined) throw new PostLinkError(name, summariseOutput(failure));
      const { args, env } = buildPostLinkCommand(prefix, name);
      await this.runPackageCode(['bash', ...args], prefix, { env }, progress).catch((error: unknown) => {
        throw progress.signal.aborted ? error : new PostLinkError(name, getErrorMessage(error));
      });
      await this.run('sync', ['-f', prefix], {}, progress);
      recordPostLinkSuccess(prefix, name);
    }
  }

  private program(): string {
    const found = findCondaProgram(this.settings);
    if (found === undefined)
      throw new Error(
        'Could not find micromamba, mamba or conda on PATH. `galaxy-node tool programs --install-conda` installs one.',
      );
    return found;
  }

  /**
   * Locks the conda folder against other commands and the running node, because all environments share a package cache.
   */
  private async lock({ signal, say }: CondaProgress): Promise<BackupLock> {
    mkdirSync(this.envs, { recursive: true, mode: 0o755 });
    for (let tries = 0; ; tries++) {
      try {
        return await acquireBackupLock({ ...this.deps, signal }, this.settings.folder, 'write');
      } catch (error) {
        if (!isDomainError(error, 'backup/locked')) throw error;
        if (tries === 0)
          say(`  Waiting for process ${error.data.pid}${error.data.where}, which is creating an environment.`);
      }
      await sleep(this.deps.clock, WAIT_MS, signal);
    }
  }

  /**
   * Waits for a conda process that outlived a killed installation. The marker file holds its process id and start time.
   */
  private async waitForOrphan(name: string, { signal, say }: CondaProgress): Promise<void> {
    const marker = join(this.envs, name + INCOMPLETE_CONDA_MARKER_SUFFIX);
    const [, pid, started] = (existsSync(marker) && /^([1-9]\d*) (\d+)$/.exec(readFileSync(marker, 'utf8'))) || [];
    const isRunning = () => started !== undefined && isLockOwnerAlive({ pid: Number(pid), started });
    if (isRunning()) say(`  Waiting for process ${pid}, which an interrupted installation left running.`);
    while (isRunning()) await sleep(this.deps.clock, WAIT_MS, signal);
  }

  /** Builds an environment from the first of the package lists that the channels can provide. */
  private async create(program: string, prefix: string, lists: string[][], progress: CondaProgress): Promise<void> {
    const { folder, channels, minFreeBytes = 0 } = this.settings;
    const { bavail, bsize } = statfsSync(this.envs);
    if (bavail * bsize < minFreeBytes)
      throw new Error(`Only ${formatBytes(bavail * bsize)} are free in ${folder}, less than storage.minFreeBytes.`);
    const marker = prefix + INCOMPLETE_CONDA_MARKER_SUFFIX;
    const remove = () => rm(prefix, { recursive: true, force: true, maxRetries: 3 });
    const previous = prefix + PREVIOUS_SUFFIX;
    const recorder = join(folder, CONDA_SUPPORT_FILES.recorder);
    // Retry without strict channel priority, because old versions of a package may exist only in a lower-priority channel.
    const priorities = [['--strict-channel-priority'], ...(channels.length > 1 ? [[]] : [])];
    const sources = ['--override-channels', ...channels.flatMap((channel) => ['--channel', channel])];
    // With --quiet, micromamba does not say why it fails.
    const commands = lists.flatMap((packages) =>
      priorities.map((priority) => [
        program,
        'create',
        '--yes',
        ...priority,
        ...sources,
        '--prefix',
        prefix,
        ...packages,
      ]),
    );
    const attempt = async ([command = [], ...rest]: string[][]): Promise<void> => {
      await remove();
      await this.runPackageCode(command, prefix, { marker, env: { BASH_ENV: recorder } }, progress).catch(
        (error: unknown) => {
          if (rest.length === 0 || progress.signal.aborted) throw error;
          return attempt(rest);
        },
      );
    };
    writeFileSync(recorder, POST_LINK_RECORDER_SCRIPT);
    const isReplaced = existsSync(prefix) && !existsSync(marker);
    const creator = isReplaced ? readLastingCreator(prefix) : this.settings.creator;
    if (isReplaced) {
      await rm(previous, { recursive: true, force: true });
      renameSync(prefix, previous);
    }
    writeFileSync(marker, '');
    await fsyncPath(this.envs);
    try {
      await attempt(commands);
      await this.completeScripts(prefix, progress);
      if (creator) recordEnvironmentCreator(prefix, creator);
      // Conda does not flush its files. After a power cut, truncated ones must not count as a complete environment.
      await this.run('sync', ['-f', prefix], { marker }, progress);
    } catch (error) {
      await remove();
      // Keep the marker after an abort: package scripts can outlive conda and write into the folder again.
      if (progress.signal.aborted && !existsSync(previous)) throw error;
      // The previous environment may work: a script also fails when it cannot run twice, or the network is down.
      if (existsSync(previous)) renameSync(previous, prefix);
      rmSync(marker, { force: true });
      throw error;
    }
    rmSync(marker, { force: true });
    await rm(previous, { recursive: true, force: true });
  }

  /** Writes the trusted authorities to a file if there are private ones, and returns the variables that name it. */
  private writeCertificateBundle(): Record<string, string> {
    const bundle = readCertificateBundle(this.settings.environment);
    if (bundle === undefined) return {};
    const file = join(this.settings.folder, CONDA_SUPPORT_FILES.authorities);
    writeFileSync(file, bundle);
    return { ...buildCertificateVariables(file), CONDA_SSL_VERIFY: file, MAMBA_SSL_VERIFY: file };
  }

  private runPackageCode(
    command: string[],
    prefix: string,
    options: RunOptions,
    progress: CondaProgress,
  ): Promise<void> {
    const { confinement } = this.settings;
    const execute = ([program = '', ...args]: string[]) => this.run(program, args, options, progress);
    if (confinement === undefined) return execute(command);
    // The confinement copies this file before the command starts.
    this.writeCertificateBundle();
    return confinement.run(command, prefix, execute);
  }

  private run(
    program: string,
    args: string[],
    { marker, env: own }: RunOptions,
    { signal, say }: CondaProgress,
  ): Promise<void> {
    const { folder, path, environment } = this.settings;
    const inherited = Object.entries(environment).filter(([name]) => !name.startsWith('GALAXY_'));
    // The node's user may have no writable home. A cache on the same file system also lets environments share files.
    const env = {
      CONDA_PKGS_DIRS: join(folder, 'pkgs'),
      ...this.writeCertificateBundle(),
      ...Object.fromEntries(inherited),
      ...buildProxyVariables(environment, { withCredentials: true }),
      HOME: isWritableFolder(environment.HOME) ? environment.HOME : folder,
      MAMBA_ROOT_PREFIX: folder,
      XDG_CACHE_HOME: join(folder, 'cache'),
      PATH: path,
      ...own,
    };
    let waitedMs = 0;
    const tick = () => {
      waitedMs += PROGRESS_MS;
      say(`  Still working (${formatDuration(waitedMs)} elapsed).`);
      stopTicking = this.deps.clock.after(PROGRESS_MS, tick);
    };
    let stopTicking = this.deps.clock.after(PROGRESS_MS, tick);
    return new Promise<void>((resolve, reject) => {
      const options = { env, cwd: folder, signal, killSignal: 'SIGKILL', maxBuffer: OUTPUT_BYTES_MAX } as const;
      const child = execFile(program, args, options, (cause, stdout, stderr) => {
        if (cause === null) resolve();
        else
          reject(
            signal.aborted
              ? signal.reason
              : new Error(
                  summariseOutput(stderr.trim() || stdout) || `${program} exited with ${cause.code ?? cause.signal}.`,
                ),
          );
      });
      if (marker !== undefined && child.pid !== undefined)
        writeFileSync(marker, `${child.pid} ${getProcessStartTime(child.pid)}`);
    }).finally(() => stopTicking());
  }
}

/** Says how an environment differs from the exact packages that it should have, if it does. */
function describeDifference(prefix: string, exact: readonly string[], listed: unknown): string | undefined {
  const present = new Set(listExactPackages(prefix));
  const [first, ...more] = exact.filter((one) => !present.has(one));
  if (first === undefined) return undefined;
  const lacking = more.length === 0 ? first : `${first} and ${more.length} more`;
  return listed
    ? `It lacks ${lacking} of its publisher's packages, so results may differ between the nodes. \`galaxy-node tool programs TOOL --rebuild\` asks this node's channels for them.`
    : `The channels did not provide ${lacking} of its former packages, so it has other builds now.`;
}

/** Returns the last lines of a program's output as one line, without credentials. */
function summariseOutput(output: string): string {
  const lines = redactUrlCredentials(output.trim()).split('\n').slice(-6);
  return lines
    .map((line) => line.trim())
    .join(' ')
    .slice(-600);
}

/** Whether a path is a writable folder. Micromamba must write to ~/.conda, but the service user has no home folder. */
export function isWritableFolder(path: string | undefined): boolean {
  if (!path) return false;
  try {
    accessSync(`${path}/`, constants.W_OK);
    return true;
  } catch {
    return false;
  }
}

/** Lists conda channels for display, without the password or token that a private channel's URL may contain. */
export function formatCondaChannels(channels: readonly string[]): string {
  return channels.map((one) => one.replace(/\/\/[^/]*@/, '//').replace(/^(http.*?)\/t\/[^/]+/, '$1')).join(', ');
}
