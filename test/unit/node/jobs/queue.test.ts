import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { describeQueuePosition, type FairShareQueueEntry, JobQueue } from '../../../../node/jobs/queue/queue.js';
import type { KeyValueStore } from '../../../../protocol/runtime/store/store.js';

const noStore = {} as KeyValueStore;

function createQueue(items: readonly FairShareQueueEntry[]): JobQueue {
  const queue = new JobQueue({ store: noStore, secrets: undefined }, { queueMax: 1000 });
  for (const item of items) queue.push(item);
  return queue;
}

function drain(queue: JobQueue): FairShareQueueEntry[] {
  const taken: FairShareQueueEntry[] = [];
  for (let item = queue.take(); item !== undefined; item = queue.take()) taken.push(item);
  return taken;
}

/** Generates lists of jobs from up to four users, in order of acceptance. */
const jobs = fc
  .array(fc.constantFrom('anna', 'bert', 'cleo', 'dora'), { maxLength: 60 })
  .map((accounts) => accounts.map((account, order): FairShareQueueEntry => ({ account, order, job: `job${order}` })));

describe('the job queue', () => {
  it('hands out every job once, first come first served within an account', async () => {
    await fc.assert(
      fc.property(jobs, (items) => {
        const taken = drain(createQueue(items));
        expect(new Set(taken.map(({ job }) => job)).size).toBe(items.length);
        for (const account of new Set(items.map((item) => item.account))) {
          const orders = taken.filter((item) => item.account === account).map(({ order }) => order);
          expect(orders).toEqual([...orders].sort((a, b) => a - b));
        }
      }),
    );
  });

  it('lets no account take two turns while another one waits', async () => {
    await fc.assert(
      fc.property(jobs, (items) => {
        const taken = drain(createQueue(items));
        taken.forEach((item, index) => {
          const next = taken.findIndex((other, at) => at > index && other.account === item.account);
          if (next < 0) return;
          const between = new Set(taken.slice(index + 1, next).map(({ account }) => account));
          const waiting = new Set(taken.slice(index + 1).map(({ account }) => account));
          waiting.delete(item.account);
          // Every other account with a queued job must have had a turn in between.
          const skipped = [...waiting].filter((account) => !between.has(account));
          expect(skipped).toEqual([]);
        });
      }),
    );
  });

  it('reports positions that match the order in which jobs are dequeued', async () => {
    await fc.assert(
      fc.property(jobs, fc.array(fc.nat(59), { maxLength: 20 }), fc.nat(10), (items, removed, takenBefore) => {
        const queue = createQueue(items);
        for (let count = 0; count < takenBefore; count++) queue.take();
        for (const index of removed) queue.remove(`job${index}`);
        const positions = new Map(items.map(({ job }) => [job, queue.position(job)]));
        const taken = drain(queue);
        taken.forEach(({ job }, index) => {
          expect(positions.get(job)).toBe(index + 1);
        });
        expect([...positions.values()].filter((position) => position !== undefined)).toHaveLength(taken.length);
      }),
    );
  });

  it('orders requeued jobs by acceptance, not by when they were pushed', async () => {
    await fc.assert(
      fc.property(jobs, fc.integer(), (items, seed) => {
        const shuffled = [...items].sort((a, b) => ((a.order * 7919 + seed) % 31) - ((b.order * 7919 + seed) % 31));
        const own = (queue: JobQueue) => drain(queue).filter(({ account }) => account === 'anna');
        expect(own(createQueue(shuffled))).toEqual(own(createQueue(items)));
      }),
    );
  });

  it('drops a removed job and ignores a duplicate push', () => {
    const queue = createQueue([
      { account: 'anna', job: 'one', order: 1 },
      { account: 'anna', job: 'two', order: 2 },
    ]);
    queue.push({ account: 'anna', job: 'two', order: 2 });
    expect(queue.size).toBe(2);
    expect(queue.remove('one')).toBe(true);
    expect(queue.remove('one')).toBe(false);
    expect(drain(queue).map(({ job }) => job)).toEqual(['two']);
    expect(queue.position('two')).toBeUndefined();
  });

  it('rejects jobs beyond its capacity, and accepts more once some have finished', () => {
    const queue = new JobQueue({ store: noStore, secrets: undefined }, { queueMax: 3 });
    const release = queue.reserve(3);
    expect(() => queue.reserve(1)).toThrow('(unfinished jobs: 3, limit: 3), so it cannot accept 1 more');
    release(1);
    queue.finished();
    queue.reserve(2);
    expect(() => queue.reserve(1)).toThrow();
  });

  it('describes a queue position', () => {
    expect(describeQueuePosition(2, 2, 2)).toBe('second in the queue; 2 jobs running, 2 slots');
    expect(describeQueuePosition(11, 1, 1)).toBe('number 11 in the queue; 1 job running, 1 slot');
  });
});
