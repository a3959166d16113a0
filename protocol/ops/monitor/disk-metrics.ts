/** Metrics of stored files and disk space, shared by nodes and the repository. */
import { statfsSync } from 'node:fs';
import type { BlobStore } from '../../blobs/blob.js';
import type { BlobScrubStatus } from '../../blobs/scrub.js';
import type { BlobGarbageCollectionStatus } from '../../deletion/deletion.js';
import type { LifecycleService } from '../../runtime/lifecycle.js';
import type { Metrics } from './metrics.js';
import { msToSeconds } from './samples.js';

export interface DiskMetricSources {
  /** Paths to measure, keyed by the value of the `folder` label. */
  folders: Record<string, string>;
  /** Returns the blob store. Not called until the service that `registerDiskMetrics` returns has started. */
  blobs(): Pick<BlobStore, 'usage' | 'room' | 'onAdded'>;
  scrub: { status(): BlobScrubStatus };
  deletion: { status(): BlobGarbageCollectionStatus };
}

export function registerDiskMetrics(
  metrics: Metrics,
  { folders, blobs, scrub, deletion }: DiskMetricSources,
): LifecycleService {
  const disks = metrics.once(() => Object.entries(folders).map(([name, path]) => ({ name, ...statfsSync(path) })));
  metrics.gauges(
    'galaxy_disk_size_bytes',
    'Size of the file system under the data folder or the shared folder.',
    ['folder'],
    () => disks().map(({ name, blocks, bsize }) => [[name], blocks * bsize]),
  );
  metrics.gauges(
    'galaxy_disk_available_bytes',
    'Free space on the file system of the data folder or the shared folder.',
    ['folder'],
    () => disks().map(({ name, bavail, bsize }) => [[name], bavail * bsize]),
  );
  metrics.gauge(
    'galaxy_disk_room_bytes',
    'Space available for new data: free space minus minFreeBytes and reservations.',
    () => blobs().room(),
  );

  const usage = metrics.once(() => blobs().usage());
  metrics.gauge(
    'galaxy_disk_room_for_copies_bytes',
    'Space available for copies from other nodes, within capacityBytes.',
    () => usage().freeBytes,
  );
  metrics.gauge('galaxy_files', 'Stored files, including copies held for other nodes.', () => usage().blobs);
  metrics.gauge('galaxy_files_bytes', 'Total size of the stored files.', () => usage().bytes);
  const added = metrics.counter(
    'galaxy_files_added_bytes_total',
    'Size of the files that were added: uploads, outputs and copies.',
  );
  metrics.gauge('galaxy_files_awaiting_deletion_bytes', 'Size of the files that nothing refers to any more.', () => {
    const { waiting, lookedAt } = deletion.status();
    return lookedAt === null ? undefined : waiting.bytes;
  });
  metrics.gauge(
    'galaxy_files_deletion_blocked',
    'Files past their grace period that cannot be deleted until an absent member has reported.',
    () => deletion.status().heldUp.objects,
  );

  const scrubbed = metrics.once(() => scrub.status());
  metrics.gauge(
    'galaxy_scrub_damaged_files',
    'Damaged files that have not been repaired yet.',
    () => scrubbed().damaged.objects,
  );
  metrics.gauge('galaxy_scrub_unreadable_files', 'Files that the disk cannot read.', () => scrubbed().unreadable);
  metrics.total(
    'galaxy_scrub_healed_files_total',
    'Damaged files that were repaired from another copy.',
    () => scrubbed().healed,
  );
  metrics.gauge('galaxy_scrub_last_round_age_seconds', 'Time since the scrub last finished checking all files.', () =>
    msToSeconds(scrubbed().checkedAgoMs),
  );

  let release = () => {};
  return {
    start: async () => {
      release = blobs().onAdded(({ size }) => added.inc(size));
    },
    stop: async () => release(),
  };
}
