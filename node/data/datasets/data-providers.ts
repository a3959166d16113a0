/**
 * The ways in which Galaxy gives out rows of a dataset (its *data providers*), as visualisations and scripts ask for them:
 * lines, columns, columns by name, places on a genome. Values come as the types that their columns have; what does not
 * read as its type is null. Filters by regular expression are not offered: a bad one would hold up everybody.
 */
import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import { splitFields } from '../../formats/datatypes/columns.js';

export const PROVIDERS = [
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

export type Provider = (typeof PROVIDERS)[number];

export interface ColumnsWanted {
  /** From 0. */
  indices?: readonly number[] | undefined;
  count?: number | undefined;
  types?: readonly string[] | undefined;
  names?: readonly string[] | undefined;
  delimiter?: string | undefined;
  /** False: everything stays text. */
  parsed: boolean;
}

/** `isHeader`: the first row of a whole table, whose words are no numbers and are to be read all the same. */
export type RowShape = (line: string, isHeader: boolean) => JsonValue;

/** Metadata fields that tell where on a genome something is: the first three must be there. */
const PLACES = [
  ['chrom', 'chromCol'],
  ['start', 'startCol'],
  ['end', 'endCol'],
  ['strand', 'strandCol'],
  ['name', 'nameCol'],
] as const;

/** What makes the answer of a line; undefined when the dataset has no such columns. */
export function rowShaper(provider: Provider, metadata: JsonObject, wanted: ColumnsWanted): RowShape | undefined {
  if (provider === 'base' || provider === 'line') return (line) => line.trim();
  const delimiter = wanted.delimiter ?? (typeof metadata.delimiter === 'string' ? metadata.delimiter : '\t');
  const place = provider.startsWith('genomic-region') ? placeColumns(metadata, 3) : undefined;
  const interval = provider.startsWith('interval') ? placeColumns(metadata, PLACES.length) : undefined;
  const columns = place ?? interval;
  if (/^(genomic-region|interval)/.test(provider) && columns === undefined) return undefined;
  const known = textsOf(metadata.column_types);
  const names = columns?.map(([name]) => name) ?? wanted.names ?? namesOf(metadata, wanted.indices);
  const indices = columns?.map(([, index]) => index) ?? indicesOf(wanted, metadata, provider);
  const types = wanted.types ?? (indices === undefined ? known : indices.map((index) => known[index] ?? 'str'));
  const values = (line: string, isHeader: boolean): JsonValue[] => {
    const fields = splitFields(line.replace(/\r$/, ''), delimiter);
    const chosen = indices ?? fields.map((_, index) => index);
    return chosen.map((index, at) => {
      const field = fields[index];
      return valueOfField(field, wanted.parsed ? types[at] : 'str') ?? (isHeader ? (field ?? null) : null);
    });
  };
  if (!provider.endsWith('dict')) return values;
  return (line, isHeader) => {
    const found = values(line, isHeader);
    return Object.fromEntries(names.slice(0, found.length).map((name, at) => [name, found[at] ?? null]));
  };
}

function indicesOf(
  { indices, count, names }: ColumnsWanted,
  metadata: JsonObject,
  provider: Provider,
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

function placeColumns(metadata: JsonObject, count: number): [name: string, index: number][] | undefined {
  const found = PLACES.slice(0, count).flatMap(([name, field]): [string, number][] => {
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
