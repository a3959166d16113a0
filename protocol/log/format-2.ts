/**
 * The account logs between formats 1 and 2, for nodes and the repository. Entries are the same in both and are never touched.
 * Format 2 keeps more beside them: outlines, owners, lists of what is shared, and which blobs are needed.
 */
import { describeError, isDomainError } from '../runtime/errors.js';
import type { Step } from '../runtime/store/migrations/migration.js';
import { STORE } from '../runtime/store/migrations/store-format.js';
import { readJson, type Store, type StoreOp } from '../runtime/store/store.js';
import { checkLease } from '../trust/lease.js';
import { loadAccount } from './account-loader.js';
import { REDUCER_VERSION } from './fold.js';
import { LOG_NAMESPACE } from './namespaces.js';
import { accountRow, putJson, RowReader, segmentRow } from './rows.js';

const ROWS_AT_ONCE = 4096;
/** No program has this version of the reducers, so each one folds the account anew. */
const NOT_FOLDED = 0;

export const indexAccounts: Step = {
  doing: 'indexing the accounts',
  async run({ store, folder, clock, log, progress }) {
    const rows = new RowReader({ folder: folder.file(STORE) });
    let total = 0;
    for await (const _ of store.iterate(LOG_NAMESPACE.account)) total += 1;
    let done = 0;
    progress(done, total);
    for await (const [account, bytes] of store.iterate(LOG_NAMESPACE.account)) {
      try {
        const { reducer, outlines } = rows.json(accountRow, LOG_NAMESPACE.account, account, bytes);
        const request = { account, generation: 0, check: false, save: true, applied: clock.now() };
        if (reducer !== REDUCER_VERSION || outlines !== 1) await loadAccount({ store, clock, rows }, request);
      } catch (error) {
        // It is refused whenever it is opened, as it was before. That must not keep everybody else out.
        if (!isDomainError(error, 'log/corrupt')) throw error;
        log.error({ account, reason: describeError(error) }, 'a damaged account was left as it is');
      }
      done += 1;
      progress(done, total);
    }
  },
};

/** The older program would not keep these rows up, and a later upgrade would believe them. */
export const dropAccountIndexes: Step = {
  doing: 'removing the indexes of the accounts',
  async run({ store, progress }) {
    const { account, outline, changed, owner, listed, blob } = LOG_NAMESPACE;
    const gone = (ns: string) => (key: string) => ({ ns, key, delete: true as const });
    const edits: [string, Edit][] = [
      // First: from then on nobody counts on the rows that follow.
      [account, unfolded],
      ...[outline, changed, owner, listed].map((ns): [string, Edit] => [ns, gone(ns)]),
      // Since when a blob is not needed cannot be found out again, and its grace period begins there.
      [blob, (key, value) => (value.length === 0 ? gone(blob)(key) : undefined)],
    ];
    for (const [index, [ns, edit]] of edits.entries()) {
      progress(index, edits.length);
      await editAll(store, ns, edit);
    }
    progress(edits.length, edits.length);
  },
};

type Edit = (key: string, value: Uint8Array) => StoreOp | undefined;

function unfolded(account: string, value: Uint8Array): StoreOp {
  const { clock, applied } = accountRow.parse(readJson(value));
  return putJson(LOG_NAMESPACE.account, account, { reducer: NOT_FOLDED, clock, applied });
}

async function editAll(store: Store, ns: string, edit: Edit): Promise<void> {
  let ops: StoreOp[] = [];
  for await (const [key, value] of store.iterate(ns)) {
    const op = edit(key, value);
    if (op === undefined || ops.push(op) < ROWS_AT_ONCE) continue;
    await store.commit(ops);
    ops = [];
  }
  await store.commit(ops);
}

/** Segments of stand-ins are part of a log for ever, and the program of format 1 refuses them. */
export async function logObstacles(store: Pick<Store, 'iterate'>): Promise<string[]> {
  for await (const [, bytes] of store.iterate(LOG_NAMESPACE.segment)) {
    const { lease } = segmentRow.parse(readJson(bytes));
    try {
      checkLease(lease, { coordinator: undefined });
    } catch (error) {
      // Who signed it was checked when it came.
      if (!isDomainError(error, 'trust/wrong-kind')) continue;
      return ['a node has stood in for the home of an account, and the older version cannot read what it wrote'];
    }
  }
  return [];
}
