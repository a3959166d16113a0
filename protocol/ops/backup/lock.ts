/**
 * Reader-writer lock for a backup target or a folder being restored. Each process creates an empty file named after
 * itself, then checks for conflicting ones. Empty files work over NFS and on a full disk, which is when pruning is
 * needed.
 *
 * A killed command leaves its file behind. A local lock is stale once its process has exited, and another machine's
 * once it is no longer refreshed every minute.
 */
import { createHash } from 'node:crypto';
import { readlinkSync } from 'node:fs';
import { mkdir, readdir, rm, stat, utimes, writeFile } from 'node:fs/promises';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { sleep } from '../../runtime/clock.js';
import { getProcessStartTime, isLockOwnerAlive } from '../../runtime/process-lock.js';
import { randomHex } from '../../runtime/random.js';
import type { BackupDeps } from './copying.js';
import { backupErrors } from './errors.js';

export const BACKUP_LOCKS_FOLDER = 'locks';
const TOUCH_EVERY_MS = 60_000;
const STALE_MS = 10 * 60_000;
/**
 * Maximum number of attempts to acquire a backup lock. Two simultaneous processes both back off, and retry after a
 * random delay.
 */
const ATTEMPTS_MAX = 3;
const PAUSE_MS_MAX = 100;
const NAME = /^(read|write)-([0-9a-f]+)-([1-9]\d*)-(\w+)-[0-9a-f]+$/;

export interface BackupLock {
  /** Owner of the files that this process creates in the locked folder. */
  uid: number;
  /**
   * Verifies that the lock is still held. Call this before committing changes.
   * @throws `backup/lock-lost`
   */
  assertHeld(): Promise<void>;
  release(): Promise<void>;
}

type LockDeps = Pick<BackupDeps, 'clock' | 'random' | 'signal'>;

/**
 * Locks a folder for reading or writing. `shown` is the path used in messages.
 * @throws `backup/locked`
 */
export async function acquireBackupLock(
  deps: LockDeps,
  folder: string,
  use: 'read' | 'write',
  shown = folder,
): Promise<BackupLock> {
  const { clock, random, signal } = deps;
  const locks = join(folder, BACKUP_LOCKS_FOLDER);
  const name = [use, getMachineId(), process.pid, getProcessStartTime(process.pid) ?? 'x', randomHex(random, 4)].join(
    '-',
  );
  const file = join(locks, name);
  await mkdir(locks, { recursive: true, mode: 0o700 });
  for (let attempt = 1; ; attempt++) {
    await writeFile(file, '', { flag: 'wx', mode: 0o600 });
    const other = await findConflictingLock(locks, name);
    if (other === undefined) break;
    await rm(file, { force: true });
    if (attempt === ATTEMPTS_MAX) throw backupErrors('locked', { folder: shown, ...other });
    await sleep(clock, random.float() * PAUSE_MS_MAX, signal);
  }
  const { uid, mtimeMs } = await stat(file);
  // Lock ages are measured by the file server's clock, which may differ from the local one.
  const aheadMs = mtimeMs - clock.now();
  const touch = () => {
    const seconds = (clock.now() + aheadMs) / 1000;
    return utimes(file, seconds, seconds);
  };
  // Ignore refresh errors: `assertHeld` detects a missing lock file.
  const cancel = clock.every(TOUCH_EVERY_MS, () => void touch().catch(() => {}));
  return {
    uid,
    assertHeld: async () => {
      await stat(file).catch((cause: unknown) => {
        throw backupErrors('lock-lost', { folder: shown }, { cause });
      });
    },
    release: async () => {
      cancel();
      // Ignore errors: a leftover lock file is treated as stale, like that of a killed command.
      await rm(file, { force: true }).catch(() => {});
    },
  };
}

/** Returns the process that holds a conflicting lock, if any, and removes stale lock files. */
async function findConflictingLock(locks: string, own: string): Promise<{ pid: number; where: string } | undefined> {
  const nowMs = (await stat(join(locks, own))).mtimeMs;
  for (const name of await readdir(locks)) {
    const [, use, from, pid, started = ''] = NAME.exec(name) ?? [];
    if (name === own || use === undefined || (use === 'read' && own.startsWith('read'))) continue;
    const touched = await stat(join(locks, name)).catch(() => undefined);
    if (touched === undefined) continue;
    const isHere = from === getMachineId();
    const counts = isHere ? isLockOwnerAlive({ pid: Number(pid), started }) : nowMs - touched.mtimeMs < STALE_MS;
    if (counts) return { pid: Number(pid), where: isHere ? '' : ' on another machine' };
    await rm(join(locks, name), { force: true });
  }
  return undefined;
}

/**
 * Returns an id for this host and PID namespace. Containers count as separate machines, as they cannot see each other's
 * processes.
 */
function getMachineId(): string {
  let processes = '';
  try {
    processes = readlinkSync('/proc/self/ns/pid');
  } catch {
    // Without /proc, assume a single PID namespace.
  }
  return createHash('sha256').update(`${hostname()} ${processes}`).digest('hex').slice(0, 12);
}
