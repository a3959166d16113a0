/** Adds to a waiting job's reason why one of its input files cannot be fetched. */
import { explainFetchFailure } from '../../../protocol/blobs/fetch-failure.js';
import type { TrackedJob } from '../queue/tracked.js';

const NO_COPY = 'this node has no intact copy, and no other node provides one at the moment';

export class FetchNotices {
  /** Each job's reason without and with its notice, and the file that the notice is about. */
  private readonly shown = new WeakMap<TrackedJob, { plain: string; reason: string; blob: string; isLost: boolean }>();

  /**
   * Returns the job's new reason after a failed fetch, or undefined if it keeps the present one. A notice follows the
   * changing cause for one file, and only a lost file displaces the notice about another.
   */
  update(item: TrackedJob, blob: string, error: unknown): string | undefined {
    const failure = explainFetchFailure(error);
    const isLost = failure?.is === 'lost';
    const last = this.shown.get(item);
    const own = last?.reason === item.reason ? last : undefined;
    if (item.isHindered && (own === undefined || (own.blob !== blob && (own.isLost || !isLost)))) return undefined;
    const plain = own?.plain ?? item.reason;
    const reason = `${plain}; ${failure?.reason ?? NO_COPY}`;
    this.shown.set(item, { plain, reason, blob, isLost });
    return reason;
  }
}
