/** Filters, searches and sorts lists of histories as Galaxy does. No I/O. */
import { type AccountView, type HistoryRecord, listUnpurged } from '../../../protocol/account/records.js';
import type { LiveJobStates } from '../datasets/item-info.js';
import type { HistoryWithOwner } from '../sharing/owners.js';
import {
  applyOffsetAndLimit,
  compileFilters,
  compileOrder,
  hasFilterAgainstPurged,
  type ListFilterAndSortFields,
} from './query.js';
import { computeHistoryStats, getHistoryUpdateTime } from './stats.js';

export interface HistoryListQuery {
  q?: readonly string[];
  qv?: readonly string[];
  /** Whether to list deleted histories. Defaults to false, unless a `q` filter tests `deleted` or `purged`. */
  deleted?: boolean;
  order?: string;
  limit?: number;
  offset?: number;
  /** Galaxy's search syntax: free words, and terms such as `tag:rna`, `name:'exact name'` and `is:deleted`. */
  search?: string;
  /** Whether archived histories are listed beside the others. */
  includesArchived?: boolean;
  /** Whether the default also lists histories that were purged when they were archived with an export. */
  includesExported?: boolean;
}

export interface CompiledHistoryQuery {
  matches(history: HistoryWithOwner): boolean;
  compare(a: HistoryWithOwner, b: HistoryWithOwner): number;
  /** Whether it selects all histories that are not deleted or archived, the most recently created first. */
  isDefault: boolean;
}

const DEFAULT_ORDER = 'create_time-dsc';

export function selectHistories(
  owned: readonly HistoryWithOwner[],
  query: HistoryListQuery,
  activity: LiveJobStates,
): { histories: HistoryWithOwner[]; total: number } {
  const { matches, compare } = compileHistoryQuery(query, activity);
  const matching = owned.filter(matches).sort(compare);
  return { histories: applyOffsetAndLimit(matching, query.offset, query.limit), total: matching.length };
}

/** Returns a query's filters as `q`/`qv` pairs, with those of its search and its defaults. */
function listQueryFilters(query: HistoryListQuery) {
  const { filters, words } = splitSearch(query.search ?? '');
  const names = [...(query.q ?? []), ...filters.map(([name]) => name)];
  const values = [...(query.qv ?? []), ...filters.map(([, value]) => value)];
  const filtersByDeletion = names.some((name) => /^(deleted|purged)(-|$)/.test(name));
  const keepsExported = query.includesExported && query.deleted === undefined && !filtersByDeletion;
  if (!keepsExported && (query.deleted !== undefined || !filtersByDeletion)) {
    names.push('deleted');
    values.push(String(query.deleted ?? false));
  }
  if (!query.includesArchived && !names.some((name) => /^archived(-|$)/.test(name))) {
    names.push('archived');
    values.push('false');
  }
  return { names, values, words, keepsExported };
}

/** Lists an account's histories for a query, without the purged ones if none of them can match. */
export function listCandidateHistories(view: AccountView, query: HistoryListQuery): Iterable<HistoryRecord> {
  const { names, values } = listQueryFilters(query);
  return hasFilterAgainstPurged(names, values) ? listUnpurged(view, 'history') : view.list('history');
}

/** @throws `histories/bad-filter`, `histories/bad-order` */
export function compileHistoryQuery(query: HistoryListQuery, activity: LiveJobStates): CompiledHistoryQuery {
  const fields = fieldsWith(activity);
  const { names, values, words, keepsExported } = listQueryFilters(query);
  const isKept = ({ record }: HistoryWithOwner) => (record.purged ? record.archiveExport : !record.deleted);
  const passesFilters = compileFilters(fields, names, values);
  const { order = DEFAULT_ORDER } = query;
  const hasDefaultFilters = names.join() === 'deleted,archived' && values.join().toLowerCase() === 'false,false';
  return {
    matches: (one) => (!keepsExported || Boolean(isKept(one))) && passesFilters(one) && hasAllWords(one, words),
    compare: compileOrder(fields, order),
    isDefault: hasDefaultFilters && words.length === 0 && order === DEFAULT_ORDER,
  };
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
    name: { kind: 'text', of: ({ record }) => record.name, order: 'asc', sortsWithoutCase: true },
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

const SEARCH_TERM = /(?:(name|tag|annotation|user|is):)?(?:'([^']*)'|"([^"]*)"|(\S+))/g;
const SEARCH_FLAGS = ['deleted', 'purged', 'published', 'importable', 'archived'];

/** Splits a search into `q`/`qv` filters and free words. `is:shared_with_me` is left to whoever collects the histories. */
function splitSearch(search: string): { filters: [string, string][]; words: string[] } {
  const filters: [string, string][] = [];
  const words: string[] = [];
  for (const [term, key, single, double, bare] of search.toLowerCase().matchAll(SEARCH_TERM)) {
    const value = single ?? double ?? bare ?? '';
    if (key === undefined) words.push(value);
    else if (key !== 'is') {
      const field = key === 'user' ? 'username' : key;
      filters.push([`${field}-${bare ? 'contains' : 'like'}`, key === 'tag' ? value.replace(/^#/, 'name:') : value]);
    } else if (SEARCH_FLAGS.includes(value)) filters.push([value, 'true']);
    else if (value !== 'shared_with_me') words.push(term);
  }
  const has = (flag: string) => filters.some(([name]) => name === flag);
  if (has('deleted') && !has('purged')) filters.push(['purged', 'false']);
  return { filters, words };
}

function hasAllWords({ record }: HistoryWithOwner, words: readonly string[]): boolean {
  const texts = [record.name, record.annotation ?? '', ...(record.tags ?? [])];
  return words.every((word) => texts.some((text) => text.toLowerCase().includes(word)));
}
