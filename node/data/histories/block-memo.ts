/**
 * Remembers sums over blocks of a long list, such as the states of a step's jobs, so that a poll reads only the blocks
 * in which something has changed. Only running work is polled, so an account without unfinished jobs keeps nothing.
 */
import type { AccountViewChangeFeed } from '../../../protocol/account/changes.js';
import { IdsByKey } from '../../../protocol/account/record-groups.js';
import type { AccountView } from '../../../protocol/account/records.js';
import type { LiveJobStateListener, LiveJobStates } from '../datasets/item-info.js';

export const LIST_BLOCK_LENGTH = 32;
/** Beyond this many ids, which take about 40 MB, the memo starts again. */
const DEPENDENCIES_MAX = 400_000;

export interface SummedList<Sum> {
  /** Unique in the account. */
  name: string;
  length: number;
  /** The values besides records on which the sums depend. They are compared by identity. */
  version: readonly unknown[];
  /** Given if the sums depend on the states of jobs on this node. */
  activity?: LiveJobStates;
  /**
   * Sums the items from `from` to before `to`. It passes `dependOn` the id of each record that it looks for, except
   * those from which such a record derives: a change of a dataset's job or a collection's element counts as its own.
   */
  sum(from: number, to: number, dependOn: (id: string) => void): Sum;
}

export interface ListBlock<Sum> {
  from: number;
  to: number;
  /** Whether `read` needs no record. */
  isKnown: boolean;
  read(): Sum;
}

/** Splits a list into blocks whose sums are remembered. If they cannot be, the whole list is one block. */
export function listSummedBlocks<Sum>(view: AccountView, list: SummedList<Sum>): ListBlock<Sum>[] {
  const { changes } = view;
  const isFollowed = list.activity === undefined || list.activity.follow !== undefined;
  if (list.length <= LIST_BLOCK_LENGTH || changes === undefined || !isFollowed || !hasOpenJobs(changes))
    return [toSingleBlock(list)];
  return memos.getOrInsertComputed(changes, () => new BlockMemo(view.account, changes)).split(list);
}

export function toSingleBlock<Sum>({ length, sum }: SummedList<Sum>): ListBlock<Sum> {
  return { from: 0, to: length, isKnown: false, read: () => sum(0, length, () => {}) };
}

const memos = new WeakMap<AccountViewChangeFeed, BlockMemo>();

function hasOpenJobs(changes: AccountViewChangeFeed): boolean {
  return !changes.openJobIds()[Symbol.iterator]().next().done;
}

class BlockMemo implements LiveJobStateListener {
  private readonly sums = new Map<string, { version: readonly unknown[]; sum: unknown }>();
  /** The names of the blocks that depend on each record. */
  private dependents = new IdsByKey();
  private readonly followed = new WeakSet<LiveJobStates>();

  constructor(
    private readonly account: string,
    changes: AccountViewChangeFeed,
  ) {
    changes.onChange((kind, id) => {
      if (this.dependents.size === 0) return;
      if (kind === 'job' && !hasOpenJobs(changes)) this.clear();
      else this.forget(id);
    });
  }

  jobMoved(job: string): void {
    this.forget(job);
  }

  split<Sum>(list: SummedList<Sum>): ListBlock<Sum>[] {
    const { activity, length } = list;
    if (activity !== undefined && !this.followed.has(activity)) {
      this.followed.add(activity);
      activity.follow?.(this.account, this);
    }
    if (this.dependents.size > DEPENDENCIES_MAX) this.clear();
    const version = [length, activity, ...list.version];
    return Array.from({ length: Math.ceil(length / LIST_BLOCK_LENGTH) }, (_, index) => {
      const name = `${list.name} ${index}`;
      const [from, to] = [index * LIST_BLOCK_LENGTH, Math.min(length, (index + 1) * LIST_BLOCK_LENGTH)];
      const find = () => {
        const known = this.sums.get(name);
        return known?.version.every((value, at) => value === version[at]) ? known : undefined;
      };
      const read = () => {
        const known = find() ?? { version, sum: list.sum(from, to, (id) => this.dependents.add(id, name)) };
        this.sums.set(name, known);
        return known.sum as Sum;
      };
      return { from, to, isKnown: find() !== undefined, read };
    });
  }

  private forget(id: string): void {
    for (const name of this.dependents.get(id)) this.sums.delete(name);
  }

  private clear(): void {
    this.sums.clear();
    this.dependents = new IdsByKey();
  }
}
