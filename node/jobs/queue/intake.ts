/**
 * Controls which jobs may start on this node. Node startup, a drain and the administrator's job lock each restrict
 * this.
 */
type AllowedJobs = 'all' | 'uploads' | 'none';

export class JobStartGate {
  private allowedByDrain: AllowedJobs = 'all';
  private locked = false;

  constructor(
    private isClosed: boolean,
    private readonly onChange: () => void,
  ) {}

  get takes(): AllowedJobs {
    if (this.isClosed) return 'none';
    return this.locked && this.allowedByDrain === 'all' ? 'uploads' : this.allowedByDrain;
  }

  get isLocked(): boolean {
    return this.locked;
  }

  /** Sets the administrator's job lock, under which only uploads start. */
  lock(active: boolean): void {
    this.locked = active;
    this.onChange();
  }

  /**
   * Lifts the block on starting jobs that applies while the node starts up. A drain that resumed after a restart still
   * blocks jobs.
   */
  open(): void {
    this.isClosed = false;
    this.onChange();
  }

  /** Blocks job starts for a drain. With `keepUploads`, uploads still start, as only this node has their files. */
  stop({ keepUploads = false }: { keepUploads?: boolean } = {}): void {
    this.allowedByDrain = keepUploads ? 'uploads' : 'none';
    this.onChange();
  }

  /** Allows job starts again after a cancelled drain. */
  resume(): void {
    this.allowedByDrain = 'all';
    this.onChange();
  }
}
