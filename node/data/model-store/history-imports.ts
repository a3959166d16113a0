/** Writes what was read of an archive into an account. */

import type { HistoryRecord } from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { type ChangeWriter, writerOf } from '../bulk/changes.js';
import { own, requireMutable } from '../histories/mutable.js';
import { withDefaultAccess } from '../sharing/restrictions.js';
import { type Discarded, type ItemDrafts, itemDrafts, lazyStoreDrafts } from './import.js';
import { importJob } from './import-job.js';
import type { ReadStore } from './read.js';

export interface HistoryImportsDeps {
  log: Pick<AccountLog, 'append' | 'view'>;
  changes?: ChangeWriter;
  ids: { next(): string };
  clock: Clock;
}

export class HistoryImports {
  constructor(private readonly deps: HistoryImportsDeps) {}

  /** What was read of an archive, as a new history, and a job that says so: `job` is its id. */
  async asHistory(
    account: string,
    store: ReadStore,
    { job, ...said }: { job: string; node: string; discarded?: Discarded | undefined },
  ): Promise<HistoryRecord> {
    const { ids, clock } = this.deps;
    const id = ids.next();
    const now = clock.now();
    const view = await writerOf(this.deps).write(account, {
      name: 'importing a history',
      makes: { kind: 'history', id },
      *steps(before) {
        const access = before.get('account', account)?.newAccess;
        for (const draft of lazyStoreDrafts(store, { ...said, history: id, now, nextId: () => ids.next() })) {
          yield draft && withDefaultAccess(draft, access);
        }
        yield* importJob(job, id, now, said.node);
      },
    });
    return own(view, id);
  }

  /** Its datasets and collections, after what is in the history. Errors: `histories/not-found`, `histories/immutable`. */
  async into(
    account: string,
    history: string,
    store: ReadStore,
    said: { node: string; discarded?: Discarded | undefined },
  ): Promise<Pick<ItemDrafts, 'datasets' | 'collections'>> {
    const { ids, clock, log } = this.deps;
    const place = { ...said, history, now: clock.now(), nextId: () => ids.next() };
    let made: ItemDrafts | undefined;
    await log.append(account, (before) => {
      requireMutable(own(before, history));
      made = itemDrafts(store, { ...place, firstHid: before.nextHid(history) });
      return made.drafts.map((draft) => withDefaultAccess(draft, own(before, history).newAccess));
    });
    return made ?? { datasets: [], collections: [] };
  }
}
