/** Serialises data libraries for Galaxy's API. Folder ids have the prefix "F". */
import type { components } from '@galaxyproject/galaxy-api-client';
import { creationTime, isPurged, lastChange } from '../../../protocol/account/records.js';
import { inTime } from '../../../protocol/runtime/text/amounts.js';
import type { DatasetFacts } from '../../data/datasets/facts.js';
import { type LibraryDataset, type OwnedFolder, type OwnedLibrary, pathOf } from '../../data/libraries/libraries.js';
import { inertText } from '../../formats/markup/inert-text.js';
import { peekHtml } from './dataset.js';
import { galaxyTime, niceSize } from './time.js';

type Schemas = components['schemas'];
export type FolderItem = Schemas['FileLibraryFolderItem'] | Schemas['FolderLibraryFolderItem'];

/** The caller's permissions on a library, folder or library dataset. */
export interface Can {
  add: boolean;
  modify: boolean;
  manage: boolean;
}

export function folderId(id: string): string {
  return `F${id}`;
}

export function librarySummary({ library }: OwnedLibrary, can: Can, now: number): Schemas['LibrarySummary'] {
  return {
    ...libraryLegacy({ library }),
    public: !library.access?.length,
    create_time_pretty: `${inTime(now - library.createdAt)} ago`,
    can_user_add: can.add,
    can_user_modify: can.modify,
    can_user_manage: can.manage,
  };
}

export function libraryLegacy({ library }: Pick<OwnedLibrary, 'library'>): Schemas['LibraryLegacySummary'] {
  return {
    model_class: 'Library',
    id: library.id,
    name: library.name,
    description: inertText(library.description ?? ''),
    synopsis: inertText(library.synopsis ?? ''),
    root_folder_id: folderId(library.root),
    create_time: galaxyTime(creationTime(library)),
    deleted: library.deleted ?? false,
  };
}

export function folderDetails(place: OwnedFolder, count: number): Schemas['LibraryFolderDetails'] {
  const { view, library, folder } = place;
  return {
    model_class: 'LibraryFolder',
    id: folderId(folder.id),
    name: folder.name,
    description: inertText(folder.description ?? ''),
    deleted: folder.deleted ?? false,
    genome_build: '?',
    item_count: count,
    parent_id: folder.parent === undefined ? null : folderId(folder.parent),
    parent_library_id: library.id,
    library_path: pathOf(view, folder)
      .slice(1)
      .map(({ name }) => name),
    update_time: galaxyTime(lastChange(folder)),
  };
}

export function folderItem({ folder }: OwnedFolder, can: Can): Schemas['FolderLibraryFolderItem'] {
  return {
    type: 'folder',
    id: folderId(folder.id),
    name: folder.name,
    description: inertText(folder.description ?? ''),
    deleted: folder.deleted ?? false,
    can_modify: can.modify,
    can_manage: can.manage,
    create_time: galaxyTime(creationTime(folder)),
    update_time: galaxyTime(lastChange(folder)),
  };
}

export function fileItem(facts: DatasetFacts, reader: string | undefined, can: Can): Schemas['FileLibraryFolderItem'] {
  const { record, id } = facts;
  const access = record.access ?? [];
  return {
    type: 'file',
    id,
    // Library datasets have no versions here, so a dataset and its association share an id.
    ldda_id: id,
    name: inertText(record.name),
    message: inertText(record.message || facts.info || null),
    state: facts.state,
    file_ext: facts.extension,
    file_size: niceSize(facts.size),
    raw_size: facts.size,
    tags: [...facts.tags],
    deleted: facts.deleted,
    can_manage: can.manage,
    is_unrestricted: access.length === 0,
    is_private: access.length === 1 && access[0] === reader,
    create_time: galaxyTime(creationTime(record)),
    date_uploaded: galaxyTime(record.createdAt),
    update_time: galaxyTime(facts.updatedAt),
  };
}

/** Returns the fields common to all responses about a library dataset. */
function common({ view, library, folder }: LibraryDataset, facts: DatasetFacts, className: string) {
  const { record, content } = facts;
  const metadata = Object.entries(facts.metadata).map(([name, value]) => [`metadata_${name}`, value] as const);
  return {
    ...Object.fromEntries(metadata),
    id: facts.id,
    name: inertText(record.name),
    state: facts.state,
    deleted: facts.deleted,
    parent_library_id: library.id,
    folder_id: folderId(folder.id),
    created_from_basename: content?.createdFrom ?? null,
    data_type: className,
    date_uploaded: galaxyTime(record.createdAt),
    // Never reveal where the node stores the file.
    file_name: '',
    file_ext: facts.extension,
    genome_build: facts.genomeBuild,
    message: inertText(record.message ?? null),
    misc_blurb: inertText(content?.blurb ?? null),
    misc_info: inertText(facts.info),
    peek: content ? peekHtml(facts.purged ? '' : content.peek, facts) : null,
    update_time: galaxyTime(facts.updatedAt),
    uploaded_by: isPurged(view) ? null : (view.get('account', view.account)?.username ?? null),
    uuid: record.uuid,
  };
}

/** Serialises a library dataset. `tags` is one comma-separated string, which scripts rely on. */
export function shownDataset(place: LibraryDataset, facts: DatasetFacts, className: string) {
  return {
    ...common(place, facts, className),
    model_class: 'LibraryDataset' as const,
    ldda_id: facts.id,
    file_size: facts.size,
    tags: facts.tags.join(', '),
  };
}

export function copiedDataset(
  place: LibraryDataset,
  facts: DatasetFacts,
  className: string,
): Schemas['LibraryContentsCreateDatasetResponse'] {
  return {
    ...common(place, facts, className),
    model_class: 'LibraryDatasetDatasetAssociation',
    hda_ldda: 'ldda',
    library_dataset_id: facts.id,
    file_size: facts.size,
    visible: true,
  };
}

export function datasetPage(place: LibraryDataset, facts: DatasetFacts, className: string, can: Can) {
  const path = pathOf(place.view, place.folder).map(({ id, name }) => [folderId(id), name]);
  return {
    ...common(place, facts, className),
    model_class: 'LibraryDataset' as const,
    ldda_id: facts.id,
    file_size: niceSize(facts.size),
    tags: [...facts.tags],
    full_path: [...path, [facts.id, facts.record.name]],
    is_unrestricted: !facts.record.access?.length,
    can_user_modify: can.modify,
    can_user_manage: can.manage,
  };
}
