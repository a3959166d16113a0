/**
 * When this node last did something to a job that is not in the log (queued, waiting, paused). Without it an open page
 * would not learn that a dataset is paused before something else in the history changes.
 */
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { JobActivity, JobFollower } from './facts.js';
import { type JobStateSource, type LocalJobState, TERMINAL } from './job-state.js';

export class LocalJobActivity implements JobActivity {
  /** Job → milliseconds. Holds only jobs that have not ended, so the queue's bound is its bound. */
  private readonly touched = new Map<string, number>();
  /** By account. They are held weakly, because each holds a view, which must be free to leave the memory. */
  private readonly followers = new Map<string, WeakRef<JobFollower>[]>();
  private readonly collected = new FinalizationRegistry<string>((account) => {
    const left = this.followers.get(account)?.filter((follower) => follower.deref() !== undefined) ?? [];
    if (left.length > 0) this.followers.set(account, left);
    else this.followers.delete(account);
  });

  constructor(
    private readonly deps: { jobs: JobStateSource; clock: Pick<Clock, 'now'>; times?: { readonly ceiling?: number } },
    /** PeerId of this node. */
    readonly node?: string,
  ) {
    deps.jobs.onChange(({ account, job, state }) => {
      if (TERMINAL.has(state)) this.touched.delete(job);
      else this.touched.set(job, this.deps.clock.now());
      this.tell(account, job);
    });
    deps.jobs.onForgotten?.(({ account, job }) => this.tell(account, job));
  }

  local(job: string): LocalJobState | undefined {
    return this.deps.jobs.local(job);
  }

  touchedAt(job: string): number {
    const at = this.touched.get(job) ?? 0;
    // A time above the ceiling comes from a clock that was corrected since.
    return at > 0 && at > (this.deps.times?.ceiling ?? at) ? 0 : at;
  }

  follow(account: string, follower: JobFollower): void {
    this.followers.set(account, [...(this.followers.get(account) ?? []), new WeakRef(follower)]);
    this.collected.register(follower, account);
  }

  private tell(account: string, job: string): void {
    for (const follower of this.followers.get(account) ?? []) follower.deref()?.jobMoved(job);
  }
}
