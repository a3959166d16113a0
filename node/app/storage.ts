/** Connects the blob store's folders to the jobs and the commands, for a running node and for a stopped one. */
import type { BlobPathUsers } from '../../protocol/blobs/surplus-files.js';
import { createStorageCommands, type StorageCommands } from '../commands/storage.js';
import { rejectDataFolderOverlap } from '../data/file-sources/source-folder.js';
import type { JobManager } from '../jobs/manager.js';
import { listPersistedJobRunStates } from '../jobs/run-folder/run-state.js';
import type { NodeCore } from './core.js';
import { readFileSourceConf } from './file-source-catalog.js';

/** Adds the service that moves files. It must start after the jobs, whose inputs it may not delete. */
export function addFileMoving({ blobs, folder, lifecycle, runtime }: NodeCore, jobs?: Pick<JobManager, 'listRuns'>) {
  const findPathUsers = (): BlobPathUsers => {
    const held = jobs?.listRuns() ?? [];
    // Runs outlive the node's process, so the ones on disk count even if no job manager has found them.
    const runs = [...held, ...listPersistedJobRunStates(folder.file('jobs'))];
    const now = runtime.clock.now();
    return {
      texts: runs.map(({ spec }) => JSON.stringify(spec?.work ?? null)),
      preparingMs: held.reduce((most, { spec, takenAt }) => (spec ? most : Math.max(most, now - takenAt)), 0),
    };
  };
  if (blobs.folders) lifecycle.add('file moving', blobs.folders.createMovingService(findPathUsers));
}

export function createNodeStorageCommands(
  core: NodeCore,
  jobs?: Pick<JobManager, 'listRuns'>,
): StorageCommands | undefined {
  const { blobs, options, folder } = core;
  if (blobs.folders === undefined) return undefined;
  return createStorageCommands({
    folders: blobs.folders,
    async rejectExposed(path) {
      // A stopped node has not read the file, and a running one may have an earlier version of it.
      const conf = await readFileSourceConf({ ...options, dataFolder: folder.path });
      const configured = [...(conf?.sources ?? []), ...core.fileSourceCatalog.conf.sources].flatMap((source) =>
        source.folder === undefined ? [] : [{ ...source.identity, folder: source.folder }],
      );
      await rejectDataFolderOverlap([...options['uploads.fileSources'], ...configured], path);
    },
    countRunningJobs: () =>
      (jobs?.listRuns() ?? listPersistedJobRunStates(folder.file('jobs'))).filter(
        ({ spec }) => spec?.work.kind === 'command',
      ).length,
    hasCluster: () => options['storage.sharedFolder'] !== null || options['jobs.conf'] !== null,
  });
}
