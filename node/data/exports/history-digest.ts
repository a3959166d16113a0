/** Computes a digest of a history's contents that is the same at every node, unlike its time of change. */
import { createHash } from 'node:crypto';
import { getPrimaryFile } from '../../../protocol/account/entries.js';
import type { AccountView, HistoryRecord } from '../../../protocol/account/records.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import type { Datasets } from '../datasets/datasets.js';

/** The last digest of each open account, because Galaxy's dialogs ask repeatedly about one history. */
const lastDigests = new WeakMap<AccountView, { key: string; digest: string }>();

export async function computeHistoryDigest(
  datasets: Pick<Datasets, 'allItems'>,
  view: AccountView,
  { id, name, annotation, tags }: HistoryRecord,
  { usesCache = false } = {},
): Promise<string> {
  const key = `${id}/${view.changedAt(id)}`;
  const last = lastDigests.get(view);
  if (usesCache && last?.key === key) return last.digest;
  const hash = createHash('sha256').update(JSON.stringify([name, annotation, tags]));
  const items = (await datasets.allItems(view, id)).sort((a, b) => (a.id < b.id ? -1 : 1));
  await new EventLoopYielder('comparing a history with its export').each(items, (item) => {
    const content = item.kind === 'dataset' ? getPrimaryFile(item.content)?.id : item.record.elements.length;
    hash.update(JSON.stringify([item.id, item.record.writtenAt, item.deleted, content]));
  });
  const digest = hash.digest('hex').slice(0, 32);
  lastDigests.set(view, { key, digest });
  return digest;
}
