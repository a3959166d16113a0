/**
 * Most unit tests open a data folder, whose hundreds of subfolders and syncs take more time on a disk than the test itself does.
 * They get their temporary folders in memory where the system has room. Tests of what a disk, a sandbox or a container does stay on the disk.
 */
import { statfsSync } from 'node:fs';
import { expect } from 'vitest';

const IN_MEMORY = '/dev/shm';
const ROOM_BYTES_MIN = 4 * 2 ** 30;
const QUICK =
  /\/(accounts|api|blobs|coordinator|drain|follow|histories|homes|invocations|log|model-store|replication)\//;
const ON_DISK = /crash|power-cut|full-disk|small|direct-writes/;

function hasRoom(): boolean {
  try {
    const { bavail, bsize } = statfsSync(IN_MEMORY);
    return bavail * bsize >= ROOM_BYTES_MIN;
  } catch {
    return false;
  }
}

// A worker runs one file after the other, and this module again before each.
process.env.GALAXY_TEST_DISK_FOLDER ??= process.env.TMPDIR ?? '/tmp';
const [, name] = /(\/test\/(?:unit|integration)\/.*)$/.exec(expect.getState().testPath ?? '') ?? [];
const isQuick = name !== undefined && QUICK.test(name) && !ON_DISK.test(name) && hasRoom();
process.env.TMPDIR = isQuick ? IN_MEMORY : process.env.GALAXY_TEST_DISK_FOLDER;
