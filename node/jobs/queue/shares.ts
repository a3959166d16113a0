/**
 * One level of weighted turns: the groups of a queue, or the accounts of a group. It is start-time fair queueing.
 *
 * Each share has a tag, the virtual time of its next turn. The lowest goes first, and a turn moves the tag on by
 * cost / weight. A newcomer's tag is the `door`, one smallest turn after the present, and whoever has a turn goes behind
 * the door. So a newcomer waits for at most one turn of each other share, and equal shares simply go round.
 */

export interface Turn {
  tag: number;
  /** When the tag was given, as a count: among equal tags the earlier goes first. */
  stamp: number;
}

export interface Share extends Turn {
  name: string;
  /** That of its newest job. It serves forecasts only, since a turn is charged by the job that is taken. */
  weight: number;
}

export function byTurn(a: Turn, b: Turn): number {
  return a.tag - b.tag || a.stamp - b.stamp;
}

export class Shares<S extends Share> {
  /** Those that have jobs in the queue. */
  readonly waiting = new Map<string, S>();
  /** The virtual time at which the last turn began. */
  now = 0;
  private door = 0;
  private smallestTurn = 1;
  /** The tags of those that have left, kept until the present has passed them: leaving must not cancel a charge. */
  private readonly debts = new Map<string, number>();
  private sweepAt = 0;

  /** The share of that name; `make` is asked for it when it has no job in the queue yet. */
  join(name: string, make: (tag: number) => S): S {
    const known = this.waiting.get(name);
    if (known) return known;
    this.door = Math.max(this.door, this.now + this.smallestTurn);
    const share = make(Math.max(this.door, this.debts.get(name) ?? 0));
    this.debts.delete(name);
    this.waiting.set(name, share);
    return share;
  }

  charge(share: S, amount: number, stamp: number): void {
    // A share that could not use its turns starts from the present, so it has saved up nothing.
    this.now = Math.max(this.now, share.tag);
    this.smallestTurn = Math.min(this.smallestTurn, amount);
    share.tag = Math.max(this.now + amount, this.door);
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
