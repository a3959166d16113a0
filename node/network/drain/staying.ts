/** What a drain cannot hand over: files that datasets are links to. They were not to be copied, and stay on this machine. */
import { linkedAt, mainFile } from '../../../protocol/account/entries.js';
import { contentOf } from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { counted, inBytes } from '../../../protocol/runtime/text/amounts.js';

export interface Staying {
  files: number;
  bytes: number;
  datasets: number;
  /** Who loses something, and which files; a long list is cut. */
  owners: { name: string; files: { name: string; uri: string }[] }[];
}

const OWNERS_MAX = 50;
const FILES_MAX = 20;

/** Also of accounts that left earlier: theirs are readable as long as this node may become their home again. */
export async function filesThatStay(
  log: Pick<AccountLog, 'listedFor' | 'view'>,
  node: string,
  signal?: AbortSignal,
): Promise<Staying> {
  const accounts = new Set<string>();
  for (const kind of ['dataset', 'job'] as const) {
    for await (const { account } of log.listedFor(linkedAt(node), kind)) accounts.add(account);
  }
  const seen = new Set<string>();
  const staying: Staying = { files: 0, bytes: 0, datasets: 0, owners: [] };
  for (const account of accounts) {
    signal?.throwIfAborted();
    const view = await log.view(account);
    const files: { name: string; uri: string }[] = [];
    for (const dataset of view.list('dataset')) {
      const file = dataset.purged ? undefined : mainFile(contentOf(view, dataset));
      if (file?.linked?.node !== node) continue;
      staying.datasets += 1;
      if (files.length < FILES_MAX) files.push({ name: dataset.name, uri: file.linked.uri });
      if (seen.has(file.id)) continue;
      seen.add(file.id);
      staying.files += 1;
      staying.bytes += file.size;
    }
    if (files.length === 0 || staying.owners.length >= OWNERS_MAX) continue;
    staying.owners.push({ name: view.get('account', account)?.username ?? account, files });
  }
  return staying;
}

export function stayingText({ files, bytes, datasets, owners }: Staying): string[] {
  if (files === 0) return [];
  const lines = [
    `Not handed over: ${counted(files, 'linked file')}, ${inBytes(bytes)}, which ${files === 1 ? 'was' : 'were'} not to be copied.`,
    `  ${counted(datasets, 'dataset')} will say "stays at" this node: nobody can read ${datasets === 1 ? 'it' : 'them'}, or run tools on ${datasets === 1 ? 'it' : 'them'}, elsewhere.`,
  ];
  for (const owner of owners) {
    for (const { name, uri } of owner.files) lines.push(`  ${owner.name}: ${JSON.stringify(name)}, ${uri}`);
  }
  const named = owners.reduce((sum, owner) => sum + owner.files.length, 0);
  if (datasets > named) lines.push(`  … and ${datasets - named} more`);
  return lines;
}
