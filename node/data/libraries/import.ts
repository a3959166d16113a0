/**
 * Converts the libraries in a model store, with their folders and datasets, to log entries. No side effects except
 * allocating ids.
 */
import { createDraftEntry } from '../../../protocol/account/entries.js';
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import type { ModelStoreLibraryFolder } from '../model-store/attributes.js';
import { ClippedFields } from '../model-store/clipped-fields.js';
import {
  buildDatasetImportDrafts,
  groupExtraFilesByFolder,
  isLibraryDatasetModel,
  type ModelStoreImportTarget,
} from '../model-store/import.js';
import { createInvalidModelStoreError, type ParsedModelStore } from '../model-store/read.js';

const NAME_CHARS_MAX = 1024;
const TEXT_CHARS_MAX = 16_384;

export function buildLibraryImportDrafts(
  { libraries, datasets, files }: ParsedModelStore,
  { now, nextId, discarded }: Pick<ModelStoreImportTarget, 'now' | 'nextId' | 'discarded'>,
): { drafts: DraftLogEntry[]; libraries: string[] } {
  if (libraries.length === 0) throw createInvalidModelStoreError('it contains no library');
  const known = new Map([...datasets].filter(isLibraryDatasetModel).map((one) => [String(one.encoded_id), one]));
  const held = { files, folders: groupExtraFilesByFolder(files) };
  const drafts: DraftLogEntry[] = [];
  const fill = (folder: string, library: string, { folders, datasets: inside }: ModelStoreLibraryFolder) => {
    let hid = 0;
    for (const { name, ldda } of inside ?? []) {
      const one = known.get(String(ldda?.encoded_id));
      if (one === undefined) continue;
      hid += 1;
      // Ignore the hidden and deleted flags from the source server. Galaxy shows the name of the dataset itself.
      const shown = { ...one, name: one.name || name, visible: true, deleted: false };
      drafts.push(...buildDatasetImportDrafts(shown, held, { id: nextId(), hid }, { history: folder, now, discarded }));
    }
    for (const inner of folders ?? []) {
      const id = nextId();
      const place = { id, library, parent: folder, createdAt: now };
      drafts.push(
        createDraftEntry('library_folder.created', { ...place, ...getCommonFields(inner, 'Unnamed folder') }),
      );
      fill(id, library, inner);
    }
  };
  const created = libraries.map((one) => {
    const [id, root] = [nextId(), nextId()];
    const clipped = new ClippedFields();
    const synopsis = one.synopsis ? { synopsis: clipped.text('synopsis', one.synopsis, TEXT_CHARS_MAX) } : {};
    const { name, ...texts } = getCommonFields(one, 'Unnamed library', clipped);
    drafts.push(
      createDraftEntry('library.created', { id, root, createdAt: now, name, ...texts, ...synopsis }),
      createDraftEntry('library_folder.created', { id: root, library: id, createdAt: now, name }),
    );
    fill(root, id, one.root_folder ?? {});
    return id;
  });
  return { drafts, libraries: created };
}

function getCommonFields(one: ModelStoreLibraryFolder, otherwise: string, clipped = new ClippedFields()) {
  const name = clipped.text('name', one.name?.trim() || otherwise, NAME_CHARS_MAX);
  const description = clipped.withNote('description', one.description, TEXT_CHARS_MAX);
  return { name, ...(description ? { description } : {}), ...(one.deleted ? { deleted: true } : {}) };
}
