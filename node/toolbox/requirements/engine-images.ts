/** The images that podman or docker has, by its own command line, which is the same for both and asks no registry. */
import { execFile } from 'node:child_process';
import { LISTING_MS } from './listing.js';

const OUTPUT_BYTES_MAX = 32 * 2 ** 20;

/** Full names, `REGISTRY/REPOSITORY:TAG`. `environment`: of the engine's program, PATH among it. */
export function engineImages(
  engine: 'podman' | 'docker',
  environment: Readonly<Record<string, string>>,
  signal: AbortSignal,
): Promise<string[]> {
  const bounds = { maxBuffer: OUTPUT_BYTES_MAX, timeout: LISTING_MS, killSignal: 'SIGKILL' as const, signal };
  return new Promise((resolve, reject) => {
    execFile(engine, ['images', '--format={{.Repository}}:{{.Tag}}'], { ...bounds, env: environment }, (error, out) =>
      error === null ? resolve(out.split('\n')) : reject(error),
    );
  });
}
