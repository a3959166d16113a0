/**
 * Galaxy's *data providers*, through which visualisations and scripts read a dataset's rows as lines, columns, named
 * columns or genomic regions. Values are parsed to their column's type, or are null if that fails. Regex filters are
 * not supported, because a slow pattern would block the node.
 */
import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import { splitFields } from '../../formats/datatypes/columns.js';

export const DATASET_ROW_PROVIDER_NAMES = [
  'base',
  'line',
  'column',
  'dataset-column',
  'dict',
  'dataset-dict',
  'genomic-region',
  'genomic-region-dict',
  'interval',
  'interval-dict',
] as const;

export type DatasetRowProviderName = (typeof DATASET_ROW_PROVIDER_NAMES)[number];

export interface DatasetColumnSelection {
  /** Zero-based indices of the columns to return. */
  indices?: readonly number[] | undefined;
  count?: number | undefined;
  types?: readonly string[] | undefined;
  names?: readonly string[] | undefined;
  delimiter?: string | undefined;
  /** Whether to parse values to their column's type. If false, all values are strings. */
  parsed: boolean;
}

/** Converts a line to a response row. In a header row, values that do not parse as numbers are kept as text. */
export type DatasetLineToRowConverter = (line: string, isHeader: boolean) => JsonValue;

/** Genomic interval columns and the metadata fields that locate them. The first three are required. */
const INTERVAL_COLUMNS = [
  ['chrom', 'chromCol'],
  ['start', 'startCol'],
  ['end', 'endCol'],
  ['strand', 'strandCol'],
  ['name', 'nameCol'],
] as const;

/** Creates a provider's line-to-row converter. Returns undefined if the dataset lacks the required columns. */
export function createDatasetLineToRowConverter(
  provider: DatasetRowProviderName,
  metadata: JsonObject,
  selection: DatasetColumnSelection,
): DatasetLineToRowConverter | undefined {
  if (provider === 'base' || provider === 'line') return (line) => line.trim();
  const delimiter = selection.delimiter ?? (typeof metadata.delimiter === 'string' ? metadata.delimiter : '\t');
  const region = provider.startsWith('genomic-region') ? getIntervalColumns(metadata, 3) : undefined;
  const interval = provider.startsWith('interval') ? getIntervalColumns(metadata, INTERVAL_COLUMNS.length) : undefined;
  const columns = region ?? interval;
  if (/^(genomic-region|interval)/.test(provider) && columns === undefined) return undefined;
  const known = textsOf(metadata.column_types);
  const names = columns?.map(([name]) => name) ?? selection.names ?? namesOf(metadata, selection.indices);
  const indices = columns?.map(([, index]) => index) ?? indicesOf(selection, metadata, provider);
  const types = selection.types ?? (indices === undefined ? known : indices.map((index) => known[index] ?? 'str'));
  const values = (line: string, isHeader: boolean): JsonValue[] => {
    const fields = splitFields(line.replace(/\r$/, ''), delimiter);
    const chosen = indices ?? fields.map((_, index) => index);
    return chosen.map((index, at) => {
      const field = fields[index];
      return valueOfField(field, selection.parsed ? types[at] : 'str') ?? (isHeader ? (field ?? null) : null);
    });
  };
  if (!provider.endsWith('dict')) return values;
  return (line, isHeader) => {
    const found = values(line, isHeader);
    return Object.fromEntries(names.slice(0, found.length).map((name, at) => [name, found[at] ?? null]));
  };
}

export interface DatasetColumnStatistics {
  /** The number of rows, with or without a value. */
  count: number;
  min: number | null;
  max: number | null;
  sum: number;
  /** Absent if the column has no number. */
  mean?: number;
  median?: number;
}

/** Summarises the numbers among a column's values. */
export function computeColumnStatistics(values: readonly JsonValue[]): DatasetColumnStatistics {
  const numbers = Float64Array.from(values.filter((value) => typeof value === 'number')).sort();
  const sum = numbers.reduce((total, number) => total + number, 0);
  const at = (index: number) => numbers[Math.floor(index)] ?? 0;
  const { length } = numbers;
  if (length === 0) return { count: values.length, min: null, max: null, sum };
  const median = (at((length - 1) / 2) + at(length / 2)) / 2;
  return { count: values.length, min: at(0), max: at(length - 1), sum, mean: sum / length, median };
}

function indicesOf(
  { indices, count, names }: DatasetColumnSelection,
  metadata: JsonObject,
  provider: DatasetRowProviderName,
): readonly number[] | undefined {
  if (indices !== undefined && indices.length > 0) return indices;
  if (count !== undefined) return Array.from({ length: count }, (_, index) => index);
  if (provider === 'dataset-dict' && names !== undefined) {
    const known = textsOf(metadata.column_names);
    return names.map((name) => known.indexOf(name));
  }
  const columns = metadata.columns;
  return provider.startsWith('dataset-') && typeof columns === 'number' && columns > 0
    ? Array.from({ length: columns }, (_, index) => index)
    : undefined;
}

function namesOf(metadata: JsonObject, indices: readonly number[] | undefined): string[] {
  const known = textsOf(metadata.column_names);
  return indices === undefined ? known : indices.map((index) => known[index] ?? String(index));
}

function getIntervalColumns(metadata: JsonObject, count: number): [name: string, index: number][] | undefined {
  const found = INTERVAL_COLUMNS.slice(0, count).flatMap(([name, field]): [string, number][] => {
    const column = metadata[field];
    return typeof column === 'number' && column > 0 ? [[name, column - 1]] : [];
  });
  return found.length >= 3 && found[2]?.[0] === 'end' ? found : undefined;
}

function valueOfField(field: string | undefined, type: string | undefined): JsonValue {
  if (field === undefined) return null;
  if (type !== 'int' && type !== 'float') return field;
  const text = field.trim();
  const number = text === '' ? Number.NaN : Number(text);
  if (!Number.isFinite(number)) return null;
  return type === 'int' && !Number.isInteger(number) ? null : number;
}

function textsOf(value: JsonValue | undefined): string[] {
  return Array.isArray(value) ? value.map(String) : [];
}
