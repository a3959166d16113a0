/**
 * Who uses a target, or a folder that is being restored: many readers, or one writer. Each makes an empty file that names it, and
 * then looks at the others. Empty files can be made on a full disk, which is when pruning is needed, and they work over NFS.
 *
 * A killed command leaves its file. On the same machine the process is looked for; from another one the file counts while it is
 * touched every minute.
 */
import { createHash } from 'node:crypto';
import { readlinkSync } from 'node:fs';
import { mkdir, readdir, rm, stat, utimes, writeFile } from 'node:fs/promises';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { sleep } from '../../runtime/clock.js';
import { isAlive, processStart } from '../../runtime/data-folder.js';
import { randomHex } from '../../runtime/random.js';
import type { BackupDeps } from './copying.js';
import { backupErrors } from './errors.js';

export const LOCKS = 'locks';
const TOUCH_EVERY_MS = 60_000;
const STALE_MS = 10 * 60_000;
/** Two that come at the same moment both step back, and one of them is the first to try again. */
const TRIES = 3;
const PAUSE_MS_MAX = 100;
const NAME = /^(read|write)-([0-9a-f]+)-([1-9]\d*)-(\w+)-[0-9a-f]+$/;

export interface Lock {
  /** Whose the files are that this process makes there. */
  uid: number;
  /** Before anything is made final. Error: `backup/lock-lost`. */
  assertHeld(): Promise<void>;
  release(): Promise<void>;
}

type LockDeps = Pick<BackupDeps, 'clock' | 'random' | 'signal'>;

/** Error: `backup/locked`. `shown` is the folder's name for people. */
export async function takeLock(deps: LockDeps, folder: string, use: 'read' | 'write', shown = folder): Promise<Lock> {
  const { clock, random, signal } = deps;
  const locks = join(folder, LOCKS);
  const name = [use, machine(), process.pid, processStart(process.pid) ?? 'x', randomHex(random, 4)].join('-');
  const file = join(locks, name);
  await mkdir(locks, { recursive: true, mode: 0o700 });
  for (let tries = 1; ; tries++) {
    await writeFile(file, '', { flag: 'wx', mode: 0o600 });
    const other = await rivalOf(locks, name);
    if (other === undefined) break;
    await rm(file, { force: true });
    if (tries === TRIES) throw backupErrors('locked', { folder: shown, ...other });
    await sleep(clock, random.float() * PAUSE_MS_MAX, signal);
  }
  const { uid, mtimeMs } = await stat(file);
  // Ages are reckoned by the file server's clock, which may differ from this one.
  const aheadMs = mtimeMs - clock.now();
  const touch = () => {
    const seconds = (clock.now() + aheadMs) / 1000;
    return utimes(file, seconds, seconds);
  };
  // A lock that is gone is noticed by `assertHeld`.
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
      // One that stays behind is as harmless as that of a killed command.
      await rm(file, { force: true }).catch(() => {});
    },
  };
}

/** Removes the files of commands that have ended on its way. */
async function rivalOf(locks: string, own: string): Promise<{ pid: number; where: string } | undefined> {
  const nowMs = (await stat(join(locks, own))).mtimeMs;
  for (const name of await readdir(locks)) {
    const [, use, from, pid, started = ''] = NAME.exec(name) ?? [];
    if (name === own || use === undefined || (use === 'read' && own.startsWith('read'))) continue;
    const touched = await stat(join(locks, name)).catch(() => undefined);
    if (touched === undefined) continue;
    const isHere = from === machine();
    const counts = isHere ? isAlive({ pid: Number(pid), started }) : nowMs - touched.mtimeMs < STALE_MS;
    if (counts) return { pid: Number(pid), where: isHere ? '' : ' of another machine' };
    await rm(join(locks, name), { force: true });
  }
  return undefined;
}

/** Containers of one host do not see each other's processes, so each counts as a machine. */
function machine(): string {
  let processes = '';
  try {
    processes = readlinkSync('/proc/self/ns/pid');
  } catch {
    // A system without /proc has one list of processes.
  }
  return createHash('sha256').update(`${hostname()} ${processes}`).digest('hex').slice(0, 12);
}
