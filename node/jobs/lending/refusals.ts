/** Caches lenders' rejections, so that the same request is not repeated immediately. */
import type { JobSlotAvailabilityRequest, LendingRejection } from '../../../protocol/calls/lending.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import { getExponentialDelayMs } from '../../../protocol/runtime/waiting/backoff.js';

export type ToolAndReferenceNeeds = Pick<
  JobSlotAvailabilityRequest,
  'tool' | 'toolVersion' | 'toolCode' | 'references'
>;

/**
 * How long each kind of rejection by a lender is cached. For `node`, this is the maximum of a backoff, as a starting
 * node may soon respond.
 */
const REFUSAL_MS = { busy: 2000, job: 0, tool: 300_000, node: 60_000 };
const REFUSALS_MAX = 10_000;

/** Returns a key that is equal for jobs that need the same tool and reference data. */
export function buildToolAndReferenceNeedsKey({
  tool,
  toolVersion,
  toolCode,
  references = [],
}: ToolAndReferenceNeeds): string {
  return JSON.stringify([
    tool,
    toolVersion,
    toolCode,
    references.map(({ table, key, digest }) => [table, key, digest]),
  ]);
}

export class JobLendingRejectionCache {
  /**
   * Cached rejections by lenders, keyed by peer, or by peer plus required tool and reference data. `until` is the
   * expiry on the monotonic clock.
   */
  private readonly known = new LruCache<string, { reason: string; until: number; times: number }>(REFUSALS_MAX);

  constructor(private readonly deps: { clock: Pick<Clock, 'monotonic'> }) {}

  remember(peer: string, job: ToolAndReferenceNeeds, { of, reason }: LendingRejection): void {
    const key = of === 'tool' ? `${peer} ${buildToolAndReferenceNeedsKey(job)}` : peer;
    const times = of === 'node' ? (this.known.get(key)?.times ?? 0) + 1 : 0;
    const ms =
      times > 0
        ? getExponentialDelayMs(times - 1, { firstMs: REFUSAL_MS.busy, mostMs: REFUSAL_MS.node })
        : REFUSAL_MS[of];
    this.known.set(key, { reason, times, until: this.deps.clock.monotonic() + ms });
  }

  forget(peer: string): void {
    this.known.delete(peer);
  }

  whyNot(peer: string, job: ToolAndReferenceNeeds): string | undefined {
    const now = this.deps.clock.monotonic();
    return [this.known.get(peer), this.known.get(`${peer} ${buildToolAndReferenceNeedsKey(job)}`)].find(
      (one) => one && one.until > now,
    )?.reason;
  }
}
