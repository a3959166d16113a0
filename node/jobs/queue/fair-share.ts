/**
 * In-memory fair-share scheduling. Groups share by weight, as do the accounts in a group. Within an account, higher
 * priority goes first, then the older job. A job blocked by a concurrency limit does not block others.
 *
 * Lanes (sub-queues) that compete for the same machine form one pool with one set of shares, so an account's batch jobs
 * do not reduce its local share. See docs/design/decisions/013-queue-turns.md.
 */
import type { JobConcurrencyLimit, JobQueuePriorityAndLimits } from '../destination.js';
import { QueuePositionForecast } from './forecast.js';
import { RunnableJobIndex } from './lane.js';
import {
  type AccountJobSubqueue,
  compareJobPriority,
  isConcurrencyLimitReached,
  type JobQueueEntry,
  type JobQueueFairShareAccount,
  type JobQueueFairShareGroup,
  mergeAccountSubqueuesByPriority,
  type RunningJobCounter,
} from './lines.js';
import { compareVirtualTime, FairShareQueueLevel } from './shares.js';
import { type JobCountAndRequestedCores, SortedSet } from './sorted-set.js';

/** A job in the fair-share queue. Its fields must not change while it is queued. */
export interface FairShareQueueEntry {
  account: string;
  job: string;
  order: number;
  claim?: JobQueuePriorityAndLimits | undefined;
  /** The sub-queue, 'local' by default. 'local' and 'upload' compete for slots; any other lane is independent. */
  lane?: string | undefined;
  /** Number of cores that the job needs. Defaults to 1. */
  cost?: number | undefined;
}

interface Pool {
  groups: FairShareQueueLevel<JobQueueFairShareGroup>;
  lanes: Map<string, RunnableJobIndex>;
  forecast?: QueuePositionForecast | undefined;
}

export class FairShareQueue<T extends FairShareQueueEntry> {
  private readonly pools = new Map<string, Pool>();
  private readonly byJob = new Map<string, { item: T; entry: JobQueueEntry; contest: Pool }>();
  private readonly counts = new Map<string, RunningJobCounter>();
  private readonly occupied = new Map<string, RunningJobCounter[]>();
  private readonly laneSizes = new Map<string, number>();
  private stamps = 0;

  get size(): number {
    return this.byJob.size;
  }

  /** The number of queued jobs that wait for a slot, which transfers do not. */
  get sizeWithoutTransfers(): number {
    return this.size - (this.laneSizes.get('transfer') ?? 0);
  }

  has(job: string): boolean {
    return this.byJob.has(job);
  }

  /** Inserts a job by priority and acceptance order, so a restarted job regains its position within its account. */
  push(item: T): void {
    if (this.byJob.has(item.job)) return;
    const lane = item.lane ?? 'local';
    const contest: Pool = this.pools.get(poolName(lane)) ?? { groups: new FairShareQueueLevel(), lanes: new Map() };
    this.pools.set(poolName(lane), contest);
    if (!contest.lanes.has(lane)) contest.lanes.set(lane, new RunnableJobIndex());
    const line = this.lineOf(this.memberOf(contest, item), lane, item.claim?.limits ?? []);
    const priority = item.claim?.priority || 0;
    const entry = { job: item.job, order: item.order, priority, cost: clamp(item.cost), line };
    this.byJob.set(item.job, { item, entry, contest });
    this.laneSizes.set(lane, (this.laneSizes.get(lane) ?? 0) + 1);
    line.entries.add(entry);
    changed(contest, line);
  }

  /** Returns the next job in these sub-queues that no concurrency limit blocks, without removing it. */
  peek(lanes: readonly string[]): T | undefined {
    const best = new Map<Pool, JobQueueEntry>();
    for (const lane of lanes) {
      const contest = this.pools.get(poolName(lane));
      const entry = contest?.lanes.get(lane)?.first();
      if (contest === undefined || entry === undefined) continue;
      const rival = best.get(contest);
      if (!rival || (byShare(entry.line.member, rival.line.member) || compareJobPriority(entry, rival)) < 0) {
        best.set(contest, entry);
      }
    }
    // Fair-share virtual times of independent sub-queues are not comparable, so prefer the group that has waited
    // longest.
    const [first] = [...best.values()].sort((a, b) => a.line.member.group.stamp - b.line.member.group.stamp);
    return first && this.itemOf(first);
  }

  /** Dequeues a job to start it, and charges its account's and group's share. Returns false if it is not queued. */
  takeOut(item: Pick<FairShareQueueEntry, 'job'>): boolean {
    const known = this.byJob.get(item.job);
    if (known === undefined) return false;
    const { cost, line } = known.entry;
    const weights = weightsOf(known.item);
    known.contest.groups.charge(line.member.group, cost / weights.group, ++this.stamps);
    line.member.group.members.charge(line.member, cost / weights.member, ++this.stamps);
    return this.remove(item.job);
  }

