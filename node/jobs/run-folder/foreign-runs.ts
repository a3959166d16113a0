/** Keeps a copy of a running node's data folder from following, stopping or deleting the original's runs. */
import { readdir, readlink, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { getJobRunStateFolder, listJobRunFolders, readPersistedJobRunState } from './run-state.js';

/**
 * Removes this data folder's state of each run that has files in another's storage. Their jobs start again. The owner of
 * a shared folder removes the runs there that it does not know.
 */
export async function forgetForeignRuns(jobsFolder: string, foreignRoots: readonly string[]): Promise<void> {
  const readTarget = (path: string) => readlink(path).catch(() => undefined);
  const isForeign = async (run: string) => {
    // A run in a shared folder is a link. Its saved state is unusable in a data folder at another path.
    if (await readTarget(run)) return foreignRoots.length > 0 || readPersistedJobRunState(run) === undefined;
    const state = getJobRunStateFolder(run);
    const names = foreignRoots.length > 0 ? await readdir(state) : [];
    const staged = await Promise.all(names.map((name) => readTarget(join(state, name))));
    return staged.some((folder) => folder !== undefined && foreignRoots.includes(dirname(folder)));
  };
  for (const run of listJobRunFolders(jobsFolder)) {
    // Without its state, a run's folder or link is an ordinary leftover, which is removed without following links.
    if (await isForeign(run)) await rm(getJobRunStateFolder(run), { recursive: true, force: true });
  }
}
