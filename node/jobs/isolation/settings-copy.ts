/**
 * Shows a sandbox the system's settings through one mount. bubblewrap reads the whole table of mounts again for each
 * one, so the thirty or more entries of /etc would be most of a short job's cost.
 *
 * A copy is never changed. It is replaced when an original changes, and until then jobs mount the originals.
 */
import { hash } from 'node:crypto';
import { lstatSync, type Stats } from 'node:fs';
import { cp, lstat, mkdir, mkdtemp, readdir, rename, stat, symlink, writeFile } from 'node:fs/promises';
import { dirname, join, relative } from 'node:path';
import { isInside } from '../../../protocol/runtime/paths.js';
import { removeJobFiles } from '../run-folder/job-files.js';
import { listJobRunFolders, readJobRunStateFile } from '../run-folder/run-state.js';
import { JOB_SETTINGS_FOLDER } from '../run-spec.js';
import { getMountTarget, type Mount } from './mount-plan.js';

/** A job that runs for days must follow a change of the name servers. */
const LIVE_NAMES = ['resolv.conf'];
/** A larger entry is mounted. */
const COPIED_MAX = { files: 5000, bytes: 4 * 2 ** 20 };
const RETIRED_SUFFIX = '.retired';
const DRAFT_PREFIX = 'draft-';
const DIGEST_CHARS = 16;

export interface SettingsCopy {
  folder: string;
  /** The mounts that replace the planned ones. */
  mounts: Mount[];
  /** The state of each original file and folder, and of the copy itself. A link cannot change without its folder. */
  stamps: Map<string, string>;
}

export interface SettingsCopyRequest {
  jobsFolder: string;
  root: string;
  /** The planned mounts below `root`, parents first. */
  mounts: readonly Mount[];
  /** The paths that may be copied. Those that an administrator has added stay mounts, and so show every change. */
  systemPaths: ReadonlySet<string>;
  /** Copies are not synced, so none is used again after the machine has restarted. */
  bootId: string;
}

export function isSettingsCopyCurrent({ stamps }: SettingsCopy): boolean {
  try {
    return stamps.entries().every(([path, stamp]) => toStamp(lstatSync(path)) === stamp);
  } catch {
    return false;
  }
}

/** Creates the copy, unless another handler already has. */
export async function createSettingsCopy(request: SettingsCopyRequest): Promise<SettingsCopy> {
  const { jobsFolder, root, mounts, systemPaths, bootId } = request;
  const stamps = new Map<string, string>();
  const copied = new Set<Mount>();
  for (const mount of mounts) {
    const [kind, source] = mount;
    const target = getMountTarget(mount);
    const isSystem = systemPaths.has(target) && !LIVE_NAMES.includes(relative(root, target));
    // A mount inside the entry hides or replaces a part of it, which must not be copied.
    const isWhole = !mounts.some((other) => other !== mount && isInside(getMountTarget(other), target));
    const isNested = mounts.some((other) => other !== mount && isInside(target, getMountTarget(other)));
    if (isNested || !isWhole) continue;
    const found = kind === '--ro-bind' && source === target && isSystem ? await survey(target) : undefined;
    for (const [path, stamp] of found ?? []) stamps.set(path, stamp);
    if (found !== undefined || kind === '--symlink') copied.add(mount);
  }
  const name = hash('sha256', JSON.stringify([bootId, mounts, [...stamps]])).slice(0, DIGEST_CHARS);
  const folder = join(jobsFolder, JOB_SETTINGS_FOLDER, name);
  if (!(await lstat(folder).catch(() => undefined))) await writeCopy(folder, request, copied);
  stamps.set(folder, toStamp(await lstat(folder)));
  return { folder, stamps, mounts: [['--ro-bind', folder, root], ...mounts.filter((mount) => !copied.has(mount))] };
}

async function writeCopy(folder: string, { root, mounts }: SettingsCopyRequest, copied: ReadonlySet<Mount>) {
  await mkdir(dirname(folder), { recursive: true, mode: 0o700 });
  const draft = await mkdtemp(join(dirname(folder), DRAFT_PREFIX));
  try {
    for (const mount of mounts) {
      const [kind, source = ''] = mount;
      const original = getMountTarget(mount);
      const path = join(draft, relative(root, original));
      await mkdir(dirname(path), { recursive: true });
      if (kind === '--symlink') await symlink(source, path);
      else if (copied.has(mount))
        await cp(original, path, { recursive: true, verbatimSymlinks: true, preserveTimestamps: true });
      // bubblewrap cannot create a mount point in a read-only folder.
      else if ((await stat(original)).isDirectory()) await mkdir(path, { recursive: true });
      else await writeFile(path, '');
    }
    await rename(draft, folder).catch((error: NodeJS.ErrnoException) => {
      if (error.code !== 'ENOTEMPTY') throw error;
    });
  } finally {
    await removeJobFiles(draft);
  }
}

/**
 * Returns the stamps of an entry's files and folders, or undefined if it must be mounted. The copy belongs to the node's
 * user, so it must hold only what everybody may read.
 */
async function survey(entry: string): Promise<Map<string, string> | undefined> {
  const stamps = new Map<string, string>();
  const paths = [entry];
  let bytes = 0;
  for (const path of paths) {
    const found = await lstat(path);
    if (found.isSymbolicLink()) continue;
    const needed = found.isDirectory() ? 0o005 : 0o004;
    if ((!found.isDirectory() && !found.isFile()) || (found.mode & needed) !== needed) return undefined;
    stamps.set(path, toStamp(found));
    if (found.isDirectory()) paths.push(...(await readdir(path)).sort().map((name) => join(path, name)));
    else bytes += found.size;
    if (paths.length > COPIED_MAX.files || bytes > COPIED_MAX.bytes) return undefined;
  }
  return stamps;
}

function toStamp({ ino, size, ctimeMs }: Stats): string {
  return `${ino} ${size} ${ctimeMs}`;
}

/**
 * Removes the copies that are not in `kept` and that no run has mounted. Each is renamed before the runs are searched, so
 * a run that is only just starting either is found, or fails to mount it and is tried again.
 */
export async function removeUnusedSettingsCopies(jobsFolder: string, kept: readonly string[]): Promise<void> {
  const parent = join(jobsFolder, JOB_SETTINGS_FOLDER);
  for (const name of await readdir(parent)) {
    const folder = join(parent, name);
    if (name.startsWith(DRAFT_PREFIX) || kept.includes(folder)) continue;
    const retired = name.endsWith(RETIRED_SUFFIX) ? folder : `${folder}.${process.pid}${RETIRED_SUFFIX}`;
    // Another handler may have been quicker.
    await rename(folder, retired).catch(() => {});
    const digest = name.slice(0, DIGEST_CHARS);
    const isMounted = listJobRunFolders(jobsFolder).some((run) => readJobRunStateFile(run, 'run.sh')?.includes(digest));
    if (!isMounted) await removeJobFiles(retired);
  }
}
