/** Finds the subfolders of a library folder, and counts folders, without reading the other folders. */
import { countRecordGroup, listRecordGroup, type RecordGrouping } from '../../../protocol/account/record-groups.js';
import type { AccountView, LibraryFolderRecord } from '../../../protocol/account/records.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';

const BY_PARENT: RecordGrouping<'libraryFolder'> = { kind: 'libraryFolder', keyOf: ({ parent }) => parent };
const ALL: RecordGrouping<'libraryFolder'> = { kind: 'libraryFolder', keyOf: () => '' };

/** Lists a folder's subfolders, including deleted ones, in order of creation. */
export function listSubfolders(view: AccountView, folder: string): LibraryFolderRecord[] {
  return listRecordGroup(view, BY_PARENT, folder);
}

/** Counts the folders of all libraries in a log. For a library that spans several logs, the fullest log counts. */
export function countLibraryFolders(view: AccountView): number {
  return countRecordGroup(view, ALL, '');
}

/** Indexes the folders in batches that yield. The first query would otherwise read up to 50,000 records at once. */
export async function preloadLibraryFolders(view: AccountView): Promise<void> {
  const slices = new EventLoopYielder('loading library folders');
  for (const grouping of [BY_PARENT, ALL]) {
    const index = view.groupsBy?.(grouping);
    while (index?.indexNext()) if (slices.isDue()) await slices.pause();
  }
}

/** Reads a folder's datasets in batches that yield, so that counting them afterwards does not wait for the disk. */
export function preloadFolderDatasets(view: AccountView, folder: string): Promise<void> {
  return new EventLoopYielder('loading a library folder').each(
    view.itemIds(folder, 'dataset'),
    (id) => void view.get('dataset', id),
  );
}
