/**
 * Finds the first job in a lane that no concurrency limit blocks, without rescanning the blocked jobs.
 *
 * Each line (an account's jobs with the same limits) is in one bucket, ordered by group, account and first job. It
 * starts in the ready bucket. If a limit blocks it when its turn comes, it moves to that limit's bucket, which sleeps
 * until a job under the limit finishes. A woken bucket returns only its first line to the ready bucket, so a limit
 * shared by a thousand accounts takes only a few steps. A line blocked by a second limit moves to the bucket for both,
 * so that it does not bounce between them. Every inspection of a bucket removes a line, which amortises its cost.
 */
import {
  type AccountJobSubqueue,
  compareJobPriority,
  isConcurrencyLimitReached,
  type JobConcurrencyGate,
  type JobQueueEntry,
  type JobQueueFairShareAccount,
  type JobQueueFairShareGroup,
} from './lines.js';
import { compareVirtualTime, type FairShareParticipant, type FairShareVirtualTime } from './shares.js';
import { SortedSet } from './sorted-set.js';

interface ShareEntry<S, C> extends FairShareVirtualTime {
  share: S;
  content: C;
}

/**
 * Accounts or groups in fair-share order. Their virtual times only grow, so an entry is refreshed lazily when it
 * reaches the front.
 */
class ShareOrder<S extends FairShareParticipant, C> {
  private readonly order = new SortedSet<ShareEntry<S, C>>(compareVirtualTime);
  private readonly entries = new Map<S, ShareEntry<S, C>>();

  constructor(private readonly make: () => C) {}

  get size(): number {
    return this.entries.size;
  }

  of(share: S): C {
    let entry = this.entries.get(share);
    if (entry === undefined) {
      entry = { share, tag: share.tag, stamp: share.stamp, content: this.make() };
      this.entries.set(share, entry);
      this.order.add(entry);
    }
    return entry.content;
  }

  delete(share: S): void {
    const entry = this.entries.get(share);
    if (entry) this.order.delete(entry);
    this.entries.delete(share);
  }

  first(): C | undefined {
    for (;;) {
      const entry = this.order.first();
      if (entry === undefined || entry.stamp === entry.share.stamp) return entry?.content;
      this.order.delete(entry);
      entry.tag = entry.share.tag;
      entry.stamp = entry.share.stamp;
      this.order.add(entry);
    }
  }
}

interface Bucket {
  name: string;
  /** The concurrency limits that all jobs in this bucket have in common. */
  gates: readonly JobConcurrencyGate[];
  /** The first job of each `AccountJobSubqueue` in this bucket, in fair-share order by group and account. */
  groups: ShareOrder<JobQueueFairShareGroup, ShareOrder<JobQueueFairShareAccount, SortedSet<JobQueueEntry>>>;
  wake: () => void;
}

export class RunnableJobIndex {
  private readonly ready = this.newBucket('', []);
  private readonly buckets = new Map<string, Bucket>();
  private readonly awake = new Set<Bucket>();
  private readonly places = new Map<AccountJobSubqueue, { room: Bucket; head: JobQueueEntry }>();

  /** Updates the index after a job was added to or removed from `line`, one account's jobs with the same limits. */
  update(line: AccountJobSubqueue): void {
    const place = this.places.get(line);
    if (place?.head !== line.entries.first()) this.move(line, place?.room ?? this.ready);
  }

  first(): JobQueueEntry | undefined {
    for (const bucket of this.awake) {
      const blocking = bucket.gates.find(isConcurrencyLimitReached);
      if (blocking) this.sleep(bucket, blocking);
      const head = blocking ? headOf(bucket) : this.firstFree(bucket);
      if (head) this.move(head.line, this.ready);
    }
    return this.firstFree(this.ready);
  }

  private firstFree(bucket: Bucket): JobQueueEntry | undefined {
    for (;;) {
      const head = headOf(bucket);
      const blocking = head?.line.gates.find(isConcurrencyLimitReached);
      if (head === undefined || blocking === undefined) return head;
      const gates = head.line.gates.filter(
        (gate) => gate === blocking || bucket.gates.some((own) => own.name === gate.name),
      );
      const name = gates.map((gate) => gate.name).join();
      const next = this.buckets.get(name) ?? this.newBucket(name, gates);
      this.buckets.set(name, next);
      this.sleep(next, blocking);
      this.move(head.line, next);
    }
  }

  private sleep(bucket: Bucket, at: JobConcurrencyGate): void {
    this.detach(bucket);
    at.count.onRoom.add(bucket.wake);
  }

  private detach(bucket: Bucket): void {
    this.awake.delete(bucket);
    for (const gate of bucket.gates) gate.count.onRoom.delete(bucket.wake);
  }

  private move(line: AccountJobSubqueue, bucket: Bucket): void {
    const { member } = line;
    const old = this.places.get(line);
    const head = line.entries.first();
    if (head === undefined) this.places.delete(line);
    else {
      bucket.groups.of(member.group).of(member).add(head);
      this.places.set(line, { room: bucket, head });
    }
    if (old === undefined) return;
    const members = old.room.groups.of(member.group);
    const heads = members.of(member);
    heads.delete(old.head);
    if (heads.size === 0) members.delete(member);
    if (members.size === 0) old.room.groups.delete(member.group);
    if (old.room.groups.size > 0) return;
    this.detach(old.room);
    this.buckets.delete(old.room.name);
  }

  private newBucket(name: string, gates: readonly JobConcurrencyGate[]): Bucket {
    const groups: Bucket['groups'] = new ShareOrder(() => new ShareOrder(() => new SortedSet(compareJobPriority)));
    const bucket: Bucket = { name, gates, groups, wake: () => this.awake.add(bucket) };
    return bucket;
  }
}

function headOf(bucket: Bucket): JobQueueEntry | undefined {
  return bucket.groups.first()?.first()?.first();
}
