/**
 * Mutual exclusion between deleting a blob and confirming to a caller that it is stored. Callers rely on a confirmation
 * (a home node counting copies, a duplicate upload), so it is recorded only while no removal runs. A removal rechecks
 * under the lock whether the blob can be deleted.
 * - idle → confirming (any number of callers) → idle
 * - idle → checking → cancelled (by a confirmation or a new reference) → idle
 * - idle → checking → deleting → deleted
 * The record is deleted before the file. A crash in between leaves an intact file, which the next start indexes again.
 * The opposite order would look like damage.
 */
import type { Clock } from '../runtime/clock.js';
import { isDomainError } from '../runtime/errors.js';
import type { BlobId, BlobRefWithLastKeptTime } from './blob.js';
import type { BlobIndex } from './blob-index.js';

interface Removal {
  over: Promise<void>;
  isCalledOff: boolean;
}

export class BlobDeletionLock {
  private readonly removals = new Map<BlobId, Removal>();
  /** The number of operations that currently protect each blob from deletion. */
  private readonly pinCounts = new Map<BlobId, number>();

  private holds = 0;

  constructor(private readonly deps: { index: BlobIndex; clock: Pick<Clock, 'now'> }) {}

  async keep(ids: readonly BlobId[]): Promise<Set<BlobId>> {
    // Loop, because further blob removals may start while waiting for the current ones.
    for (let busy = this.removing(ids); busy.length > 0; busy = this.removing(ids)) {
      for (const id of busy) await this.untilFree(id);
    }
    const { index, clock } = this.deps;
    const present: BlobId[] = [];
    await this.withPinned(ids, async () => {
      for (const id of ids) if ((await index.keptAt(id)) !== undefined) present.push(id);
      await index.promise(present, clock.now());
    });
    return new Set(present);
  }

  /**
   * Runs `work` if the blob is present, and blocks its removal meanwhile. Does not renew retention or cancel a removal.
   */
  whileKept(id: BlobId, work: () => Promise<void>): Promise<void> {
    return this.whilePinned(id, async () => {
      if ((await this.deps.index.keptAt(id)) !== undefined) await work();
    });
  }

  /** Like `whileKept`, but also runs `work` if the blob is absent. */
  async whilePinned(id: BlobId, work: () => Promise<void>): Promise<void> {
    for (let removal = this.removals.get(id); removal; removal = this.removals.get(id)) await removal.over;
    await this.withPinned([id], work);
  }

  /** Waits for running deletions and suspends new ones. Call the returned function exactly once to resume them. */
  async holdAll(): Promise<() => void> {
    this.holds += 1;
    await Promise.all([...this.removals.keys()].map((id) => this.untilFree(id)));
    return () => {
      this.holds -= 1;
    };
  }

  /** Whether deletions are suspended. */
  get isHeld(): boolean {
    return this.holds > 0;
  }

  isRemoving(id: BlobId): boolean {
    return this.removals.has(id);
  }

  /** Cancels the blob's removal if still possible, and waits until the removal has finished. */
  async untilFree(id: BlobId): Promise<void> {
    this.refer([id]);
    await this.removals.get(id)?.over;
  }

  refer(ids: readonly BlobId[]): void {
    if (this.removals.size === 0) return;
    for (const id of ids) {
      const removal = this.removals.get(id);
      if (removal) removal.isCalledOff = true;
    }
  }

  /** With `onUnsaved`, a disk that is too full to delete the record does not keep the file. */
  async remove(
    id: BlobId,
    canDelete: (kept: BlobRefWithLastKeptTime) => Promise<boolean>,
    deleteFile: (size: number) => Promise<void>,
    onUnsaved?: (size: number) => void,
  ): Promise<boolean> {
    const { index } = this.deps;
    if (this.holds > 0) return false;
    if (this.pinCounts.has(id) || this.removals.has(id)) return false;
    let end: () => void = () => {};
    const removal: Removal = { over: new Promise((resolve) => (end = resolve)), isCalledOff: false };
    this.removals.set(id, removal);
    try {
      const keptAt = await index.keptAt(id);
      const size = index.size(id);
      if (keptAt === undefined || size === undefined) return false;
      if (!(await canDelete({ blob: id, size, keptAt })) || removal.isCalledOff) return false;
      await index.forget(id).catch((error: unknown) => {
        const isFull = isDomainError(error, 'store/full') || isDomainError(error, 'store/unknown');
        if (onUnsaved === undefined || !isFull) throw error;
        onUnsaved(size);
      });
      await deleteFile(size);
      return true;
    } finally {
      this.removals.delete(id);
      end();
    }
  }

  private async withPinned(ids: readonly BlobId[], work: () => Promise<void>): Promise<void> {
    for (const id of ids) this.pinCounts.set(id, (this.pinCounts.get(id) ?? 0) + 1);
    try {
      await work();
    } finally {
      for (const id of ids) {
        const others = (this.pinCounts.get(id) ?? 1) - 1;
        if (others > 0) this.pinCounts.set(id, others);
        else this.pinCounts.delete(id);
      }
    }
  }

  private removing(ids: readonly BlobId[]): BlobId[] {
    return this.removals.size === 0 ? [] : ids.filter((id) => this.removals.has(id));
  }
}
