/** Decides about controlled copies, which Galaxy's importer would put under their holders' control. */
import { getPrimaryFile } from '../../../protocol/account/content.js';
import { type AccountView, type DatasetRecord, getDatasetContent } from '../../../protocol/account/records.js';
import { getCopyAccess, getCopyControl, mayLiftControl } from '../../data/sharing/copy-control.js';
import type { ExportContext, ExportGap } from './manifest.js';

const COPY = 'It is a copy of restricted data';

/** Returns why a dataset's content must be left out, if it must. That is a problem if no original takes its place. */
export async function findCopyGap(
  { deps, libraries, request }: ExportContext,
  view: AccountView,
  record: DatasetRecord,
): Promise<ExportGap | undefined> {
  const control = getCopyControl(view, record);
  if (control === undefined || record.purged) return undefined;
  const access = getCopyAccess(view, record);
  if (access === 'unconfirmed') return { type: 'problem', reason: `${COPY}, whose roles cannot be checked now.` };
  if (access === 'open' && mayLiftControl(view, record)) return undefined;
  const { original } = control;
  // An imported original may lie in the history of a user who does not control it.
  const owner = (await deps.ownerOf(original)) ?? control.owner;
  const isErased = deps.isErased(owner);
  const library = libraries.find((one) => one.contains(original));
  if (!library && !isErased && (await deps.userHomes?.isAdministeredElsewhere(owner)))
    return { type: 'omitted', reason: `${COPY} of another institution.` };
  const source = library ?? (isErased ? undefined : await deps.accounts.homed.view(owner));
  const isOnlyFile = hasFile(view, record.id) && !(source && hasFile(source, original));
  if (source && !isOnlyFile && isExportable(source, original, request.includeDeleted))
    return { type: 'omitted', reason: `${COPY}, which goes back with its original.` };
  const remedy = `Restore the original, or run \`galaxy-node copy release ${record.id}\`.`;
  return { type: 'problem', reason: `${COPY} whose original is gone or has no file. ${remedy}` };
}

function hasFile(view: AccountView, id: string): boolean {
  const dataset = view.get('dataset', id);
  return getPrimaryFile(dataset && getDatasetContent(view, dataset)) !== undefined;
}

function isExportable(view: AccountView, id: string, includeDeleted: boolean): boolean {
  const dataset = view.get('dataset', id);
  if (dataset === undefined) return false;
  const chain = new Set([dataset.history]);
  const records: { deleted?: boolean | undefined; purged?: boolean }[] = [dataset];
  for (const outer of chain) {
    const folder = view.get('libraryFolder', outer);
    if (folder) chain.add(folder.parent ?? folder.library);
    records.push(folder ?? view.get('library', outer) ?? view.get('history', outer) ?? { purged: true });
  }
  return records.every(({ deleted, purged }) => !purged && (includeDeleted || !deleted));
}
