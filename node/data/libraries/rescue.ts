/**
 * Moves library records out of an account log that is about to be erased. A repeated run copies only what is missing.
 */
import { createDraftEntry } from '../../../protocol/account/entries.js';
import { deriveLibraryPartMarkerId } from '../../../protocol/account/kinds/library-parts.js';
import { dataLibraryErrors } from './errors.js';
import { DataLibraryFinder, getLibraryIdsInLog } from './library-finder.js';
import { buildLibraryContributorLinkDrafts, type DataLibraryLogWriterDeps } from './library-writer.js';
import {
  appendInBatches,
  generateLibraryCopyLogEntries,
  generateMissingLibraryEdits,
  type LibraryTransferFilter,
} from './transfer.js';

/**
 * Transfers a user's libraries to `heir`, and the user's contributions to other libraries to the institution's log.
 * @throws `libraries/not-ready` while an upload runs; `libraries/not-found` if a library's other logs cannot be fetched
 */
export async function moveLibrariesBeforeErasure(
  deps: DataLibraryLogWriterDeps,
  account: string,
  heir: string | undefined,
): Promise<void> {
  const { log, libraryHost } = deps;
  const from = await log.view(account);
  for (const library of getLibraryIdsInLog(from)) {
    const isCurated = from.get('library', library) !== undefined;
    const target = isCurated ? heir : libraryHost?.ownInstitution();
    const view = await new DataLibraryFinder(deps).open(library, account, 0);
    if (view === undefined || target === undefined)
      throw dataLibraryErrors('not-found', { what: 'library', id: library });
    const to = await log.view(target);
    const includes: LibraryTransferFilter = (kind, id) => {
      const copied = to.get(kind, id)?.writtenAt ?? -1;
      if (isCurated) return (from.get(kind, id)?.writtenAt ?? -1) > copied;
      return view.holderOf(kind, id)?.account === account;
    };
    const link = isCurated
      ? [createDraftEntry('library.linked', { id: deriveLibraryPartMarkerId(library, target), library })]
      : buildLibraryContributorLinkDrafts(view, to);
    // All entries are built first, so that an unfinished upload stops the transfer before it has begun.
    const records = [
      ...generateLibraryCopyLogEntries(view, isCurated ? target : view.account, {
        into: target,
        library,
        includes,
      }),
    ];
    await appendInBatches(log, target, [link, ...records, ...generateMissingLibraryEdits(view, to)]);
  }
}
