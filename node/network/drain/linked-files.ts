/** Lists the linked files, which a drain cannot hand over. They must not be copied, so they stay on this machine. */
import { getLinkedFileIndexKey, getPrimaryFile } from '../../../protocol/account/entries.js';
import { type AccountView, getDatasetContent, listUnpurged } from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';

export interface LinkedInPlaceFilesSummary {
  files: number;
  bytes: number;
  datasets: number;
  /** The users who lose access to linked files, with those files. Long lists are truncated. */
  owners: { name: string; files: { name: string; uri: string }[] }[];
}

const OWNERS_MAX = 50;
const FILES_MAX = 20;

/**
 * Yields the datasets that link to files on this node. Includes accounts that moved away earlier, which could still
 * return to read them.
 */
export async function* listLinkedDatasets(
  log: Pick<AccountLog, 'listedFor' | 'view'>,
  node: string,
  signal?: AbortSignal,
): AsyncIterable<{ view: AccountView; name: string; uri: string; file: { id: string; size: number } }> {
  const accounts = new Set<string>();
  for (const kind of ['dataset', 'job'] as const) {
    for await (const { account } of log.listedFor(getLinkedFileIndexKey(node), kind)) accounts.add(account);
  }
  for (const account of accounts) {
    signal?.throwIfAborted();
    const view = await log.view(account, { inPassing: true });
    for (const dataset of listUnpurged(view, 'dataset')) {
      const file = getPrimaryFile(getDatasetContent(view, dataset));
      if (file?.linked?.node === node) yield { view, name: dataset.name, uri: file.linked.uri, file };
    }
  }
}

export async function summarizeLinkedInPlaceFiles(
  ...search: Parameters<typeof listLinkedDatasets>
): Promise<LinkedInPlaceFilesSummary> {
  const seen = new Set<string>();
  const owners = new Map<string, LinkedInPlaceFilesSummary['owners'][number]>();
  const totals = { files: 0, bytes: 0, datasets: 0 };
  for await (const { view, name, uri, file } of listLinkedDatasets(...search)) {
    const { account } = view;
    totals.datasets += 1;
    if (!owners.has(account) && owners.size < OWNERS_MAX)
      owners.set(account, { name: view.get('account', account)?.username ?? account, files: [] });
    const files = owners.get(account)?.files;
    if (files !== undefined && files.length < FILES_MAX) files.push({ name, uri });
    if (seen.has(file.id)) continue;
    seen.add(file.id);
    totals.files += 1;
    totals.bytes += file.size;
  }
  return { ...totals, owners: [...owners.values()] };
}
