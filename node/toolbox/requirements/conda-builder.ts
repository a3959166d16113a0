/** Builds or repairs one conda environment, so that a failure or a crash leaves the previous one usable. */

import { existsSync, readFileSync, renameSync, rmSync, statfsSync, writeFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { getErrorMessage } from '../../../protocol/runtime/errors.js';
import { fsyncPath } from '../../../protocol/runtime/folders.js';
import { isLockOwnerAlive } from '../../../protocol/runtime/process-lock.js';
import { formatBytes } from '../../../protocol/runtime/text/amounts.js';
import { INCOMPLETE_CONDA_MARKER_SUFFIX } from './conda.js';
import {
  CONDA_SUPPORT_FILES,
  type CondaProgress,
  CondaRunner,
  type CondaSettings,
  summariseOutput,
} from './conda-runner.js';
import {
  type CondaOverrides,
  getConfinedOverrides,
  listCondaSettingsPaths,
  readConnectionSettings,
  withCondaSettings,
} from './conda-settings.js';
import { readLastingCreator, recordEnvironmentCreator } from './environment-records.js';
import {
  buildPostLinkCommand,
  listDoubtfulScripts,
  POST_LINK_RECORDER_SCRIPT,
  PostLinkError,
  recordPostLinkSuccess,
} from './post-link.js';

const ORPHAN_POLL_MS = 1000;
/** Suffix of an environment that is set aside while it is rebuilt, and put back if that fails. */
export const PREVIOUS_SUFFIX = '.previous';

/** The caller must hold the conda folder's lock. */
export class CondaBuilder {
  private readonly runner: CondaRunner;

  constructor(
    private readonly clock: Clock,
    private readonly settings: CondaSettings,
  ) {
    this.runner = new CondaRunner(clock, settings);
  }

  /** Puts back the environment that a killed rebuild had set aside, so that the next attempt knows its packages. */
  async restoreInterrupted(prefix: string, progress: CondaProgress): Promise<void> {
    const marker = prefix + INCOMPLETE_CONDA_MARKER_SUFFIX;
    if (!existsSync(prefix + PREVIOUS_SUFFIX) || (existsSync(prefix) && !existsSync(marker))) return;
    await this.waitForOrphan(prefix, progress);
    await rm(prefix, { recursive: true, force: true, maxRetries: 3 });
    renameSync(prefix + PREVIOUS_SUFFIX, prefix);
    rmSync(marker, { force: true });
  }

  /** Repairs an environment in place, where jobs can go on using it. Returns false if it must be rebuilt. */
  async repair(prefix: string, progress: CondaProgress): Promise<boolean> {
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
      await this.runner.runPackageCode(['bash', ...args], prefix, { env }, progress).catch((error: unknown) => {
        throw progress.signal.aborted ? error : new PostLinkError(name, getErrorMessage(error));
      });
      await this.runner.run('sync', ['-f', prefix], {}, progress);
      recordPostLinkSuccess(prefix, name);
    }
  }

  /**
   * Waits for a conda process that outlived a killed installation. The marker file holds its process id and start time.
   */
  async waitForOrphan(prefix: string, { signal, say }: CondaProgress): Promise<void> {
    const marker = prefix + INCOMPLETE_CONDA_MARKER_SUFFIX;
    const [, pid, started] = (existsSync(marker) && /^([1-9]\d*) (\d+)$/.exec(readFileSync(marker, 'utf8'))) || [];
    const isRunning = () => started !== undefined && isLockOwnerAlive({ pid: Number(pid), started });
    if (isRunning()) say(`  Waiting for process ${pid}, which an interrupted installation left running.`);
    while (isRunning()) await sleep(this.clock, ORPHAN_POLL_MS, signal);
  }

  private async withOverrides(
    program: string,
    { say }: CondaProgress,
    work: (overrides: CondaOverrides) => Promise<void>,
  ): Promise<void> {
    const { folder, environment, confinement } = this.settings;
    if (confinement) return work(await getConfinedOverrides(program));
    const settings = await readConnectionSettings(await listCondaSettingsPaths(program, folder, environment), say);
    return withCondaSettings(program, settings, environment, work);
  }

  /** Builds an environment from the first of the package lists that the channels can provide. */
  async create(program: string, prefix: string, lists: string[][], progress: CondaProgress): Promise<void> {
    const { folder, channels, minFreeBytes = 0 } = this.settings;
    const { bavail, bsize } = statfsSync(dirname(prefix));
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
    const attempts = lists.flatMap((packages) =>
      priorities.map((priority) => ['--yes', ...priority, ...sources, '--prefix', prefix, ...packages]),
    );
    const attempt = async (overrides: CondaOverrides, [args = [], ...rest]: string[][]): Promise<void> => {
      await remove();
      const command = [program, 'create', ...overrides.args, ...args];
      await this.runner
        .runPackageCode(command, prefix, { marker, env: { ...overrides.env, BASH_ENV: recorder } }, progress)
        .catch((error: unknown) => {
          if (rest.length === 0 || progress.signal.aborted) throw error;
          return attempt(overrides, rest);
        });
    };
    writeFileSync(recorder, POST_LINK_RECORDER_SCRIPT);
    const isReplaced = existsSync(prefix) && !existsSync(marker);
    const creator = isReplaced ? readLastingCreator(prefix) : this.settings.creator;
    if (isReplaced) {
      await rm(previous, { recursive: true, force: true });
      renameSync(prefix, previous);
    }
    writeFileSync(marker, '');
    await fsyncPath(dirname(prefix));
    try {
      await this.withOverrides(program, progress, (overrides) => attempt(overrides, attempts));
      await this.completeScripts(prefix, progress);
      if (creator) recordEnvironmentCreator(prefix, creator);
      // Conda does not flush its files. After a power cut, truncated ones must not count as a complete environment.
      await this.runner.run('sync', ['-f', prefix], { marker }, progress);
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
}
