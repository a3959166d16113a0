/** Metrics of the storage folders. A node with one folder reports no samples. */
import { STORAGE_FOLDER_STATES, type StorageStatus } from '../../protocol/blobs/storage-status.js';
import type { Metrics } from '../../protocol/ops/monitor/metrics.js';

export function registerStorageMetrics(metrics: Metrics, read: () => StorageStatus | undefined): void {
  const status = metrics.once(read);
  const folders = () => status()?.folders ?? [];
  metrics.gauges('galaxy_storage_folder_state', "1 for each storage folder's current state.", ['path', 'state'], () =>
    folders().flatMap(({ path, state }) =>
      STORAGE_FOLDER_STATES.map((one): [string[], number] => [[path, one], Number(one === state)]),
    ),
  );
  const figures = [
    ['galaxy_storage_folder_files_bytes', 'Total size of the files in a storage folder.', 'bytes'],
    ['galaxy_storage_folder_available_bytes', 'Free space on the file system of a storage folder.', 'freeBytes'],
    ['galaxy_storage_folder_size_bytes', 'Size of the file system of a storage folder.', 'sizeBytes'],
  ] as const;
  for (const [name, help, key] of figures) {
    metrics.gauges(name, help, ['path'], () =>
      folders().flatMap((folder): [string[], number][] => (folder[key] === null ? [] : [[[folder.path], folder[key]]])),
    );
  }
  metrics.gauge(
    'galaxy_storage_unavailable_files',
    'Files of missing storage folders that have not been fetched again.',
    () => status()?.unavailable.files,
  );
}
