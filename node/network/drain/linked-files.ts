/** Lists the linked files, which a drain cannot hand over. They must not be copied, so they stay on this machine. */
import { getLinkedFileIndexKey, getPrimaryFile } from '../../../protocol/account/entries.js';
import { getDatasetContent, listUnpurged } from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { formatBytes, pluralise } from '../../../protocol/runtime/text/amounts.js';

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
 * Lists the linked files on this node. Includes accounts that moved away earlier, which could still return to read
 * them.
 */
export async function summarizeLinkedInPlaceFiles(
  log: Pick<AccountLog, 'listedFor' | 'view'>,
  node: string,
  signal?: AbortSignal,
): Promise<LinkedInPlaceFilesSummary> {
  const accounts = new Set<string>();
  for (const kind of ['dataset', 'job'] as const) {
    for await (const { account } of log.listedFor(getLinkedFileIndexKey(node), kind)) accounts.add(account);
  }
  const seen = new Set<string>();
  const summary: LinkedInPlaceFilesSummary = { files: 0, bytes: 0, datasets: 0, owners: [] };
  for (const account of accounts) {
    signal?.throwIfAborted();
    const view = await log.view(account, { inPassing: true });
    const files: { name: string; uri: string }[] = [];
    for (const dataset of listUnpurged(view, 'dataset')) {
      const file = getPrimaryFile(getDatasetContent(view, dataset));
      if (file?.linked?.node !== node) continue;
      summary.datasets += 1;
      if (files.length < FILES_MAX) files.push({ name: dataset.name, uri: file.linked.uri });
      if (seen.has(file.id)) continue;
      seen.add(file.id);
      summary.files += 1;
      summary.bytes += file.size;
    }
    if (files.length === 0 || summary.owners.length >= OWNERS_MAX) continue;
    summary.owners.push({ name: view.get('account', account)?.username ?? account, files });
  }
  return summary;
}

export function formatLinkedFilesSummary({ files, bytes, datasets, owners }: LinkedInPlaceFilesSummary): string[] {
  if (files === 0) return [];
  const lines = [
    `Not handed over: ${pluralise(files, 'linked file')}, ${formatBytes(bytes)}. Linked files are never copied.`,
    `  ${pluralise(datasets, 'dataset')} will be unavailable on other nodes: users cannot read ${datasets === 1 ? 'it' : 'them'} or run tools on ${datasets === 1 ? 'it' : 'them'} there.`,
  ];
  for (const owner of owners) {
    for (const { name, uri } of owner.files) lines.push(`  ${owner.name}: ${JSON.stringify(name)}, ${uri}`);
  }
  const named = owners.reduce((sum, owner) => sum + owner.files.length, 0);
  if (datasets > named) lines.push(`  … and ${datasets - named} more`);
  return lines;
}
