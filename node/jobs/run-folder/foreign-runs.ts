/** Keeps a copy of a running node's data folder from following, stopping or deleting the original's runs. */

import { readdir, readlink, rm } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { hasNodePart } from '../../../protocol/blobs/shared-folder.js';
import { getJobRunStateFolder, listJobRunFolders } from './run-state.js';
import { getSharedFolderOfRun } from './shared-run.js';

export interface RunStorageOwners {
  /** The blob folders that belong to another data folder. */
  foreignRoots: readonly string[];
  /** The shared folder whose part for this node is its own. */
  sharedFolder: string | null;
  peerId: string;
}

/** Removes this data folder's state of each run that has files in another's storage. Their jobs start again. */
export async function forgetForeignRuns(jobsFolder: string, owners: RunStorageOwners): Promise<void> {
  const { foreignRoots } = owners;
  const readTarget = (path: string) => readlink(path).catch(() => undefined);
  const isForeign = async (run: string) => {
    const sharedRun = await readTarget(run);
    if (sharedRun !== undefined && isInForeignShare(sharedRun, owners)) return true;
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

/** A node that leaves a shared folder removes its part. One that is still there is therefore another data folder's. */
function isInForeignShare(sharedRun: string, { sharedFolder, peerId }: RunStorageOwners): boolean {
  const share = getSharedFolderOfRun(sharedRun);
  if (sharedFolder !== null && resolve(sharedFolder) === resolve(share)) return false;
  return hasNodePart(share, peerId);
}
