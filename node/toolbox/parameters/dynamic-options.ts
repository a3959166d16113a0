/** Computes dynamic select options from a data table, a dataset's lines or other parameters. */

import type { JsonValue } from '../../../protocol/account/entry.js';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import { isGenomeTable, suggestGenomeInstall } from '../data-tables/genome-managers.js';
import {
  getEffectiveExtension,
  getEffectiveGenomeBuild,
  getEffectiveMetadatum,
  hasCompleteMetadatum,
} from '../dataset-attributes.js';
import { toolErrors } from '../errors.js';
import type { LoadedToolParameter } from '../loaded.js';
import type { ToolInputDataset, ToolParameterDataLookup, ToolSelectOption } from '../tool.js';
import { resolveColumnIndex } from '../wrapper/columns.js';
import { isObject } from './data-reference.js';
import {
  type DynamicOptionColumns,
  type DynamicOptionFilterContext,
  type DynamicOptionRow,
  OPTION_ROWS_MAX,
} from './option-filters.js';
import type { DynamicSelectOptionsSpec } from './options-xml.js';
import { resolveParameterDatasets, type ToolParameterReferenceResolver } from './scope.js';

export interface DynamicOptionsContext {
  context: ToolParameterDataLookup | undefined;
  scope: ToolParameterReferenceResolver;
  /** Cache of computed rows and choices. Absent if the parameter state can change during this object's lifetime. */
  readonly found?: Map<DynamicSelectOptionsSpec, { rows?: DynamicOptionRows; choices?: SelectParameterChoices }>;
}

/**
 * Creates a caching context for computing dynamic select options. Use it only while one parameter is validated or
 * rendered and the state is fixed.
 */
export function createDynamicOptionsContext(
  context: ToolParameterDataLookup | undefined,
  scope: ToolParameterReferenceResolver,
): DynamicOptionsContext {
  return { context, scope, found: new Map() };
}

export interface SelectParameterChoices {
  options: ToolSelectOption[];
  /** Whether the choices could be determined. False while a source dataset is unfinished or not on this node. */
  known: boolean;
  /** Message for the form that explains why there are no choices. */
  missing?: string;
}

export interface DynamicOptionRows {
  rows: readonly DynamicOptionRow[];
  columns: DynamicOptionColumns;
  known: boolean;
  missing?: string;
  /** Set if the rows come from only the start of a dataset. */
  isCut?: boolean;
}

const PARTIAL_OPTIONS =
  'The options come from a dataset that is too large to list them all. Use a smaller dataset, such as one with only the distinct values.';
const INCOMPLETE_METADATA =
  "The options come from a dataset's metadata, which has not been read in full. Open the form again. If that does not help, check that the file is complete and of the right datatype.";

/** Returns a select parameter's choices: its static options plus the current result of `<options>`. */
export function getSelectChoices(
  parameter: LoadedToolParameter,
  source: DynamicOptionsContext,
): SelectParameterChoices {
  const { dynamic, options = [] } = parameter;
  if (!dynamic) return { options, known: true };
  const stored = source.found?.get(dynamic)?.choices;
  if (stored) return stored;
  const choices = computeChoices(parameter, dynamic, source);
  source.found?.set(dynamic, { ...source.found.get(dynamic), choices });
  return choices;
}

export function selectsGenome({ dynamic }: LoadedToolParameter): boolean {
  return dynamic?.source.kind === 'table' && isGenomeTable(dynamic.source.table);
}

/** Explains why the parameter has no choices, also when its filters left none of a table's genomes. */
export function explainMissingChoices(
  parameter: LoadedToolParameter,
  source: DynamicOptionsContext,
): string | undefined {
  const { options, missing } = getSelectChoices(parameter, source);
  if (missing !== undefined || options.length > 0 || !selectsGenome(parameter)) return missing;
  return "None of this node's genomes fits the other inputs. Check your dataset's Database/Build, or ask the node's administrator to install its genome with “galaxy-node genome install”.";
}

