/** The `<filter>` elements of `<options>`. Each transforms the rows of a data table or file. No I/O. */
import { PythonInterpreterStepBudget, RegexStepLimitError } from '../cheetah/pattern.js';
import { invalidWrapperError, toolErrors, unsupportedFeatureError, type WrapperSourcePosition } from '../errors.js';
import { resolveColumnIndex } from '../wrapper/columns.js';
import { parseXmlBoolean, type XmlElement } from '../wrapper/wrapper-xml.js';
import { compilePythonPattern } from './python-pattern.js';

export type DynamicOptionRow = readonly string[];

/** Gives option filters access to other parameters, dataset metadata and data tables. */
export interface DynamicOptionFilterContext {
  /** Returns the selected values of another parameter as text, or undefined if they are not known yet. */
  texts(reference: string, attributes: readonly string[]): string[] | undefined;
  /** Returns a metadata value for each dataset of a data parameter, or undefined if no dataset is selected. */
  metadata(reference: string, key: string): string[] | undefined;
  /** The budget of Python interpreter steps, shared by the whole request. */
  effort?: PythonInterpreterStepBudget | undefined;
  table(name: string): { columns: ReadonlyMap<string, number>; rows: readonly DynamicOptionRow[] } | undefined;
}

export interface DynamicOptionColumns {
  /** Resolves a column name or number to an index. Undefined for an unknown name. */
  place(column: string): number | undefined;
  value: number;
  name: number;
  /** Number of fields in an option row that an `<options>` filter adds. */
  width: number;
}

export interface DynamicOptionFilter {
  /** The parameter that this `<options>` filter depends on. The tool form is rebuilt when that parameter changes. */
  depends: string | undefined;
  apply(
    rows: readonly DynamicOptionRow[],
    columns: DynamicOptionColumns,
    context: DynamicOptionFilterContext,
  ): readonly DynamicOptionRow[];
}

export const OPTION_ROWS_MAX = 500_000;
/** Maximum interpreter steps for applying one `<options>` filter to all rows (a few hundred milliseconds). */
const STEPS_MAX = 1_000_000;

export function parseOptionFilter(given: XmlElement): DynamicOptionFilter {
  const { type = '', ref } = given.attributes;
  const depends = ref?.split('.')[0];
  const make = FILTER_FACTORIES.get(type);
  if (type === '') throw invalidWrapperError('a <filter> has no type', given);
  if (!make) throw unsupportedFeatureError(`<filter type="${type}">`, given);
  return { depends, apply: make(given) };
}

type Apply = DynamicOptionFilter['apply'];

const FILTER_FACTORIES: ReadonlyMap<string, (given: XmlElement) => Apply> = new Map([
  ['static_value', staticValue],
  ['regexp', regexp],
  ['param_value', paramValue],
  ['data_meta', dataMeta],
  ['unique_value', uniqueValue],
  ['multiple_splitter', multipleSplitter],
  ['attribute_value_splitter', attributeValueSplitter],
  ['add_value', addValue],
  ['remove_value', removeValue],
  ['sort_by', sortBy],
  ['data_table', dataTable],
]);

function required(given: XmlElement, name: string): string {
  const value = given.attributes[name];
  if (value === undefined) throw invalidWrapperError(`<filter type="${given.attributes.type}"> needs ${name}`, given);
  return value;
}

/** Returns an accessor for the column that a filter tests. */
function fieldOf(given: XmlElement, column: string): (row: DynamicOptionRow, columns: DynamicOptionColumns) => string {
  return (row, columns) => row[columnIndex(column, columns, given)] ?? '';
}

function columnIndex(column: string, columns: DynamicOptionColumns, { file, line }: WrapperSourcePosition): number {
  const place = columns.place(column);
  if (place === undefined) throw invalidWrapperError(`there is no column "${column}" to filter by`, { file, line });
  return place;
}

function staticValue(given: XmlElement): Apply {
  const value = required(given, 'value');
  const field = fieldOf(given, required(given, 'column'));
  const keep = parseXmlBoolean(given.attributes.keep, true);
  return (rows, columns) => rows.filter((row) => (field(row, columns) === value) === keep);
}

function regexp(given: XmlElement): Apply {
  const pattern = compilePythonPattern(required(given, 'value'), given);
  const field = fieldOf(given, required(given, 'column'));
  const keep = parseXmlBoolean(given.attributes.keep, true);
  const { file, line } = given;
  return (rows, columns, context) => {
    const effort = new PythonInterpreterStepBudget(STEPS_MAX, context.effort);
    try {
      return rows.filter((row) => (pattern.match(field(row, columns), effort) !== undefined) === keep);
    } catch (error) {
      if (!(error instanceof RegexStepLimitError)) throw error;
      throw invalidWrapperError(`the regular expression "${pattern.source}" of a <filter> takes too many steps`, {
        file,
        line,
      });
    }
  };
}

function paramValue(given: XmlElement): Apply {
  const reference = required(given, 'ref');
  const attributes = (given.attributes.ref_attribute ?? '').split('.').filter(Boolean);
  const field = fieldOf(given, required(given, 'column'));
  const keep = parseXmlBoolean(given.attributes.keep, true);
  return (rows, columns, context) => {
    // If the referenced parameter's value is not known yet, no row matches: all rows are dropped if `keep` is true, and
    // retained otherwise.
    const texts = context.texts(reference, attributes) ?? [];
    return rows.filter((row) => texts.includes(field(row, columns)) === keep);
  };
}

