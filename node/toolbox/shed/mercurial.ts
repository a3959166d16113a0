/**
 * Fetches a revision with `hg clone`. The clone is never checked out: `hg archive` exports the revision, which then
 * passes the same checks as a downloaded archive. This also avoids fetching subrepositories from arbitrary URLs.
 */
import { execFile } from 'node:child_process';
import { readdir, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { getErrorMessage } from '../../../protocol/runtime/errors.js';
import {
  formatProxyUrl,
  readCertificateBundle,
  redactUrlCredentials,
} from '../../../protocol/runtime/outgoing/child-environment.js';
import { selectProxy } from '../../../protocol/runtime/outgoing/proxy-settings.js';
import { formatBytes } from '../../../protocol/runtime/text/amounts.js';
import type { ToolShedRevision } from './names.js';

export interface MercurialDeps {
  clock: Clock;
  /** The PATH on which to find `hg`. */
  path: string;
}

const SIZE_POLL_MS = 2000;
const RETRIES_MAX = 3;
const RETRY_PAUSE_MS = 1000;
const TRANSIENT_FAILURE =
  /HTTP Error (?:5\d\d|429)|HTTP request error|stream ended|timed out|Connection re(?:fused|set)|closed connection|Temporary failure/i;
const OUTPUT_BYTES_MAX = 2 ** 20;

/**
 * Clones a revision and writes it to `archive` as tar.gz. Throws a plain `Error` whose message is a clause for the
 * operator.
 */
export async function cloneRevisionToArchive(
  { clock, path }: MercurialDeps,
  { shed, owner, name, revision }: ToolShedRevision,
  archive: string,
  {
    signal,
    bytesMax,
    onBytes,
  }: { signal: AbortSignal; bytesMax: number; onBytes?(arrived: number, size: undefined): void },
): Promise<void> {
  const clone = `${archive}.clone`;
  const authorities = `${archive}.pem`;
  const controller = new AbortController();
  const end = () => controller.abort(signal.reason);
  signal.throwIfAborted();
  signal.addEventListener('abort', end, { once: true });
  // Poll the clone's size, because Mercurial does not limit how much a server sends.
  const watching = (async () => {
    for (let bytes = 0; bytes <= bytesMax; bytes = await sizeOf(clone)) {
      onBytes?.(bytes, undefined);
      await sleep(clock, SIZE_POLL_MS, controller.signal);
    }
    controller.abort(new Error(`the clone is larger than ${formatBytes(bytesMax)}`));
  })().catch(() => {});
  try {
    const source = `${shed}/repos/${owner}/${name}`;
    const cloning = ['clone', '--config', 'http_proxy.always=true', '--noupdate', '--rev', revision];
    const bundle = readCertificateBundle(process.env);
    if (bundle !== undefined) {
      await writeFile(authorities, bundle);
      cloning.push('--config', `web.cacerts=${authorities}`);
    }
    // Mercurial reads only http_proxy, for https too, and has its own syntax for exceptions.
    const proxy = selectProxy(new URL(source));
    const environment = { PATH: path, ...(proxy && { http_proxy: formatProxyUrl(proxy) }) };
    const attempt = async (failures: number): Promise<void> => {
      try {
        await hg([...cloning, '--', source, clone], environment, controller.signal);
      } catch (error) {
        if (failures >= RETRIES_MAX || !TRANSIENT_FAILURE.test(getErrorMessage(error))) throw error;
        await rm(clone, { recursive: true, force: true, maxRetries: 3 });
        await sleep(clock, RETRY_PAUSE_MS * 2 ** failures, controller.signal);
        await attempt(failures + 1);
      }
    };
    await attempt(0);
    // Mercurial reads a percent sign in the name of an archive as a pattern.
    const named = archive.replaceAll('%', '%%');
    const packing = ['archive', '--rev', revision, '--type', 'tgz', '--prefix', name];
    await hg([...packing, '--repository', clone, '--', named], { PATH: path }, controller.signal);
  } finally {
    signal.removeEventListener('abort', end);
    controller.abort();
    await watching;
    await rm(authorities, { force: true });
    await rm(clone, { recursive: true, force: true, maxRetries: 3 });
  }
}

/** Runs `hg` without any configuration file, so that none of the operator's hooks or extensions run. */
function hg(args: readonly string[], environment: Record<string, string>, signal: AbortSignal): Promise<void> {
  const env = { ...environment, HGPLAIN: '1', HGRCPATH: '', HGENCODING: 'utf-8' };
  const limits = { maxBuffer: OUTPUT_BYTES_MAX, killSignal: 'SIGKILL' as const, signal };
  return new Promise((resolve, reject) => {
    const all = ['--noninteractive', '--quiet', '--config', 'ui.clonebundles=false', ...args];
    execFile('hg', all, { ...limits, env }, (cause, _out, stderr) => {
      if (cause === null) return resolve();
      if (signal.aborted) return reject(signal.reason);
      const last =
        redactUrlCredentials(stderr)
          .trim()
          .split('\n')
          .findLast((line) => line.startsWith('abort')) ?? 'hg failed';
      reject(new Error(cause.code === 'ENOENT' ? 'hg is not installed on this machine' : last));
    });
  });
}

async function sizeOf(folder: string): Promise<number> {
  let bytes = 0;
  for (const name of await readdir(folder, { recursive: true }).catch(() => [])) {
    bytes += (await stat(join(folder, name)).catch(() => undefined))?.size ?? 0;
  }
  return bytes;
}
