/** Finds the mounted disk that holds a backup target, or would hold it. */
import { execFile } from 'node:child_process';
import { readdir, readFile, realpath, stat } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import type { TargetPlace } from './known-targets.js';

const STAT_PROGRAM_MS = 10_000;

/** Resolves the links in a path that need not exist. */
export async function realPathOf(path: string): Promise<string> {
  const full = resolve(path);
  return realpath(full).catch(async () => join(await realPathOf(dirname(full)), basename(full)));
}

export async function readTargetPlace(dataFolder: string, path: string): Promise<TargetPlace> {
  const realPath = await realPathOf(path);
  const mountPoint = await findMountPoint(realPath, await listMountPoints());
  const { dev, ino, birthtimeNs } = await stat(mountPoint, { bigint: true });
  const own = await Promise.all([dataFolder, '/'].map((one) => stat(one, { bigint: true })));
  const entries = await readdir(mountPoint).catch(() => undefined);
  const isBlank = entries?.every((name) => name === 'lost+found' || realPath.startsWith(join(mountPoint, name, '/')));
  return {
    path,
    realPath,
    mountPoint,
    // A device number cannot identify a disk, because the next one at the same port gets it too.
    disk: birthtimeNs > 0n ? `${ino}:${birthtimeNs}:${await readFileSystemId(mountPoint)}` : undefined,
    isOnOwnDisk: own.some((one) => one.dev === dev),
    isDedicated: isBlank === true || [realPath, dirname(realPath)].includes(mountPoint),
  };
}

/**
 * Returns the id that `statfs` gives and Node.js omits, or an empty text. It tells apart ext4 disks that were formatted
 * in the same second.
 */
function readFileSystemId(path: string): Promise<string> {
  return new Promise((done) => {
    execFile('/usr/bin/stat', ['-f', '-c', '%i', path], { timeout: STAT_PROGRAM_MS }, (error, output) =>
      done(error ? '' : output.trim()),
    );
  });
}

/** Without /proc, a mount point shows only as a change of the device. */
async function findMountPoint(path: string, listed: ReadonlySet<string> | undefined): Promise<string> {
  const parent = dirname(path);
  if (parent === path || listed?.has(path)) return path;
  if (listed === undefined) {
    const [here, above] = await Promise.all([path, parent].map((one) => stat(one).catch(() => undefined)));
    if (here !== undefined && here.dev !== above?.dev) return path;
  }
  return findMountPoint(parent, listed);
}

export function decodeMountField(field: string): string {
  return field.replace(/\\([0-7]{3})/g, (_, octal: string) => String.fromCharCode(Number.parseInt(octal, 8)));
}

async function listMountPoints(): Promise<Set<string> | undefined> {
  const table = await readFile('/proc/self/mountinfo', 'utf8').catch(() => undefined);
  return table === undefined
    ? undefined
    : new Set(table.split('\n').map((line) => decodeMountField(line.split(' ')[4] ?? '')));
}
