/** The least work that bringing in a file takes, measured without a node. */
import { rm, stat } from 'node:fs/promises';
import { fileURLToPath } from 'node:url';
import { GalaxyApiClient } from '../../../bin/node-commands/api-client.js';
import { hashFile } from '../../../protocol/blobs/recover.js';
import { eventually } from '../../support/stand-alone.js';
import { measureDurationMs } from '../grow/node-process.js';
import { freePort, spawnBenchProcess } from '../transfer/programs.js';
import type { IngestFile } from './files.js';
import { readForSending } from './send.js';

export const INGEST_WAIT_MS = 3_600_000;

/** Returns the seconds in which a bare server receives, hashes and fsyncs the file, sent in one request. */
export async function timeBareServer({ path, size }: IngestFile): Promise<number> {
  const port = await freePort();
  const target = `${path}.received`;
  const server = spawnBenchProcess(process.execPath, [
    fileURLToPath(new URL('./floor-server.js', import.meta.url)),
    String(port),
    target,
  ]);
  try {
    const client = new GalaxyApiClient(`http://127.0.0.1:${port}`, { timeoutMs: INGEST_WAIT_MS });
    await eventually('the bare server responds', () => client.fetch('/'));
    // ext4 flushes a file that was truncated when it is closed, so the timed request gets a new one.
    await rm(target);
    const headers = { 'content-length': String(size) };
    const ms = await measureDurationMs(() => client.fetch('/', { method: 'PUT', headers, body: readForSending(path) }));
    if ((await stat(target)).size !== size) throw new Error('the bare server did not store the whole file');
    return ms / 1000;
  } finally {
    server.kill('SIGTERM');
    await server.exited;
    await rm(target, { force: true });
  }
}

export async function timeProgram(program: string, args: readonly string[]): Promise<number> {
  const ms = await measureDurationMs(async () => {
    if ((await spawnBenchProcess(program, args).exited) !== 0) throw new Error(`${program} ${args.join(' ')} failed`);
  });
  return ms / 1000;
}

export async function timeHashing({ path }: IngestFile): Promise<{ seconds: number; cpuSeconds: number }> {
  const before = process.cpuUsage();
  const ms = await measureDurationMs(() => hashFile(path));
  const { user, system } = process.cpuUsage(before);
  return { seconds: ms / 1000, cpuSeconds: (user + system) / 1e6 };
}
