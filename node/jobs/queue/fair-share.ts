/**
 * Whose job is next: groups share by weight, the accounts of a group share by weight, and within an account the higher
 * priority goes first, then the older job. A job that a limit holds lets all others pass. It knows no clock and no disk.
 *
 * Lanes that compete for the same machine are one contest with one set of shares, so what an account sends to a batch
 * system costs it no turn here. The reasons are in docs/decisions/013-queue-turns.md.
 */
import type { Claim, JobLimit } from '../destination.js';
import { Forecast } from './forecast.js';
import { Lane } from './lane.js';
import { byPriority, type Count, type Entry, type Group, isShut, type Line, type Member, merged } from './lines.js';
import { byTurn, Shares } from './shares.js';
import { type Amount, SortedSet } from './sorted-set.js';

/** Nothing of it changes while it is in the queue. */
export interface Queued {
  account: string;
  job: string;
  order: number;
  claim?: Claim | undefined;
  /** What it waits for; 'local' unless said. 'local' and 'upload' compete, any other lane is by itself. */
  lane?: string | undefined;
  /** Cores; 1 unless said. */
  cost?: number | undefined;
}

interface Contest {
  groups: Shares<Group>;
  lanes: Map<string, Lane>;
  forecast?: Forecast | undefined;
}

export class FairShare<T extends Queued> {
  private readonly contests = new Map<string, Contest>();
  private readonly byJob = new Map<string, { item: T; entry: Entry; contest: Contest }>();
  private readonly counts = new Map<string, Count>();
  private readonly occupied = new Map<string, Count[]>();
  private stamps = 0;

  get size(): number {
    return this.byJob.size;
  }

  has(job: string): boolean {
    return this.byJob.has(job);
  }

  /** Puts a job where its priority and order belong in its account: a job that is started again is not sent to the end. */
  push(item: T): void {
    if (this.byJob.has(item.job)) return;
    const lane = item.lane ?? 'local';
    const contest: Contest = this.contests.get(contestOf(lane)) ?? { groups: new Shares(), lanes: new Map() };
    this.contests.set(contestOf(lane), contest);
    if (!contest.lanes.has(lane)) contest.lanes.set(lane, new Lane());
    const line = this.lineOf(this.memberOf(contest, item), lane, item.claim?.limits ?? []);
    const priority = item.claim?.priority || 0;
    const entry = { job: item.job, order: item.order, priority, cost: inRange(item.cost), line };
    this.byJob.set(item.job, { item, entry, contest });
    line.entries.add(entry);
    changed(contest, line);
  }

  /** The job whose turn it is among these lanes and whose limits all have room. It stays in the queue. */
  peek(lanes: readonly string[]): T | undefined {
    const best = new Map<Contest, Entry>();
    for (const lane of lanes) {
      const contest = this.contests.get(contestOf(lane));
      const entry = contest?.lanes.get(lane)?.first();
      if (contest === undefined || entry === undefined) continue;
      const rival = best.get(contest);
      if (!rival || (byShare(entry.line.member, rival.line.member) || byPriority(entry, rival)) < 0) {
        best.set(contest, entry);
      }
    }
    // Tags of different contests cannot be compared, so the group that has waited longer for a turn goes first.
    const [first] = [...best.values()].sort((a, b) => a.line.member.group.stamp - b.line.member.group.stamp);
    return first && this.itemOf(first);
  }

  /** Removes a job that is to start, and charges its account and its group. False when it is not in the queue. */
  takeOut(item: Pick<Queued, 'job'>): boolean {
    const known = this.byJob.get(item.job);
    if (known === undefined) return false;
    const { cost, line } = known.entry;
    const weights = weightsOf(known.item);
    known.contest.groups.charge(line.member.group, cost / weights.group, ++this.stamps);
    line.member.group.members.charge(line.member, cost / weights.member, ++this.stamps);
    return this.remove(item.job);
  }

  /** Takes out the next job of any lane; with `fits`, the next that fits, at the price of asking those before it. */
  take(fits: (item: T) => boolean = () => true): T | undefined {
    const lanes = [...this.contests.values()].flatMap((contest) => [...contest.lanes.keys()]);
    let item = this.peek(lanes);
    if (item && !fits(item)) {
      const members = this.membersIn(lanes).flatMap((some) => some.sort(byShare));
      item = this.search(members, lanes, 'low', fits, this.size);
    }
    if (item) this.takeOut(item);
    return item;
  }

  /**
   * A job that fits from the far end of these lanes: from the account that will be done last, its last job first. At most
   * `lookMax` jobs are asked, and none that a limit holds. It stays in the queue.
   */
  last(lanes: readonly string[], fits: (item: T) => boolean, lookMax: number): T | undefined {
    const members = this.membersIn(lanes).flat();
    const costs = new Map<Member | Group, number>();
    for (const member of members) {
      const cost = freeLines(member, lanes).reduce((sum, line) => sum + line.entries.cost, 0);
      for (const share of [member, member.group]) costs.set(share, (costs.get(share) ?? 0) + cost);
    }
    const end = (share: Member | Group) => share.tag + (costs.get(share) ?? 0) / share.weight;
    members.sort(
      (a, b) => end(b.group) - end(a.group) || b.group.stamp - a.group.stamp || end(b) - end(a) || b.stamp - a.stamp,
    );
    return this.search(members, lanes, 'high', fits, lookMax);
  }

