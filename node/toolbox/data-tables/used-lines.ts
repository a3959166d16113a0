/** Finds the data table rows that a tool reads with the given parameters. No I/O. */
import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import type { RequiredDataTableRow } from '../../../protocol/account/needs.js';
import { asLoadedTool, type LoadedToolParameter } from '../loaded.js';
import { transformToolStateValues } from '../parameters/state-map.js';
import type { Tool } from '../tool.js';
import {
  type DataTableLookup,
  findDataTable,
  getTableRowKey,
  groupRowsByKey,
  LOC_FILE_TABLE_NAME_PREFIX,
} from './line-files.js';

interface TableUse {
  /** The tables that parameters choose from. */
  selected: Set<string>;
  /** String literals in templates that use `tool_data_tables`. They may be table names or row keys. */
  literals: string[] | undefined;
  readsLengths: boolean;
}

const BUILDS_TABLE = '__dbkeys__';
/** If the row that a template reads cannot be determined, all rows of a table up to this size count as used. */
const WHOLE_TABLE_MAX = 50;
const uses = new WeakMap<Tool, TableUse>();

function tableUse(tool: Tool): TableUse {
  let use = uses.get(tool);
  if (use === undefined) {
    const { inputs = [], templateText = '' } = asLoadedTool(tool);
    const within = (one: LoadedToolParameter): LoadedToolParameter[] => {
      const inner = [one.test ?? [], one.inputs ?? [], ...(one.cases ?? []).map((branch) => branch.inputs)].flat();
      return [one, ...inner.flatMap(within)];
    };
    use = {
      selected: new Set(inputs.flatMap(within).flatMap((one) => getSelectParameterDataTableName(one) ?? [])),
      literals: /tool_data_tables|__get_data_table_entry__/.test(templateText)
        ? [...(templateText.match(/(?<=['"])[\w.+-]+(?=['"])/g) ?? [])]
        : undefined,
      readsLengths: templateText.includes('chromInfo'),
    };
    uses.set(tool, use);
  }
  return use;
}

export function getSelectParameterDataTableName({ type, dynamic }: LoadedToolParameter): string | undefined {
  const source = type === 'select' ? dynamic?.source : undefined;
  if (source?.kind === 'file' && dynamic?.separator === '\t') return LOC_FILE_TABLE_NAME_PREFIX + source.file;
  return source?.kind === 'table' ? source.table : undefined;
}

export function usesDataTables(tool: Tool): boolean {
  return tableUse(tool).selected.size > 0 || hasTemplateTableLookups(tool);
}

/** Returns the tables that a tool can read, or undefined if a template may compute a table's name. */
export function listUsedTableNames(tool: Tool): string[] | undefined {
  const { selected, literals, readsLengths } = tableUse(tool);
  return literals === undefined ? [...selected, ...(readsLengths ? [BUILDS_TABLE] : [])] : undefined;
}

/** Whether a template looks up data table rows directly, rather than only through a parameter's `fields`. */
export function hasTemplateTableLookups(tool: Tool): boolean {
  const { literals, readsLengths } = tableUse(tool);
  return literals !== undefined || readsLengths;
}

/** Returns the data table rows selected by the parameters, including rows missing from `tables`. */
export function getSelectedTableRows(tool: Tool, state: JsonObject, tables: DataTableLookup): RequiredDataTableRow[] {
  if (tableUse(tool).selected.size === 0) return [];
  const found: RequiredDataTableRow[][] = [];
  transformToolStateValues(
    asLoadedTool(tool).inputs,
    state,
    (parameter, selection) => void found.push(getRowsForSelectValue(parameter, selection, tables)),
  );
  return dedupeTableRows(found.flat());
}

export function getRowsForSelectValue(
  parameter: LoadedToolParameter,
  selection: JsonValue,
  tables: DataTableLookup,
): RequiredDataTableRow[] {
  const { dynamic, options = [] } = parameter;
  const name = getSelectParameterDataTableName(parameter);
  if (name === undefined || dynamic === undefined) return [];
  const table = findDataTable(tables, name);
  const column = dynamic.columns.get('value') ?? table?.columns.get('value') ?? 0;
  return [selection].flat().flatMap((value) => {
    if (typeof value !== 'string' || value === '') return [];
    const isChosen = (field = '') => (dynamic.splitsValues ? field.includes(value) : field === value);
    const lines = table?.rows.filter((line) => isChosen(line[column])) ?? [];
    if (table && lines.length > 0) return lines.map((line) => ({ table: name, key: getTableRowKey(table, line) }));
    const isOfWrapper = dynamic.addedValues?.includes(value) || options.some((option) => option.value === value);
    return isOfWrapper ? [] : [{ table: name, key: value }];
  });
}

/**
 * Returns the rows that templates may look up: those whose key or dbkey equals a parameter value, an input's genome
 * build or a template literal. This overestimates, because a command cannot be rendered before its inputs exist.
 */
export function predictTableRowsReadByTemplates(
  tool: Tool,
  state: JsonObject,
  builds: readonly string[],
  tables: DataTableLookup,
): RequiredDataTableRow[] {
  const { selected, literals, readsLengths } = tableUse(tool);
  const found = readsLengths ? findMatchingTableRows(tables, BUILDS_TABLE, builds) : [];
  if (literals === undefined) return found;
  const words = [...new Set([...literals, ...collectJsonStrings(state)])];
  for (const table of words.flatMap((word) => tables.table(word) ?? [])) {
    const matching = findMatchingTableRows(tables, table.name, [...words, ...builds]);
    const isUnknown = matching.length === 0 && !selected.has(table.name) && table.rows.length <= WHOLE_TABLE_MAX;
    found.push(
      ...(isUnknown ? [...groupRowsByKey(table).keys()].map((key) => ({ table: table.name, key })) : matching),
    );
  }
  return found;
}

/** Returns the table rows whose key or dbkey is one of `words`. */
export function findMatchingTableRows(
  tables: DataTableLookup,
  name: string,
  words: readonly string[],
): RequiredDataTableRow[] {
  const table = findDataTable(tables, name);
  if (table === undefined) return [];
  const wanted = new Set(words.filter((word) => word !== '' && word !== '?'));
  return table.rows
    .filter(
      (line) => wanted.has(getTableRowKey(table, line)) || wanted.has(line[table.columns.get('dbkey') ?? -1] ?? ''),
    )
    .map((line) => ({ table: name, key: getTableRowKey(table, line) }));
}

/** Returns the genome builds of the given data table rows. */
export function getRowGenomeBuilds(tables: DataTableLookup, lines: readonly RequiredDataTableRow[]): string[] {
  return lines.flatMap(({ table: name, key }) => {
    const table = findDataTable(tables, name);
    const column = table?.columns.get('dbkey');
    if (table === undefined || column === undefined) return [];
    return (groupRowsByKey(table).get(key) ?? []).flatMap((line) => line[column] ?? []);
  });
}

export function collectJsonStrings(value: JsonValue | undefined): string[] {
  if (typeof value === 'string') return [value];
  return typeof value === 'object' && value !== null ? Object.values(value).flatMap(collectJsonStrings) : [];
}

export const getDataTableRowId = ({ table, key }: RequiredDataTableRow) => `${table}\0${key}`;

export function dedupeTableRows(lines: readonly RequiredDataTableRow[]): RequiredDataTableRow[] {
  return [...new Map(lines.map((line) => [getDataTableRowId(line), line])).values()];
}

/**
 * Returns a view of `tables` restricted to the given rows. A table with none of those rows is left whole or emptied,
 * according to `others`.
 */
export function restrictTablesToRows(
  tables: DataTableLookup,
  lines: readonly RequiredDataTableRow[],
  others: 'kept' | 'emptied',
): DataTableLookup {
  const keeps = (name: string) => {
    const keys = new Set(lines.flatMap(({ table, key }) => (table === name ? [key] : [])));
    return (key = '') => keys.has(key) || (keys.size === 0 && others === 'kept');
  };
  return {
    table(name) {
      const [table, isKept] = [tables.table(name), keeps(name)];
      return table && { ...table, rows: table.rows.filter((line) => isKept(getTableRowKey(table, line))) };
    },
    file(name, separator) {
      const isKept = keeps(LOC_FILE_TABLE_NAME_PREFIX + name);
      return tables.file?.(name, separator)?.filter(([key]) => isKept(key));
    },
  };
}
