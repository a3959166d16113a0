/** The folder in which a genome is built. It also serves as the lock that allows one installation at a time. */
import { existsSync } from 'node:fs';
import { mkdir, readFile, rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { getProcessStartTime, isLockOwnerAlive, processLockSchema } from '../../../protocol/runtime/process-lock.js';
import { removeJobFiles } from '../../jobs/run-folder/job-files.js';
import { killJobProcessesUnderFolder } from '../../jobs/run-folder/process-sweep.js';
import { tryParseJsonWithSchema } from '../../jobs/run-folder/run-state.js';
import { genomeErrors } from './errors.js';

/** In the data folder, which is hidden from the node's jobs. Backups leave `cache` out. */
const WORK_FOLDER = 'cache/genome-install';
const OWNER_FILE = 'owner.json';

/**
 * Runs `work` with an empty folder, after removing what a killed command has left.
 * @throws `genome/busy`
 */
export async function withGenomeWorkFolder<T>(dataFolder: string, work: (folder: string) => Promise<T>): Promise<T> {
  const folder = join(dataFolder, WORK_FOLDER);
  if (existsSync(folder)) {
    const owner = await readOwner(folder);
    if (owner && isLockOwnerAlive(owner)) throw genomeErrors('busy', { pid: owner.pid });
    await removeWorkFolder(folder);
  }
  const claim = `${folder}.${process.pid}`;
  await mkdir(claim, { recursive: true, mode: 0o700 });
  const started = getProcessStartTime(process.pid) ?? '';
  await writeFile(join(claim, OWNER_FILE), JSON.stringify({ pid: process.pid, started }), { flush: true });
  // A folder cannot replace one that has files, so only one of two simultaneous commands succeeds.
  await rename(claim, folder).catch(async (cause: unknown) => {
    await removeJobFiles(claim);
    const other = await readOwner(folder);
    throw other ? genomeErrors('busy', { pid: other.pid }, { cause }) : cause;
  });
  try {
    return await work(folder);
  } finally {
    await removeWorkFolder(folder);
  }
}

/** Removes a folder, and ends the jobs in it, which outlive their node. */
export async function removeWorkFolder(folder: string): Promise<void> {
  killJobProcessesUnderFolder(folder);
  await removeJobFiles(folder);
}

async function readOwner(folder: string) {
  const text = await readFile(join(folder, OWNER_FILE), 'utf8').catch(() => undefined);
  return tryParseJsonWithSchema(text, processLockSchema);
}
