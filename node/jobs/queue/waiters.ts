/** An index of the jobs that wait for other jobs, for blobs or for deleted datasets. */

type Kind = 'job' | 'blob' | 'dataset';

/** A job that waits for no more than this is looked at again whenever one of them is ready. */
const FEW_TARGETS_MAX = 32;

export class WaitingJobIndex {
  private readonly byTarget = new Map<string, Set<string>>();
  private readonly targets = new Map<string, string[]>();
  /** For a job that waits for many: those that were not ready when it was looked at, and those that still are not. */
  private readonly countdowns = new Map<string, { counted: ReadonlySet<string>; pending: Set<string> }>();
  private readonly fetching = new Set<string>();

  /** `isPending` tells the targets for which `settle` is still to be called. */
  wait(job: string, kind: Kind, ids: readonly string[], isPending?: (id: string) => boolean): void {
    const keys = ids.map((id) => `${kind}/${id}`);
    const pending = new Set(
      isPending && keys.length > FEW_TARGETS_MAX ? keys.filter((_, at) => isPending(ids[at] as string)) : [],
    );
    if (pending.size > FEW_TARGETS_MAX) this.countdowns.set(job, { counted: new Set(pending), pending });
    this.targets.set(job, [...(this.targets.get(job) ?? []), ...keys]);
    for (const key of keys) {
      const waiting = this.byTarget.get(key);
      if (waiting) waiting.add(job);
      else this.byTarget.set(key, new Set([job]));
    }
  }

  /** Stops tracking the job as waiting for any other job, blob or dataset. */
  leave(job: string): void {
    for (const key of this.targets.get(job) ?? []) {
      const waiting = this.byTarget.get(key);
      waiting?.delete(job);
      if (waiting?.size === 0) this.byTarget.delete(key);
    }
    this.targets.delete(job);
    this.countdowns.delete(job);
  }

  /**
   * Notes that a job has succeeded or a blob has arrived, and returns the jobs to look at again. That reads all of a job's
   * inputs, so one that waits for many is returned only when half of them are ready, which keeps the total linear.
   * A target may be reported more than once.
   */
  settle(kind: Kind, id: string): string[] {
    const key = `${kind}/${id}`;
    return this.of(kind, id).filter((job) => {
      const countdown = this.countdowns.get(job);
      if (!countdown?.counted.has(key)) return true;
      countdown.pending.delete(key);
      return countdown.pending.size <= countdown.counted.size / 2;
    });
  }

  /** Returns the jobs that are waiting for the given job, blob or dataset. */
  of(kind: Kind, id: string): string[] {
    return [...(this.byTarget.get(`${kind}/${id}`) ?? [])];
  }

  isAwaited(kind: Kind, id: string): boolean {
    return this.byTarget.has(`${kind}/${id}`);
  }

  isBeingFetched(blob: string): boolean {
    return this.fetching.has(blob);
  }

  /** Marks a blob as being fetched. Returns false if a fetch is already in progress. */
  begin(blob: string): boolean {
    if (this.fetching.has(blob)) return false;
    this.fetching.add(blob);
    return true;
  }

  finish(blob: string): void {
    this.fetching.delete(blob);
  }
}
