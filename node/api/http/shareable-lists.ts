/** Lists and searches shareable items (pages, visualisations, workflows): own, published and shared with the caller. */
import {
  type AccountView,
  getLastChangeTime,
  type PageRecord,
  type ShareableItemKind,
  type VisualizationRecord,
  type WorkflowRecord,
} from '../../../protocol/account/records.js';
import type { ShareableItemWithOwner } from '../../data/sharing/owners.js';
import type { ItemSharingService } from '../../data/sharing/shareables.js';
import type { ApiCaller } from './context.js';
import { apiErrors } from './errors.js';

export interface ShareableListQuery {
  show_own: boolean;
  show_published: boolean;
  show_shared: boolean;
  user_id?: string | undefined;
}

/**
 * Returns the items visible to the caller, grouped by owner. `ids` is undefined if all of an owner's items are.
 * @throws `api/admin-needed`
 */
export async function listVisibleShareables<K extends ShareableItemKind>(
  caller: ApiCaller,
  items: ItemSharingService<K>,
  { show_own, show_published, show_shared, user_id: user }: ShareableListQuery,
): Promise<{ view: AccountView; ids: ReadonlySet<string> | undefined }[]> {
  if (user !== undefined && user !== caller.account && !caller.admin) throw apiErrors('admin-needed');
  const own = caller.view && (show_own || (!show_published && !show_shared)) ? [caller.view] : [];
  const isPart = own.length > 0;
  const others: ShareableItemWithOwner<K>[] = [
    ...(show_published ? await items.published(caller, { isPart }) : []),
    ...(show_shared && caller.account !== undefined
      ? await items.sharedWith(caller.account, {
          isPart: isPart || show_published,
          markIncomplete: caller.markIncomplete,
        })
      : []),
  ];
  const found = new Map<string, { view: AccountView; ids: Set<string> }>();
  for (const { account, view, record } of others) {
    if (own.some((one) => one.account === account)) continue;
    const known = found.get(account) ?? { view, ids: new Set() };
    found.set(account, known);
    known.ids.add(record.id);
  }
  const all = [...own.map((view) => ({ view, ids: undefined })), ...found.values()];
  return user === undefined ? all : all.filter(({ view }) => view.account === user);
}

interface SearchableFields {
  title: string;
  slug?: string | null | undefined;
  tags?: readonly string[] | undefined;
  username: string;
  type?: string;
  pageType?: 'standalone' | 'history_attached';
  marks: {
    published?: boolean | undefined;
    importable?: boolean | undefined;
    deleted?: boolean | undefined;
    shared: boolean;
    bookmarked?: boolean | undefined;
  };
}

/** Extracts the searchable fields of a page, visualisation or workflow. */
export function getSearchableFields(
  view: AccountView,
  record: PageRecord | VisualizationRecord | WorkflowRecord,
  caller: ApiCaller,
): SearchableFields {
  const { slug, tags, published, importable, deleted, sharedWith } = record;
  return {
    title: 'title' in record ? record.title : record.name,
    slug,
    tags,
    username: ownerOf(view),
    ...('type' in record ? { type: record.type } : {}),
    ...('title' in record && !('type' in record) && { pageType: record.history ? 'history_attached' : 'standalone' }),
    marks: {
      published,
      importable,
      deleted,
      shared: Object.hasOwn(sharedWith, caller.account ?? ''),
      bookmarked: view.account === caller.account && 'showInToolPanel' in record && record.showInToolPanel,
    },
  };
}

interface RevisionedItem {
  record: PageRecord | VisualizationRecord;
  /** The item's revisions, oldest first. Never empty. */
  revisions: readonly Pick<PageRecord, 'writtenAt' | 'applied'>[];
}
interface ListedItem<T extends RevisionedItem> {
  view: AccountView;
  one: T;
}

const ORDERS: Record<
  'create_time' | 'title' | 'update_time' | 'username',
  (a: ListedItem<RevisionedItem>, b: ListedItem<RevisionedItem>) => number
> = {
  create_time: (a, b) => a.one.record.createdAt - b.one.record.createdAt,
  title: (a, b) => a.one.record.title.localeCompare(b.one.record.title),
  update_time: (a, b) => changedAt(a.one) - changedAt(b.one),
  username: (a, b) => ownerOf(a.view).localeCompare(ownerOf(b.view)),
};

/**
 * Filters and sorts pages or visualisations by a list query. Callers serialise only the page of results they return.
 */
export function filterAndSortShareables<T extends RevisionedItem>(
  all: readonly ListedItem<T>[],
  caller: ApiCaller,
  query: { deleted: boolean; search?: string | null | undefined; sort_by: keyof typeof ORDERS; sort_desc: boolean },
): ListedItem<T>[] {
  const matchesSearch = createSearchPredicate(query.search);
  const wantsDeleted =
    query.deleted || parseSearch(query.search).some(({ field, value }) => field === 'is' && value === 'deleted');
  const found = all.filter(
    ({ view, one: { record } }) =>
      (record.deleted ?? false) === wantsDeleted && matchesSearch(getSearchableFields(view, record, caller)),
  );
  found.sort(ORDERS[query.sort_by]);
  return query.sort_desc ? found.reverse() : found;
}

function changedAt({ record, revisions }: RevisionedItem): number {
  return getLastChangeTime(record, ...revisions.slice(-1));
}

function ownerOf(view: AccountView): string {
  return view.get('account', view.account)?.username ?? '';
}

const WORD = /(?:([a-z_]+):\s*)?(?:(['"])(.*?)\2|(\S+))/gi;
const SHORT: Record<string, string> = { n: 'name', s: 'slug', t: 'tag', u: 'user' };

function parseSearch(search: string | null | undefined) {
  return [...(search ?? '').toLowerCase().matchAll(WORD)].map(([whole, key = '', _quote, quoted, bare = '']) => ({
    whole,
    field: SHORT[key] ?? key,
    value: quoted ?? bare,
    isExact: quoted !== undefined,
  }));
}

/** Compiles Galaxy's search syntax into a predicate: free words, plus `title:`, `slug:`, `tag:`, `user:`, `type:` and `is:`. */
export function createSearchPredicate(search: string | null | undefined): (one: SearchableFields) => boolean {
  const wanted = parseSearch(search);
  return ({ title, slug, tags = [], username, type = '', pageType, marks }) => {
    const fields: Record<string, readonly string[]> = {
      title: [title],
      name: [title],
      slug: [slug ?? ''],
      // The client shows the tag `name:x` as `#x`.
      tag: tags.flatMap((tag) => [tag, tag.replace(/^name:/, '#')]),
      user: [username],
      type: [type],
    };
    const everywhere = [title, slug ?? '', username, type, ...tags];
    return wanted.every(({ whole, field, value, isExact }) => {
      if (field === 'is') return marks[value as keyof typeof marks] ?? (value === 'shared_with_me' && marks.shared);
      if (field === 'type' && pageType) return value.split(',').some((one) => one === pageType || one === 'all');
      const texts = (fields[field] ?? everywhere).map((text) => text.toLowerCase());
      if (isExact && field in fields) return texts.includes(value);
      return texts.some((text) => text.includes(field in fields || field === '' ? value : whole));
    });
  };
}