function dataMeta(given: XmlElement): Apply {
  const [reference, key] = [required(given, 'ref'), required(given, 'key')];
  const { column, separator = ',' } = given.attributes;
  const multiple = parseXmlBoolean(given.attributes.multiple, false);
  return (rows, columns, context) => {
    const values = context.metadata(reference, key);
    if (values === undefined) return [];
    // If the referenced dataset's metadata value is not set, retain all option rows.
    if (values.length === 0) return rows;
    if (column === undefined)
      return [...rows, ...[...new Set(values)].map((value) => createRow(columns, value, value))];
    const place = columnIndex(column, columns, given);
    return rows.filter((row) => {
      const field = row[place] ?? '';
      if (!multiple) return values.includes(field);
      const listed = field.split(separator);
      return values.every((value) => listed.includes(value));
    });
  };
}

/** Creates an option row in which only the value and name columns are set. */
function createRow({ value, name, width }: DynamicOptionColumns, text: string, label: string): DynamicOptionRow {
  const row: string[] = new Array(width).fill('');
  row[name] = label;
  row[value] = text;
  return row;
}

function uniqueValue(given: XmlElement): Apply {
  const field = fieldOf(given, required(given, 'column'));
  return (rows, columns) => {
    const seen = new Set<string>();
    return rows.filter((row) => {
      const text = field(row, columns);
      if (seen.has(text)) return false;
      seen.add(text);
      return true;
    });
  };
}

function listed(given: XmlElement): string[] {
  return required(given, 'column')
    .split(',')
    .map((column) => column.trim());
}

function multipleSplitter(given: XmlElement): Apply {
  const columns = listed(given);
  const separator = given.attributes.separator ?? ',';
  return (rows, places) =>
    flatMapLimited(rows, (row) =>
      columns.flatMap((column) => {
        const place = columnIndex(column, places, given);
        return (row[place] ?? '').split(separator).map((part) => row.with(place, part));
      }),
    );
}

/**
 * Extracts the distinct attribute names from fields such as `gene_id "a"; transcript_id "b"`, inserting each as a new
 * field before the source column.
 */
function attributeValueSplitter(given: XmlElement): Apply {
  const columns = listed(given);
  const { pair_separator: pairs = ',', name_val_separator: between } = given.attributes;
  return (rows, places) => {
    const seen = new Set<string>();
    return flatMapLimited(rows, (row) =>
      columns.flatMap((column) => {
        const place = columnIndex(column, places, given);
        return (row[place] ?? '').split(pairs).flatMap((pair): DynamicOptionRow[] => {
          // Without `name_val_separator`, split at whitespace like Python's `split()`.
          const [name = '', ...rest] = between ? pair.split(between) : pair.trim().split(/\s+/);
          if (rest.length !== 1 || seen.has(name)) return [];
          seen.add(name);
          return [[...row.slice(0, place), name, ...row.slice(place)]];
        });
      }),
    );
  };
}

function flatMapLimited(
  rows: readonly DynamicOptionRow[],
  split: (row: DynamicOptionRow) => DynamicOptionRow[],
): DynamicOptionRow[] {
  const result: DynamicOptionRow[] = [];
  for (const row of rows) {
    for (const part of split(row)) result.push(part);
    if (result.length > OPTION_ROWS_MAX) throw toolErrors('too-many-options', { max: OPTION_ROWS_MAX });
  }
  return result;
}

function addValue(given: XmlElement): Apply {
  const value = required(given, 'value');
  const name = given.attributes.name ?? value;
  const index = given.attributes.index === undefined ? undefined : Number(given.attributes.index);
  if (index !== undefined && !Number.isInteger(index)) throw invalidWrapperError('index is not a whole number', given);
  return (rows, columns) => rows.toSpliced(index ?? rows.length, 0, createRow(columns, value, name));
}

function removeValue(given: XmlElement): Apply {
  const { value, ref, meta_ref: metaRef, key, separator = ',' } = given.attributes;
  const multiple = parseXmlBoolean(given.attributes.multiple, false);
  if (value === undefined && ref === undefined && (metaRef === undefined || key === undefined)) {
    throw invalidWrapperError('<filter type="remove_value"> needs value, ref, or meta_ref and key', given);
  }
  return (rows, columns, context) => {
    const texts =
      value !== undefined
        ? [value]
        : ref !== undefined
          ? context.texts(ref, [])
          : context.metadata(metaRef ?? '', key ?? '');
    if (texts === undefined) return rows;
    return rows.filter((row) => {
      const field = row[columns.value] ?? '';
      if (!multiple) return !texts.includes(field);
      const listed = field.split(separator);
      return !(texts.length > 0 && texts.every((text) => listed.includes(text)));
    });
  };
}

function sortBy(given: XmlElement): Apply {
  const field = fieldOf(given, required(given, 'column'));
  const direction = parseXmlBoolean(given.attributes.reverse_sort_order, false) ? -1 : 1;
  return (rows, columns) =>
    [...rows].sort((a, b) => {
      const [left, right] = [field(a, columns), field(b, columns)];
      return left === right ? 0 : left < right ? -direction : direction;
    });
}

function dataTable(given: XmlElement): Apply {
  const table = required(given, 'table_name');
  const tableColumn = required(given, 'data_table_column');
  const field = fieldOf(given, required(given, 'column'));
  const keep = parseXmlBoolean(given.attributes.keep, true);
  return (rows, columns, context) => {
    const found = context.table(table);
    const place = resolveColumnIndex(found?.columns, tableColumn);
    if (!found || place === undefined) return rows;
    const values = new Set(found.rows.map((row) => row[place] ?? ''));
    return rows.filter((row) => values.has(field(row, columns)) === keep);
  };
}
