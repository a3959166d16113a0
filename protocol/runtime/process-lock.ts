/** The content of a data folder's `process.lock`, and whether it names a live process of that folder. */
import { createHash } from 'node:crypto';
import { existsSync, readFileSync, realpathSync, statSync } from 'node:fs';
import { basename, dirname } from 'node:path';
import { z } from 'zod';

export const processLockSchema = z.object({
  pid: z.number().int().positive(),
  started: z.string(),
  /** The locked folder's device and inode, which reveal a lock file that was copied to another folder. */
  folder: z.string().optional(),
  control: z.string().optional(),
});

/** The content of `process.lock`, through which CLI commands find the running process. */
export type ProcessLockInfo = z.output<typeof processLockSchema>;

/**
 * Whether the lock file was written for this folder and not copied from another. Older versions recorded no inode, so
 * their socket path is compared instead.
 */
export function isLockOf({ folder: number, control }: ProcessLockInfo, folder: string): boolean {
  if (number !== undefined) return number === getFolderInode(folder);
  if (control === undefined) return true;
  if (basename(control) !== CONTROL_SOCKET) {
    return [folder, realpathSync(folder)].some((path) => basename(control) === getFallbackControlSocketName(path));
  }
  return !existsSync(dirname(control)) || getFolderInode(dirname(control)) === getFolderInode(folder);
}

/** Returns the folder's device and inode, which survive renames but differ for copies. */
export function getFolderInode(folder: string): string {
  const { dev, ino } = statSync(folder, { bigint: true });
  return `${dev}:${ino}`;
}

/** The control socket's name in the folder. */
export const CONTROL_SOCKET = 'control.sock';

/** Returns the control socket's file name for a data folder whose path is too long to hold the socket. */
export function getFallbackControlSocketName(folder: string): string {
  return `${createHash('sha256').update(folder).digest('hex').slice(0, 24)}.sock`;
}

/** Whether the process in a lock file is still running. Compares start times, because pids are reused. */
export function isLockOwnerAlive(lock: ProcessLockInfo): boolean {
  const started = getProcessStartTime(lock.pid);
  if (started !== undefined) return started === lock.started;
  try {
    process.kill(lock.pid, 0);
    return true;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EPERM';
  }
}

/** Start time in clock ticks since boot, from /proc/PID/stat (field 22, proc(5)); undefined where there is no /proc. */
export function getProcessStartTime(pid: number): string | undefined {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    // A zombie process has already exited.
    return fields[0] === 'Z' ? 'ended' : fields[19];
  } catch {
    return undefined;
  }
}
