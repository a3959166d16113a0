import * as fc from 'fast-check';
import { afterEach, describe, expect, it, vi } from 'vitest';
import type { JobConcurrencyLimit, JobQueuePriorityAndLimits } from '../../../../node/jobs/destination.js';
import { FairShareQueue, type FairShareQueueEntry } from '../../../../node/jobs/queue/fair-share.js';
import { SortedSet } from '../../../../node/jobs/queue/sorted-set.js';

const LANES = ['local', 'upload'];
const SEEDED = { seed: 13, numRuns: 150 };
const limit = (key: string, max: number): JobConcurrencyLimit => ({ key, max, say: `${max} of ${key}` });
type JobOverrides = Partial<JobQueuePriorityAndLimits> & Pick<FairShareQueueEntry, 'lane' | 'cost'>;

class Queue extends FairShareQueue<FairShareQueueEntry> {
  private orders = 0;

  add(account: string, count = 1, { lane, cost, ...overrides }: JobOverrides = {}): FairShareQueueEntry {
    const claim = { priority: 0, weight: 1, limits: [], ...overrides };
    let item: FairShareQueueEntry | undefined;
    for (let added = 0; added < count; added++) {
      item = { account, job: `job${++this.orders}`, order: this.orders, lane, cost, claim };
      this.push(item);
    }
    return item as FairShareQueueEntry;
  }

  start(lanes = LANES): FairShareQueueEntry | undefined {
    const item = this.peek(lanes);
    if (item && this.takeOut(item)) this.occupy(item);
    return item;
  }

  /** Starts the next `count` jobs and returns their account names, concatenated. */
  turns(count: number): string {
    return Array.from({ length: count }, () => this.start()?.account ?? '-').join('');
  }
}

const countTurns = (turns: string, account: string) => turns.split(account).length - 1;

afterEach(() => vi.restoreAllMocks());

