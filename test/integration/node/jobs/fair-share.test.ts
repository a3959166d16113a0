import fc from 'fast-check';
import { afterEach, describe, expect, it, vi } from 'vitest';
import type { JobLimit, SchedulingPolicy } from '../../../../node/jobs/destination.js';
import { FairShareQueue, type QueuedJob } from '../../../../node/jobs/queue/fair-share.js';
import { SortedSet } from '../../../../node/jobs/queue/sorted-set.js';

const LANES = ['local', 'upload'];
const SEEDED = { seed: 13, numRuns: 150 };
const limit = (key: string, max: number): JobLimit => ({ key, max, say: `${max} of ${key}` });
type More = Partial<SchedulingPolicy> & Pick<QueuedJob, 'lane' | 'cost'>;

class Queue extends FairShareQueue<QueuedJob> {
  private orders = 0;

  add(account: string, count = 1, { lane, cost, ...more }: More = {}): QueuedJob {
    const claim = { priority: 0, weight: 1, limits: [], ...more };
    let item: QueuedJob | undefined;
    for (let made = 0; made < count; made++) {
      item = { account, job: `job${++this.orders}`, order: this.orders, lane, cost, claim };
      this.push(item);
    }
    return item as QueuedJob;
  }

  start(lanes = LANES): QueuedJob | undefined {
    const item = this.peek(lanes);
    if (item && this.takeOut(item)) this.occupy(item);
    return item;
  }

  /** The accounts of the next starts, as one word. */
  turns(count: number): string {
    return Array.from({ length: count }, () => this.start()?.account ?? '-').join('');
  }
}

const times = (turns: string, account: string) => turns.split(account).length - 1;

afterEach(() => vi.restoreAllMocks());

