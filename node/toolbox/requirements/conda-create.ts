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
import { formatDuration } from '../../../protocol/runtime/text/amounts.js';
import { runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import type { Tool } from '../tool.js';
import {
  findExactCondaEnvironment,
  getCondaEnvironmentName,
  INCOMPLETE_CONDA_MARKER_SUFFIX,
  toCondaPackages,
} from './conda.js';
import type { RequiredToolPackage } from './image-names.js';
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
  state: 'created' | 'present' | 'failed';
  error?: string;
  /** Whether a package's post-link script failed, so that other versions of the programs are no substitute. */
  hasFailedScript?: true;
}

interface Progress {
  signal: AbortSignal;
  say(line: string): void;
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
const PREVIOUS_SUFFIX = '.previous';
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
  async provide(tools: readonly Pick<Tool, 'requirements'>[], progress: Progress): Promise<CondaEnvironmentResult[]> {
    const outcomes = new Map<string, CondaEnvironmentResult>();
    const once = async (packages: RequiredToolPackage[], counter: string) => {
      const name = getCondaEnvironmentName(toCondaPackages(packages));
      const outcome = outcomes.get(name) ?? (await this.environment(name, packages, counter, progress));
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
      progress.say(
        `${counter} Could not create a combined environment; creating one per package instead: ${together.error}`,
      );
      for (const one of packages) await once([one], counter);
      outcomes.delete(together.name);
    }
    return [...outcomes.values()];
  }

  private async environment(
    name: string,
    wanted: RequiredToolPackage[],
    counter: string,
    { signal, say }: Progress,
  ): Promise<CondaEnvironmentResult> {
    const packages = toCondaPackages(wanted).map((one) => (one.version ? `${one.name}=${one.version}` : one.name));
    const findPresent = () =>
      existsSync(this.envs) ? findExactCondaEnvironment(wanted, new Set(readdirSync(this.envs))) : undefined;
    // A read-only environment belongs to another installation.
    const isSound = (found: string | undefined) =>
      found !== undefined &&
      (!isWritableFolder(join(this.envs, found)) || listDoubtfulScripts(join(this.envs, found)).length === 0);
    let hasFailedScript = false;
    try {
      if (isSound(findPresent())) return { name, packages, state: 'present' };
      const state = await runWithTimeout(this.deps.clock, CREATE_MS, signal, async (limit) => {
        const progress = { signal: limit, say };
        const announce = () => {
          const invalid = packages.find((one) => !SPECIFICATION.test(one));
          if (invalid !== undefined) throw new Error(`"${invalid}" is not a valid package for conda.`);
          const program = this.program();
          say(
            `${counter} Creating the environment for ${packages.join(', ')} from ${formatCondaChannels(this.settings.channels)}.`,
          );
          return program;
        };
        const program = findPresent() === undefined ? announce() : undefined;
        const lock = await this.lock(progress);
        try {
          const present = findPresent();
          if (isSound(present)) return 'present';
          if (present !== undefined) {
            say(`${counter} Checking the post-link scripts of the environment for ${packages.join(', ')}.`);
            if (await this.repair(join(this.envs, present), progress)) return 'present';
            hasFailedScript = true;
          }
          await this.waitForOrphan(present ?? name, progress);
          await this.create(program ?? announce(), present ?? name, packages, progress);
          return 'created';
        } finally {
          await lock.release();
        }
      });
      return { name, packages, state };
    } catch (error) {
      signal.throwIfAborted();
      const failed = { name, packages, state: 'failed', error: getErrorMessage(error) } as const;
      return hasFailedScript || error instanceof PostLinkError ? { ...failed, hasFailedScript: true } : failed;
    }
  }

  /** Repairs an environment in place, where jobs can go on using it. Returns false if it must be rebuilt. */
  private async repair(prefix: string, progress: Progress): Promise<boolean> {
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
  private async completeScripts(prefix: string, progress: Progress): Promise<void> {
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
        'Could not find micromamba, mamba or conda on PATH. Install one of them, or set tools.container.',
      );
    return found;
  }

  /**
   * Locks the conda folder against other commands and the running node, because all environments share a package cache.
   */
  private async lock({ signal, say }: Progress): Promise<BackupLock> {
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
  private async waitForOrphan(name: string, { signal, say }: Progress): Promise<void> {
    const marker = join(this.envs, name + INCOMPLETE_CONDA_MARKER_SUFFIX);
    const [, pid, started] = (existsSync(marker) && /^([1-9]\d*) (\d+)$/.exec(readFileSync(marker, 'utf8'))) || [];
    const isRunning = () => started !== undefined && isLockOwnerAlive({ pid: Number(pid), started });
    if (isRunning()) say(`  Waiting for process ${pid}, which an interrupted installation left running.`);
    while (isRunning()) await sleep(this.deps.clock, WAIT_MS, signal);
  }

  private async create(program: string, name: string, packages: string[], progress: Progress): Promise<void> {
    const prefix = join(this.envs, name);
    const marker = prefix + INCOMPLETE_CONDA_MARKER_SUFFIX;
    const remove = () => rm(prefix, { recursive: true, force: true, maxRetries: 3 });
    const previous = prefix + PREVIOUS_SUFFIX;
    const recorder = join(this.settings.folder, CONDA_SUPPORT_FILES.recorder);
    const attempt = async (...more: string[]) => {
      await remove();
      const channels = this.settings.channels.flatMap((channel) => ['--channel', channel]);
      // With --quiet, micromamba does not say why it fails.
      const args = ['create', '--yes', ...more, '--override-channels', ...channels, '--prefix', prefix];
      await this.runPackageCode(
        [program, ...args, ...packages],
        prefix,
        { marker, env: { BASH_ENV: recorder } },
        progress,
      );
    };
    writeFileSync(recorder, POST_LINK_RECORDER_SCRIPT);
    if (existsSync(prefix) && !existsSync(marker)) {
      await rm(previous, { recursive: true, force: true });
      renameSync(prefix, previous);
    }
    writeFileSync(marker, '');
    await fsyncPath(this.envs);
    try {
      await attempt('--strict-channel-priority').catch((error: unknown) => {
        // Retry without strict channel priority, because old versions of a package may exist only in a lower-priority
        // channel.
        if (this.settings.channels.length === 1 || progress.signal.aborted) throw error;
        return attempt();
      });
      await this.completeScripts(prefix, progress);
      // Conda does not flush its files. After a power cut, truncated ones must not count as a complete environment.
      await this.run('sync', ['-f', prefix], { marker }, progress);
    } catch (error) {
      await remove();
      // Keep the marker after an abort: package scripts can outlive conda and write into the folder again.
      if (progress.signal.aborted) throw error;
      rmSync(marker, { force: true });
      // The previous environment may work: a script also fails when it cannot run twice, or the network is down.
      if (existsSync(previous)) renameSync(previous, prefix);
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

  private runPackageCode(command: string[], prefix: string, options: RunOptions, progress: Progress): Promise<void> {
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
    { signal, say }: Progress,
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

/** Returns the last lines of a program's output as one line, without credentials. */
function summariseOutput(output: string): string {
  const lines = redactUrlCredentials(output.trim()).split('\n').slice(-6);
  return lines
    .map((line) => line.trim())
    .join(' ')
    .slice(-600);
}

/** Whether a path is a writable folder. Micromamba must write to ~/.conda, but the service user has no home folder. */
function isWritableFolder(path: string | undefined): boolean {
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
