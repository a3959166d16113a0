/**
 * Limits tasks in progress by count and bytes, so that a fast sender cannot exhaust the memory of a receiver with a
 * slow disk. Tasks must handle their own errors. Callers wait in a FIFO queue, because racing all running tasks would
 * cost linear time per wait.
 */
export class InFlightTaskAndByteLimiter {
  private bytes = 0;
  private taskCount = 0;
  private readonly queue: { bytes: number; enter: () => void }[] = [];
  private readonly whenEmpty: (() => void)[] = [];

  constructor(private readonly options: { bytesMax: number; worksMax: number }) {}

  /** Waits for capacity, and resolves once the task has started. A task above the byte limit runs alone. */
  async add(bytes: number, work: () => Promise<void>): Promise<void> {
    if (this.queue.length > 0 || !this.hasCapacityFor(bytes)) {
      await new Promise<void>((enter) => this.queue.push({ bytes, enter }));
    } else this.take(bytes);
    void work().finally(() => this.leave(bytes));
  }

  async drained(): Promise<void> {
    while (this.taskCount > 0) await new Promise<void>((resolve) => this.whenEmpty.push(resolve));
  }

  private take(bytes: number): void {
    this.bytes += bytes;
    this.taskCount += 1;
  }

  private leave(bytes: number): void {
    this.bytes -= bytes;
    this.taskCount -= 1;
    for (let next = this.queue[0]; next && this.hasCapacityFor(next.bytes); next = this.queue[0]) {
      this.queue.shift();
      // Claim the capacity before the waiter resumes, so that the next waiter cannot claim it too.
      this.take(next.bytes);
      next.enter();
    }
    if (this.taskCount === 0) for (const resolve of this.whenEmpty.splice(0)) resolve();
  }

  private hasCapacityFor(bytes: number): boolean {
    return (
      this.taskCount === 0 || (this.taskCount < this.options.worksMax && this.bytes + bytes <= this.options.bytesMax)
    );
  }
}
