/**
 * Predicts how many jobs start before a given job if the queue does not change. The result is computed from virtual
 * times instead of simulated.
 *
 * While one share takes its turns 0, 1, 2, …, every other share takes turns at a constant rate until it runs out of
 * jobs. One pass sums these linear functions for a block of turns, so nearby jobs need only a lookup. The result is
 * exact for equal weights and costs. Otherwise it is off by about one turn per waiting share, and other shares' jobs
 * are assumed to have their mean cost.
 *
 * Jobs blocked by a limit are not counted, unless the given job has the same limit.
 */

import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import {
  type AccountJobSubqueue,
  isConcurrencyLimitReached,
  type JobConcurrencyGate,
  type JobQueueEntry,
  type JobQueueFairShareAccount,
  type JobQueueFairShareGroup,
} from './lines.js';
import { compareVirtualTime, type FairShareParticipant, type FairShareQueueLevel } from './shares.js';
import type { JobCountAndRequestedCores } from './sorted-set.js';

const BLOCK_TURNS = 128;
const BLOCKS_MAX = 256;
/** Floating-point tolerance for comparing virtual times, as a fraction of a turn. */
const ROUNDING = 1e-6;

/** Cached predictions of queue positions. Valid until the queue or a limit's running count changes. */
export class QueuePositionForecast {
  private readonly blocks = new LruCache<string, JobCountAndRequestedCores[]>(BLOCKS_MAX);

  ahead(entry: JobQueueEntry, groups: FairShareQueueLevel<JobQueueFairShareGroup>): JobCountAndRequestedCores {
    const { line } = entry;
    const { member } = line;
    const passes = (gate: JobConcurrencyGate) =>
      isConcurrencyLimitReached(gate) && !line.gates.some((own) => own.name === gate.name);
    const counts = (other: AccountJobSubqueue) => !other.gates.some(passes);
    const addMember = (other: JobQueueFairShareAccount, sum: JobCountAndRequestedCores) => {
      for (const one of other.lines.values()) {
        if (!counts(one)) continue;
        sum.jobs += one.entries.size;
        sum.cost += one.entries.cost;
      }
    };
    const addGroup = (other: JobQueueFairShareGroup, sum: JobCountAndRequestedCores) => {
      for (const one of other.members.waiting.values()) addMember(one, sum);
    };

    const sum = { jobs: 0, cost: 0 };
    const add = (more: JobCountAndRequestedCores) => {
      sum.jobs += more.jobs;
      sum.cost += more.cost;
    };
    for (const own of member.lines.values()) if (counts(own)) add(own.entries.before(entry));
    const name = JSON.stringify([member.group.name, member.name, line.name]);
    const { members } = member.group;
    if (members.waiting.size > 1) add(this.others(`members${name}`, members, member, sum.jobs, addMember));
    if (groups.waiting.size > 1) add(this.others(`groups${name}`, groups, member.group, sum.jobs, addGroup));
    return sum;
  }

  /** Returns the jobs and cores that competing accounts or groups start before `own` starts its job number `turn`. */
  private others<S extends FairShareParticipant>(
    name: string,
    level: FairShareQueueLevel<S>,
    own: S,
    turn: number,
    accumulate: Accumulator<S>,
  ): JobCountAndRequestedCores {
    const from = turn - (turn % BLOCK_TURNS);
    const block = this.blocks.getOrMake(`${from}${name}`, () => computeBlock(level, own, from, accumulate));
    return block[turn - from] as JobCountAndRequestedCores;
  }
}

type Accumulator<S> = (share: S, sum: JobCountAndRequestedCores) => void;

function computeBlock<S extends FairShareParticipant>(
  level: FairShareQueueLevel<S>,
  own: S,
  from: number,
  accumulate: Accumulator<S>,
): JobCountAndRequestedCores[] {
  const mine = { jobs: 0, cost: 0 };
  accumulate(own, mine);
  const ownStart = Math.max(own.tag, level.now);
  const ownStep = mine.cost / mine.jobs / own.weight;
  // Breakpoints of a piecewise linear sum. Each adds a constant and a slope, in jobs and cores, from its index onwards.
  const bends = Array.from({ length: BLOCK_TURNS }, () => ({ jobs: 0, cost: 0, jobsSlope: 0, costSlope: 0 }));
  const bend = (at: number, jobs: number, slope: number, meanCost: number) => {
    const one = bends[Math.max(0, Math.ceil(at))];
    if (one === undefined) return;
    one.jobs += jobs;
    one.cost += jobs * meanCost;
    one.jobsSlope += slope;
    one.costSlope += slope * meanCost;
  };
  for (const other of level.waiting.values()) {
    if (other === own) continue;
    const has = { jobs: 0, cost: 0 };
    accumulate(other, has);
    if (has.jobs === 0) continue;
    const meanCost = has.cost / has.jobs;
    const step = meanCost / other.weight;
    const start = Math.max(other.tag, level.now);
    const turns = (ownStart - start + from * ownStep) / step;
    // Decide which of two accounts or groups goes first when their fair-share virtual times tie: the one that needs
    // fewer job starts to reach that time.
    const winsTie = start === ownStart ? compareVirtualTime(other, own) < 0 : start > ownStart;
    const taken = winsTie ? Math.floor(turns + ROUNDING) + 1 : Math.ceil(turns - ROUNDING);
    const rate = ownStep / step;
    bend(-taken / rate, taken, rate, meanCost);
    bend((has.jobs - taken) / rate, has.jobs - taken, -rate, meanCost);
  }
  const sum = { jobs: 0, cost: 0, jobsSlope: 0, costSlope: 0 };
  return bends.map((one, index) => {
    sum.jobs += one.jobs;
    sum.cost += one.cost;
    sum.jobsSlope += one.jobsSlope;
    sum.costSlope += one.costSlope;
    const exact = sum.jobs + sum.jobsSlope * index;
    const jobs = Math.max(0, Math.round(exact));
    return { jobs, cost: jobs === 0 ? 0 : (sum.cost + sum.costSlope * index) * (jobs / exact) };
  });
}
