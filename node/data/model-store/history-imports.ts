/** Imports a parsed history archive into an account. */

import type { HistoryRecord } from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { type BulkAccountLogWriter, getBulkAccountLogWriter } from '../bulk/changes.js';
import { clipText } from '../datasets/outcome-size.js';
import { requireMutable, requireOwnHistory } from '../histories/mutable.js';
import { withArchiveAccess } from '../sharing/derivation.js';
import {
  type DiscardedDataPolicy,
  generateHistoryImport,
  generateItemImport,
  type ImportedHistoryItems,
} from './import.js';
import { buildHistoryImportJobDrafts } from './import-job.js';
import type { ParsedModelStore } from './read.js';

export interface HistoryImportsDeps {
  log: Pick<AccountLog, 'append' | 'view' | 'acceptsLongEntries'>;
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
    const { acceptsLongEntries } = this.deps.log;
    const id = ids.next();
    const now = clock.now();
    const view = await getBulkAccountLogWriter(this.deps).write(account, {
      name: 'importing a history',
      subject: { action: 'Importing', histories: [id], name: clipText(store.history?.name ?? '', 255) },
      makes: { kind: 'history', id },
      *steps(before) {
        const access = before.get('account', account)?.newAccess;
        const target = { ...options, history: id, now, access, acceptsLongEntries, nextId: () => ids.next() };
        yield* withArchiveAccess(generateHistoryImport(store, target), access);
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
  ): Promise<Pick<ImportedHistoryItems, 'datasets' | 'collections'>> {
    const { ids, clock } = this.deps;
    const { acceptsLongEntries } = this.deps.log;
    const target = { ...options, history, now: clock.now(), acceptsLongEntries, nextId: () => ids.next() };
    let imported: ImportedHistoryItems | undefined;
    await getBulkAccountLogWriter(this.deps).write(account, {
      name: 'importing items',
      subject: { action: 'Importing items into', histories: [history] },
      numbersIn: history,
      *steps(before) {
        requireMutable(requireOwnHistory(before, history));
        const access = requireOwnHistory(before, history).newAccess;
        const drafts = generateItemImport(store, { ...target, access, firstHid: before.nextHid(history) });
        imported = yield* withArchiveAccess(drafts, access);
      },
    });
    return imported ?? { datasets: [], collections: [] };
  }
}