describe('fair-share scheduling', () => {
  it('is round-robin over accounts by default, and reports exact queue positions', async () => {
    const steps = fc.array(fc.tuple(fc.nat(9), fc.nat(40)), { maxLength: 120, size: 'max' });
    const check = (list: [number, number][]) => {
      const queue = new FairShareQueue<FairShareQueueEntry>();
      let round: FairShareQueueEntry[][] = [];
      const take = (fits: (item: FairShareQueueEntry) => boolean) => {
        const line = round.find((one) => one.some(fits));
        const item = line?.splice(line.findIndex(fits), 1)[0];
        if (line) round = [...round.filter((one) => one !== line), line].filter((one) => one.length > 0);
        return item;
      };
      list.forEach(([action, pick], order) => {
        if (action < 6) {
          const item = { account: `user${pick % 5}`, job: `job${order}`, order };
          queue.push(item);
          const line = round.find((one) => one[0]?.account === item.account);
          if (line) line.push(item);
          else round.push([item]);
        } else if (action === 6) {
          queue.remove(`job${pick}`);
          round = round.map((one) => one.filter(({ order }) => order !== pick)).filter((one) => one.length > 0);
        } else {
          const fits = (item: FairShareQueueEntry) => action > 7 || item.order % 4 === pick % 4;
          expect(queue.take(fits)).toBe(take(fits));
        }
      });
      const rest = round.flat().map(() => take(() => true) as FairShareQueueEntry);
      expect(rest.map(({ job }) => queue.position(job))).toEqual(rest.map((_, index) => index + 1));
    };
    await fc.assert(fc.property(steps, check), SEEDED);
  });

  it('shares cores by weight, between groups and within a group', () => {
    const queue = new Queue();
    const group = { name: 'lab', weight: 4 };
    queue.add('a', 400, { group, weight: 3 });
    queue.add('b', 400, { group });
    queue.add('c', 400, { weight: 2 });
    queue.add('d', 400, { weight: 2, cost: 4 });
    const turns = queue.turns(260);
    expect([...'abcd'].map((account) => countTurns(turns, account))).toEqual([120, 40, 80, 20]);
  });

  it('applies priority only within an account', () => {
    const queue = new Queue();
    const [low, other] = [queue.add('a'), queue.add('b')];
    const [high, higher] = [queue.add('a', 1, { priority: 5, lane: 'upload' }), queue.add('a', 1, { priority: 9 })];
    const order = [higher, other, high, low];
    expect(order.map(({ job }) => queue.position(job))).toEqual([1, 2, 3, 4]);
    expect(order.map(() => queue.start())).toEqual(order);
  });

  it('gives no credit for time spent idle or blocked', () => {
    const queue = new Queue();
    const running = { job: 'found', claim: { priority: 0, weight: 1, limits: [limit('b', 1)] } };
    queue.occupy(running);
    queue.add('a', 200);
    queue.add('b', 50, { limits: [limit('b', 1)] });
    queue.add('c');
    queue.turns(100);
    queue.add('b', 50);
    queue.add('c', 50);
    expect(queue.turns(9)).toBe('bacbacbac');
  });

  it('gives no advantage for submitting jobs one at a time', () => {
    const queue = new Queue();
    queue.add('a', 200);
    queue.add('b', 1, { cost: 4 });
    let starts = 0;
    for (let turn = 0; turn < 100; turn++) {
      if (queue.start()?.account === 'a') continue;
      starts += 1;
      queue.add('b', 1, { cost: 4 });
    }
    expect(starts).toBe(20);
  });

  it("lets one user's 20,000 jobs delay another user's first job by at most one turn", () => {
    const queue = new Queue();
    queue.add('a', 20_000, { weight: 1000 });
    for (let round = 0; round < 20; round++) {
      queue.turns(round);
      const first = queue.add(`new${round}`, 1, { weight: 10 ** ((round % 7) - 3), cost: 1 + round });
      expect(queue.position(first.job)).toBeLessThanOrEqual(2);
      expect([queue.start(), queue.start()]).toContain(first);
    }
  });

  it('delays a first job by at most one turn for any weights, costs, groups and arrival order', async () => {
    const number = fc.constantFrom(0, 0.01, 1, 3, 64, 1e9, Number.NaN);
    const group = fc.option(fc.record({ name: fc.constantFrom('x', 'y'), weight: number }), {
      nil: undefined,
      freq: 2,
    });
    const overrides = fc.record({ weight: number, cost: number, group });
    const promise = fc.property(
      overrides,
      overrides,
      number,
      fc.nat(20),
      fc.nat(20),
      (many, one, cost, before, taken) => {
        const queue = new Queue();
        queue.add('a', before, many);
        queue.turns(taken);
        queue.add('b', 1, one);
        queue.add('a', 20, { ...many, cost, priority: 1 });
        expect(queue.turns(2)).toContain('b');
      },
    );
    await fc.assert(promise, SEEDED);
  });

  it("delays a first job by at most one turn when the other account's weight rises meanwhile", () => {
    const queue = new Queue();
    queue.add('c');
    queue.add('a');
    queue.start();
    queue.add('b');
    queue.add('a', 20, { weight: 1000, priority: 1 });
    expect(queue.turns(2)).toBe('ab');
  });

  it('schedules batch system jobs separately from local jobs', () => {
    const queue = new Queue();
    const batch = queue.add('a', 9, { lane: 'batch' });
    const [upload, local] = [queue.add('a', 1, { lane: 'upload', cost: 2 }), queue.add('b')];
    expect(queue.position(batch.job)).toBe(9);
    for (let turn = 0; turn < 5; turn++) queue.start(['batch']);
    expect(queue.ahead(local.job)).toEqual({ jobs: 1, cost: 2 });
    expect([queue.peek(LANES), queue.peek(['local']), queue.peek(['other'])]).toEqual([upload, local, undefined]);
  });

  it('predicts weighted queue positions to within one turn per account', () => {
    const queue = new Queue();
    const group = { name: 'lab', weight: 3 };
    const claims = [{ group, weight: 2 }, { group }, { weight: 5, cost: 2 }, {}, { weight: 0.3 }];
    const items = claims.flatMap((overrides, user) =>
      Array.from({ length: 300 }, () => queue.add(`user${user}`, 1, overrides)),
    );
    queue.turns(17);
    const positions = new Map(items.map(({ job }) => [job, queue.position(job) ?? 0]));
    const errors = Array.from(
      { length: queue.size },
      (_, at) => (positions.get(queue.start()?.job ?? '') ?? 0) - at - 1,
    );
    expect(errors[0]).toBe(0);
    expect(Math.max(...errors.map(Math.abs))).toBeLessThanOrEqual(claims.length);
  });

  it('offers the last unblocked job for offloading, within the search limit', () => {
    const queue = new Queue();
    const [early, late, other] = [queue.add('a', 8), queue.add('a'), queue.add('b', 2)];
    queue.add('c', 50, { limits: [limit('shut', 0)] });
    queue.add('a', 5, { lane: 'upload' });
    expect(queue.last(['local'], () => true, 1)).toBe(late);
    expect(queue.last(['local'], (item) => item !== late, 2)).toBe(early);
    expect([9, 10].map((max) => queue.last(['local'], (item) => item.account !== 'a', max))).toEqual([
      undefined,
      other,
    ]);
    expect(queue.has(late.job)).toBe(true);
  });
});

