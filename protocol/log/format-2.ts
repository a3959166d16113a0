/**
 * Migrates account logs between formats 1 and 2. Entries are never modified. Format 2 adds the record index and the
 * indexes of owners, shared items and blob references.
 */
import { describeError, isDomainError } from '../runtime/errors.js';
import type { MigrationStep } from '../runtime/store/migrations/migration.js';
import { LEVELDB_FOLDER_NAME } from '../runtime/store/migrations/store-format.js';
import { type KeyValueStore, type KeyValueWriteOp, parseStoredJson } from '../runtime/store/store.js';
import { checkLease } from '../trust/lease.js';
import { loadAccountFromDisk } from './account-loader.js';
import { ACCOUNT_LOG_DB_NAMESPACES } from './namespaces.js';
import { AccountRebuildMonitor } from './rebuild-monitor.js';
import { ACCOUNT_LOG_REDUCER_VERSION, REDUCER_NEEDS_REBUILD } from './reduce.js';
import {
  AccountLogRowParser,
  accountLogSegmentRowSchema,
  accountLogSummaryRowSchema,
  createJsonPutOp,
} from './rows.js';

const BATCH_ROWS = 4096;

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

/**
 * Downgrade step that deletes the indexes. The older version would not maintain them, and a later upgrade would trust
 * stale rows.
 */
export const dropAccountIndexesStep: MigrationStep = {
  doing: 'removing the account indexes',
  async run({ store, progress }) {
    const { account, outline, changed, owner, listed, blob } = ACCOUNT_LOG_DB_NAMESPACES;
    const deleteFrom = (ns: string) => (key: string) => ({ ns, key, delete: true as const });
    const edits: [string, Edit][] = [
      // Mark the accounts for rebuilding first, so that nothing relies on the rows deleted next.
      [account, markForRebuild],
      ...[outline, changed, owner, listed].map((ns): [string, Edit] => [ns, deleteFrom(ns)]),
      // Retain the times at which blobs became unreferenced: they start the grace period and cannot be recomputed.
      [blob, (key, value) => (value.length === 0 ? deleteFrom(blob)(key) : undefined)],
    ];
    for (const [index, [ns, edit]] of edits.entries()) {
      progress(index, edits.length);
      await editAll(store, ns, edit);
    }
    progress(edits.length, edits.length);
  },
};

type Edit = (key: string, value: Uint8Array) => KeyValueWriteOp | undefined;

function markForRebuild(account: string, value: Uint8Array): KeyValueWriteOp {
  const { clock, applied } = accountLogSummaryRowSchema.parse(parseStoredJson(value));
  return createJsonPutOp(ACCOUNT_LOG_DB_NAMESPACES.account, account, {
    reducer: REDUCER_NEEDS_REBUILD,
    clock,
    applied,
  });
}

async function editAll(store: KeyValueStore, ns: string, edit: Edit): Promise<void> {
  let ops: KeyValueWriteOp[] = [];
  for await (const [key, value] of store.iterate(ns)) {
    const op = edit(key, value);
    if (op === undefined || ops.push(op) < BATCH_ROWS) continue;
    await store.commit(ops);
    ops = [];
  }
  await store.commit(ops);
}

/**
 * Returns the reasons why the logs prevent a downgrade to format 1, which rejects segments written by a temporary home.
 */
export async function findAccountLogDowngradeBlockers(store: Pick<KeyValueStore, 'iterate'>): Promise<string[]> {
  for await (const [, bytes] of store.iterate(ACCOUNT_LOG_DB_NAMESPACES.segment)) {
    const { lease } = accountLogSegmentRowSchema.parse(parseStoredJson(bytes));
    try {
      checkLease(lease, { coordinator: undefined });
    } catch (error) {
      // Only a temporary home's lease (`trust/wrong-kind`) blocks the downgrade. Ignore other lease errors: the signer
      // was verified when the segment arrived.
      if (!isDomainError(error, 'trust/wrong-kind')) continue;
      return ['an account was changed at a temporary home, and the older version cannot read those changes'];
    }
  }
  return [];
}
