/** Searches the network for the files of this node's accounts, and lists the datasets that have lost one, for `doctor`. */
import { getHistoryItemNumber } from '../../protocol/account/records.js';
import type { BlobStore } from '../../protocol/blobs/blob.js';
import type { AccountLog } from '../../protocol/log/account-log.js';
import { ACCOUNT_LOG_DB_NAMESPACES, keyRangeUnder } from '../../protocol/log/namespaces.js';
import type { KeyValueStore } from '../../protocol/runtime/store/store.js';
import { FILE_SEARCH_BATCH_SIZE, type MissingFileTracker } from '../network/replication/missing-files.js';

const LISTED_MAX = 1000;

export interface LostDataset {
  id: string;
  /** The owner's email address, or the id of a log without one, such as the institution's. */
  owner: string;
  /** The name of the history. Null for a dataset in a library. */
  history: string | null;
  hid: number;
  name: string;
}

export interface LostFileReport {
  lostFiles: number;
  /** Number of datasets with a lost file. `datasets` lists the first thousand. */
  lostDatasets: number;
  datasets: LostDataset[];
  /** Number of files that no responding holder has, while the holders in `silent` did not respond. */
  unfoundFiles: number;
  silent: string[];
}

export interface LostFileSearchDeps {
  log: Pick<AccountLog, 'needs' | 'view'>;
  store: Pick<KeyValueStore, 'iterate'>;
  blobs: Pick<BlobStore, 'has' | 'checkFiles'>;
  missingFiles: Pick<MissingFileTracker, 'search'>;
  isServed(account: string): boolean;
}

export async function findLostFiles(deps: LostFileSearchDeps, signal: AbortSignal): Promise<LostFileReport> {
  const { log, store, blobs, missingFiles, isServed } = deps;
  const report = { lostFiles: 0, unfoundFiles: 0 };
  const silent = new Set<string>();
  /** The account of each dataset with a lost file. */
  const accounts = new Map<string, string>();
  const search = async (batch: string[]) => {
    for (const [blob, found] of await missingFiles.search(batch, signal)) {
      if (found.is === 'unknown') {
        report.unfoundFiles += 1;
        for (const name of found.silent) silent.add(name);
      }
      if (found.is !== 'lost') continue;
      report.lostFiles += 1;
      for await (const [key, endedAt] of store.iterate(ACCOUNT_LOG_DB_NAMESPACES.blob, keyRangeUnder(blob))) {
        const [, account = '', kind, id = ''] = key.split('/');
        if (endedAt.length === 0 && kind === 'dataset' && isServed(account)) accounts.set(id, account);
      }
    }
  };
  const absent: string[] = [];
  for await (const { blob, neededBy } of log.needs.all()) {
    signal.throwIfAborted();
    await blobs.checkFiles?.([blob]);
    if (blobs.has(blob) || ![...neededBy].some(isServed)) continue;
    if (absent.push(blob) === FILE_SEARCH_BATCH_SIZE) await search(absent.splice(0));
  }
  await search(absent);
  const datasets: LostDataset[] = [];
  for (const [id, account] of [...accounts].sort().slice(0, LISTED_MAX)) {
    const view = await log.view(account);
    const dataset = view.get('dataset', id);
    if (dataset === undefined) continue;
    datasets.push({
      id,
      owner: view.get('account', account)?.email ?? account,
      history: view.get('history', dataset.history)?.name ?? null,
      hid: getHistoryItemNumber(dataset),
      name: dataset.name,
    });
  }
  return { ...report, lostDatasets: accounts.size, datasets, silent: [...silent].sort() };
}
