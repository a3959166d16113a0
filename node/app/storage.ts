/** Connects the blob store's folders to the jobs and the commands, for a running node and for a stopped one. */
import { basename } from 'node:path';
import type { BlobPathUsers } from '../../protocol/blobs/surplus-files.js';
import { createStorageCommands, type StorageCommands } from '../commands/storage.js';
import { rejectDataFolderOverlap } from '../data/file-sources/source-folder.js';
import type { JobManager } from '../jobs/manager.js';
import { listJobRunFolders, readPersistedJobRunState } from '../jobs/run-folder/run-state.js';
import { getLocalRunPath } from '../jobs/run-folder/shared-run.js';
import type { NodeCore } from './core.js';
import { listOptionSources, readFileSourceConf } from './file-source-catalog.js';

/** Adds the service that moves files. It must start after the jobs, whose inputs it may not delete. */
export function addFileMoving({ blobs, folder, lifecycle, runtime }: NodeCore, jobs?: Pick<JobManager, 'listRuns'>) {
  const findPathUsers = (): BlobPathUsers => {
    const held = jobs?.listRuns() ?? [];
    const known = new Set(held.map(({ spec }) => spec && getLocalRunPath(spec)));
    // Runs outlive the node's process, so the ones on disk count even if no job manager has found them.
    const onDisk = listJobRunFolders(folder.file('jobs'));
    const others = onDisk.flatMap((path) => (known.has(path) ? [] : (readPersistedJobRunState(path) ?? [])));
    const works = [...held, ...others].flatMap(({ spec }) => spec?.work ?? []);
    const now = runtime.clock.now();
    return {
      get texts() {
        return works.map((work) => JSON.stringify(work));
      },
      runNames: onDisk.map((path) => basename(path)),
      // A container sees only its mounts, and a job without isolation sees every folder anyway.
      canRead: (added) =>
        works.some((work) => {
          const rules = work.kind === 'command' ? (work.isolation ?? work.batchIsolation)?.rules : undefined;
          return rules?.every(({ path, access }) => path !== added || access !== 'hidden');
        }),
      preparingMs: held.reduce((most, { spec, takenAt }) => (spec ? most : Math.max(most, now - takenAt)), 0),
    };
  };
  if (blobs.folders) lifecycle.add('file moving', blobs.folders.createMovingService(findPathUsers));
}

export function createNodeStorageCommands(core: NodeCore): StorageCommands | undefined {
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
      await rejectDataFolderOverlap([...listOptionSources(options), ...configured], path);
    },
    hasCluster: () => options['storage.sharedFolder'] !== null || options['jobs.conf'] !== null,
  });
}