describe('concurrency limits', () => {
  it("block a job, report the limit, and let the account's other jobs move ahead", () => {
    const queue = new Queue();
    const limits = [limit('user', 9), limit('bwa', 1)];
    const [first, held, free] = [queue.add('a', 1, { limits }), queue.add('a', 1, { limits }), queue.add('a')];
    const rival = queue.add('b', 1, { limits });
    expect(queue.position(free.job)).toBe(4);
    queue.takeOut(first);
    expect(queue.position(free.job)).toBe(3);
    queue.occupy(first);
    queue.occupy(first);
    expect([queue.heldBy(held.job), queue.heldBy(free.job)]).toEqual([limits[1], undefined]);
    expect([free, rival, held].map(({ job }) => queue.position(job))).toEqual([1, 1, 2]);
    expect([queue.take(), queue.take()]).toEqual([free, undefined]);
    queue.vacate({ job: first.job });
    queue.vacate(first);
    expect(queue.turns(2)).toBe('b-');
  });

  it('select the same job as an exhaustive search', async () => {
    const all = [limit('x', 1), limit('x', 2), limit('y', 2), limit('z', 1)];
    const step = fc.tuple(fc.nat(9), fc.nat(999), fc.subarray(all), fc.subarray(LANES, { minLength: 1 }));
    const same = fc.property(fc.array(step, { maxLength: 200, size: 'max' }), (steps) => {
      // The reference queue has no limits; the test filters out its blocked jobs by brute force.
      const [queue, plain] = [new Queue(), new Queue()];
      const running: FairShareQueueEntry[] = [];
      const limitsOf = new Map<string, JobConcurrencyLimit[]>();
      const isFull = ({ key, max }: JobConcurrencyLimit) =>
        running.filter(({ job }) => limitsOf.get(job)?.some((one) => one.key === key)).length >= max;
      for (const [action, pick, limits, lanes] of steps) {
        const user = pick % 5;
        if (action < 4) {
          const group = user < 3 ? { name: 'lab', weight: 2 } : undefined;
          const overrides = { group, weight: 1 + user, cost: 1 + (pick % 3), priority: pick % 2, lane: lanes[0] };
          limitsOf.set(queue.add(`user${user}`, 1, { ...overrides, limits }).job, limits);
          plain.add(`user${user}`, 1, overrides);
        } else if (action < 7) {
          const free = plain.take(({ job, lane }) => lanes.includes(lane ?? '') && !limitsOf.get(job)?.some(isFull));
          expect(queue.start(lanes)?.job).toBe(free?.job);
          if (free) running.push(free);
        } else if (action < 9) for (const item of running.splice(pick % running.length, 1)) queue.vacate(item);
        else expect(queue.remove(`job${pick % 50}`)).toBe(plain.remove(`job${pick % 50}`));
      }
    });
    await fc.assert(same, SEEDED);
  });
});

describe('the cost of the queue', () => {
  it('is a few set operations per job, with 1000 accounts, 100,000 jobs and limits that fill and clear', () => {
    const queue = new Queue();
    const [tool, site] = [limit('tool', 2), limit('site', 8)];
    queue.add('hog', 20_000, { limits: [limit('hog', 1)] });
    queue.start();
    for (let user = 0; user < 1000; user++) {
      const group = user % 2 === 0 ? { name: 'lab', weight: 100 } : undefined;
      const own = limit(`user${user}`, 1);
      queue.add(`user${user}`, 40, { group, limits: [own, tool, site] });
      queue.add(`user${user}`, 40, { group, limits: [own, site] });
    }
    const running: FairShareQueueEntry[] = [];
    const work = (rounds: number) => {
      for (let round = 0; round < rounds; round++) {
        for (let item = queue.start(); item; item = queue.start()) running.push(item);
        expect(running).toHaveLength(8);
        for (const item of running.splice((round * 5) % 7, 1)) queue.vacate(item);
        queue.remove(queue.add('hog', 1, { limits: [limit('hog', 1)] }).job);
      }
    };
    work(1500);
    const spies = (['add', 'delete', 'first', 'from'] as const).map((name) => vi.spyOn(SortedSet.prototype, name));
    work(300);
    expect(spies.reduce((sum, spy) => sum + spy.mock.calls.length, 0) / 300).toBeLessThan(200);

    // Computing the positions of a page of jobs takes one pass over the 2001 subqueues.
    const page = Array.from({ length: 100 }, () => queue.add('reader'));
    const costReads = vi.spyOn(SortedSet.prototype, 'cost', 'get');
    for (const { job } of page) queue.position(job);
    expect(costReads.mock.calls.length).toBeLessThan(2100);
  });

  it('stays small when two limits alternately block the same jobs', () => {
    const queue = new Queue();
    const limits = [limit('x', 1), limit('y', 1)];
    for (let user = 0; user < 1000; user++) queue.add(`user${user}`, 1, { limits });
    const holders = limits.map((one) => ({ job: one.key, claim: { priority: 0, weight: 1, limits: [one] } }));
    const alternateLimits = () => {
      for (const holder of holders) {
        queue.occupy(holder);
        expect(queue.peek(LANES)).toBeUndefined();
        queue.vacate(holder);
      }
    };
    alternateLimits();
    const adds = vi.spyOn(SortedSet.prototype, 'add');
    alternateLimits();
    expect(adds.mock.calls.length).toBeLessThan(50);
  });

  it('is logarithmic per set operation, even with sorted input', () => {
    let comparisons = 0;
    const set = new SortedSet<number>((a, b) => {
      comparisons += 1;
      return a - b;
    }, Number);
    for (let value = 0; value < 20_000; value++) set.add(value);
    for (let value = 0; value < 20_000; value += 2) set.delete(value);
    expect([set.first(), set.size, set.before(6)]).toEqual([1, 10_000, { jobs: 3, cost: 9 }]);
    expect(comparisons / 30_000).toBeLessThan(2 * Math.log2(20_000));
  });
});
