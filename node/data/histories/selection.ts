/** Filters, searches and sorts lists of histories as Galaxy does. No I/O. */
import type { LiveJobStates } from '../datasets/item-info.js';
import type { HistoryWithOwner } from '../sharing/owners.js';
import { applyOffsetAndLimit, compileFilters, compileOrder, type ListFilterAndSortFields } from './query.js';
import { computeHistoryStats, getHistoryUpdateTime } from './stats.js';

export interface HistoryListQuery {
  q?: readonly string[];
  qv?: readonly string[];
  /** Whether to list deleted histories. Defaults to false, unless a `q` filter tests `deleted` or `purged`. */
  deleted?: boolean;
  order?: string;
  limit?: number;
  offset?: number;
  /** Free-text search in the name, annotation and tags. */
  search?: string;
}

export function selectHistories(
  owned: readonly HistoryWithOwner[],
  query: HistoryListQuery,
  activity: LiveJobStates,
): { histories: HistoryWithOwner[]; total: number } {
  const fields = fieldsWith(activity);
  const names = [...(query.q ?? [])];
  const values = [...(query.qv ?? [])];
  const filtersByDeletion = names.some((name) => /^(deleted|purged)(-|$)/.test(name));
  if (query.deleted !== undefined || !filtersByDeletion) {
    names.push('deleted');
    values.push(String(query.deleted ?? false));
  }
  if (!names.some((name) => /^archived(-|$)/.test(name))) {
    names.push('archived');
    values.push('false');
  }
  const matching = owned.filter(compileFilters(fields, names, values)).filter(compileSearch(query.search));
  matching.sort(compileOrder(fields, query.order ?? 'create_time-dsc'));
  return { histories: applyOffsetAndLimit(matching, query.offset, query.limit), total: matching.length };
}

/**
 * Whether the query filters or sorts by size, which needs the totals of every history and not only those on the page.
 */
export function isQueryBySize({ q = [], order = '' }: HistoryListQuery): boolean {
  return [...q, ...order.split(',')].some((name) => name.trim().startsWith('size'));
}

function fieldsWith(activity: LiveJobStates): ListFilterAndSortFields<HistoryWithOwner> {
  return {
    id: { kind: 'text', of: ({ record }) => record.id },
    name: { kind: 'text', of: ({ record }) => record.name, order: 'asc' },
    annotation: { kind: 'text', of: ({ record }) => record.annotation },
    slug: { kind: 'text', of: ({ record }) => record.slug },
    genome_build: { kind: 'text', of: ({ record }) => record.genomeBuild },
    username: { kind: 'text', of: ({ view }) => view.get('account', view.account)?.username, order: 'asc' },
    user_id: { kind: 'text', of: ({ account }) => account },
    tag: { kind: 'texts', of: ({ record }) => record.tags ?? [] },
    deleted: { kind: 'flag', of: ({ record }) => record.purged || (record.deleted ?? false) },
    purged: { kind: 'flag', of: ({ record }) => record.purged },
    published: { kind: 'flag', of: ({ record }) => record.published ?? false },
    importable: { kind: 'flag', of: ({ record }) => record.importable ?? false },
    archived: { kind: 'flag', of: ({ record }) => record.archived ?? false },
    create_time: { kind: 'time', of: ({ record }) => record.createdAt, order: 'dsc' },
    update_time: { kind: 'time', of: ({ view, record }) => getHistoryUpdateTime(view, record, activity), order: 'dsc' },
    size: { kind: 'number', of: ({ view, record }) => computeHistoryStats(view, record, activity).size, order: 'dsc' },
  };
}

function compileSearch(search: string | undefined): (owned: HistoryWithOwner) => boolean {
  const words = (search ?? '').toLowerCase().split(/\s+/).filter(Boolean);
  if (words.length === 0) return () => true;
  return ({ record }) => {
    const text = [record.name, record.annotation ?? '', ...(record.tags ?? [])].join('\n').toLowerCase();
    return words.every((word) => text.includes(word.replace(/^(name|tag|annotation):/, '').replaceAll("'", '')));
  };
}
