/** Checks the added storage folders: by the running node's report, or else by their markers. */
import { findStorageIssues } from '../../node/status/storage-text.js';
import { probeStorageRoot } from '../../protocol/blobs/folder-marker.js';
import { getStorageRoot, listAddedFolders } from '../../protocol/blobs/location-file.js';
import type { StorageFolderStatus, StorageStatus } from '../../protocol/blobs/storage-status.js';
import type { DataFolder } from '../../protocol/runtime/data-folder.js';
import { formatBytes } from '../../protocol/runtime/text/amounts.js';
import { createDoctorFailure, createDoctorOkResult, createDoctorWarning, type DoctorCheckResult } from './findings.js';

/** Returns undefined for a node with one folder. */
export async function checkStorageFolders(
  folder: DataFolder,
  reported: StorageStatus | undefined,
): Promise<DoctorCheckResult | undefined> {
  const status = reported ?? { folders: await probeFolders(folder), unavailable: { files: 0, bytes: 0 } };
  if (status.folders.length === 0) return undefined;
  const issues = findStorageIssues(status);
  const worst = issues.find(({ level }) => level === 'problem') ?? issues[0];
  if (worst === undefined) {
    const each = status.folders.map(({ path, freeBytes }) => `${path} (${formatBytes(freeBytes ?? 0)} free)`);
    return createDoctorOkResult(`The storage folders are available: ${each.join(', ')}.`);
  }
  const found = issues.map(({ what }) => what).join(' ');
  return (worst.level === 'problem' ? createDoctorFailure : createDoctorWarning)(found, worst.mend);
}

function probeFolders({ path: dataFolder, info }: DataFolder): Promise<StorageFolderStatus[]> {
  return Promise.all(
    listAddedFolders(dataFolder).map(async ({ id, path, use }) => {
      const found = await probeStorageRoot({}, getStorageRoot({ id, path }), { id, peerId: info.peerId });
      const disk = found && 'disk' in found ? found.disk : undefined;
      return {
        ...{ path, isFirst: false, files: null, bytes: null, sharesDiskWith: null },
        state: use === 'emptied' ? use : (found?.health ?? 'scanning'),
        problem: found && 'reason' in found ? found.reason : null,
        freeBytes: disk?.freeBytes ?? null,
        sizeBytes: disk?.sizeBytes ?? null,
      };
    }),
  );
}
