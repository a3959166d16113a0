/**
 * Tracks the time of job state changes that are not in the account log (queued, waiting, paused). Without this, an open
 * page would not see that a dataset is paused until something else in the history changed.
 */
import type { DataPlace } from '../../../protocol/risk/holding.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { LiveJobStateListener, LiveJobStates } from './item-info.js';
import { type InMemoryActiveJobState, type JobStateSource, TERMINAL_JOB_STATES } from './job-state.js';

export class UnloggedJobStateChangeTracker implements LiveJobStates {
  /**
   * Time of the last state change, by job id. Holds only unfinished jobs, so the queue's limit also limits this map.
   */
  private readonly touched = new Map<string, number>();
  /** Job listeners by account. Held weakly, because each references an account view that must remain collectable. */
  private readonly followers = new Map<string, WeakRef<LiveJobStateListener>[]>();
  private readonly collected = new FinalizationRegistry<string>((account) => {
    const left = this.followers.get(account)?.filter((follower) => follower.deref() !== undefined) ?? [];
    if (left.length > 0) this.followers.set(account, left);
    else this.followers.delete(account);
  });

  constructor(
    private readonly deps: {
      jobs: JobStateSource;
      clock: Pick<Clock, 'now'>;
      times?: { readonly ceiling?: number };
      missingFiles?: Pick<LiveJobStates, 'isLost' | 'placeOf' | 'lostSuffixes'>;
    },
    /** PeerId of this node. */
    readonly node?: string,
  ) {
    deps.jobs.onChange(({ account, job, state }) => {
      if (TERMINAL_JOB_STATES.has(state)) this.touched.delete(job);
      else this.touched.set(job, this.deps.clock.now());
      this.notify(account, job);
    });
    deps.jobs.onForgotten?.(({ account, job }) => this.notify(account, job));
  }

  local(job: string): InMemoryActiveJobState | undefined {
    return this.deps.jobs.local(job);
  }

  isLost(blob: string): boolean {
    return this.deps.missingFiles?.isLost?.(blob) ?? false;
  }

  placeOf(blob: string): DataPlace | undefined {
    return this.deps.missingFiles?.placeOf?.(blob);
  }

  lostSuffixes(): ReadonlySet<string> | undefined {
    return this.deps.missingFiles?.lostSuffixes?.();
  }

  touchedAt(job: string): number {
    const at = this.touched.get(job) ?? 0;
    // Ignore a timestamp later than the latest time that the account log considers plausible: it came from a wrong
    // clock that has since been corrected.
    return at > 0 && at > (this.deps.times?.ceiling ?? at) ? 0 : at;
  }

  follow(account: string, follower: LiveJobStateListener): void {
    this.followers.set(account, [...(this.followers.get(account) ?? []), new WeakRef(follower)]);
    this.collected.register(follower, account);
  }

  private notify(account: string, job: string): void {
    for (const follower of this.followers.get(account) ?? []) follower.deref()?.jobMoved(job);
  }
}
