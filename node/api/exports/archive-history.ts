/** Archives a history together with its export, and purges it only if that export can replace it. */
import type { AccountView, HistoryRecord } from '../../../protocol/account/records.js';
import { exportErrors } from '../../data/exports/errors.js';
import { computeHistoryDigest } from '../../data/exports/history-digest.js';
import type { ApiDeps } from '../http/context.js';
import { listItemExports } from './export-records.js';

const EXPORT_AGAIN = 'Export the history again.';

const reject = (reason: string, remedy = EXPORT_AGAIN) => exportErrors('cannot-archive', { reason, remedy });

/** @throws `exports/cannot-archive`, and the errors of `Histories.archive` and of reading the file source */
export async function archiveWithExport(
  { histories, datasets, archiveExports }: Pick<ApiDeps, 'histories' | 'datasets' | 'archiveExports'>,
  view: AccountView,
  history: HistoryRecord,
  { exportId, purge }: { exportId: string; purge: boolean },
): Promise<HistoryRecord> {
  const { id } = history;
  const record = listItemExports(view, id).find((one) => one.id === exportId);
  if (record === undefined) throw reject('it is not an export of this history', 'Check archive_export_id.');
  const { outcome } = record;
  if (outcome === undefined) throw reject('it has not finished', 'Wait until it has.');
  if (outcome.state !== 'ok') throw reject('it failed');
  if (!purge) return histories.archive(view.account, id, { archiveExport: exportId });

  if (archiveExports.isTemporaryHome(view.account)) {
    throw reject('your temporary home may lack your latest changes', 'Try again when your home node is back.');
  }
  if (!outcome.isWhole) {
    const remedy =
      'On the page "Export History to File", export it with its files and its hidden datasets. First delete any failed dataset whose file is lost.';
    throw reject('it lacks datasets that purging would destroy', remedy);
  }
  if ((await archiveExports.transfers.findWritten(view.account, record)) !== outcome.size) {
    throw reject(`${record.uri} has been changed or removed`);
  }
  const changedAt = view.changedAt(id);
  const digest = await computeHistoryDigest(datasets, view, histories.own(view, id));
  // An archived history cannot be changed, so it is purged in the state that was compared.
  await histories.archive(view.account, id, {
    archiveExport: exportId,
    check: (now) => {
      if (digest !== outcome.digest || now.changedAt(id) !== changedAt) throw reject('the history has changed since');
    },
  });
  return histories.delete(view.account, id, { purge: true });
}