describe('fair shares', () => {
  it('go round like a plain list of accounts when nothing is claimed, and every place is exact', () => {
    const steps = fc.array(fc.tuple(fc.nat(9), fc.nat(40)), { maxLength: 120, size: 'max' });
    const check = (list: [number, number][]) => {
      const queue = new FairShareQueue<QueuedJob>();
      let round: QueuedJob[][] = [];
      const take = (fits: (item: QueuedJob) => boolean) => {
        const line = round.find((one) => one.some(fits));
        const item = line?.splice(line.findIndex(fits), 1)[0];
        if (line) round = [...round.filter((one) => one !== line), line].filter((one) => one.length > 0);
        return item;
      };
      list.forEach(([what, pick], order) => {
        if (what < 6) {
          const item = { account: `user${pick % 5}`, job: `job${order}`, order };
          queue.push(item);
          const line = round.find((one) => one[0]?.account === item.account);
          if (line) line.push(item);
          else round.push([item]);
        } else if (what === 6) {
          queue.remove(`job${pick}`);
          round = round.map((one) => one.filter(({ order }) => order !== pick)).filter((one) => one.length > 0);
        } else {
          const fits = (item: QueuedJob) => what > 7 || item.order % 4 === pick % 4;
          expect(queue.take(fits)).toBe(take(fits));
        }
      });
      const rest = round.flat().map(() => take(() => true) as QueuedJob);
      expect(rest.map(({ job }) => queue.position(job))).toEqual(rest.map((_, index) => index + 1));
    };
    fc.assert(fc.property(steps, check), SEEDED);
  });

  it('are by weight among groups and within one, and are counted in cores', () => {
    const queue = new Queue();
    const group = { name: 'lab', weight: 4 };
    queue.add('a', 400, { group, weight: 3 });
    queue.add('b', 400, { group });
    queue.add('c', 400, { weight: 2 });
    queue.add('d', 400, { weight: 2, cost: 4 });
    const turns = queue.turns(260);
    expect([...'abcd'].map((account) => times(turns, account))).toEqual([120, 40, 80, 20]);
  });

  it('let priority decide within an account only', () => {
    const queue = new Queue();
    const [low, other] = [queue.add('a'), queue.add('b')];
    const [high, higher] = [queue.add('a', 1, { priority: 5, lane: 'upload' }), queue.add('a', 1, { priority: 9 })];
    const order = [higher, other, high, low];
    expect(order.map(({ job }) => queue.position(job))).toEqual([1, 2, 3, 4]);
    expect(order.map(() => queue.start())).toEqual(order);
  });

  it('give nothing for having been idle or held', () => {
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

  it('give nothing for submitting a job each time the last has started', () => {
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

  it("let 20,000 jobs of one user delay another's first job by one turn at most", () => {
    const queue = new Queue();
    queue.add('a', 20_000, { weight: 1000 });
    for (let round = 0; round < 20; round++) {
      queue.turns(round);
      const first = queue.add(`new${round}`, 1, { weight: 10 ** ((round % 7) - 3), cost: 1 + round });
      expect(queue.position(first.job)).toBeLessThanOrEqual(2);
      expect([queue.start(), queue.start()]).toContain(first);
    }
  });

  it('keep that promise whatever the weights, the costs and the groups, and whoever came first', () => {
    const figure = fc.constantFrom(0, 0.01, 1, 3, 64, 1e9, Number.NaN);
    const group = fc.option(fc.record({ name: fc.constantFrom('x', 'y'), weight: figure }), {
      nil: undefined,
      freq: 2,
    });
    const more = fc.record({ weight: figure, cost: figure, group });
    const promise = fc.property(more, more, figure, fc.nat(20), fc.nat(20), (many, one, cost, before, taken) => {
      const queue = new Queue();
      queue.add('a', before, many);
      queue.turns(taken);
      queue.add('b', 1, one);
      queue.add('a', 20, { ...many, cost, priority: 1 });
      expect(queue.turns(2)).toContain('b');
    });
    fc.assert(promise, SEEDED);
  });

  it('keep it when the turns of the other become cheaper while the first job waits', () => {
    const queue = new Queue();
    queue.add('c');
    queue.add('a');
    queue.start();
    queue.add('b');
    queue.add('a', 20, { weight: 1000, priority: 1 });
    expect(queue.turns(2)).toBe('ab');
  });

  it('keep a batch system apart from the node', () => {
    const queue = new Queue();
    const batch = queue.add('a', 9, { lane: 'batch' });
    const [upload, local] = [queue.add('a', 1, { lane: 'upload', cost: 2 }), queue.add('b')];
    expect(queue.position(batch.job)).toBe(9);
    for (let turn = 0; turn < 5; turn++) queue.start(['batch']);
    expect(queue.ahead(local.job)).toEqual({ jobs: 1, cost: 2 });
    expect([queue.peek(LANES), queue.peek(['local']), queue.peek(['other'])]).toEqual([upload, local, undefined]);
  });

  it('forecast places under weights to within a turn of each account', () => {
    const queue = new Queue();
    const group = { name: 'lab', weight: 3 };
    const claims = [{ group, weight: 2 }, { group }, { weight: 5, cost: 2 }, {}, { weight: 0.3 }];
    const items = claims.flatMap((more, user) => Array.from({ length: 300 }, () => queue.add(`user${user}`, 1, more)));
    queue.turns(17);
    const places = new Map(items.map(({ job }) => [job, queue.position(job) ?? 0]));
    const errors = Array.from({ length: queue.size }, (_, at) => (places.get(queue.start()?.job ?? '') ?? 0) - at - 1);
    expect(errors[0]).toBe(0);
    expect(Math.max(...errors.map(Math.abs))).toBeLessThanOrEqual(claims.length);
  });

  it('offer the far end for lending, without held jobs and within the looks allowed', () => {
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

describe('limits', () => {
  it('hold a job, say so, and let the others of its account pass, in the places too', () => {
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

  it('give the job that a search through all jobs would give', () => {
    const all = [limit('x', 1), limit('x', 2), limit('y', 2), limit('z', 1)];
    const step = fc.tuple(fc.nat(9), fc.nat(999), fc.subarray(all), fc.subarray(LANES, { minLength: 1 }));
    const same = fc.property(fc.array(step, { maxLength: 200, size: 'max' }), (steps) => {
      // The second queue is told of no limits, and is asked for the first job that the test finds free.
      const [queue, plain] = [new Queue(), new Queue()];
      const running: QueuedJob[] = [];
      const limitsOf = new Map<string, JobLimit[]>();
      const isFull = ({ key, max }: JobLimit) =>
        running.filter(({ job }) => limitsOf.get(job)?.some((one) => one.key === key)).length >= max;
      for (const [what, pick, limits, lanes] of steps) {
        const user = pick % 5;
        if (what < 4) {
          const group = user < 3 ? { name: 'lab', weight: 2 } : undefined;
          const more = { group, weight: 1 + user, cost: 1 + (pick % 3), priority: pick % 2, lane: lanes[0] };
          limitsOf.set(queue.add(`user${user}`, 1, { ...more, limits }).job, limits);
          plain.add(`user${user}`, 1, more);
        } else if (what < 7) {
          const free = plain.take(({ job, lane }) => lanes.includes(lane ?? '') && !limitsOf.get(job)?.some(isFull));
          expect(queue.start(lanes)?.job).toBe(free?.job);
          if (free) running.push(free);
        } else if (what < 9) for (const item of running.splice(pick % running.length, 1)) queue.vacate(item);
        else expect(queue.remove(`job${pick % 50}`)).toBe(plain.remove(`job${pick % 50}`));
      }
    });
    fc.assert(same, SEEDED);
  });
});

describe('the cost of the queue', () => {
  it('is a few operations on sets for each job, with 1000 accounts, 100,000 jobs and limits that open and shut', () => {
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
    const running: QueuedJob[] = [];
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

    // All the places of a page cost one pass over the 2001 lines.
    const page = Array.from({ length: 100 }, () => queue.add('reader'));
    const looks = vi.spyOn(SortedSet.prototype, 'cost', 'get');
    for (const { job } of page) queue.position(job);
    expect(looks.mock.calls.length).toBeLessThan(2100);
  });

  it('stays small when two limits hold the same jobs by turns', () => {
    const queue = new Queue();
    const limits = [limit('x', 1), limit('y', 1)];
    for (let user = 0; user < 1000; user++) queue.add(`user${user}`, 1, { limits });
    const holders = limits.map((one) => ({ job: one.key, claim: { priority: 0, weight: 1, limits: [one] } }));
    const byTurns = () => {
      for (const holder of holders) {
        queue.occupy(holder);
        expect(queue.peek(LANES)).toBeUndefined();
        queue.vacate(holder);
      }
    };
    byTurns();
    const adds = vi.spyOn(SortedSet.prototype, 'add');
    byTurns();
    expect(adds.mock.calls.length).toBeLessThan(50);
  });

  it('is logarithmic in each of these operations, though jobs come in order', () => {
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
