/** What a list of pages, visualisations or workflows holds: one's own, what is published, what others share with her. */
import {
  type AccountView,
  lastChange,
  type PageRecord,
  type ShownKind,
  type VisualizationRecord,
  type WorkflowRecord,
} from '../../../protocol/account/records.js';
import type { Owned } from '../../data/sharing/owners.js';
import type { ShownThings } from '../../data/sharing/shareables.js';
import type { Caller } from './context.js';
import { apiErrors } from './errors.js';

export interface ShownQuery {
  show_own: boolean;
  show_published: boolean;
  show_shared: boolean;
  user_id?: string | undefined;
}

/** Each of their owners with the ids of hers; undefined: all. Errors: `api/admin-needed`. */
export async function shownTo<K extends ShownKind>(
  caller: Caller,
  things: ShownThings<K>,
  { show_own, show_published, show_shared, user_id: user }: ShownQuery,
): Promise<{ view: AccountView; ids: ReadonlySet<string> | undefined }[]> {
  if (user !== undefined && user !== caller.account && !caller.admin) throw apiErrors('admin-needed');
  const own = caller.view && (show_own || (!show_published && !show_shared)) ? [caller.view] : [];
  const isPart = own.length > 0;
  const others: Owned<K>[] = [
    ...(show_published ? await things.published(caller, { isPart }) : []),
    ...(show_shared && caller.account !== undefined
      ? await things.sharedWith(caller.account, { isPart: isPart || show_published })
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

interface Searched {
  title: string;
  slug?: string | null | undefined;
  tags?: readonly string[] | undefined;
  username: string;
  type?: string;
  marks: {
    published?: boolean | undefined;
    importable?: boolean | undefined;
    deleted?: boolean | undefined;
    shared: boolean;
  };
}

/** What a search looks at. */
export function searched(
  view: AccountView,
  record: PageRecord | VisualizationRecord | WorkflowRecord,
  caller: Caller,
): Searched {
  const { slug, tags, published, importable, deleted, sharedWith } = record;
  return {
    title: 'title' in record ? record.title : record.name,
    slug,
    tags,
    username: ownerOf(view),
    ...('type' in record ? { type: record.type } : {}),
    marks: { published, importable, deleted, shared: Object.hasOwn(sharedWith, caller.account ?? '') },
  };
}

interface Revised {
  record: PageRecord | VisualizationRecord;
  /** Oldest first; at least one. */
  revisions: readonly Pick<PageRecord, 'writtenAt' | 'applied'>[];
}
interface Listed<T extends Revised> {
  view: AccountView;
  one: T;
}

const ORDERS: Record<
  'create_time' | 'title' | 'update_time' | 'username',
  (a: Listed<Revised>, b: Listed<Revised>) => number
> = {
  create_time: (a, b) => a.one.record.createdAt - b.one.record.createdAt,
  title: (a, b) => a.one.record.title.localeCompare(b.one.record.title),
  update_time: (a, b) => changedAt(a.one) - changedAt(b.one),
  username: (a, b) => ownerOf(a.view).localeCompare(ownerOf(b.view)),
};

/** Pages or visualisations that a query wants, in its order. Who shows a part of them summarises that part alone. */
export function selected<T extends Revised>(
  all: readonly Listed<T>[],
  caller: Caller,
  query: { deleted: boolean; search?: string | null | undefined; sort_by: keyof typeof ORDERS; sort_desc: boolean },
): Listed<T>[] {
  const isSought = searchFor(query.search);
  const found = all.filter(
    ({ view, one: { record } }) =>
      (record.deleted ?? false) === query.deleted && isSought(searched(view, record, caller)),
  );
  found.sort(ORDERS[query.sort_by]);
  return query.sort_desc ? found.reverse() : found;
}

function changedAt({ record, revisions }: Revised): number {
  return lastChange(record, ...revisions.slice(-1));
}

function ownerOf(view: AccountView): string {
  return view.get('account', view.account)?.username ?? '';
}

const WORD = /(?:([a-z_]+):)?(?:'([^']*)'|(\S+))/gi;
const SHORT: Record<string, string> = { n: 'name', s: 'slug', t: 'tag', u: 'user' };

/** Galaxy's searches: words that stand anywhere, and `title:`, `slug:`, `tag:`, `user:`, `is:` for one field. Pure. */
export function searchFor(search: string | null | undefined): (one: Searched) => boolean {
  const wanted = [...(search ?? '').toLowerCase().matchAll(WORD)].map(([whole, key = '', quoted, bare = '']) => ({
    whole,
    field: SHORT[key] ?? key,
    value: quoted ?? bare,
    isExact: quoted !== undefined,
  }));
  return ({ title, slug, tags = [], username, type = '', marks }) => {
    const fields: Record<string, readonly string[]> = {
      title: [title],
      name: [title],
      slug: [slug ?? ''],
      tag: tags,
      user: [username],
      type: [type],
    };
    const everywhere = [title, slug ?? '', username, type, ...tags];
    return wanted.every(({ whole, field, value, isExact }) => {
      if (field === 'is') return marks[value as keyof typeof marks] ?? (value === 'shared_with_me' && marks.shared);
      const texts = (fields[field] ?? everywhere).map((text) => text.toLowerCase());
      if (isExact && field in fields) return texts.includes(value);
      return texts.some((text) => text.includes(field in fields || field === '' ? value : whole));
    });
  };
}
