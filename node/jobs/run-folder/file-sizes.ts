/**
 * Ensures that the node sees all that a run wrote on another machine. An NFS client caches sizes and folder listings
 * for up to a minute, and a stale one would turn an output into a truncated or empty dataset. The supervisor therefore
 * ends by listing the run's files with their sizes, and the node waits until it sees exactly these.
 */
import { constants, createReadStream, existsSync, rmSync } from 'node:fs';
import { lstat, open, readdir } from 'node:fs/promises';
import { dirname } from 'node:path';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import type { JobRunSpec } from '../run-spec.js';
import { getJobRunStateFilePath, readJobRunMarkerFiles, writeJobRunMarkerFile } from './run-state.js';
import { getLocalRunPath } from './shared-run.js';
import { isSafeRelativePath } from './work-files.js';

/** How long one file may stay out of date: twice the longest time for which NFS caches attributes by default. */
export const STALE_FILE_WAIT_MS = 120_000;
const POLL_MS = 500;
const ENTRY_CHARS_MAX = 65_536;
const LISTINGS_MAX = 100;
const LIST = 'sizes';
/** Marks a run whose files are unchecked. Runs that an earlier release started have no list, and no such marker. */
const UNCHECKED = 'unchecked';

/** Writes the same list as GNU `find`, more slowly, with only the shell and `stat`. */
const PORTABLE_LISTING = `print_sizes() {
  [ $# -gt 0 ] || return 0
  sizes=$(stat -c %s "$@") || exit 1
  for size in $sizes; do printf '%s %s\\0' "$size" "\${1#./}" || exit 1; shift; done
}
walk() {
  folder=$1
  shift
  for path in "$folder"/* "$folder"/.[!.]* "$folder"/..?*; do
    case $path in ./private-* | */.nfs[0-9a-f]*) continue ;; esac
    if [ -L "$path" ] || [ -f "$path" ]; then set -- "$@" "$path"
    elif [ -d "$path" ] && [ -r "$path" ] && [ -x "$path" ]; then walk "$path"
    fi
    [ $# -lt 100 ] || { print_sizes "$@"; set --; }
  done
  print_sizes "$@"
}
walk .`;
const HAS_GNU_FIND = "find . -ignore_readdir_race -prune -readable -printf '' 2>/dev/null";

/** Builds the shell code that writes the list. It runs in the state folder, and names the list's size in a marker. */
export function buildFileSizesScript(quotedFolder: string): string {
  const skipped = `-path './private-*' -o -name '.nfs[0-9a-f]*' -o -type d \\( ! -readable -o ! -executable \\)`;
  const find = `find . -ignore_readdir_race \\( ${skipped} \\) -prune -o \\( -type f -o -type l \\) -printf '%s %P\\0'`;
  const listing = `if ${HAS_GNU_FIND}; then ${find}; else ${PORTABLE_LISTING}; fi`;
  return `(cd ${quotedFolder} && ${listing}) >${LIST} && true >"${LIST}.$(($(wc -c <${LIST})))"`;
}

export function expectFileSizes(spec: JobRunSpec): void {
  writeJobRunMarkerFile(getLocalRunPath(spec), UNCHECKED);
}

/** Waits until the files of a finished run are up to date on this machine. Returns why they may not be, if so. */
export async function waitForRunFiles(
  clock: Clock,
  spec: JobRunSpec,
  signal: AbortSignal,
): Promise<string | undefined> {
  const unchecked = getJobRunStateFilePath(getLocalRunPath(spec), UNCHECKED);
  if (!existsSync(unchecked)) return undefined;
  const { sizesBytes, stopped } = readJobRunMarkerFiles(spec.folder);
  if (sizesBytes === undefined || stopped !== undefined) return 'its machine could not list the files that it wrote';
  const files = new ListedFiles();
  const waitFor = async (path: string, size: number) => {
    for (let waitedMs = 0; !(await files.has(path, size)); waitedMs += POLL_MS) {
      if (waitedMs >= STALE_FILE_WAIT_MS) return false;
      await sleep(clock, POLL_MS, signal);
    }
    return true;
  };
  const stale = 'the files that it wrote did not all become visible on the shared file system';
  const list = getJobRunStateFilePath(spec.folder, LIST);
  if (!(await waitFor(toByteText(list), sizesBytes))) return stale;
  const folder = toByteText(spec.folder);
  let [rest, read] = ['', 0];
  for await (const chunk of createReadStream(list, 'latin1') as AsyncIterable<string>) {
    const entries = (rest + chunk).split('\0');
    rest = entries.pop() ?? '';
    read += chunk.length;
    if (rest.length > ENTRY_CHARS_MAX) return stale;
    for (const entry of entries) {
      signal.throwIfAborted();
      const [, size, path] = /^(\d+) (.+)$/s.exec(entry) ?? [];
      if (path === undefined || !isSafeRelativePath(path)) return stale;
      if (!(await waitFor(`${folder}/${path}`, Number(size)))) return stale;
    }
  }
  if (rest !== '' || read !== sizesBytes) return stale;
  rmSync(unchecked);
  return undefined;
}

/** Represents a path by one character per byte, because tools may use names that are not valid UTF-8. */
function toByteText(path: string): string {
  return Buffer.from(path).toString('latin1');
}

/** Looks at files as the collection of outputs does: through their folder's listing, and by their size. */
class ListedFiles {
  private readonly listings = new LruCache<string, Set<string>>(LISTINGS_MAX);

  async has(path: string, size: number): Promise<boolean> {
    try {
      return (await this.isListed(path)) && (await readCurrentSize(Buffer.from(path, 'latin1'))) === size;
    } catch {
      return false;
    }
  }

  private async isListed(path: string): Promise<boolean> {
    const folder = dirname(path);
    const name = path.slice(folder.length + 1);
    if (this.listings.get(folder)?.has(name)) return true;
    const names = new Set(await readdir(Buffer.from(folder, 'latin1'), 'latin1'));
    this.listings.set(folder, names);
    return names.has(name);
  }
}

/** Opens the file first, which makes an NFS client discard its cached size and content. */
async function readCurrentSize(path: Buffer): Promise<number> {
  const handle = await open(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK).catch(() => {});
  await handle?.close();
  return (await lstat(path)).size;
}
