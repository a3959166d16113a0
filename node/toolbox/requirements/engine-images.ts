/** Lists and downloads images through the command lines of the container engines. */
import { execFile } from 'node:child_process';
import { redactUrlCredentials } from '../../../protocol/runtime/outgoing/child-environment.js';
import { IMAGE_OR_CONDA_LISTING_TIMEOUT_MS } from './listing.js';

import type { ContainerEngine } from './requirement-engine.js';

const OUTPUT_BYTES_MAX = 32 * 2 ** 20;
const PULL_TIMEOUT_MS = 2 * 60 * 60_000;

/** Lists the engine's local images as `REGISTRY/REPOSITORY:TAG`. `environment` must include PATH. */
export function listEngineImages(
  engine: 'podman' | 'docker',
  environment: Readonly<Record<string, string>>,
  signal: AbortSignal,
): Promise<string[]> {
  const limits = {
    maxBuffer: OUTPUT_BYTES_MAX,
    timeout: IMAGE_OR_CONDA_LISTING_TIMEOUT_MS,
    killSignal: 'SIGKILL' as const,
    signal,
  };
  return new Promise((resolve, reject) => {
    execFile(engine, ['images', '--format={{.Repository}}:{{.Tag}}'], { ...limits, env: environment }, (error, out) =>
      error === null ? resolve(out.split('\n')) : reject(error),
    );
  });
}

/**
 * Runs the engine's `pull` command. `environment` must include PATH.
 * @throws A plain `Error` with the engine's last line
 */
export function runEnginePull(
  engine: ContainerEngine,
  args: readonly string[],
  environment: Readonly<Record<string, string>>,
  signal: AbortSignal,
): Promise<void> {
  const limits = { maxBuffer: OUTPUT_BYTES_MAX, timeout: PULL_TIMEOUT_MS, killSignal: 'SIGKILL' as const, signal };
  return new Promise((resolve, reject) => {
    execFile(engine, ['pull', ...args], { ...limits, env: environment }, (cause, _out, stderr) => {
      if (cause === null) return resolve();
      const reason = cause.killed ? 'it took too long' : redactUrlCredentials(stderr).trim().split('\n').at(-1);
      reject(new Error(`${engine} could not pull the image: ${reason || cause.code}`));
    });
  });
}
