/**
 * Runs a wrapper's `<version_command>` after a job. Caches the output, as the command can take longer than a small job.
 */
import { readFile } from 'node:fs/promises';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import { writeFileWithoutFollowingLink } from '../run-folder/work-files.js';
import { runLocalProcess } from '../runners/local.js';
import type { JobLaunchCommand } from '../runners/start.js';

const CACHE_TTL_MS = 10 * 60 * 1000;
const CACHE_ENTRIES_MAX = 500;
const COMMAND_MS_MAX = 30_000;
const BYTES_MAX = 64 * 1024;
/** Maximum length of the version text in an account log entry. */
const CHARS_MAX = 1024;

export interface ToolVersionCommandOptions {
  folder: string;
  /** A folder for the command's output in which the tool cannot make links. The default is `folder`. */
  logFolder?: string;
  /** Identifies the execution environment in the cache key, since a command may find different programs in each. */
  where: string;
  /** Returns the command that runs the script in the same environment as the tool. */
  start(script: string): JobLaunchCommand;
}

export class ToolVersionCommandCache {
  private readonly cache = new LruCache<string, { text: string; at: number }>(CACHE_ENTRIES_MAX);

  constructor(private readonly deps: { clock: Clock }) {}

  /** Returns the version command's output, or undefined if it fails or prints nothing. Never rejects. */
  async of(script: string, run: ToolVersionCommandOptions): Promise<string | undefined> {
    const now = this.deps.clock.monotonic();
    const key = JSON.stringify([run.where, script]);
    const cached = this.cache.get(key);
    if (cached && now - cached.at < CACHE_TTL_MS) return cached.text || undefined;
    const text = await this.runCommand(script, run).catch(() => '');
    this.cache.set(key, { text, at: now });
    return text || undefined;
  }

  private async runCommand(
    script: string,
    { folder, logFolder = folder, start }: ToolVersionCommandOptions,
  ): Promise<string> {
    const file = `${folder}/version.sh`;
    const output = `${logFolder}/version.txt`;
    writeFileWithoutFollowingLink(file, script);
    const run = runLocalProcess(this.deps, {
      ...start(file),
      cwd: folder,
      stdoutFile: output,
      stderrFile: `${logFolder}/version.err`,
      logBytesMax: BYTES_MAX,
      walltimeMs: COMMAND_MS_MAX,
      killGraceMs: 1000,
    });
    const { stdoutBytes, stderrBytes } = await run.ended;
    // Many programs print their version to stderr.
    const outputFile = stdoutBytes > 0 ? output : stderrBytes > 0 ? `${logFolder}/version.err` : undefined;
    const text = outputFile === undefined ? '' : await readFile(outputFile, 'utf8');
    return [...text.trim()].slice(0, CHARS_MAX).join('').slice(0, CHARS_MAX);
  }
}
