/** Serialises data libraries for Galaxy's API. Folder ids have the prefix "F". */

import type { components } from '@galaxyproject/galaxy-api-client';
import {
  type AccountView,
  getCreationTime,
  getLastChangeTime,
  isAccountPurged,
  type LibraryFolderRecord,
} from '../../../protocol/account/records.js';
import { formatDuration } from '../../../protocol/runtime/text/amounts.js';
import { type ComputedDatasetState, getShownState } from '../../data/datasets/item-info.js';
import { listSubfolders } from '../../data/libraries/folder-tree.js';
import {
  getLibraryFolderPath,
  type LibraryDataset,
  type LibraryFolderWithAccountView,
  type LibraryWithAccountView,
} from '../../data/libraries/libraries.js';
import { addSuspectNotice } from '../../data/provenance/suspect-tag.js';
import { escapeActiveMarkup } from '../../formats/markup/inert-text.js';
import { getContentBlurb, serializeDatasetPeek } from './dataset.js';
import { formatGalaxySize, formatGalaxyTime } from './time.js';

type Schemas = components['schemas'];
export type LibraryFolderItem = Schemas['FileLibraryFolderItem'] | Schemas['FolderLibraryFolderItem'];

/** The caller's permissions on a library, folder or library dataset. */
export interface LibraryItemRights {
  add: boolean;
  modify: boolean;
  manage: boolean;
}

export function toApiLibraryFolderId(id: string): string {
  return `F${id}`;
}

export function serializeLibrarySummary(
  { library }: LibraryWithAccountView,
  can: LibraryItemRights,
  now: number,
): Schemas['LibrarySummary'] {
  return {
    ...serializeLibraryLegacySummary({ library }),
    public: !library.access?.length,
    create_time_pretty: `${formatDuration(now - library.createdAt)} ago`,
    can_user_add: can.add,
    can_user_modify: can.modify,
    can_user_manage: can.manage,
  };
}

export function serializeLibraryLegacySummary({
  library,
}: Pick<LibraryWithAccountView, 'library'>): Schemas['LibraryLegacySummary'] {
  return {
    model_class: 'Library',
    id: library.id,
    name: library.name,
    description: escapeActiveMarkup(library.description ?? ''),
    synopsis: escapeActiveMarkup(library.synopsis ?? ''),
    root_folder_id: toApiLibraryFolderId(library.root),
    create_time: formatGalaxyTime(getCreationTime(library)),
    deleted: library.deleted ?? false,
  };
}

export function serializeLibraryFolderDetails(
  place: LibraryFolderWithAccountView,
  count: number,
): Schemas['LibraryFolderDetails'] {
  const { view, library, folder } = place;
  return {
    model_class: 'LibraryFolder',
    id: toApiLibraryFolderId(folder.id),
    name: folder.name,
    description: escapeActiveMarkup(folder.description ?? ''),
    deleted: folder.deleted ?? false,
    genome_build: '?',
    item_count: count,
    parent_id: folder.parent === undefined ? null : toApiLibraryFolderId(folder.parent),
    parent_library_id: library.id,
    library_path: getLibraryFolderPath(view, folder)
      .slice(1)
      .map(({ name }) => name),
    update_time: formatGalaxyTime(getFolderChangeTime(view, folder)),
  };
}

export function serializeLibraryFolderRow(
  { view, folder }: LibraryFolderWithAccountView,
  can: LibraryItemRights,
): Schemas['FolderLibraryFolderItem'] {
  return {
    type: 'folder',
    id: toApiLibraryFolderId(folder.id),
    name: folder.name,
    description: escapeActiveMarkup(folder.description ?? ''),
    deleted: folder.deleted ?? false,
    can_modify: can.modify,
    can_manage: can.manage,
    create_time: formatGalaxyTime(getCreationTime(folder)),
    update_time: formatGalaxyTime(getFolderChangeTime(view, folder)),
  };
}

