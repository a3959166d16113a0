/**
 * Remembers which snapshots have failed a verification, as empty files `snapshots/N.damaged`. They are in
 * the target, because `verify` needs no data folder and may run on another machine.
 */
import { existsSync } from 'node:fs';
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type BackupTarget, listSnapshotIds } from './target.js';

type Target = Pick<BackupTarget, 'file'>;

const getMarkFile = (target: Target, id: number) => target.file('snapshots', `${id}.damaged`);

export function hasDamageMark(target: Target, id: number): boolean {
  return existsSync(getMarkFile(target, id));
}

/** Returns false if the target cannot be read. */
export async function isNewestSnapshotMarked(targetPath: string): Promise<boolean> {
  const target: Target = { file: (...parts) => join(targetPath, ...parts) };
  const newest = (await listSnapshotIds(target).catch(() => [])).at(-1);
  return newest !== undefined && hasDamageMark(target, newest);
}

/** Does nothing on a read-only target. */
export async function setDamageMark(target: Target, id: number, isDamaged: boolean): Promise<void> {
  const file = getMarkFile(target, id);
  await (isDamaged ? writeFile(file, '', { flag: 'wx', mode: 0o600 }) : rm(file)).catch(() => {});
}
