/** Finds the files that are no blobs, and that a drain therefore does not copy. */
import { type Dirent, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { getDatasetContent, listUnpurged } from '../../../../protocol/account/records.js';
import type { AccountLog } from '../../../../protocol/log/account-log.js';
import { isSkippedByBackupWalk } from '../../../../protocol/ops/backup/layout.js';
import { BACKUP_OWNER_FILE } from '../../../../protocol/ops/backup/owner-file.js';
import { qualifyUri, toBareUri } from '../../../data/file-sources/institution-uris.js';
import type { SourcePlaces } from '../../../data/file-sources/source-places.js';
import { listLinkedDatasets } from '../linked-files.js';
import { describeAccountOwner, type LeftoverAccountSource, listLeftoverViews } from './account-scan.js';
import type { DrainLeftoverItem } from './leftovers.js';

export async function* findLinkedFiles(
  log: Pick<AccountLog, 'listedFor' | 'view'>,
  node: string,
  signal: AbortSignal,
): AsyncIterable<DrainLeftoverItem> {
  for await (const { view, name, uri } of listLinkedDatasets(log, node, signal))
    yield { key: view.account, text: `${describeAccountOwner(view)}: ${JSON.stringify(name)}, ${uri}` };
}

/** Yields the deferred datasets whose URIs resolve only at this institution. */
export async function* findDeferredDatasets(
  log: LeftoverAccountSource,
  places: Pick<SourcePlaces, 'institution' | 'findSourceInstitution'>,
  signal: AbortSignal,
): AsyncIterable<DrainLeftoverItem> {
  const { institution } = places;
  // The total `roleSources` counts every record with deferred content.
  const has = ({ roleSources = 0 }: { roleSources?: number | undefined }) => roleSources > 0;
  for await (const view of listLeftoverViews(log, { includes: () => true, has, signal })) {
    for (const dataset of listUnpurged(view, 'dataset')) {
      const { deferred, origin: { uri = '' } = {} } = getDatasetContent(view, dataset) ?? {};
      if (deferred === undefined) continue;
      const bare = toBareUri(uri);
      const isOwn =
        bare === uri
          ? places.findSourceInstitution(view, dataset) === institution
          : qualifyUri(bare, institution) === uri;
      if (isOwn)
        yield { key: view.account, text: `${describeAccountOwner(view)}: ${JSON.stringify(dataset.name)}, ${uri}` };
    }
  }
}

export async function* findUserFolders(
  log: LeftoverAccountSource,
  listFilledFolders: (account: string) => Promise<string[]>,
  signal: AbortSignal,
): AsyncIterable<DrainLeftoverItem> {
  for await (const view of listLeftoverViews(log, { includes: () => true, kinds: [], signal })) {
    for (const folder of await listFilledFolders(view.account))
      yield { key: view.account, text: `${describeAccountOwner(view)}: ${folder}` };
  }
}

/** The files by which a backup's target, a data folder and the result of `galaxy-node export` are recognised. */
const FOLDER_MARKS = [BACKUP_OWNER_FILE, 'folder.json', 'manifest.jsonl'];
/** Tools and reference data can have any number of folders, and files of any name. */
const UNSEARCHED_FOLDERS = ['tools', 'tool-data', 'imported-setup'];
const FOLDER_DEPTH_MAX = 3;

/** Yields the backups and exports that were moved into the data folder. The commands refuse to write them there. */
export async function* findNestedBackups(dataFolder: string, below = '', depth = 0): AsyncIterable<DrainLeftoverItem> {
  const path = join(dataFolder, below);
  let entries: Dirent[];
  try {
    entries = readdirSync(path, { withFileTypes: true });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return;
    // A backup that root has made is closed to the service's user.
    return yield { key: below, text: `${path}, which this node cannot read` };
  }
  if (depth > 0 && entries.some(({ name }) => FOLDER_MARKS.includes(name))) return yield { key: below, text: path };
  if (depth === FOLDER_DEPTH_MAX) return;
  for (const entry of entries) {
    const child = join(below, entry.name);
    if (entry.isDirectory() && !isSkippedByBackupWalk(child) && !UNSEARCHED_FOLDERS.includes(child))
      yield* findNestedBackups(dataFolder, child, depth + 1);
  }
}
