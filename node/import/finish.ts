/** Ends an import by making its accounts writable. */
import { buildImportedAccountDraft } from '../../protocol/account/kinds/imported.js';
import { deleteRows, keyRangeForId } from '../../protocol/runtime/store/delete-rows.js';
import { readImportedUserStates } from './accounts/user-state.js';
import { forgetImportedFiles } from './files/file-cache.js';
import { splitIntoPages } from './records/row-values.js';
import type { GalaxyImportDeps } from './request.js';
import { IMPORT_NAMESPACES, type ImportedServerState, saveImportState } from './state.js';

/** Enough accounts to share their disk writes. */
const CONCURRENT_ACCOUNTS = 32;

/** Safe to repeat. Once the first account may be writable, the saved stage keeps any run from importing rows again. */
export async function finishImport(
  deps: GalaxyImportDeps,
  state: ImportedServerState,
  { signal, onProgress }: { signal: AbortSignal; onProgress(done: number, total: number): void },
): Promise<void> {
  const { store, log } = deps;
  const { server, libraryAccount } = state;
  await saveImportState(store, { ...state, stage: 'finishing' });
  const users = [...(await readImportedUserStates(store, server)).values()];
  const accounts = [...users.flatMap(({ account }) => account ?? []), libraryAccount];
  const makeWritable = async (account: string) => {
    if (deps.isErased(account)) return;
    const record = (await log.view(account, { inPassing: true, kinds: ['account'] })).get('account', account);
    if (record?.importedFrom?.[server] === 'read-only') {
      await bringAccountHome(deps, account);
      await log.append(account, () => [buildImportedAccountDraft(account, server, { isReadOnly: false })], {
        ignoresReadOnly: true,
        inPassing: true,
      });
    }
    await deleteRows(store, IMPORT_NAMESPACES.units, keyRangeForId(`${account}/${server}`));
  };
  for (const [page, some] of splitIntoPages(accounts, CONCURRENT_ACCOUNTS).entries()) {
    signal.throwIfAborted();
    for (const result of await Promise.allSettled(some.map(makeWritable)))
      if (result.status === 'rejected') throw result.reason;
    onProgress(page * CONCURRENT_ACCOUNTS + some.length, accounts.length);
  }
  await forgetImportedFiles(store, server);
  await saveImportState(store, { ...state, stage: 'finished' });
}

/** Moves an account back that another node of the institution took over while this one was down. */
export async function bringAccountHome(
  { accounts }: Pick<GalaxyImportDeps, 'accounts'>,
  account: string,
): Promise<void> {
  if (await accounts.remote.has(account)) await accounts.remote.recall(account);
}