function computeChoices(
  { options = [], multiple }: LoadedToolParameter,
  dynamic: DynamicSelectOptionsSpec,
  source: DynamicOptionsContext,
): SelectParameterChoices {
  let found: DynamicOptionRows;
  try {
    found = getDynamicOptionRows(dynamic, source);
  } catch (error) {
    // The wrapper refers to a column that this node's table lacks. Offer no dynamic options, and show the reason.
    if (!isDomainError(error)) throw error;
    return { options: [...options], known: true, missing: describeError(error) };
  }
  const { rows, columns, known, missing, isCut } = found;
  // "Select all" would take a part for the whole. A single choice cannot, and `startswith` picks lines of a header.
  if (isCut && multiple && dynamic.startsWith === undefined)
    return { options: [...options], known, missing: PARTIAL_OPTIONS };
  if (isCut) source.context?.markIncomplete?.('limit');
  if (rows.length > OPTION_ROWS_MAX)
    return {
      options: [...options],
      known: false,
      missing: describeError(toolErrors('too-many-options', { max: OPTION_ROWS_MAX })),
    };
  const generated = rows.map((row) => {
    const value = row[columns.value] ?? '';
    return { value, label: row[columns.name] ?? value, selected: dynamic.source.kind === 'url' && row[2] === 'true' };
  });
  return { options: [...options, ...generated], known, ...(missing === undefined ? {} : { missing }) };
}

export function getDynamicOptionRows(
  dynamic: DynamicSelectOptionsSpec,
  source: DynamicOptionsContext,
): DynamicOptionRows {
  const stored = source.found?.get(dynamic)?.rows;
  if (stored) return stored;
  const rows = computeRows(dynamic, source, true);
  source.found?.set(dynamic, { ...source.found.get(dynamic), rows });
  return rows;
}

/** Returns the rows of a dynamic option source before any filter is applied. */
export function getUnfilteredOptionRows(
  dynamic: DynamicSelectOptionsSpec,
  source: DynamicOptionsContext,
): readonly DynamicOptionRow[] {
  return computeRows(dynamic, source, false).rows;
}

function computeRows(
  dynamic: DynamicSelectOptionsSpec,
  source: DynamicOptionsContext,
  filtered: boolean,
): DynamicOptionRows {
  const { rows, tableColumns, ...state } = sourceRows(dynamic, source);
  const columns = columnsOf(dynamic, tableColumns);
  let isComplete = true;
  const filterContext = createFilterContext(source, () => {
    isComplete = false;
  });
  let result = rows.filter(
    (row) => row.length > Math.max(columns.value, columns.name) || dynamic.source.kind === 'filters',
  );
  if (filtered) for (const filter of dynamic.filters) result = [...filter.apply(result, columns, filterContext)];
  if (!isComplete) return { rows: [], columns, known: false, missing: INCOMPLETE_METADATA };
  return { rows: result, columns, ...state };
}

function sourceRows(
  { source, separator, startsWith, depends, metadataFile }: DynamicSelectOptionsSpec,
  { context, scope }: DynamicOptionsContext,
): Omit<DynamicOptionRows, 'columns'> & { tableColumns?: ReadonlyMap<string, number> } {
  if (source.kind === 'filters') {
    // Unfinished or deferred data has no metadata yet. The choice is checked when the job starts.
    const read = [...depends].flatMap((reference) => resolveParameterDatasets(scope.find(reference), context));
    return { rows: [], known: !read.some(({ content }) => content === undefined || content.deferred) };
  }
  if (source.kind === 'url') return { rows: [], ...source.loaded, known: source.loaded !== undefined };
  if (source.kind === 'table') {
    const table = context?.tables?.table(source.table);
    if (!table) {
      return { rows: [], known: true, missing: `There is no data table ${source.table} on this node.` };
    }
    const { rows, columns } = table;
    if (rows.length > 0) return { rows, tableColumns: columns, known: true };
    const remedy = isGenomeTable(source.table)
      ? `Ask the node's administrator to install the genome that you need, with a command such as “${suggestGenomeInstall(context?.tables)}”.`
      : "Ask the node's administrator for the reference data that you need.";
    const missing = `The data table ${source.table} on this node is empty. ${remedy}`;
    return { rows, tableColumns: columns, known: true, missing };
  }
  if (source.kind === 'file') {
    const rows = context?.tables?.file?.(source.file, separator);
    return rows ? { rows, known: true } : { rows: [], known: true, missing: `This node has no file ${source.file}.` };
  }
  const datasets = resolveParameterDatasets(scope.find(source.reference), context);
  const rows: DynamicOptionRow[] = [];
  let [known, isCut] = [true, false];
  for (const dataset of datasets) {
    const { id } = dataset.record;
    const lines = metadataFile === undefined ? context?.lines?.(id, 'all') : context?.metadataLines?.(id, metadataFile);
    if (!lines) {
      known = false;
      continue;
    }
    for (const line of lines) {
      if (line === '' || line.startsWith('#') || (startsWith !== undefined && !line.startsWith(startsWith))) continue;
      rows.push(line.split(separator));
    }
    isCut ||= lines.isCut === true;
    if (rows.length > OPTION_ROWS_MAX) return { rows, known: false, isCut: true };
  }
  if (isCut) return { rows, known: false, isCut };
  if (known || metadataFile === undefined) return { rows, known };
  return {
    rows,
    known,
    missing: `The dataset's metadata file ${metadataFile}, which lists the options, is not available.`,
  };
}