  /** Removes a job without a charge. */
  remove(job: string): boolean {
    const known = this.byJob.get(job);
    if (known === undefined) return false;
    this.byJob.delete(job);
    const { entry, contest } = known;
    const { line } = entry;
    const { member } = line;
    line.entries.delete(entry);
    changed(contest, line);
    if (line.entries.size > 0) return true;
    member.lines.delete(line.name);
    for (const gate of line.gates) this.release(gate.count);
    if (member.lines.size === 0) member.group.members.leave(member);
    if (member.group.members.waiting.size === 0) contest.groups.leave(member.group);
    // When nobody waits nobody is owed anything, and the tags begin anew.
    if (contest.groups.waiting.size === 0) this.contests.delete(contestOf(line.lane));
    return true;
  }

  /** Counts a job against its limits until `vacate`, whether or not it was in the queue and whether or not they have room. */
  occupy(item: Pick<Queued, 'job' | 'claim'>): void {
    const keys = new Set(item.claim?.limits.map((limit) => limit.key));
    if (keys.size === 0 || this.occupied.has(item.job)) return;
    const counts = [...keys].map((key) => this.use(key));
    this.occupied.set(item.job, counts);
    for (const count of counts) count.running += 1;
    for (const contest of this.contests.values()) contest.forecast = undefined;
  }

  /** Gives back what `occupy` counted, even if the job has another claim by now. */
  vacate(item: Pick<Queued, 'job'>): void {
    const counts = this.occupied.get(item.job);
    if (counts === undefined) return;
    this.occupied.delete(item.job);
    for (const count of counts) {
      count.running -= 1;
      for (const wake of count.onRoom) wake();
      count.onRoom.clear();
      this.release(count);
    }
    for (const contest of this.contests.values()) contest.forecast = undefined;
  }

  /** The first limit of a queued job that has no room. */
  heldBy(job: string): JobLimit | undefined {
    const limits = this.byJob.get(job)?.item.claim?.limits;
    return limits?.find((limit) => (this.counts.get(limit.key)?.running ?? 0) >= limit.max);
  }

  /** The competing jobs that are taken before this one, as forecast.ts counts them; undefined when it is not queued. */
  ahead(job: string): Amount | undefined {
    const known = this.byJob.get(job);
    if (known === undefined) return undefined;
    known.contest.forecast ??= new Forecast();
    return known.contest.forecast.ahead(known.entry, known.contest.groups);
  }

  /** How many jobs are taken before this one, plus one; undefined when it is not in the queue. */
  position(job: string): number | undefined {
    const ahead = this.ahead(job);
    return ahead && ahead.jobs + 1;
  }

  private memberOf(contest: Contest, item: T): Member {
    const weights = weightsOf(item);
    const name = item.claim?.group ? `group ${item.claim.group.name}` : `account ${item.account}`;
    const stamp = ++this.stamps;
    const group = contest.groups.join(name, (tag) => ({ name, tag, stamp, weight: 1, members: new Shares() }));
    const member = group.members.join(item.account, (tag) => {
      return { name: item.account, tag, stamp, weight: 1, group, lines: new Map() };
    });
    group.weight = weights.group;
    member.weight = weights.member;
    return member;
  }

  private lineOf(member: Member, lane: string, limits: readonly JobLimit[]): Line {
    const named = limits.map(({ key, max }) => ({ key, max, name: JSON.stringify([key, max]) }));
    named.sort((a, b) => (a.name < b.name ? -1 : 1));
    const name = [JSON.stringify(lane), ...named.map((limit) => limit.name)].join();
    let line = member.lines.get(name);
    if (line === undefined) {
      const gates = named.map((limit) => ({ name: limit.name, max: limit.max, count: this.use(limit.key) }));
      line = { name, member, lane, gates, entries: new SortedSet(byPriority, costOf) };
      member.lines.set(name, line);
    }
    return line;
  }

  private use(key: string): Count {
    const count = this.counts.get(key) ?? { key, running: 0, users: 0, onRoom: new Set() };
    this.counts.set(key, count);
    count.users += 1;
    return count;
  }

  private release(count: Count): void {
    count.users -= 1;
    if (count.users === 0) this.counts.delete(count.key);
  }

  /** The members of each contest that these lanes belong to. */
  private membersIn(lanes: readonly string[]): Member[][] {
    return [...new Set(lanes.map(contestOf))].map((name) => {
      const groups = [...(this.contests.get(name)?.groups.waiting.values() ?? [])];
      return groups.flatMap((group) => [...group.members.waiting.values()]);
    });
  }

  private search(
    members: readonly Member[],
    lanes: readonly string[],
    end: 'low' | 'high',
    fits: (item: T) => boolean,
    lookMax: number,
  ): T | undefined {
    let looks = 0;
    for (const member of members) {
      for (const entry of merged(freeLines(member, lanes), end)) {
        if (++looks > lookMax) return undefined;
        const item = this.itemOf(entry);
        if (fits(item)) return item;
      }
    }
    return undefined;
  }

  private itemOf(entry: Entry): T {
    return this.byJob.get(entry.job)?.item as T;
  }
}

function contestOf(lane: string): string {
  return lane === 'upload' ? 'local' : lane;
}

function changed(contest: Contest, line: Line): void {
  contest.lanes.get(line.lane)?.update(line);
  contest.forecast = undefined;
}

function costOf(entry: Entry): number {
  return entry.cost;
}

function byShare(a: Member, b: Member): number {
  return byTurn(a.group, b.group) || byTurn(a, b);
}

function freeLines(member: Member, lanes: readonly string[]): Line[] {
  return [...member.lines.values()].filter((line) => lanes.includes(line.lane) && !line.gates.some(isShut));
}

function weightsOf({ claim }: Queued): { group: number; member: number } {
  return { group: inRange(claim?.group?.weight ?? claim?.weight), member: inRange(claim?.weight) };
}

/** A weight or a cost. One turn that is free, or endless, would spoil the tags of everybody. */
function inRange(figure: number | undefined): number {
  return figure === undefined || Number.isNaN(figure) ? 1 : Math.min(1e6, Math.max(1e-3, figure));
}
