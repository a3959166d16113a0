/** Imports a parsed history archive into an account. */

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

  /** Imports a parsed archive as a new history, and records a finished import job with the id `job`. */
  async asHistory(
    account: string,
    store: ReadStore,
    { job, ...options }: { job: string; node: string; discarded?: Discarded | undefined },
  ): Promise<HistoryRecord> {
    const { ids, clock } = this.deps;
    const id = ids.next();
    const now = clock.now();
    const view = await writerOf(this.deps).write(account, {
      name: 'importing a history',
      makes: { kind: 'history', id },
      *steps(before) {
        const access = before.get('account', account)?.newAccess;
        for (const draft of lazyStoreDrafts(store, { ...options, history: id, now, nextId: () => ids.next() })) {
          yield draft && withDefaultAccess(draft, access);
        }
        yield* importJob(job, id, now, options.node);
      },
    });
    return own(view, id);
  }

  /**
   * Appends an archive's datasets and collections to an existing history.
   * @throws `histories/not-found`, `histories/immutable`
   */
  async into(
    account: string,
    history: string,
    store: ReadStore,
    options: { node: string; discarded?: Discarded | undefined },
  ): Promise<Pick<ItemDrafts, 'datasets' | 'collections'>> {
    const { ids, clock, log } = this.deps;
    const target = { ...options, history, now: clock.now(), nextId: () => ids.next() };
    let imported: ItemDrafts | undefined;
    await log.append(account, (before) => {
      requireMutable(own(before, history));
      imported = itemDrafts(store, { ...target, firstHid: before.nextHid(history) });
      return imported.drafts.map((draft) => withDefaultAccess(draft, own(before, history).newAccess));
    });
    return imported ?? { datasets: [], collections: [] };
  }
}
