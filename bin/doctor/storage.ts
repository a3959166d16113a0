/** Checks the added storage folders: by the running node's report, or else by their markers. */
import { findStorageIssues } from '../../node/status/storage-text.js';
import { type FolderMarker, probeStorageRoot } from '../../protocol/blobs/folder-marker.js';
import { getStorageRoot, readBlobLocations } from '../../protocol/blobs/location-file.js';
import { createFolderClaimSite } from '../../protocol/blobs/ownership/claim-sites.js';
import { StorageOwnership } from '../../protocol/blobs/ownership/storage-ownership.js';
import type { StorageFolderStatus, StorageStatus } from '../../protocol/blobs/storage-status.js';
import { systemClock } from '../../protocol/runtime/clock.js';
import type { DataFolder } from '../../protocol/runtime/data-folder.js';
import { systemRandom } from '../../protocol/runtime/random.js';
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

async function probeFolders({ path: dataFolder, info }: DataFolder): Promise<StorageFolderStatus[]> {
  const { folders, added = [] } = readBlobLocations(dataFolder);
  const shared = await Promise.all(folders.map((path) => probeFolder(dataFolder, path, path, undefined)));
  const disks = await Promise.all(
    added.map(async ({ id, path, use }) => {
      const status = await probeFolder(dataFolder, path, getStorageRoot({ id, path }), { id, peerId: info.peerId });
      return use === 'emptied' ? { ...status, state: use } : status;
    }),
  );
  // Another check covers a shared folder that is the node's own.
  return [...shared.filter(({ otherOwner }) => otherOwner), ...disks];
}

async function probeFolder(
  dataFolder: string,
  path: string,
  root: string,
  marker: FolderMarker | undefined,
): Promise<StorageFolderStatus> {
  const ownership = new StorageOwnership(
    { clock: systemClock, random: systemRandom },
    createFolderClaimSite(root),
    dataFolder,
  );
  const otherOwner = await ownership.peek().catch(() => undefined);
  const found = await probeStorageRoot({}, root, marker, async () => otherOwner === undefined);
  const disk = found && 'disk' in found ? found.disk : undefined;
  return {
    ...{ path, isFirst: false, files: null, bytes: null, sharesDiskWith: null },
    ...(otherOwner && { otherOwner }),
    state: found?.health ?? 'scanning',
    problem: found && 'reason' in found ? found.reason : null,
    freeBytes: disk?.freeBytes ?? null,
    sizeBytes: disk?.sizeBytes ?? null,
  };
}
