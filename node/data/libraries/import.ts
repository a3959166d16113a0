/**
 * Converts the libraries in a model store, with their folders and datasets, to log entries. No side effects except
 * allocating ids.
 */
import { draftOf } from '../../../protocol/account/entries.js';
import type { Draft } from '../../../protocol/account/entry.js';
import type { FolderAttributes } from '../model-store/attributes.js';
import { datasetDrafts, extraFolders, type Into, isOfLibrary } from '../model-store/import.js';
import { badArchive, type ReadStore } from '../model-store/read.js';

const NAME_CHARS_MAX = 1024;
const TEXT_CHARS_MAX = 16_384;

export function libraryDrafts(
  { libraries, datasets, files }: ReadStore,
  { now, nextId, discarded }: Pick<Into, 'now' | 'nextId' | 'discarded'>,
): { drafts: Draft[]; libraries: string[] } {
  if (libraries.length === 0) throw badArchive('it contains no library');
  const known = new Map(datasets.filter(isOfLibrary).map((one) => [String(one.encoded_id), one]));
  const held = { files, folders: extraFolders(files) };
  const drafts: Draft[] = [];
  const fill = (folder: string, library: string, { folders, datasets: inside }: FolderAttributes) => {
    let hid = 0;
    for (const { name, ldda } of inside ?? []) {
      const one = known.get(String(ldda?.encoded_id));
      if (one === undefined) continue;
      hid += 1;
      // Ignore the hidden and deleted flags from the source server.
      const shown = { ...one, name: name || one.name, visible: true, deleted: false };
      drafts.push(...datasetDrafts(shown, held, { id: nextId(), hid }, { history: folder, now, discarded }));
    }
    for (const inner of folders ?? []) {
      const id = nextId();
      const place = { id, library, parent: folder, createdAt: now };
      drafts.push(draftOf('library_folder.created', { ...place, ...getCommonFields(inner, 'Unnamed folder') }));
      fill(id, library, inner);
    }
  };
  const created = libraries.map((one) => {
    const [id, root] = [nextId(), nextId()];
    const { name, ...texts } = getCommonFields(one, 'Unnamed library');
    const synopsis = one.synopsis ? { synopsis: one.synopsis.slice(0, TEXT_CHARS_MAX) } : {};
    drafts.push(
      draftOf('library.created', { id, root, createdAt: now, name, ...texts, ...synopsis }),
      draftOf('library_folder.created', { id: root, library: id, createdAt: now, name }),
    );
    fill(root, id, one.root_folder ?? {});
    return id;
  });
  return { drafts, libraries: created };
}

function getCommonFields({ name, description, deleted }: FolderAttributes, otherwise: string) {
  return {
    name: (name?.trim() || otherwise).slice(0, NAME_CHARS_MAX),
    ...(description ? { description: description.slice(0, TEXT_CHARS_MAX) } : {}),
    ...(deleted ? { deleted: true } : {}),
  };
}