  /** Removes and returns the next job of any lane that satisfies `fits`. Skipping jobs takes linear time. */
  take(fits: (item: T) => boolean = () => true): T | undefined {
    const lanes = [...this.pools.values()].flatMap((contest) => [...contest.lanes.keys()]);
    let item = this.peek(lanes);
    if (item && !fits(item)) {
      const members = this.membersIn(lanes).flatMap((some) => some.sort(byShare));
      item = this.search(members, lanes, 'low', fits, this.size);
    }
    if (item) this.takeOut(item);
    return item;
  }

  /** Yields the jobs that no limit blocks, account by account in fair-share order. The queue must not change meanwhile. */
  *upcoming(lanes: readonly string[]): Iterable<T> {
    for (const member of this.membersIn(lanes).flatMap((some) => some.sort(byShare))) {
      for (const entry of mergeAccountSubqueuesByPriority(freeLines(member, lanes), 'low')) yield this.itemOf(entry);
    }
  }

  /**
   * Searches from the back of the given sub-queues for a job that satisfies `fits`, starting with the account that will
   * finish last. Examines at most `lookMax` jobs, skips those blocked by a limit, and removes nothing.
   */
  last(lanes: readonly string[], fits: (item: T) => boolean, lookMax: number): T | undefined {
    const members = this.membersIn(lanes).flat();
    const costs = new Map<JobQueueFairShareAccount | JobQueueFairShareGroup, number>();
    for (const member of members) {
      const cost = freeLines(member, lanes).reduce((sum, line) => sum + line.entries.cost, 0);
      for (const share of [member, member.group]) costs.set(share, (costs.get(share) ?? 0) + cost);
    }
    const end = (share: JobQueueFairShareAccount | JobQueueFairShareGroup) =>
      share.tag + (costs.get(share) ?? 0) / share.weight;
    members.sort(
      (a, b) => end(b.group) - end(a.group) || b.group.stamp - a.group.stamp || end(b) - end(a) || b.stamp - a.stamp,
    );
    return this.search(members, lanes, 'high', fits, lookMax);
  }

  /** Removes a job without charging its account's share. */
  remove(job: string): boolean {
    const known = this.byJob.get(job);
    if (known === undefined) return false;
    this.byJob.delete(job);
    const { entry, contest } = known;
    const { line } = entry;
    const { member } = line;
    this.laneSizes.set(line.lane, (this.laneSizes.get(line.lane) ?? 1) - 1);
    line.entries.delete(entry);
    changed(contest, line);
    if (line.entries.size > 0) return true;
    member.lines.delete(line.name);
    for (const gate of line.gates) this.release(gate.count);
    if (member.lines.size === 0) member.group.members.leave(member);
    if (member.group.members.waiting.size === 0) contest.groups.leave(member.group);
    // Reset the fair-share accounting once no job in the pool is waiting, since past usage then no longer matters.
    if (contest.groups.waiting.size === 0) this.pools.delete(poolName(line.lane));
    return true;
  }

  /** Counts a job against its concurrency limits until `vacate`, even if it was not queued or exceeds them. */
  occupy(item: Pick<FairShareQueueEntry, 'job' | 'claim'>): void {
    const keys = new Set(item.claim?.limits.map((limit) => limit.key));
    if (keys.size === 0 || this.occupied.has(item.job)) return;
    const counts = [...keys].map((key) => this.use(key));
    this.occupied.set(item.job, counts);
    for (const count of counts) count.running += 1;
    for (const contest of this.pools.values()) contest.forecast = undefined;
  }

  /** Releases the limits that `occupy` counted, even if the job's limits have changed since. */
  vacate(item: Pick<FairShareQueueEntry, 'job'>): void {
    const counts = this.occupied.get(item.job);
    if (counts === undefined) return;
    this.occupied.delete(item.job);
    for (const count of counts) {
      count.running -= 1;
      for (const wake of count.onRoom) wake();
      count.onRoom.clear();
      this.release(count);
    }
    for (const contest of this.pools.values()) contest.forecast = undefined;
  }

  /** Returns the first concurrency limit that blocks a queued job, if any. */
  heldBy(job: string): JobConcurrencyLimit | undefined {
    return this.findReachedLimit(this.byJob.get(job)?.item.claim);
  }

  findReachedLimit(claim: JobQueuePriorityAndLimits | undefined): JobConcurrencyLimit | undefined {
    return claim?.limits.find((limit) => (this.counts.get(limit.key)?.running ?? 0) >= limit.max);
  }

