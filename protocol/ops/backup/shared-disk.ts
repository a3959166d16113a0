/** Tells whether one disk's failure would destroy both a backup and the data that it is to protect. */
import { existsSync, readdirSync, readFileSync, realpathSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { listAddedFolders } from '../../blobs/location-file.js';
import { isInside } from '../../runtime/paths.js';
import { decodeMountField } from './target-disk.js';

/** Where Linux describes its block devices and mounts. */
export interface DeviceTables {
  blockDevices: string;
  mounts: string;
}

const SYSTEM_TABLES: DeviceTables = { blockDevices: '/sys/dev/block', mounts: '/proc/self/mountinfo' };

/** Whether an existing target is on a disk of the data folder, or of a storage folder that was added to it. */
export function sharesDiskWithData(dataFolder: string, target: string): boolean {
  const disks = new Set(listDisksOfPath(target));
  const folders = [dataFolder, ...listAddedFolders(dataFolder).map(({ path }) => path)];
  return folders.some((folder) => existsSync(folder) && listDisksOfPath(folder).some((disk) => disks.has(disk)));
}

function listDisksOfPath(path: string): string[] {
  const { dev } = statSync(path, { bigint: true });
  return listDisks(toDeviceNumber(dev), realpathSync(path));
}

/**
 * Returns ids for a file system and for the whole disks below it. Two partitions, logical volumes or btrfs subvolumes of
 * one disk have different device numbers, but fail together.
 */
export function listDisks(device: string, realPath: string, tables = SYSTEM_TABLES): string[] {
  try {
    const isBlockDevice = existsSync(join(tables.blockDevices, device));
    const source = isBlockDevice ? device : findMountSource(realPath, tables.mounts);
    if (source === undefined) return [device];
    const entry = join(tables.blockDevices, source);
    return [device, ...(existsSync(entry) ? listWholeDisks(realpathSync(entry)) : [source])];
  } catch {
    // Without /sys and /proc, only the same file system is recognised.
    return [device];
  }
}

function listWholeDisks(entry: string): string[] {
  if (existsSync(join(entry, 'partition'))) return listWholeDisks(dirname(entry));
  const folder = join(entry, 'slaves');
  const below = existsSync(folder) ? readdirSync(folder) : [];
  return below.length === 0 ? [entry] : below.flatMap((name) => listWholeDisks(realpathSync(join(folder, name))));
}

/** Returns the device number or the ZFS pool from which the path is mounted. */
function findMountSource(realPath: string, table: string): string | undefined {
  let found: { point: string; type: string; source: string } | undefined;
  for (const line of readFileSync(table, 'utf8').split('\n')) {
    const [own = '', rest = ''] = line.split(' - ');
    const point = decodeMountField(own.split(' ')[4] ?? '');
    const [type = '', source = ''] = rest.split(' ');
    if (point !== '' && isInside(realPath, point) && point.length >= (found?.point.length ?? 0))
      found = { point, type, source };
  }
  if (found?.type === 'zfs') return `zfs ${found.source.split('/')[0]}`;
  if (!found?.source.startsWith('/dev/')) return undefined;
  return existsSync(found.source) ? toDeviceNumber(statSync(found.source, { bigint: true }).rdev) : found.source;
}

/** Formats a device number as MAJOR:MINOR, by the layout of glibc's `makedev`. */
function toDeviceNumber(dev: bigint): string {
  const major = ((dev >> 8n) & 0xfffn) | ((dev >> 32n) & 0xfffff000n);
  const minor = (dev & 0xffn) | ((dev >> 12n) & 0xffffff00n);
  return `${major}:${minor}`;
}