function columnsOf(
  { columns, source }: DynamicSelectOptionsSpec,
  tableColumns: ReadonlyMap<string, number> | undefined,
): DynamicOptionColumns {
  const all = new Map([...(tableColumns ?? []), ...columns]);
  const bare = all.size === 0 && (source.kind === 'filters' || source.kind === 'url');
  const value = all.get('value') ?? (bare ? 1 : 0);
  const name = all.get('name') ?? (bare ? 0 : value);
  return {
    place: (column) => resolveColumnIndex(all, column),
    value,
    name,
    width: Math.max(value, name, ...all.values()) + 1,
  };
}

function createFilterContext(
  { context, scope }: DynamicOptionsContext,
  onIncomplete: () => void,
): DynamicOptionFilterContext {
  const read = (dataset: ToolInputDataset, attributes: readonly string[]) => {
    const name = attributes.at(-2) === 'metadata' ? attributes.at(-1) : undefined;
    if (name === undefined || hasCompleteMetadatum(dataset, name))
      return getDatasetAttributeValues(dataset, attributes);
    onIncomplete();
    return [];
  };
  return {
    effort: scope.effort,
    texts(reference, attributes) {
      const stored = scope.find(reference);
      if (stored === undefined || stored === null) return undefined;
      const datasets = resolveParameterDatasets(
        isObject(stored) || Array.isArray(stored) ? stored : undefined,
        context,
      );
      if (datasets.length > 0) return datasets.flatMap((dataset) => read(dataset, attributes));
      if (isObject(stored)) return undefined;
      return (Array.isArray(stored) ? stored : [stored]).map(textOf);
    },
    metadata(reference, key) {
      const datasets = resolveParameterDatasets(scope.find(reference), context);
      if (datasets.length === 0) return context?.awaitsDatasets ? [] : undefined;
      const texts = datasets.flatMap((dataset) => read(dataset, ['metadata', key]));
      // "?" means that the genome build is unspecified.
      return key === 'dbkey' ? texts.filter((text) => text !== '?') : texts;
    },
    table: (name) => context?.tables?.table(name),
  };
}

function textOf(value: JsonValue): string {
  if (value === true) return 'True';
  if (value === false) return 'False';
  return String(value ?? '');
}

/** Returns the values of a dataset attribute, given as a path from `ref_attribute` or `options_filter_attribute`. */
export function getDatasetAttributeValues(dataset: ToolInputDataset, attributes: readonly string[]): string[] {
  const [first, second] = attributes[0] === 'dataset' ? attributes.slice(1) : attributes;
  switch (first) {
    case undefined:
      return [dataset.record.name];
    case 'ext':
    case 'extension':
    case 'file_ext':
      return [getEffectiveExtension(dataset)];
    case 'dbkey':
    case 'genome_build':
      return [getEffectiveGenomeBuild(dataset)];
    case 'name':
      return [dataset.record.name];
    case 'id':
      return [dataset.record.id];
    case 'metadata': {
      if (second === undefined) return [];
      if (second === 'dbkey') return [getEffectiveGenomeBuild(dataset)];
      const value = getEffectiveMetadatum(dataset, second);
      if (value === undefined || value === null) return [];
      return Array.isArray(value) ? value.map(textOf) : isObject(value) ? Object.keys(value) : [textOf(value)];
    }
    default:
      return [];
  }
}