/** Returns when the folder or anything below it last changed. */
function getFolderChangeTime(view: AccountView, folder: LibraryFolderRecord): number {
  const folders = new Map([[folder.id, folder]]);
  let latest = 0;
  for (const one of folders.values()) {
    latest = Math.max(latest, getLastChangeTime(one), view.changedAt(one.id));
    for (const inner of listSubfolders(view, one.id)) folders.set(inner.id, inner);
  }
  return latest;
}

export function serializeLibraryFileRow(
  facts: ComputedDatasetState,
  reader: string | undefined,
  can: LibraryItemRights,
): Schemas['FileLibraryFolderItem'] {
  const { record, id } = facts;
  const access = record.access ?? [];
  return {
    type: 'file',
    id,
    // Library datasets have no versions here, so a dataset and its association share an id.
    ldda_id: id,
    name: escapeActiveMarkup(record.name),
    message: escapeActiveMarkup(record.message || facts.info || null),
    state: getShownState(facts),
    file_ext: facts.extension,
    file_size: formatGalaxySize(facts.size),
    raw_size: facts.size,
    tags: [...facts.tags],
    deleted: facts.deleted,
    can_manage: can.manage,
    is_unrestricted: access.length === 0,
    is_private: access.length === 1 && access[0] === reader,
    create_time: formatGalaxyTime(getCreationTime(record)),
    date_uploaded: formatGalaxyTime(record.createdAt),
    update_time: formatGalaxyTime(facts.updatedAt),
  };
}

/** Returns the fields common to all responses about a library dataset. */
function common({ view, library, folder }: LibraryDataset, facts: ComputedDatasetState, className: string) {
  const { record, content } = facts;
  const metadata = Object.entries(facts.metadata).map(([name, value]) => [`metadata_${name}`, value] as const);
  return {
    ...Object.fromEntries(metadata),
    metadata_dbkey: facts.genomeBuild,
    id: facts.id,
    name: escapeActiveMarkup(record.name),
    state: getShownState(facts),
    deleted: facts.deleted,
    parent_library_id: library.id,
    folder_id: toApiLibraryFolderId(folder.id),
    created_from_basename: content?.createdFrom ?? null,
    data_type: className,
    date_uploaded: formatGalaxyTime(record.createdAt),
    // Never reveal where the node stores the file.
    file_name: '',
    file_ext: facts.extension,
    genome_build: facts.genomeBuild,
    message: escapeActiveMarkup(record.message ?? null),
    misc_blurb: escapeActiveMarkup(getContentBlurb(facts) ?? null),
    misc_info: escapeActiveMarkup(addSuspectNotice(facts)),
    peek: serializeDatasetPeek(facts, view.account),
    update_time: formatGalaxyTime(facts.updatedAt),
    uploaded_by: isAccountPurged(view) ? null : (view.get('account', view.account)?.username ?? null),
    uuid: record.uuid,
  };
}

export function serializeLibraryDataset(place: LibraryDataset, facts: ComputedDatasetState, className: string) {
  return {
    ...common(place, facts, className),
    model_class: 'LibraryDataset' as const,
    ldda_id: facts.id,
    file_size: facts.size,
    tags: [...facts.tags],
  };
}

export function serializeLibraryAssociation(
  place: LibraryDataset,
  facts: ComputedDatasetState,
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

export function serializeLibraryDatasetDetails(
  place: LibraryDataset,
  facts: ComputedDatasetState,
  className: string,
  can: LibraryItemRights,
) {
  const path = getLibraryFolderPath(place.view, place.folder).map(({ id, name }) => [toApiLibraryFolderId(id), name]);
  return {
    ...common(place, facts, className),
    model_class: 'LibraryDataset' as const,
    ldda_id: facts.id,
    file_size: formatGalaxySize(facts.size),
    tags: [...facts.tags],
    full_path: [...path, [facts.id, facts.record.name]],
    is_unrestricted: !facts.record.access?.length,
    can_user_modify: can.modify,
    can_user_manage: can.manage,
  };
}
