/** Interprets the roles in a dataset's `access`. All functions are pure. */
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import type { AccountView, DatasetRecord } from '../../../protocol/account/records.js';

/** Maximum number of `copiedFrom` links followed from a copy to its originals. */
export const COPIED_FROM_CHAIN_LENGTH_MAX = 100;

/**
 * Returns the roles that are all required to read a dataset. A copy without its own roles inherits its original's,
 * because 0.2.0 did not update existing copies when the original was restricted.
 */
export function getRequiredRoles(
  view: AccountView,
  record: Pick<DatasetRecord, 'access' | 'copiedFrom'>,
): readonly string[] {
  let at: typeof record | undefined = record;
  for (let depth = 0; at !== undefined && depth < COPIED_FROM_CHAIN_LENGTH_MAX; depth += 1) {
    if (at.access !== undefined) return at.access;
    at = at.copiedFrom === undefined ? undefined : view.get('dataset', at.copiedFrom);
  }
  return [];
}

/**
 * Whether the owner explicitly chose the dataset's access roles, so that having them is enough to read it. Roles that
 * were inherited from an input or an original, or added when the history was shared, restrict access but never grant
 * it.
 */
export function isExplicitAccessGrant(view: AccountView, { access, grants, history: id }: DatasetRecord): boolean {
  if (access === undefined) return false;
  if (grants === true) return true;
  const history = view.get('history', id);
  if (access.length > 0 && isSameRoles(access, history?.newAccess ?? [])) return true;
  if (grants !== 'unknown') return false;
  // Version 0.2.0 did not record why roles changed. Treat a change as an explicit grant unless sharing the history
  // could have caused it.
  if (access.length > 0) return !access.some((role) => view.get('role', role));
  return history?.importable === undefined && history?.published === undefined && !history?.wasShared;
}

export function isSameRoles(a: readonly string[], b: readonly string[]): boolean {
  return a.every((role) => b.includes(role)) && b.every((role) => a.includes(role));
}

/** Builds the log entry that sets a dataset's access roles without counting as an explicit grant of access. */
export function buildAccessRestrictionDraft(id: string, access: readonly string[]): DraftLogEntry {
  return { type: 'dataset.updated', payload: { id, access: [...access], grants: false } };
}

/** Applies default permissions to the entry of an imported history or dataset. A dataset keeps its other roles. */
export function applyDefaultAccess(draft: DraftLogEntry, roles: readonly string[] | undefined): DraftLogEntry {
  const { type, payload } = draft;
  if (!roles?.length) return draft;
  if (type === 'history.created') return { type, payload: { ...payload, newAccess: [...roles] } };
  if (type !== 'dataset.created') return draft;
  const inherited = Array.isArray(payload.access) ? payload.access : [];
  return { type, payload: { ...payload, access: [...new Set([...inherited, ...roles])] } };
}
