/**
 * The datatype-specific metadata attributes that a user can edit on a dataset. Names and labels match Galaxy's, because
 * its client shows them and its tools read them.
 */
import type { JsonObject } from '../../../protocol/account/entry.js';
import type { Datatypes } from '../../formats/datatypes/datatypes.js';
import type { ComputedDatasetState } from './item-info.js';

export interface EditableMetadataAttribute {
  name: string;
  label: string;
  /** Whether the value is a 1-based column number or a line count. */
  kind: 'column' | 'count';
  /** Whether the attribute may be left empty. */
  optional: boolean;
  /** Default value, used if none was detected from the content or set by the user. */
  usual?: number;
}

const INTERVAL: readonly EditableMetadataAttribute[] = [
  { name: 'chromCol', label: 'Chrom column', kind: 'column', optional: false, usual: 1 },
  { name: 'startCol', label: 'Start column', kind: 'column', optional: false, usual: 2 },
  { name: 'endCol', label: 'End column', kind: 'column', optional: false, usual: 3 },
  { name: 'strandCol', label: 'Strand column', kind: 'column', optional: true },
  { name: 'nameCol', label: 'Name/Identifier column', kind: 'column', optional: true },
];
const TABLE: readonly EditableMetadataAttribute[] = [
  { name: 'comment_lines', label: 'Number of comment lines', kind: 'count', optional: true },
];
/** Highest accepted column number when the dataset's column count is unknown. */
const COLUMNS_MAX = 10_000;

export function getEditableAttributes(
  extension: string,
  datatypes: Pick<Datatypes, 'get'>,
): readonly EditableMetadataAttribute[] {
  const kinds = [extension, ...(datatypes.get(extension)?.parents ?? [])];
  return [
    ...(kinds.includes('interval') ? INTERVAL : []),
    ...(kinds.includes('tabular') || kinds.includes('csv') ? TABLE : []),
  ];
}

export function getDatasetColumnCount({ metadata }: Pick<ComputedDatasetState, 'metadata'>): number | undefined {
  return typeof metadata.columns === 'number' ? metadata.columns : undefined;
}

export type MetadataAttributeChange =
  { change: JsonObject; problem?: undefined } | { change?: undefined; problem: { name: string; reason: string } };

/**
 * Validates the requested attribute values and returns the changed ones as an entry's `metadata`, in which an empty
 * string means unset. Names that are not attributes of the datatype are ignored.
 */
export function computeMetadataAttributeChange(
  facts: Pick<ComputedDatasetState, 'metadata'>,
  attributes: readonly EditableMetadataAttribute[],
  requested: Readonly<Record<string, unknown>>,
): MetadataAttributeChange {
  const change: JsonObject = {};
  for (const attribute of attributes) {
    const { name, optional } = attribute;
    if (!Object.hasOwn(requested, name)) continue;
    const read = readAttribute(attribute, requested[name], getDatasetColumnCount(facts) ?? COLUMNS_MAX);
    if (read.reason !== undefined) return { problem: { name, reason: read.reason } };
    if (read.value === null && !optional) return { problem: { name, reason: 'must be set' } };
    if (read.value !== (facts.metadata[name] ?? null)) change[name] = read.value ?? '';
  }
  return { change };
}

function readAttribute(
  { kind }: EditableMetadataAttribute,
  given: unknown,
  columns: number,
): { value: number | null; reason?: undefined } | { reason: string } {
  const text = typeof given === 'number' ? String(given) : given;
  if (text === null || text === '' || text === undefined) return { value: null };
  if (typeof text !== 'string' || !/^\d{1,9}$/.test(text)) return { reason: 'must be a whole number' };
  const value = Number(text);
  if (kind === 'column' && (value < 1 || value > columns)) return { reason: `must be a column from 1 to ${columns}` };
  return { value };
}
