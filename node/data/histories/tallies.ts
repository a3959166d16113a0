/**
 * The tallies of one account's histories: each is made when somebody first reads it, and all go when the view goes. They follow two
 * things: the view, and what this node does to jobs without writing it down. See docs/decisions/050-running-totals.md.
 */
import type { ViewChanges } from '../../../protocol/account/changes.js';
import type { AccountView } from '../../../protocol/account/records.js';
import { nextTurn } from '../../../protocol/runtime/clock.js';
import type { JobActivity, JobFollower } from '../datasets/facts.js';
import { type Backlog, clearInTurns } from './backlog.js';
import { Tally } from './tally.js';

export class Tallies implements JobFollower {
  private readonly tallies = new Map<string, Tally>();
  /** When this node last did something to a job behind each; also for histories without a tally, which lists are ordered by. */
  private readonly touched = { history: new Map<string, number>(), collection: new Map<string, number>() };

  constructor(private readonly deps: { view: AccountView; changes: ViewChanges; activity: JobActivity }) {
    for (const job of deps.changes.openJobIds()) if (deps.activity.touchedAt(job) > 0) this.jobMoved(job);
  }

  of(history: string): Tally {
    let tally = this.tallies.get(history);
    if (tally === undefined) {
      const { view, activity, changes } = this.deps;
      const touchedAt = (collection: string) => this.touched.collection.get(collection) ?? 0;
      tally = new Tally({ view, activity, touchedAt }, history, changes.followItems(history));
      this.tallies.set(history, tally);
    }
    return tally;
  }

  touchedAt(history: string): number {
    return this.touched.history.get(history) ?? 0;
  }

  jobMoved(job: string): void {
    const at = this.deps.activity.touchedAt(job);
    for (const { kind, id, history } of this.deps.changes.itemsBehind(job)) {
      this.tallies.get(history)?.changed[kind].add(id);
      raise(this.touched.history, history, at);
      if (kind === 'collection') raise(this.touched.collection, id, at);
    }
  }
}

function raise(times: Map<string, number>, id: string, at: number): void {
  if (at > (times.get(id) ?? 0)) times.set(id, at);
}

/** The key is the view's `changes`, which is replaced when everything derived from the view is outdated. */
const known = new WeakMap<JobActivity, WeakMap<ViewChanges, Tallies>>();

/** Undefined: the view or the activity does not tell what changes, so nothing can be kept. */
export function talliesOf(view: AccountView, activity: JobActivity): Tallies | undefined {
  const { changes } = view;
  if (changes === undefined || activity.follow === undefined) return undefined;
  const found = known.get(activity)?.get(changes);
  if (found !== undefined) return found;
  const tallies = new Tallies({ view, changes, activity });
  activity.follow(view.account, tallies);
  known.set(activity, (known.get(activity) ?? new WeakMap()).set(changes, tallies));
  return tallies;
}

/** Brings the tallies of these histories up to date in slices, so that reading them next holds nobody up. */
export async function catchUp(
  histories: readonly { view: AccountView; record: { id: string } }[],
  activity: JobActivity,
): Promise<void> {
  for (const { view } of histories) while (view.changes?.prepareSome()) await nextTurn();
  function* backlogs(): Iterable<Backlog> {
    for (const { view, record } of histories) {
      const tally = talliesOf(view, activity)?.of(record.id);
      if (tally !== undefined) yield tally.backlog;
    }
  }
  await clearInTurns(backlogs());
}
