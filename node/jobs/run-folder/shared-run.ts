/**
 * Runs whose folder is in the shared folder, so that cluster machines need no access to the data folder.
 *
 * Such a run has two state folders. The one beside its folder holds only what the supervisor reads and writes. The one
 * in the data folder holds all that the node relies on, and beside it a link (`localPath`) leads to the run's folder.
 */
import { mkdirSync, readlinkSync, rmSync, symlinkSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import type { JobRunSpec } from '../run-spec.js';

/** The likely cause of a run that Slurm reports as failed, although its supervisor wrote nothing. */
export const UNWRITABLE_RUN_FOLDER_REASON =
  "the cluster's machine probably could not write to the job's folder; if so, the administrator must mount the node's shared folder, or else its data folder, writable there";

/** Returns a node's folder for runs. Nodes that share a folder each have their own, and remove what they do not know. */
export function getSharedJobsFolder(sharedFolder: string, peerId: string): string {
  return join(sharedFolder, `cluster-${peerId}`, 'jobs');
}

/** Returns the shared folder that contains a run. */
export function getSharedFolderOfRun(folder: string): string {
  return join(folder, '../../..');
}

/** Moves the folder of a batch run, which must not exist yet, from the data folder to `sharedJobsFolder`. */
export function relocateBatchRun<T extends Pick<JobRunSpec, 'folder' | 'batch'>>(
  run: T,
  sharedJobsFolder: string | undefined,
): T & Pick<JobRunSpec, 'localPath'> {
  if (run.batch === undefined || sharedJobsFolder === undefined) return run;
  return { ...run, folder: join(sharedJobsFolder, basename(run.folder)), localPath: run.folder };
}

/** Returns the run's path in the data folder, which locates the state that only the node may write. */
export function getLocalRunPath({ folder, localPath }: Pick<JobRunSpec, 'folder' | 'localPath'>): string {
  return localPath ?? folder;
}

export function linkSharedRun(localPath: string, folder: string): void {
  mkdirSync(dirname(localPath), { recursive: true, mode: 0o700 });
  rmSync(localPath, { recursive: true, force: true });
  symlinkSync(folder, localPath);
}

/** Returns the folder that a run's link leads to. A link that an unisolated tool left in its place is ignored. */
export function readSharedRunLink(localPath: string): string | undefined {
  const folder = readlinkSync(localPath);
  return basename(folder) === basename(localPath) && folder !== localPath ? folder : undefined;
}
