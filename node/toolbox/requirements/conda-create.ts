import { existsSync, mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { delimiter, isAbsolute, join } from 'node:path';
import { acquireBackupLock, type BackupLock } from '../../../protocol/ops/backup/lock.js';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { getErrorMessage, isDomainError } from '../../../protocol/runtime/errors.js';
import type { Random } from '../../../protocol/runtime/random.js';
import { runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import type { Tool } from '../tool.js';
import {
  findExactCondaEnvironment,
  getCondaEnvironmentName,
  INCOMPLETE_CONDA_MARKER_SUFFIX,
  toCondaPackages,
} from './conda.js';
import { CondaBuilder } from './conda-builder.js';
import { type CondaProgress, type CondaSettings, isWritableFolder } from './conda-runner.js';
import { isEnvironmentMoved, listExactPackages } from './environment-records.js';
import type { RequiredToolPackage } from './image-names.js';
import type { ExactPackagesByEnvironment } from './package-list.js';
import { listDoubtfulScripts, PostLinkError } from './post-link.js';
import { getRequiredPackages, isLanguageLibrary, type ToolDependencyResolver } from './requirements.js';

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

const PROGRAMS = ['micromamba', 'mamba', 'conda'];
const CREATE_MS = 2 * 60 * 60_000;
const WAIT_MS = 1000;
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
  private readonly builder: CondaBuilder;

  constructor(
    private readonly deps: { clock: Clock; random: Random },
    private readonly settings: CondaSettings,
  ) {
    this.builder = new CondaBuilder(deps.clock, settings);
  }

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
          await this.builder.restoreInterrupted(join(this.envs, name), progress);
          const present = this.findPresent(required);
          if (isSound(present)) return describe('present');
          const prefix = join(this.envs, present ?? name);
          const isRebuilt = present !== undefined && needsRebuild(prefix);
          if (present !== undefined && !isRebuilt) {
            say(`${counter} Checking the post-link scripts of the environment for ${packages.join(', ')}.`);
            if (await this.builder.repair(prefix, progress)) return describe('present');
            hasFailedScript = true;
          }
          // A rebuilt environment keeps its packages, so that results and their reuse stay the same.
          const exact = listed ?? (isRebuilt ? listExactPackages(prefix) : undefined);
          await this.builder.waitForOrphan(prefix, progress);
          const conda = program ?? announce(isRebuilt ? 'Rebuilding' : 'Creating');
          // With one equals sign, micromamba also accepts the later releases of a version, such as 1.0.1 for 1.0.
          const pins = exact?.map((one) => one.replace('=', '=='));
          await this.builder.create(conda, prefix, pins ? [[...packages, ...pins], packages] : [packages], progress);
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

/** Lists conda channels for display, without the password or token that a private channel's URL may contain. */
export function formatCondaChannels(channels: readonly string[]): string {
  return channels.map((one) => one.replace(/\/\/[^/]*@/, '//').replace(/^(http.*?)\/t\/[^/]+/, '$1')).join(', ');
}
