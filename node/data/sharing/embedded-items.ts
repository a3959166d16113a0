/** Finds the owner's items that a page embeds but its readers cannot open. All functions are pure. */

import type { AccountView, PageRecord } from '../../../protocol/account/records.js';
import {
  createReaderOf,
  getSharingLinkKey,
  mayReadItem,
  mayReadShareable,
  type UserDataAccessSettings,
  type UserRequestingDataAccess,
} from './access.js';
import { getCopyControl } from './copy-control.js';
import { listIdsSharedByPage } from './references.js';
import { isItemRemoved } from './removal.js';
import { getRequiredRoles } from './restrictions.js';

export interface ClosedItem {
  kind: 'dataset' | 'collection' | 'job' | 'invocation' | 'history' | 'workflow' | 'visualization';
  id: string;
  name: string;
  /** Whether sharing the page can open it. The owner has to share the others herself, or remove them. */
  canOpen: boolean;
}

/** An account that has no roles and no shares. */
const STRANGER = '0'.repeat(16);

export function listClosedEmbeddedItems(
  view: AccountView,
  page: PageRecord,
  policy: UserDataAccessSettings,
): ClosedItem[] {
  const readers = listReaders(page, policy);
  const ids = listIdsSharedByPage(view, page, policy.findUnsharedPageIds);
  return [...ids].flatMap((id): ClosedItem[] => {
    for (const kind of ['history', 'workflow', 'visualization'] as const) {
      const record = view.get(kind, id);
      if (record === undefined) continue;
      if (readers.every((reader) => mayReadShareable(reader, view, record, policy))) return [];
      // A history has more than the page shows, so its owner must open it on its own sharing page.
      return [{ kind, id, name: getItemName(record), canOpen: kind !== 'history' && !record.deleted }];
    }
    for (const kind of ['dataset', 'collection', 'job', 'invocation'] as const) {
      const record = view.get(kind, id);
      if (record === undefined) continue;
      if (readers.every((reader) => mayReadItem(reader, view, kind, id, policy))) return [];
      return [
        {
          kind,
          id,
          name: getItemName(record) || `${kind} ${id}`,
          canOpen: kind === 'dataset' && canOpenDataset(view, id),
        },
      ];
    }
    return [];
  });
}

/** Whether sharing a page may replace the dataset's restriction. */
export function canOpenDataset(view: AccountView, id: string): boolean {
  const record = view.get('dataset', id);
  const history = record && view.get('history', record.history);
  if (!record || !history || history.deleted) return false;
  // Replacing another role would lock its members out, and replacing several would admit those who have only one.
  const [role = view.account, ...more] = getRequiredRoles(view, record);
  if (more.length > 0 || (role !== view.account && view.get('role', role) === undefined)) return false;
  return !isItemRemoved(view, 'dataset', id) && getCopyControl(view, record) === undefined;
}

function listReaders(page: PageRecord, { admitsVisitors }: UserDataAccessSettings): UserRequestingDataAccess[] {
  const anybody = admitsVisitors ? { view: undefined, admin: false, request: '' } : createReaderOf(STRANGER);
  const isOpen = (page.importable || page.published) && !page.audience;
  return [
    ...(isOpen ? [{ ...anybody, links: new Set([getSharingLinkKey(page)]) }] : []),
    ...Object.keys(page.sharedWith).map(createReaderOf),
  ];
}

export function getItemName(record: object): string {
  const { title, name } = record as { title?: string; name?: string };
  return title ?? name ?? '';
}
