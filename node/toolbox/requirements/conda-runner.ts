/** Runs conda and packages' scripts with the node's proxies and authorities, and reports their progress. */

import { execFile } from 'node:child_process';
import { accessSync, constants, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Clock } from '../../../protocol/runtime/clock.js';
import {
  buildCertificateVariables,
  buildProxyVariables,
  readCertificateBundle,
  redactUrlCredentials,
} from '../../../protocol/runtime/outgoing/child-environment.js';
import { getProcessStartTime } from '../../../protocol/runtime/process-lock.js';
import { formatDuration } from '../../../protocol/runtime/text/amounts.js';
import { isVariablePassedToConda } from './conda-settings.js';

export interface CondaSettings {
  /** Root folder of the conda installation, which contains `envs`. */
  folder: string;
  channels: readonly string[];
  path: string;
  /** The owner's environment variables. Of conda's own, only those for proxies, mirrors and certificates are used. */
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

export interface CondaProgress {
  signal: AbortSignal;
  say(line: string): void;
}

interface RunOptions {
  marker?: string;
  env?: Record<string, string>;
}

const PROGRESS_MS = 30_000;
const OUTPUT_BYTES_MAX = 64 * 2 ** 20;

export class CondaRunner {
  constructor(
    private readonly clock: Clock,
    private readonly settings: CondaSettings,
  ) {}

  /** Writes the trusted authorities to a file if there are private ones, and returns the variables that name it. */
  private writeCertificateBundle(): Record<string, string> {
    const bundle = readCertificateBundle(this.settings.environment);
    if (bundle === undefined) return {};
    const file = join(this.settings.folder, CONDA_SUPPORT_FILES.authorities);
    writeFileSync(file, bundle);
    return { ...buildCertificateVariables(file), CONDA_SSL_VERIFY: file, MAMBA_SSL_VERIFY: file };
  }

  runPackageCode(command: string[], prefix: string, options: RunOptions, progress: CondaProgress): Promise<void> {
    const { confinement } = this.settings;
    const execute = ([program = '', ...args]: string[]) => this.run(program, args, options, progress);
    if (confinement === undefined) return execute(command);
    // The confinement copies this file before the command starts.
    this.writeCertificateBundle();
    return confinement.run(command, prefix, execute);
  }

  run(
    program: string,
    args: string[],
    { marker, env: own }: RunOptions,
    { signal, say }: CondaProgress,
  ): Promise<void> {
    const { folder, path, environment } = this.settings;
    const inherited = Object.entries(environment).filter(([name]) => isVariablePassedToConda(name));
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
      stopTicking = this.clock.after(PROGRESS_MS, tick);
    };
    let stopTicking = this.clock.after(PROGRESS_MS, tick);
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
export function summariseOutput(output: string): string {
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
