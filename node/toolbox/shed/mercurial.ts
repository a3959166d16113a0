/**
 * A revision by `hg clone`. The clone is never checked out: Mercurial packs the
 * revision, and that archive goes through the same checks as one from the Tool Shed. It also keeps subrepositories,
 * which would be fetched from wherever the repository says, out of the matter.
 */
import { execFile } from 'node:child_process';
import { readdir, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { inBytes } from '../../../protocol/runtime/text/amounts.js';
import type { Revision } from './names.js';

export interface MercurialDeps {
  clock: Clock;
  /** Where `hg` is looked for. */
  path: string;
}

const LOOK_MS = 2000;
const OUTPUT_BYTES_MAX = 2 ** 20;

/** Writes `archive`, a tar.gz file. Errors: plain ones, each a clause for the operator. */
export async function archiveByClone(
  { clock, path }: MercurialDeps,
  { shed, owner, name, revision }: Revision,
  archive: string,
  {
    signal,
    bytesMax,
    onBytes,
  }: { signal: AbortSignal; bytesMax: number; onBytes?(arrived: number, size: undefined): void },
): Promise<void> {
  const clone = `${archive}.clone`;
  const ending = new AbortController();
  const end = () => ending.abort(signal.reason);
  signal.throwIfAborted();
  signal.addEventListener('abort', end, { once: true });
  // Mercurial has no bound of its own on what a server sends.
  const watching = (async () => {
    for (let bytes = 0; bytes <= bytesMax; bytes = await sizeOf(clone)) {
      onBytes?.(bytes, undefined);
      await sleep(clock, LOOK_MS, ending.signal);
    }
    ending.abort(new Error(`the clone is larger than ${inBytes(bytesMax)}`));
  })().catch(() => {});
  try {
    const source = `${shed}/repos/${owner}/${name}`;
    await hg(['clone', '--noupdate', '--rev', revision, '--', source, clone], path, ending.signal);
    // Mercurial reads a percent sign in the name of an archive as a pattern.
    const named = archive.replaceAll('%', '%%');
    const packing = ['archive', '--rev', revision, '--type', 'tgz', '--prefix', name];
    await hg([...packing, '--repository', clone, '--', named], path, ending.signal);
  } finally {
    signal.removeEventListener('abort', end);
    ending.abort();
    await watching;
    await rm(clone, { recursive: true, force: true, maxRetries: 3 });
  }
}

/** No configuration file is read, so neither hooks nor extensions of the operator's run. */
function hg(args: readonly string[], path: string, signal: AbortSignal): Promise<void> {
  const env = { PATH: path, HGPLAIN: '1', HGRCPATH: '', HGENCODING: 'utf-8' };
  const bounds = { maxBuffer: OUTPUT_BYTES_MAX, killSignal: 'SIGKILL' as const, signal };
  return new Promise((resolve, reject) => {
    const all = ['--noninteractive', '--quiet', '--config', 'ui.clonebundles=false', ...args];
    execFile('hg', all, { ...bounds, env }, (cause, _out, said) => {
      if (cause === null) return resolve();
      if (signal.aborted) return reject(signal.reason);
      const last =
        said
          .trim()
          .split('\n')
          .findLast((line) => line.startsWith('abort')) ?? 'hg failed';
      reject(new Error(cause.code === 'ENOENT' ? 'hg is not installed on this machine' : last, { cause }));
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