  /** Estimates the number and cores of the jobs that will start before this one. Undefined if it is not queued. */
  ahead(job: string): JobCountAndRequestedCores | undefined {
    const known = this.byJob.get(job);
    if (known === undefined) return undefined;
    known.contest.forecast ??= new QueuePositionForecast();
    return known.contest.forecast.ahead(known.entry, known.contest.groups);
  }

  /** Returns the job's 1-based queue position, or undefined if it is not queued. */
  position(job: string): number | undefined {
    const ahead = this.ahead(job);
    return ahead && ahead.jobs + 1;
  }

  private memberOf(contest: Pool, item: T): JobQueueFairShareAccount {
    const weights = weightsOf(item);
    const name = item.claim?.group ? `group ${item.claim.group.name}` : `account ${item.account}`;
    const stamp = ++this.stamps;
    const group = contest.groups.join(name, (tag) => ({
      name,
      tag,
      stamp,
      weight: 1,
      members: new FairShareQueueLevel(),
    }));
    const member = group.members.join(item.account, (tag) => {
      return { name: item.account, tag, stamp, weight: 1, group, lines: new Map() };
    });
    group.weight = weights.group;
    member.weight = weights.member;
    return member;
  }

  private lineOf(
    member: JobQueueFairShareAccount,
    lane: string,
    limits: readonly JobConcurrencyLimit[],
  ): AccountJobSubqueue {
    const named = limits.map(({ key, max }) => ({ key, max, name: JSON.stringify([key, max]) }));
    named.sort((a, b) => (a.name < b.name ? -1 : 1));
    const name = [JSON.stringify(lane), ...named.map((limit) => limit.name)].join();
    let line = member.lines.get(name);
    if (line === undefined) {
      const gates = named.map((limit) => ({ name: limit.name, max: limit.max, count: this.use(limit.key) }));
      line = { name, member, lane, gates, entries: new SortedSet(compareJobPriority, costOf) };
      member.lines.set(name, line);
    }
    return line;
  }

  private use(key: string): RunningJobCounter {
    const count = this.counts.get(key) ?? { key, running: 0, users: 0, onRoom: new Set() };
    this.counts.set(key, count);
    count.users += 1;
    return count;
  }

  private release(count: RunningJobCounter): void {
    count.users -= 1;
    if (count.users === 0) this.counts.delete(count.key);
  }

  /** Returns the accounts that have queued jobs, for each pool of slots that these sub-queues use. */
  private membersIn(lanes: readonly string[]): JobQueueFairShareAccount[][] {
    return [...new Set(lanes.map(poolName))].map((name) => {
      const groups = [...(this.pools.get(name)?.groups.waiting.values() ?? [])];
      return groups.flatMap((group) => [...group.members.waiting.values()]);
    });
  }

  private search(
    members: readonly JobQueueFairShareAccount[],
    lanes: readonly string[],
    end: 'low' | 'high',
    fits: (item: T) => boolean,
    lookMax: number,
  ): T | undefined {
    let examined = 0;
    for (const member of members) {
      for (const entry of mergeAccountSubqueuesByPriority(freeLines(member, lanes), end)) {
        if (++examined > lookMax) return undefined;
        const item = this.itemOf(entry);
        if (fits(item)) return item;
      }
    }
    return undefined;
  }

  private itemOf(entry: JobQueueEntry): T {
    return this.byJob.get(entry.job)?.item as T;
  }
}

function poolName(lane: string): string {
  return lane === 'upload' ? 'local' : lane;
}

function changed(contest: Pool, line: AccountJobSubqueue): void {
  contest.lanes.get(line.lane)?.update(line);
  contest.forecast = undefined;
}

function costOf(entry: JobQueueEntry): number {
  return entry.cost;
}

function byShare(a: JobQueueFairShareAccount, b: JobQueueFairShareAccount): number {
  return compareVirtualTime(a.group, b.group) || compareVirtualTime(a, b);
}

function freeLines(member: JobQueueFairShareAccount, lanes: readonly string[]): AccountJobSubqueue[] {
  return [...member.lines.values()].filter(
    (line) => lanes.includes(line.lane) && !line.gates.some(isConcurrencyLimitReached),
  );
}

function weightsOf({ claim }: FairShareQueueEntry): { group: number; member: number } {
  return { group: clamp(claim?.group?.weight ?? claim?.weight), member: clamp(claim?.weight) };
}

/** Clamps a weight or cost. A zero or infinite charge would corrupt the virtual times of all shares. */
function clamp(value: number | undefined): number {
  return value === undefined || Number.isNaN(value) ? 1 : Math.min(1e6, Math.max(1e-3, value));
}
