/**
 * Galaxy's list filters (`q=name-contains&qv=bam`) and sort orders (`hid-dsc,create_time-asc`) as pure functions over
 * any item type, driven by a table of fields. All resources share this code so that their lists behave consistently.
 */
import { historyErrors } from './errors.js';

export type FilterOperator = 'eq' | 'ne' | 'contains' | 'like' | 'in' | 'ge' | 'gt' | 'le' | 'lt' | 'exact' | 'name';

type FieldAccessor<T> =
  | {
      kind: 'text';
      of: (item: T) => string | null | undefined;
      /** For an item with several values, all of which must be among those of an `in` filter. */
      each?: (item: T) => readonly string[];
    }
  | { kind: 'texts'; of: (item: T) => readonly string[] }
  | { kind: 'flag'; of: (item: T) => boolean }
  | { kind: 'number'; of: (item: T) => number }
  | { kind: 'time'; of: (item: T) => number };

export type ListFilterAndSortField<T> = FieldAccessor<T> & {
  /** Allowed filter values, for fields where Galaxy rejects any others. */
  values?: readonly string[];
  /** Default sort direction. If absent, the field is not sortable. */
  order?: 'asc' | 'dsc';
  sortsWithoutCase?: true;
};

export type ListFilterAndSortFields<T> = Record<string, ListFilterAndSortField<T>>;

const OPERATIONS: Record<FieldAccessor<never>['kind'], readonly FilterOperator[]> = {
  text: ['eq', 'ne', 'contains', 'like', 'in'],
  texts: ['eq', 'contains', 'like', 'in', 'exact', 'name'],
  flag: ['eq'],
  number: ['eq', 'ne', 'in', 'ge', 'gt', 'le', 'lt'],
  time: ['eq', 'ge', 'gt', 'le', 'lt'],
};

const TRUE = new Set(['true', 't', 'yes', 'y', '1', 'on']);
const FALSE = new Set(['false', 'f', 'no', 'n', '0', 'off']);

/**
 * Compiles `q`/`qv` pairs into a predicate that requires all of them to match.
 * @throws `histories/bad-filter`
 */
export function compileFilters<T>(
  fields: ListFilterAndSortFields<T>,
  names: readonly string[],
  values: readonly string[],
): (item: T) => boolean {
  if (names.length !== values.length) {
    throw historyErrors('bad-filter', {
      filter: names.join(', ') || 'qv',
      reason: `the number of q parameters (${names.length}) differs from the number of qv parameters (${values.length})`,
    });
  }
  const tests = names.map((name, index) => compileOne(fields, name, values[index] as string));
  return (item) => tests.every((test) => test(item));
}

/** Whether one of the `q`/`qv` pairs rejects everything that is purged, which also counts as deleted. */
export function hasFilterAgainstPurged(names: readonly string[], values: readonly string[]): boolean {
  return names.some(
    (name, index) => /^(deleted|purged)(-eq)?$/.test(name) && FALSE.has(values[index]?.toLowerCase() ?? ''),
  );
}

function compileOne<T>(fields: ListFilterAndSortFields<T>, filter: string, value: string): (item: T) => boolean {
  const badFilter = (reason: string) => historyErrors('bad-filter', { filter, reason });
  const cut = filter.lastIndexOf('-');
  const name = cut > 0 ? filter.slice(0, cut) : filter;
  const operation = (cut > 0 ? filter.slice(cut + 1).replace(/^has$/, 'contains') : 'eq') as FilterOperator;
  const field = Object.hasOwn(fields, name) ? fields[name] : undefined;
  if (field === undefined) throw badFilter(`there is no field "${name}"`);
  if (!OPERATIONS[field.kind].includes(operation))
    throw badFilter(`the field "${name}" does not support the operation "${operation}"`);
  const wanted = operation === 'in' ? value.split(',').map((part) => part.trim()) : [value];
  for (const one of wanted) {
    if (field.values && !field.values.includes(one))
      throw badFilter(`"${one}" is not one of ${field.values.join(', ')}`);
  }
  switch (field.kind) {
    case 'flag': {
      const word = value.toLowerCase();
      // Galaxy's client sends `none` or `any` to match both true and false.
      if (word === 'none' || word === 'any') return () => true;
      if (!TRUE.has(word) && !FALSE.has(word)) throw badFilter(`"${value}" is neither true nor false`);
      const expected = TRUE.has(word);
      return (item) => field.of(item) === expected;
    }
    case 'number': {
      const numbers = wanted.map(Number);
      if (numbers.some((number) => !Number.isFinite(number))) throw badFilter(`"${value}" is not a number`);
      return (item) => compare(operation, field.of(item), numbers);
    }
    case 'time': {
      // The history panel's search sends seconds since 1970.
      const at = /^-?\d+(?:\.\d+)?$/.test(value.trim()) ? Math.round(Number(value) * 1000) : parseTimestampToMs(value);
      if (at === undefined) throw badFilter(`"${value}" is not a valid date or time`);
      return (item) => compare(operation, field.of(item), [at]);
    }
    case 'text':
      if (field.each && operation === 'in')
        return (item) => field.each?.(item).every((one) => wanted.includes(one)) === true;
      return (item) => matches(operation, field.of(item) ?? '', wanted);
    case 'texts': {
      // Tags are matched case-insensitively.
      const plain = wanted.map((one) => one.toLowerCase());
      // As in Galaxy, a name without a value equals every tag of that name. `exact` and `name` say which is meant.
      const isByName = operation === 'name' || (operation === 'eq' && !value.includes(':'));
      return (item) =>
        field
          .of(item)
          .some((text) => matches(operation, (isByName ? text.replace(/:.*/s, '') : text).toLowerCase(), plain));
    }
  }
}

