/**
 * Puts most tests' temporary folders in /dev/shm if it has enough space, because creating and syncing a data folder on
 * disk takes longer than a typical test. Tests of disks, sandboxes and containers stay on disk.
 */
import { statfsSync } from 'node:fs';
import { expect } from 'vitest';

const IN_MEMORY = '/dev/shm';
const FREE_BYTES_MIN = 4 * 2 ** 30;
const QUICK =
  /\/(accounts|api|blobs|coordinator|drain|follow|histories|homes|invocations|log|model-store|replication)\//;
const ON_DISK = /crash|power-cut|full-disk|small|direct-writes/;

function hasFreeSpace(): boolean {
  try {
    const { bavail, bsize } = statfsSync(IN_MEMORY);
    return bavail * bsize >= FREE_BYTES_MIN;
  } catch {
    return false;
  }
}

// A worker reruns this module before each test file, so save the original TMPDIR only once.
process.env.GALAXY_TEST_DISK_FOLDER ??= process.env.TMPDIR ?? '/tmp';
const [, name] = /(\/test\/(?:unit|integration)\/.*)$/.exec(expect.getState().testPath ?? '') ?? [];
const isQuick = name !== undefined && QUICK.test(name) && !ON_DISK.test(name) && hasFreeSpace();
process.env.TMPDIR = isQuick ? IN_MEMORY : process.env.GALAXY_TEST_DISK_FOLDER;
