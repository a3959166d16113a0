/**
 * Migrates account logs from format 1 to 2. Entries are never modified. Format 2 adds the record index and the
 * indexes of owners, shared items and blob references.
 */
import { describeError, isDomainError } from '../runtime/errors.js';
import type { MigrationStep } from '../runtime/store/migrations/migration.js';
import { LEVELDB_FOLDER_NAME } from '../runtime/store/migrations/store-format.js';
import { loadAccountFromDisk } from './account-loader.js';
import { ACCOUNT_LOG_DB_NAMESPACES } from './namespaces.js';
import { AccountRebuildMonitor } from './rebuild-monitor.js';
import { ACCOUNT_LOG_REDUCER_VERSION } from './reduce.js';
import { AccountLogRowParser, accountLogSummaryRowSchema } from './rows.js';

export const buildAccountIndexesStep: MigrationStep = {
  doing: 'indexing the accounts',
  async run({ store, folder, clock, log, progress }) {
    const rows = new AccountLogRowParser({ folder: folder.file(LEVELDB_FOLDER_NAME) });
    let total = 0;
    for await (const _ of store.iterate(ACCOUNT_LOG_DB_NAMESPACES.account)) total += 1;
    const rebuilds = new AccountRebuildMonitor({ clock, log, listOutdated: async () => [] });
    let done = 0;
    progress(done, total);
    for await (const [account, bytes] of store.iterate(ACCOUNT_LOG_DB_NAMESPACES.account)) {
      try {
        const { reducer, outlines } = rows.json(
          accountLogSummaryRowSchema,
          ACCOUNT_LOG_DB_NAMESPACES.account,
          account,
          bytes,
        );
        const supervise = rebuilds.superviseAccount(account, () => {});
        const request = { account, generation: 0, check: false, save: true, applied: clock.now(), supervise };
        if (reducer !== ACCOUNT_LOG_REDUCER_VERSION || outlines !== 1)
          await loadAccountFromDisk({ store, clock, rows }, request);
      } catch (error) {
        // A corrupt account stays unreadable, as before, but must not block the upgrade for other users.
        if (!isDomainError(error, 'log/corrupt')) throw error;
        log.error({ account, reason: describeError(error) }, 'skipped a corrupt account');
      }
      done += 1;
      progress(done, total);
    }
  },
};
