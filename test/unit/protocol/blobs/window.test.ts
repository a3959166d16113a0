import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { InFlightTaskAndByteLimiter } from '../../../../protocol/blobs/window.js';

const turns = async (count = 5) => {
  for (let turn = 0; turn < count; turn++) await Promise.resolve();
};

/** Fake tasks that finish when the test calls `end`. */
class ManualTasks {
  readonly begun: number[] = [];
  private readonly ends = new Map<number, () => void>();

  work(name: number): () => Promise<void> {
    return () => {
      this.begun.push(name);
      return new Promise((resolve) => this.ends.set(name, resolve));
    };
  }

  end(name: number): Promise<void> {
    this.ends.get(name)?.();
    return turns(10);
  }
}

describe('a backpressure window', () => {
  it('starts the tasks that fit and queues the rest', async () => {
    const tasks = new ManualTasks();
    const window = new InFlightTaskAndByteLimiter({ bytesMax: 10, worksMax: 3 });
    const added = [4, 4, 4, 2].map((bytes, name) => window.add(bytes, tasks.work(name)));
    await turns();
    // The last task would fit, but the queue is first in, first out.
    expect(tasks.begun).toEqual([0, 1]);
    await tasks.end(0);
    expect(tasks.begun).toEqual([0, 1, 2, 3]);
    await Promise.all(added);
  });

  it('runs an oversized task on its own', async () => {
    const tasks = new ManualTasks();
    const window = new InFlightTaskAndByteLimiter({ bytesMax: 10, worksMax: 3 });
    void window.add(1, tasks.work(0));
    void window.add(50, tasks.work(1));
    void window.add(1, tasks.work(2));
    await turns();
    expect(tasks.begun).toEqual([0]);
    await tasks.end(0);
    expect(tasks.begun).toEqual([0, 1]);
    await tasks.end(1);
    expect(tasks.begun).toEqual([0, 1, 2]);
  });

  it('is drained once all running and queued tasks have finished', async () => {
    const tasks = new ManualTasks();
    const window = new InFlightTaskAndByteLimiter({ bytesMax: 1, worksMax: 1 });
    await window.drained();
    void window.add(1, tasks.work(0));
    void window.add(1, tasks.work(1));
    let isDrained = false;
    const drained = window.drained().then(() => {
      isDrained = true;
    });
    await tasks.end(0);
    expect(isDrained).toBe(false);
    await tasks.end(1);
    await drained;
  });

  it('never exceeds its limits, and eventually runs every task in order', async () => {
    const bytes = fc.array(fc.nat(12), { maxLength: 40 });
    await fc.assert(
      fc.property(bytes, fc.iterator(fc.nat(), { minLength: Infinity }), async (sizes, picks) => {
        const tasks = new ManualTasks();
        const window = new InFlightTaskAndByteLimiter({ bytesMax: 10, worksMax: 4 });
        const adding = Promise.all(sizes.map((size, name) => window.add(size, tasks.work(name))));
        const ended = new Set<number>();
        while (ended.size < sizes.length) {
          await turns();
          const running = tasks.begun.filter((name) => !ended.has(name));
          expect(running.length).toBeGreaterThan(0);
          expect(running.length).toBeLessThanOrEqual(4);
          const held = running.reduce((sum, name) => sum + (sizes[name] as number), 0);
          expect(running.length === 1 || held <= 10).toBe(true);
          const name = running[(picks.next().value as number) % running.length] as number;
          ended.add(name);
          await tasks.end(name);
        }
        await adding;
        expect(tasks.begun).toEqual(sizes.map((_, name) => name));
      }),
      { numRuns: 50 },
    );
  });
});
