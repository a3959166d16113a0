/** Lists the local images of podman or docker through their common command line, without contacting a registry. */
import { execFile } from 'node:child_process';
import { IMAGE_OR_CONDA_LISTING_TIMEOUT_MS } from './listing.js';

const OUTPUT_BYTES_MAX = 32 * 2 ** 20;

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
