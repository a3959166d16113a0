/**
 * How much is taken before a job if nothing else comes or goes. It is computed from the tags, not played through.
 *
 * While a share has its turns 0, 1, 2, …, each other share has turns at a steady rate until its jobs are used up. One
 * pass over the shares adds these ramps up for a whole stretch of turns, so the other datasets of a page cost a look-up.
 * The answer is exact where weights and costs are equal. With other weights it is off by about a turn for each share
 * that waits, and the jobs of another share are taken to be of its mean cost.
 *
 * Jobs that a limit holds are not counted, since they let the job pass, unless it has that limit too.
 */
import { type Entry, type Gate, type Group, isShut, type Line, type Member } from './lines.js';
import { byTurn, type Share, type Shares } from './shares.js';
import type { Amount } from './sorted-set.js';

const STRETCH = 128;
const STRETCHES_MAX = 256;
/** Tags are sums of fractions: two that differ by less than this part of a turn are the same. */
const ROUNDING = 1e-6;

/** It holds until the queue or the count of a limit changes. */
export class Forecast {
  private readonly stretches = new Map<string, Amount[]>();

  ahead(entry: Entry, groups: Shares<Group>): Amount {
    const { line } = entry;
    const { member } = line;
    const passes = (gate: Gate) => isShut(gate) && !line.gates.some((own) => own.name === gate.name);
    const counts = (other: Line) => !other.gates.some(passes);
    const addMember = (other: Member, sum: Amount) => {
      for (const one of other.lines.values()) {
        if (!counts(one)) continue;
        sum.jobs += one.entries.size;
        sum.cost += one.entries.cost;
      }
    };
    const addGroup = (other: Group, sum: Amount) => {
      for (const one of other.members.waiting.values()) addMember(one, sum);
    };

    const sum = { jobs: 0, cost: 0 };
    const add = (more: Amount) => {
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

  /** What the other shares of a level take before `own` has its turn number `turn`. */
  private others<S extends Share>(name: string, level: Shares<S>, own: S, turn: number, tally: Tally<S>): Amount {
    const from = turn - (turn % STRETCH);
    const key = `${from}${name}`;
    let stretch = this.stretches.get(key);
    if (stretch === undefined) {
      if (this.stretches.size >= STRETCHES_MAX) this.stretches.clear();
      stretch = stretchOf(level, own, from, tally);
      this.stretches.set(key, stretch);
    }
    return stretch[turn - from] as Amount;
  }
}

type Tally<S> = (share: S, sum: Amount) => void;

function stretchOf<S extends Share>(level: Shares<S>, own: S, from: number, tally: Tally<S>): Amount[] {
  const mine = { jobs: 0, cost: 0 };
  tally(own, mine);
  const ownStart = Math.max(own.tag, level.now);
  const ownStep = mine.cost / mine.jobs / own.weight;
  // From its index on, each of these adds to the sum a constant and a slope, in jobs and in cores.
  const bends = Array.from({ length: STRETCH }, () => ({ jobs: 0, cost: 0, jobsSlope: 0, costSlope: 0 }));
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
    tally(other, has);
    if (has.jobs === 0) continue;
    const meanCost = has.cost / has.jobs;
    const step = meanCost / other.weight;
    const start = Math.max(other.tag, level.now);
    const turns = (ownStart - start + from * ownStep) / step;
    // A tie goes to the one that reaches the tag first, and that is the one that has had fewer turns to get there.
    const winsTie = start === ownStart ? byTurn(other, own) < 0 : start > ownStart;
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
