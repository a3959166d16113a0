/** Words the state of the storage folders for `status`, `doctor` and the health summary. */
import type { StorageFolderStatus, StorageStatus } from '../../protocol/blobs/storage-status.js';
import { formatBytes, pluralise } from '../../protocol/runtime/text/amounts.js';

export interface StorageIssue {
  level: 'problem' | 'notice';
  what: string;
  mend: string;
}

export function formatStorageFolder({ path, state, problem, files, bytes, freeBytes }: StorageFolderStatus): string {
  const content = `; ${pluralise(files ?? 0, 'file')}, ${formatBytes(bytes ?? 0)}; ${formatBytes(freeBytes ?? 0)} free`;
  return `Storage folder ${path}: ${state}${problem === null ? '' : ` (${problem})`}${files === null ? '' : content}`;
}

export function findStorageIssues({ folders, unavailable }: StorageStatus): StorageIssue[] {
  const absent =
    unavailable.files === 0
      ? ''
      : ` Not available on this node: ${pluralise(unavailable.files, 'file')}, ${formatBytes(unavailable.bytes)}.`;
  return folders.flatMap(({ path, state, problem, isFirst, otherOwner }): StorageIssue[] => {
    const subject = `The storage folder ${path}`;
    if (state === 'missing' || state === 'unresponsive') {
      const mend =
        'Mount or repair the disk; the node notices it by itself. If it is permanently lost, use `galaxy-node storage remove --abandon`.';
      return [{ level: 'problem', what: `${subject} is not available: ${problem}.${absent}`, mend }];
    }
    if (isFirst && otherOwner !== undefined)
      return [
        { level: 'problem', what: `${subject} was taken over by ${otherOwner}.`, mend: 'Stop or restart this node.' },
      ];
    if (state === 'read-only' && otherOwner !== undefined) {
      const mend =
        'If this data folder replaces that one, run `galaxy-node storage take-over`. A rehearsal needs no change.';
      return [{ level: 'problem', what: `${subject} is only read, because it belongs to ${otherOwner}.`, mend }];
    }
    if (state === 'refusing') {
      const mend =
        "Check the disk's inodes (`df -i`), quotas, permissions and health. The node tries it again by itself.";
      return [{ level: 'problem', what: `${subject} is avoided: ${problem}.`, mend }];
    }
    if (state === 'read-only') {
      const mend =
        'Check the disk and its permissions and, under systemd, ReadWritePaths=. `galaxy-node storage empty` copies its files to the other folders.';
      return [{ level: 'problem', what: `${subject} is read-only, so its files cannot be deleted.`, mend }];
    }
    if (state === 'emptying' && problem !== null)
      return [{ level: 'notice', what: `${subject} cannot be emptied: ${problem}`, mend: 'The node retries.' }];
    if (state === 'emptied' && !isFirst)
      return [{ level: 'notice', what: `${subject} is empty and unused.`, mend: 'Run `galaxy-node storage remove`.' }];
    if (state === 'ok' && problem !== null)
      return [{ level: 'notice', what: `${subject} is in use, but ${problem}.`, mend: 'The node retries.' }];
    return [];
  });
}
