/** Translates the ids that Galaxy wrote into tool states, page texts and the settings of visualisations. Pure. */
import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import type { GalaxyTableWithIds } from '../../../protocol/account/imported-ids.js';
import { BLANK_ID } from '../../data/sharing/planted-ids.js';
import { isObject, tryParseToolParameterJson } from '../../toolbox/parameters/data-reference.js';
import type { GalaxyImportContext } from '../context.js';

export type IdTranslator = Pick<GalaxyImportContext, 'idOf' | 'decodeId'>;

export const DATASET_TABLE = 'history_dataset_association';
export const COLLECTION_TABLE = 'history_dataset_collection_association';
const LIBRARY_DATASET_TABLE = 'library_dataset_dataset_association';

const TABLE_OF_SOURCE = new Map<unknown, GalaxyTableWithIds>([
  ['hda', DATASET_TABLE],
  ['hdca', COLLECTION_TABLE],
  ['dce', 'dataset_collection_element'],
  ['ldda', LIBRARY_DATASET_TABLE],
  ['ld', 'library_dataset'],
]);

/** Returns the row that a plain number or an encoded id names. An encoded id can consist of decimal digits too. */
function findRow(ids: Pick<IdTranslator, 'decodeId'>, value: JsonValue | undefined): number | undefined {
  if (typeof value !== 'string' && typeof value !== 'number') return undefined;
  return /^\d{1,15}$/.test(String(value)) ? Number(value) : ids.decodeId(String(value));
}

/** Translates the references to data in a tool's state. One that names no row becomes an id that no item has. */
export function translateDataReferences(ids: IdTranslator, value: JsonValue): JsonValue {
  if (typeof value === 'string') {
    // Old releases store each group of parameters as JSON text.
    const parsed = /^[[{]/.test(value) && value.includes('"src') ? tryParseToolParameterJson(value) : undefined;
    const translated = parsed === undefined ? undefined : JSON.stringify(translateDataReferences(ids, parsed));
    return translated === undefined || translated === JSON.stringify(parsed) ? value : translated;
  }
  if (Array.isArray(value)) return value.map((one) => translateDataReferences(ids, one));
  if (!isObject(value)) return value;
  const table = value.id === undefined ? undefined : TABLE_OF_SOURCE.get(value.src);
  if (table === undefined)
    return mapFields(value, (one, name) =>
      name === '__rerun_remap_job_id__' ? null : translateDataReferences(ids, one),
    );
  const row = findRow(ids, value.id);
  return { ...value, id: row === undefined ? BLANK_ID : ids.idOf(table, row) };
}

const DATASET_FIELDS = new Set(['dataset_id', 'dataset_id_job', 'hda_id', 'history_dataset_id', '__gx_dataset_id']);

/**
 * Translates the datasets in a visualisation's settings. A collection keeps Galaxy's id, which opens it under the usual
 * checks: with ours, the visualisation would share its elements.
 */
export function translateVisualizationConfig(ids: IdTranslator, value: JsonValue): JsonValue {
  if (Array.isArray(value)) return value.map((one) => translateVisualizationConfig(ids, one));
  if (!isObject(value)) return value;
  const source = value.hda_ldda ?? value.src;
  const isDataset = source === 'hda' || source === 'ldda' || value.history_content_type === 'dataset';
  return mapFields(value, (one, name) => {
    const row = DATASET_FIELDS.has(name) || (isDataset && name === 'id') ? findRow(ids, one) : undefined;
    if (row === undefined) return translateVisualizationConfig(ids, one);
    return ids.idOf(source === 'ldda' ? LIBRARY_DATASET_TABLE : DATASET_TABLE, row);
  });
}

function mapFields(value: JsonObject, map: (field: JsonValue, name: string) => JsonValue): JsonObject {
  return Object.fromEntries(Object.entries(value).map(([name, one]) => [name, map(one, name)]));
}

/** A mapped step's group of jobs has no id here. One of its output collections stands for it. */
export type EmbeddedTable = GalaxyTableWithIds | 'implicit_collection_jobs';

const TABLE_OF_NAME = new Map<string, EmbeddedTable>([
  ['history_id', 'history'],
  ['history_dataset_id', DATASET_TABLE],
  ['dataset_id', DATASET_TABLE],
  ['__gx_dataset_id', DATASET_TABLE],
  ['history_dataset_collection_id', COLLECTION_TABLE],
  ['workflow_id', 'stored_workflow'],
  ['job_id', 'job'],
  ['implicit_collection_jobs_id', 'implicit_collection_jobs'],
  ['invocation_id', 'workflow_invocation'],
  ['History', 'history'],
  ['HistoryDatasetAssociation', DATASET_TABLE],
  ['StoredWorkflow', 'stored_workflow'],
  ['Visualization', 'visualization'],
]);

// The ends are optional, because each unclosed start would otherwise scan the rest of the text.
const MARKDOWN_EMBED =
  /^```[ \t]*(?:galaxy|visualization|vega|vitessce)\s[\s\S]*?(?:```|(?![\s\S]))|\$\{galaxy [^}]*/gm;
const ARGUMENT = /\b(\w{1,40}_id)("?\s{0,9}[=:]\s{0,9}["']?)([0-9a-f]{1,32})\b/g;
const HTML_EMBED = /(?<=\sid=["'])([A-Za-z]{1,40})(-)([0-9a-f]{1,32})(?=["'])/g;
const DATASET_LINK =
  /(?<=^|[\s"'(<=])((?:https?:\/\/([\w.-]+)(?::\d+)?)?(?:\/[\w.-]+){0,3}\/datasets\/)([0-9a-f]{16,32})\b/g;

/** Replaces the id in each directive, embedded item and link to one of the server's datasets. */
export function mapEmbeddedIds(
  context: Pick<IdTranslator, 'decodeId'> & { settings: Pick<GalaxyImportContext['settings'], 'hosts'> },
  { text, format }: { text: string; format: 'markdown' | 'html' },
  map: (table: EmbeddedTable, row: number) => string,
): string {
  const replace = (whole: string, name: string, separator: string, id: string) => {
    const table = TABLE_OF_NAME.get(name);
    const row = table && findRow(context, id);
    return table === undefined || row === undefined ? whole : name + separator + map(table, row);
  };
  const embedded =
    format === 'html'
      ? text.replace(HTML_EMBED, replace)
      : text.replace(MARKDOWN_EMBED, (block) => block.replace(ARGUMENT, replace));
  return embedded.replace(DATASET_LINK, (whole, start: string, host: string | undefined, id: string) => {
    // Servers with the default secret have the same ids, so a link to another host must not name an item here.
    const isHere = host === undefined || context.settings.hosts.includes(host.toLowerCase());
    const row = isHere ? context.decodeId(id) : undefined;
    return row === undefined ? whole : start + map(DATASET_TABLE, row);
  });
}