function compare(operation: FilterOperator, value: number, wanted: readonly number[]): boolean {
  const [first = 0] = wanted;
  switch (operation) {
    case 'ge':
      return value >= first;
    case 'gt':
      return value > first;
    case 'le':
      return value <= first;
    case 'lt':
      return value < first;
    case 'ne':
      return value !== first;
    default:
      return wanted.includes(value);
  }
}

function matches(operation: FilterOperator, text: string, wanted: readonly string[]): boolean {
  const [first = ''] = wanted;
  switch (operation) {
    case 'contains':
      return text.toLowerCase().includes(first.toLowerCase());
    case 'like':
      return matchesLikePattern(text.toLowerCase(), first.toLowerCase());
    case 'ne':
      return text !== first;
    default:
      return wanted.includes(text);
  }
}

/** Matches text like SQL's LIKE, supporting only `%`. Uses no regular expression, so no pattern can make it slow. */
export function matchesLikePattern(text: string, pattern: string): boolean {
  const parts = pattern.split('%');
  const first = parts.shift() as string;
  if (parts.length === 0) return text === first;
  const last = parts.pop() as string;
  if (!text.startsWith(first) || text.length < first.length + last.length || !text.endsWith(last)) return false;
  let from = first.length;
  const end = text.length - last.length;
  for (const part of parts) {
    const at = text.indexOf(part, from);
    if (at < 0 || at + part.length > end) return false;
    from = at + part.length;
  }
  return true;
}

/**
 * Parses a timestamp to milliseconds. Galaxy's timestamps have no zone and are UTC; `Z` and offsets are accepted too.
 */
export function parseTimestampToMs(text: string): number | undefined {
  const clean = text.trim().replace(' ', 'T');
  if (!/^\d{4}-\d{2}-\d{2}(T|$)/.test(clean)) return undefined;
  const zoned = /(Z|[+-]\d{2}:?\d{2})$/i.test(clean) || !clean.includes('T') ? clean : `${clean}Z`;
  const at = Date.parse(zoned);
  return Number.isNaN(at) ? undefined : at;
}

/**
 * Compiles a sort order such as `hid-dsc,name` into a comparator. Later keys break ties.
 * @throws `histories/bad-order`
 */
export function compileOrder<T>(fields: ListFilterAndSortFields<T>, order: string): (a: T, b: T) => number {
  const keys = order
    .split(',')
    .map((part) => part.trim())
    .filter((part) => part !== '')
    .map((part) => {
      const found = /^(.+?)(?:-(asc|dsc|desc))?$/.exec(part);
      const name = found?.[1] ?? part;
      const field = Object.hasOwn(fields, name) ? fields[name] : undefined;
      if (field?.order === undefined) {
        const known = Object.keys(fields).filter((key) => fields[key]?.order !== undefined);
        throw historyErrors('bad-order', { order: part, known: known.join(', ') });
      }
      const direction = found?.[2] === undefined ? field.order : found[2] === 'asc' ? 'asc' : 'dsc';
      return { field, sign: direction === 'asc' ? 1 : -1 };
    });
  return (a, b) => {
    for (const { field, sign } of keys) {
      const difference = compareField(field, a, b);
      if (difference !== 0) return sign * difference;
    }
    return 0;
  };
}

function compareField<T>(field: ListFilterAndSortField<T>, a: T, b: T): number {
  switch (field.kind) {
    case 'text': {
      const read = (item: T) => (field.sortsWithoutCase ? field.of(item)?.toLowerCase() : field.of(item)) ?? '';
      const [left, right] = [read(a), read(b)];
      return left < right ? -1 : left > right ? 1 : 0;
    }
    case 'texts':
      return field.of(a).length - field.of(b).length;
    case 'flag':
      return Number(field.of(a)) - Number(field.of(b));
    default:
      return field.of(a) - field.of(b);
  }
}

/** Applies an offset and a limit to a sorted list. */
export function applyOffsetAndLimit<T>(
  items: readonly T[],
  offset: number | undefined,
  limit: number | undefined,
): T[] {
  const start = offset ?? 0;
  return items.slice(start, limit === undefined ? undefined : start + limit);
}
