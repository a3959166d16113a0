/**
 * Installs a reference data bundle into the data tables. Its files stay invisible until a single write adds its lines.
 */
import { dirname, join, relative } from 'node:path';
import { raceWithAbortSignal } from '../../../protocol/runtime/waiting/deadline.js';
import type { DataTableDefinition } from '../../toolbox/data-tables/data-table-conf.js';
import { appendMissingTableRows } from '../../toolbox/data-tables/data-table-row.js';
import { groupRowsByKey } from '../../toolbox/data-tables/line-files.js';
import { defineMissingDataTables, redefineDataTable } from '../../toolbox/data-tables/sample-tables.js';
import { columnNames, removeDataTableRow } from '../../toolbox/data-tables/table-fields.js';
import { toolOrDataBundleErrors } from './errors.js';
import type { DataTableLines } from './held.js';
import type { NodeToolboxAndDataTables } from './local-tools.js';
import type { DataBundleManifest } from './manifest.js';
import { bundleCliNameFormatters } from './names.js';

/** Galaxy's placeholder for the folder of the `.loc` file. Lines that use it stay valid when the data folder moves. */
const HERE = '$__HERE__';
const CONFIGURATION_NAME = 'bundles';

const conflict = ({ table, key }: DataBundleManifest, reason: string) =>
  toolOrDataBundleErrors('conflict', { name: bundleCliNameFormatters.data(table, key), reason });

function hasKey({ tables }: NodeToolboxAndDataTables, { table, key }: DataBundleManifest): boolean {
  const found = tables.table(table);
  return found !== undefined && groupRowsByKey(found).has(key);
}

/**
 * Whether the node already has the bundle's reference data under the same key.
 * @throws `bundle/conflict`
 */
export async function hasBundleReferenceData(
  local: NodeToolboxAndDataTables,
  manifest: DataBundleManifest,
  signal: AbortSignal,
): Promise<boolean> {
  const { table, key, digest, lines } = manifest;
  const definition = local.tables.definition(table);
  if (definition === undefined) return false;
  const [ours, theirs] = [definition, { columns: new Map(manifest.columns) }].map((one) => columnNames(one).join(', '));
  if (ours !== theirs)
    throw conflict(manifest, `its data table has the columns ${theirs}, but this node's table has ${ours}`);
  if (lines.flat().some((field) => (typeof field === 'string' ? field : field.path).includes(definition.separator))) {
    throw conflict(
      manifest,
      `a field contains "${definition.separator}", which is the field separator of this node's data table`,
    );
  }
  if (!hasKey(local, manifest)) return false;
  if ((await raceWithAbortSignal(local.capabilities.references.digestOf({ table, key }), signal)) === digest)
    return true;
  throw conflict(manifest, `this node already has "${key}" in ${table} with different content`);
}

function toTableDefinition({ table, columns }: DataBundleManifest): DataTableDefinition {
  const plain = { comment: '#', separator: '\t', duplicates: true, empty: new Map<string, string>() };
  // The file suffix prevents a publisher from naming a table so that it writes to another table's `.loc` file.
  return { ...plain, name: table, columns: new Map(columns), files: [`${table}.bundles.loc`] };
}

/** Whether this node defines the bundle's table with other columns. */
export function hasOtherColumns({ tables }: NodeToolboxAndDataTables, { table, columns }: DataBundleManifest): boolean {
  const ours = tables.definition(table)?.columns;
  return ours !== undefined && String([...ours].sort()) !== String([...columns].sort());
}

/** Gives the table the bundle's columns. The table must have no rows. */
export function adoptTableColumns({ tablesPlace }: NodeToolboxAndDataTables, manifest: DataBundleManifest): void {
  redefineDataTable(toTableDefinition(manifest), tablesPlace.folder, CONFIGURATION_NAME);
}

/** Defines the data table if it is new, and returns its lines for files that will be stored in `folder`. */
export function prepareDataTableLines(
  { tables, tablesPlace }: NodeToolboxAndDataTables,
  manifest: DataBundleManifest,
  folder: string,
): DataTableLines {
  const { table } = manifest;
  defineMissingDataTables([toTableDefinition(manifest)], tablesPlace.folder, CONFIGURATION_NAME, tablesPlace.adopted);
  const isBeside = dirname(tables.definition(table)?.files[0] ?? '') === tablesPlace.folder;
  const root = isBeside ? join(HERE, relative(tablesPlace.folder, folder)) : folder;
  const lines = manifest.lines.map((line) =>
    line.map((field) => (typeof field === 'string' ? field : join(root, field.path, field.endsWithSlash ? '/' : ''))),
  );
  return { table, lines };
}

/**
 * Adds the bundle's lines to the data table. Synchronous, so that no data manager can add the same key between the
 * check and the write.
 * @throws `bundle/conflict`
 */
export function commitDataTableLines(
  local: NodeToolboxAndDataTables,
  manifest: DataBundleManifest,
  written: DataTableLines,
): void {
  if (hasKey(local, manifest))
    throw conflict(manifest, `"${manifest.key}" was added to the data table during the installation`);
  appendMissingTableRows(local.tables, written.table, written.lines);
  if (hasDataTableLines(local, written)) return;
  removeDataTableLines(local, written);
  throw conflict(manifest, "this node's data table rejected the bundle's lines (see `galaxy-node data list`)");
}

export function hasDataTableLines(
  { tables, tablesPlace }: NodeToolboxAndDataTables,
  { table, lines }: DataTableLines,
): boolean {
  const rows = tables.table(table)?.rows ?? [];
  // An empty field matches any value, because the table's definition may fill it with a default.
  const isEqual = (field: string, found = '') =>
    field === '' || field.replace(HERE, () => tablesPlace.folder) === found;
  return lines.every((line) => rows.some((row) => line.every((field, index) => isEqual(field, row[index]))));
}

export function removeDataTableLines({ tables }: NodeToolboxAndDataTables, { table, lines }: DataTableLines): void {
  const definition = tables.definition(table);
  if (definition === undefined) return;
  for (const line of lines) {
    removeDataTableRow(
      tables,
      table,
      columnNames(definition).map((_, index) => line[index] ?? ''),
    );
  }
}
