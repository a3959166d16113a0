/** Warns a page's author of the embedded items that its readers cannot open, and opens them if she agrees. */
import type { AccountView } from '../../../protocol/account/records.js';
import type { ClosedItem } from '../../data/sharing/embedded-items.js';
import type { SharedDatasetAccessOption } from '../../data/sharing/sharing.js';
import type { ApiDeps } from '../http/context.js';

/** Returns the fields with which Galaxy's client asks what to do about a history's restricted datasets. */
export function describeClosedItems(closed: readonly ClosedItem[]) {
  if (closed.length === 0) return {};
  const list = (canOpen: boolean) =>
    closed.filter((one) => one.canOpen === canOpen).map(({ id, name }) => ({ id, name }));
  return { extra: { can_share: true, can_change: list(true), cannot_change: list(false), accessible_count: 0 } };
}

/** Applies the author's answer to that question. Without one, returns the items to ask about. */
export async function shareEmbeddedItems(
  deps: Pick<ApiDeps, 'shareGrants' | 'histories' | 'workflows' | 'savedVisualizations'>,
  view: AccountView,
  id: string,
  option: SharedDatasetAccessOption | undefined,
): Promise<ClosedItem[]> {
  const page = view.get('page', id);
  if (page === undefined || option === 'no_changes') return [];
  const closed = deps.shareGrants.listClosedInPage(view, id);
  if (option === undefined) return closed;
  const idsOf = (kind: ClosedItem['kind']) => closed.flatMap((one) => (one.canOpen && one.kind === kind ? one.id : []));
  await deps.histories.sharing.openEmbedded(
    view.account,
    idsOf('dataset'),
    option === 'make_public' ? 'all' : Object.keys(page.sharedWith),
  );
  // An embedding counts as having the item's link, which is secret.
  for (const item of idsOf('workflow')) await deps.workflows.shown.show(view.account, item, { importable: true });
  for (const item of idsOf('visualization'))
    await deps.savedVisualizations.shown.show(view.account, item, { importable: true });
  // Opening a dataset to named users leaves it closed to those with the page's link, so the author is asked again.
  return deps.shareGrants.listClosedInPage(view, id).filter(({ canOpen }) => canOpen);
}
