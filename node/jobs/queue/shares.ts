/**
 * Start-time fair queueing for one level: the groups of a queue, or the accounts of a group.
 *
 * Each share has a tag, the virtual time of its next turn. The lowest tag goes first, and a turn advances it by cost /
 * weight. A new share starts at `entryTag`, one minimal turn after the current time, and a share that takes a turn
 * moves to at least that tag. A new share thus waits at most one turn of each other share, and equal shares go
 * round-robin.
 */

export interface FairShareVirtualTime {
  tag: number;
  /** Sequence number of the last update of the virtual time. Among equal virtual times, the lower number goes first. */
  stamp: number;
}

export interface FairShareParticipant extends FairShareVirtualTime {
  name: string;
  /**
   * Fair-share weight of the account's or group's newest job. Used only for forecasts; a job start is charged at that
   * job's own weight.
   */
  weight: number;
}

export function compareVirtualTime(a: FairShareVirtualTime, b: FairShareVirtualTime): number {
  return a.tag - b.tag || a.stamp - b.stamp;
}

export class FairShareQueueLevel<S extends FairShareParticipant> {
  /** The accounts or groups that have queued jobs, by name. */
  readonly waiting = new Map<string, S>();
  /** The fair queue's current virtual time, set when a job was last started. */
  now = 0;
  private entryTag = 0;
  private smallestTurn = 1;
  /**
   * Virtual times of accounts or groups that have no queued jobs left. Retained until the queue's time passes them, so
   * that rejoining does not erase past usage.
   */
  private readonly debts = new Map<string, number>();
  private sweepAt = 0;

  /**
   * Returns the fair-share state of the named account or group, creating it with `make` if it has no queued jobs yet.
   */
  join(name: string, make: (tag: number) => S): S {
    const known = this.waiting.get(name);
    if (known) return known;
    this.entryTag = Math.max(this.entryTag, this.now + this.smallestTurn);
    const share = make(Math.max(this.entryTag, this.debts.get(name) ?? 0));
    this.debts.delete(name);
    this.waiting.set(name, share);
    return share;
  }

  charge(share: S, amount: number, stamp: number): void {
    // Charge from the current virtual time, so that a blocked account or group does not accumulate fair-share credit.
    this.now = Math.max(this.now, share.tag);
    this.smallestTurn = Math.min(this.smallestTurn, amount);
    share.tag = Math.max(this.now + amount, this.entryTag);
    share.stamp = stamp;
  }

  leave(share: S): void {
    this.waiting.delete(share.name);
    this.debts.set(share.name, share.tag);
    if (this.debts.size < this.sweepAt) return;
    for (const [name, tag] of this.debts) if (tag <= this.now) this.debts.delete(name);
    this.sweepAt = 2 * this.debts.size + 16;
  }
}
