/**
 * The lock between keeping and deleting. Whoever is told that a blob is here counts on it (a home that notes a copy, an
 * upload of the same bytes), so that is said, and written down, only while no removal is under way; and a removal looks
 * once more, inside the lock, whether the blob may go.
 *
 *   free → being promised (any number at a time) → free
 *   free → being looked at → called off → free       by a promise, or by an entry that refers to it
 *                          → being deleted → gone
 *
 * The record goes before the file: a crash between the two leaves a whole file without a record, which the next start takes
 * in again. The other way round it would find a record without its file, which is what damage looks like.
 */
import type { Clock } from '../runtime/clock.js';
import type { BlobId, KeptBlob } from './blob.js';
import type { BlobIndex } from './blob-index.js';

interface Removal {
  over: Promise<void>;
  isCalledOff: boolean;
}

export class Keeping {
  private readonly removals = new Map<BlobId, Removal>();
  /** How many are promising it just now. */
  private readonly promising = new Map<BlobId, number>();

  private holds = 0;

  constructor(private readonly deps: { index: BlobIndex; clock: Pick<Clock, 'now'> }) {}

  async keep(ids: readonly BlobId[]): Promise<Set<BlobId>> {
    // Others may begin while these are waited for.
    for (let busy = this.removing(ids); busy.length > 0; busy = this.removing(ids)) {
      for (const id of busy) await this.untilFree(id);
    }
    const here = ids.filter((id) => this.deps.index.has(id));
    await this.shielded(here, () => this.deps.index.promise(here, this.deps.clock.now()));
    return new Set(here);
  }

  /** Does the work if the blob is here, and no removal begins meanwhile. Nothing is promised, and no removal is called off. */
  async whileKept(id: BlobId, work: () => Promise<void>): Promise<void> {
    for (let removal = this.removals.get(id); removal; removal = this.removals.get(id)) await removal.over;
    if (this.deps.index.has(id)) await this.shielded([id], work);
  }

  /** From when it resolves no blob is being deleted, and none will be until what it gives is called, once. */
  async holdAll(): Promise<() => void> {
    this.holds += 1;
    await Promise.all([...this.removals.keys()].map((id) => this.untilFree(id)));
    return () => {
      this.holds -= 1;
    };
  }

  isRemoving(id: BlobId): boolean {
    return this.removals.has(id);
  }

  /** Calls a removal off if that can still be done; afterwards the blob is here or gone. */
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

  async remove(
    id: BlobId,
    mayGo: (kept: KeptBlob) => Promise<boolean>,
    deleteFile: () => Promise<void>,
  ): Promise<boolean> {
    const { index } = this.deps;
    if (this.holds > 0) return false;
    const size = index.size(id);
    if (size === undefined || this.promising.has(id) || this.removals.has(id)) return false;
    let end: () => void = () => {};
    const removal: Removal = { over: new Promise((resolve) => (end = resolve)), isCalledOff: false };
    this.removals.set(id, removal);
    try {
      const keptAt = await index.keptAt(id);
      if (keptAt === undefined || !(await mayGo({ blob: id, size, keptAt })) || removal.isCalledOff) return false;
      await index.forget(id);
      await deleteFile();
      return true;
    } finally {
      this.removals.delete(id);
      end();
    }
  }

  private async shielded(ids: readonly BlobId[], work: () => Promise<void>): Promise<void> {
    for (const id of ids) this.promising.set(id, (this.promising.get(id) ?? 0) + 1);
    try {
      await work();
    } finally {
      for (const id of ids) {
        const others = (this.promising.get(id) ?? 1) - 1;
        if (others > 0) this.promising.set(id, others);
        else this.promising.delete(id);
      }
    }
  }

  private removing(ids: readonly BlobId[]): BlobId[] {
    return this.removals.size === 0 ? [] : ids.filter((id) => this.removals.has(id));
  }
}
