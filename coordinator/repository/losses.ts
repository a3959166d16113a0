/**
 * Tracks files that the repository confirmed and then lost. Each new loss changes the store id once. The ids of the
 * lost files are persisted until they are recovered; a count would not work, because some return while others are lost.
 * Losses are detected at startup and by comparison with the folder or bucket. A file that is corrupted later is
 * repaired by the scrub, which is cheaper than invalidating every confirmation.
 */
import type { BlobStore } from '../../protocol/blobs/blob.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { KeyValueStore, KeyValueWriteOp } from '../../protocol/runtime/store/store.js';
import type { CoordinatorRestoreDetector } from '../directory/terms.js';
import { COORDINATOR_STORE_NAMESPACES } from '../namespaces.js';

export interface RepositoryLostBlobTrackerDeps {
  store: Pick<KeyValueStore, 'iterate' | 'commit'>;
  repository: { blobs: Pick<BlobStore, 'has' | 'damaged' | 'countDamaged' | 'comparison'> };
  terms: Pick<CoordinatorRestoreDetector, 'renewStore'>;
  /** Called after the store id changes, so that connected members can be notified. */
  onRenewed: () => void;
  log: Logger;
}

const WRITE_BATCH_SIZE = 4096;

export class RepositoryLostBlobTracker {
  /** Ids of the lost files whose loss was already announced to members by changing the repository's store id. */
  private readonly known = new Set<string>();
  private seen = 0;
  /** Whether the comparison of the start was still running at the last look. It also finds quarantined files. */
  private isStarting = false;
  /** Whether the store id has changed during the running comparison. */
  private hasAnnounced = false;

  constructor(private readonly deps: RepositoryLostBlobTrackerDeps) {}

  async start(): Promise<void> {
    for await (const [blob] of this.deps.store.iterate(COORDINATOR_STORE_NAMESPACES.lost)) this.known.add(blob);
    this.isStarting = this.deps.repository.blobs.comparison?.().isUnderWay === true;
    this.hasAnnounced = (await this.renewForNew()) && this.isStarting;
  }

  async look(): Promise<void> {
    const { blobs } = this.deps.repository;
    const { isUnderWay = false, missing = 0 } = blobs.comparison?.() ?? {};
    const mayHaveNew = this.isStarting || missing > this.seen;
    if (isUnderWay) {
      // Nodes must stop counting lost copies at once. Each change makes them ask about every file, so further losses
      // wait for the end. So do recoveries, because until then lost files appear to be present.
      if (mayHaveNew && !this.hasAnnounced) this.hasAnnounced = await this.renewForNew();
      return;
    }
    const recovered = [...this.known].filter((blob) => blobs.has(blob));
    await this.write(recovered.map((key) => ({ ns: COORDINATOR_STORE_NAMESPACES.lost, key, delete: true })));
    for (const blob of recovered) this.known.delete(blob);
    if (mayHaveNew) await this.renewForNew();
    this.seen = missing;
    this.isStarting = false;
    this.hasAnnounced = false;
  }

  /** Returns whether the store id has changed. */
  private async renewForNew(): Promise<boolean> {
    const { repository, terms, onRenewed, log } = this.deps;
    const damaged = repository.blobs.damaged();
    const lost = damaged.filter(({ id }) => !this.known.has(id));
    // A very large loss is not listed whole, so the rest of it may be new.
    const isCounted = !repository.blobs.comparison?.().isUnderWay;
    const unlisted = isCounted ? Math.max(0, (repository.blobs.countDamaged?.().files ?? 0) - damaged.length) : 0;
    if (lost.length + unlisted === 0) return false;
    log.warn(
      { files: lost.length + unlisted },
      'repository files are missing or damaged; fetching them from the nodes',
    );
    // Change the repository's store id before recording the lost files, so that a crash at worst changes the id twice.
    await terms.renewStore();
    onRenewed();
    await this.write(lost.map(({ id }) => ({ ns: COORDINATOR_STORE_NAMESPACES.lost, key: id, value: '' })));
    for (const { id } of lost) this.known.add(id);
    return true;
  }

  private async write(ops: readonly KeyValueWriteOp[]): Promise<void> {
    for (let at = 0; at < ops.length; at += WRITE_BATCH_SIZE) {
      await this.deps.store.commit(ops.slice(at, at + WRITE_BATCH_SIZE));
    }
  }
}
