/**
 * Files that the repository had confirmed and has not any more. Each loss makes it another store, once: which files that was done
 * for is on the disk until they are back. A count would not do, because some come back while others go.
 *
 * Losses are looked for at the start, and when a comparison with the bucket has found some. A single file that rots meanwhile is
 * fetched by the scrub, which is cheaper than having every confirmation of the network lapse.
 */
import type { BlobStore } from '../../protocol/blobs/blob.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { Store, StoreOp } from '../../protocol/runtime/store/store.js';
import type { Terms } from '../directory/terms.js';
import { NAMESPACES } from '../namespaces.js';

export interface LossesDeps {
  store: Pick<Store, 'iterate' | 'commit'>;
  repository: { blobs: Pick<BlobStore, 'has' | 'damaged' | 'comparison'> };
  terms: Pick<Terms, 'renewStore'>;
  /** Members that are connected know the store by its former name. */
  onRenewed?: () => void;
  log: Logger;
}

const WRITTEN_AT_ONCE = 4096;

export class Losses {
  /** No more than the repository had files. */
  private readonly known = new Set<string>();
  private seen = 0;

  constructor(private readonly deps: LossesDeps) {}

  async start(): Promise<void> {
    for await (const [blob] of this.deps.store.iterate(NAMESPACES.lost)) this.known.add(blob);
    await this.renewForNew();
  }

  async look(): Promise<void> {
    const { blobs } = this.deps.repository;
    const { isUnderWay = false, missing = 0 } = blobs.comparison?.() ?? {};
    // Until the bucket was compared, a lost file passes for one that is there.
    if (isUnderWay) return;
    const back = [...this.known].filter((blob) => blobs.has(blob));
    await this.write(back.map((key) => ({ ns: NAMESPACES.lost, key, delete: true })));
    for (const blob of back) this.known.delete(blob);
    if (missing > this.seen) await this.renewForNew();
    this.seen = missing;
  }

  private async renewForNew(): Promise<void> {
    const { repository, terms, onRenewed, log } = this.deps;
    const lost = repository.blobs.damaged().filter(({ id }) => !this.known.has(id));
    if (lost.length === 0) return;
    log.warn({ files: lost.length }, 'files of the repository are missing or damaged; they are fetched from the nodes');
    // In this order a crash renews twice, which is harmless.
    await terms.renewStore();
    onRenewed?.();
    await this.write(lost.map(({ id }) => ({ ns: NAMESPACES.lost, key: id, value: '' })));
    for (const { id } of lost) this.known.add(id);
  }

  private async write(ops: readonly StoreOp[]): Promise<void> {
    for (let at = 0; at < ops.length; at += WRITTEN_AT_ONCE) {
      await this.deps.store.commit(ops.slice(at, at + WRITTEN_AT_ONCE));
    }
  }
}
