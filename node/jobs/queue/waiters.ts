/** An index of the jobs that wait for other jobs, for blobs or for deleted datasets. It makes no decisions. */

type Kind = 'job' | 'blob' | 'dataset';

export class WaitingJobIndex {
  private readonly byTarget = new Map<string, Set<string>>();
  private readonly targets = new Map<string, string[]>();
  private readonly fetching = new Set<string>();

  wait(job: string, kind: Kind, ids: Iterable<string>): void {
    const keys = Array.from(ids, (id) => `${kind}/${id}`);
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
