/** Imports a parsed history archive into an account. */

import type { HistoryRecord } from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { type BulkAccountLogWriter, getBulkAccountLogWriter } from '../bulk/changes.js';
import { requireMutable, requireOwnHistory } from '../histories/mutable.js';
import { applyArchiveAccess } from '../sharing/derivation.js';
import {
  buildItemImportDrafts,
  type DiscardedDataPolicy,
  generateHistoryImport,
  type ImportedHistoryItemLogEntries,
} from './import.js';
import { buildHistoryImportJobDrafts } from './import-job.js';
import type { ParsedModelStore } from './read.js';

export interface HistoryImportsDeps {
  log: Pick<AccountLog, 'append' | 'view'>;
  changes?: BulkAccountLogWriter;
  ids: { next(): string };
  clock: Clock;
}

export class HistoryImports {
  constructor(private readonly deps: HistoryImportsDeps) {}

  /** Imports a parsed archive as a new history, and records a finished job with the id `job`. */
  async asHistory(
    account: string,
    store: ParsedModelStore,
    { job, ...options }: { job: string; node: string; discarded?: DiscardedDataPolicy | undefined },
  ): Promise<HistoryRecord> {
    const { ids, clock } = this.deps;
    const id = ids.next();
    const now = clock.now();
    const view = await getBulkAccountLogWriter(this.deps).write(account, {
      name: 'importing a history',
      makes: { kind: 'history', id },
      *steps(before) {
        const access = before.get('account', account)?.newAccess;
        const target = { ...options, history: id, now, access, nextId: () => ids.next() };
        for (const draft of generateHistoryImport(store, target)) {
          yield draft && applyArchiveAccess(draft, access);
        }
        yield* buildHistoryImportJobDrafts(job, id, now, options.node);
      },
    });
    return requireOwnHistory(view, id);
  }

  /**
   * Appends an archive's datasets and collections to an existing history.
   * @throws `histories/not-found`, `histories/immutable`
   */
  async into(
    account: string,
    history: string,
    store: ParsedModelStore,
    options: { node: string; discarded?: DiscardedDataPolicy | undefined },
  ): Promise<Pick<ImportedHistoryItemLogEntries, 'datasets' | 'collections'>> {
    const { ids, clock, log } = this.deps;
    const target = { ...options, history, now: clock.now(), nextId: () => ids.next() };
    let imported: ImportedHistoryItemLogEntries | undefined;
    await log.append(account, (before) => {
      requireMutable(requireOwnHistory(before, history));
      const access = requireOwnHistory(before, history).newAccess;
      imported = buildItemImportDrafts(store, { ...target, access, firstHid: before.nextHid(history) });
      return imported.drafts.map((draft) => applyArchiveAccess(draft, access));
    });
    return imported ?? { datasets: [], collections: [] };
  }
}
