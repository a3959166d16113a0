/**
 * Imports the data libraries into the log of the plan's `libraryAccount`. Each version of a library dataset is a dataset
 * with the id of its `library_dataset_dataset_association` row, to which histories and jobs refer. An alias leads from
 * the id of the `library_dataset` row to the current version.
 */
import { createDraftEntry } from '../../../protocol/account/entries.js';
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import { ROLES_PER_PERMISSION_MAX } from '../../../protocol/account/kind.js';
import { buildImportedAliasDraft, getOpenLibraryAccess } from '../../../protocol/account/kinds/imported.js';
import { clipTextToBytes } from '../../data/datasets/outcome-size.js';
import type { GalaxyImportContext, ImportFinding, ImportUnit } from '../context.js';
import {
  buildDatasetDrafts,
  describeRunDependence,
  type GalaxyDatasetItem,
  listPermittedRoles,
  type PlacedGalaxyDataset,
  readDatasetItems,
} from '../records/dataset-rows.js';
import { getNumber, getText, getTime, groupRows, indexRows, listNumbers } from '../records/row-values.js';
import type { GalaxyDatabase, GalaxyRow } from '../source/database.js';
import { GalaxyIdCipher } from '../source/id-cipher.js';
import { createFinding, describeNamedRow } from './rules.js';
import type { ImportedUserPlan } from './user-plan.js';

const VERSION_TABLE = 'library_dataset_dataset_association';
/** The column of `library_dataset` that names its current version. */
const CURRENT_VERSION = `${VERSION_TABLE}_id`;
const ACTIONS = {
  access: 'access library',
  add: 'add library item',
  modify: 'modify library item',
  manage: 'manage library permissions',
};
const TABLES_WITHOUT_COUNTERPART = [
  'library_info_association',
  'library_folder_info_association',
  'library_dataset_dataset_info_association',
  'library_dataset_collection_association',
];
/** A unit has the rows whose numbers are in one range, so a new row changes no other unit. */
const ROWS_PER_UNIT = 200;
const NAME_BYTES_MAX = 1024;
const TEXT_BYTES_MAX = 16_384;

/** A conversion counts as gone, because tools convert again when they need to. */
const VERSIONS_WITHOUT_DATASET = `SELECT v.id AS id, v.name AS name, CASE WHEN d.purged OR EXISTS
    (SELECT 1 FROM implicitly_converted_dataset_association c WHERE c.ldda_id = v.id) THEN 1 ELSE 0 END AS gone
  FROM ${VERSION_TABLE} v LEFT JOIN dataset d ON d.id = v.dataset_id
  WHERE NOT EXISTS (SELECT 1 FROM library_dataset i WHERE i.id = v.library_dataset_id)
  AND NOT EXISTS (SELECT 1 FROM library_dataset i WHERE i.${CURRENT_VERSION} = v.id) ORDER BY v.id`;

export interface PlacedLibraryDataset extends PlacedGalaxyDataset {
  /** The `library_dataset` row of which it is a version. */
  entry: number;
  aliases: DraftLogEntry[];
}

export interface ConvertedLibraryRows {
  /** The entries that create the sharing roles which the others name. */
  roles: DraftLogEntry[];
  /** The entries that create libraries and folders. */
  containers: DraftLogEntry[];
  datasets: PlacedLibraryDataset[];
  findings: ImportFinding[];
}

/** The library row of each folder row that can be reached from a library's root. */
type FolderLibraries = ReadonlyMap<number, number>;

export async function* importLibraries(
  context: GalaxyImportContext,
  { libraryAccount: account }: Pick<ImportedUserPlan, 'libraryAccount'>,
): AsyncIterable<{ account: string; unit: ImportUnit }> {
  if (account === undefined) return;
  for await (const [key, rows] of readLibraryRows(context, account))
    yield { account, unit: toUnit(context, key, rows) };
}

/** Yields all rows of the libraries in groups, each with a key that is the same in every run. Reads no file. */
export async function* readLibraryRows(
  context: GalaxyImportContext,
  account: string,
): AsyncIterable<[key: string, rows: ConvertedLibraryRows]> {
  const { database } = context;
  const folders = await database.snapshot(() => readFolderLibraries(context));
  // A library comes before its folders, and those before their datasets, so that its restriction always applies.
  const readers = { library: addLibraries, library_folder: addFolders, library_dataset: addDatasets };
  for (const [table, read] of Object.entries(readers)) {
    for await (const [range, ids] of scanRanges(context, table)) {
      const unit = new LibraryUnit(context, account, folders);
      await database.snapshot(async () => read(unit, await database.select(table, { id: ids })));
      yield [`${table}/${range}`, unit.finish()];
    }
  }
  const rest = new LibraryUnit(context, account, folders);
  for (const row of await database.query(VERSIONS_WITHOUT_DATASET))
    rest.reportDamage(VERSION_TABLE, row, { isHarmless: Number(row.gone) > 0 });
  for (const table of TABLES_WITHOUT_COUNTERPART)
    for (const { id } of await database.select(table, {}, ['id'])) rest.report('library-left-out', table, id);
  yield ['library-rest', rest.finish()];
}

function toUnit(context: GalaxyImportContext, key: string, rows: ConvertedLibraryRows): ImportUnit {
  const { roles, containers, datasets, findings } = rows;
  const items = datasets.map(({ item }) => item);
  return {
    key,
    source: [rows, describeRunDependence(context, items)],
    async build(view, report) {
      for (const finding of findings) report(finding);
      const drafts = await buildDatasetDrafts(context, view, datasets, report);
      return [...roles, ...containers, ...drafts, ...datasets.flatMap(({ aliases }) => aliases)];
    },
  };
}

async function readFolderLibraries({ database }: GalaxyImportContext): Promise<FolderLibraries> {
  const rows = await database.select('library_folder', {}, ['id', 'parent_id']);
  const childrenOf = groupRows(rows, 'parent_id');
  const roots = new Set(childrenOf(null).map(({ id }) => id));
  const libraries = new Map<number, number>();
  for (const { id, root_folder_id: root } of await database.select('library', {}, ['id', 'root_folder_id']))
    if (roots.delete(Number(root))) libraries.set(Number(root), id);
  for (const [folder, library] of libraries) for (const { id } of childrenOf(folder)) libraries.set(id, library);
  return libraries;
}

async function* scanRanges(context: GalaxyImportContext, table: string): AsyncIterable<[number, number[]]> {
  let [range, ids]: [number, number[]] = [0, []];
  for await (const page of context.database.scan(table, {}, 10 * ROWS_PER_UNIT, ['id'])) {
    for (const { id } of page) {
      context.signal.throwIfAborted();
      const own = Math.floor(id / ROWS_PER_UNIT);
      if (own !== range && ids.length > 0) yield [range, ids.splice(0)];
      range = own;
      ids.push(id);
    }
  }
  if (ids.length > 0) yield [range, ids];
}

/** Collects a unit's entries as its rows are read. Only the datasets' files wait until the unit is built. */
class LibraryUnit {
  readonly containers: DraftLogEntry[] = [];
  readonly datasets: PlacedLibraryDataset[] = [];
  private readonly roleDrafts = new Map<unknown, DraftLogEntry>();
  private readonly findings: ImportFinding[] = [];

  constructor(
    readonly context: GalaxyImportContext,
    readonly account: string,
    readonly folders: FolderLibraries,
  ) {}

  report(...finding: Parameters<typeof createFinding>): void {
    this.findings.push(createFinding(...finding));
  }

  reportDamage(table: string, row: GalaxyRow, { isHarmless }: { isHarmless: boolean }): void {
    const finding = createFinding('library-damaged', table, row.id, describeNamedRow(row));
    this.findings.push({ ...finding, ...(isHarmless && { isHarmless }) });
  }

  /** Returns a function that gives the role rows of an item's permission. */
  async readPermissions(table: string, rows: readonly GalaxyRow[]) {
    const column = `${table}_id`;
    const all = await this.context.database.select(`${table}_permissions`, { [column]: listNumbers(rows, 'id') });
    await this.loadRoles(listNumbers(all, 'role_id'));
    const permissionsOf = groupRows(all, column);
    return (row: GalaxyRow, right: keyof typeof ACTIONS) => listPermittedRoles(permissionsOf(row.id), ACTIONS[right]);
  }

  /** Reads roles with one query, instead of one for each item. */
  async loadRoles(roles: readonly number[]): Promise<void> {
    await this.context.roles.translate([...new Set(roles)], this.account);
  }

  /** Translates a permission. If a reader needs all of too many roles, nobody is admitted. */
  async translate(table: string, row: number, roles: readonly number[], needs: 'any' | 'all' = 'any') {
    const { ids, drafts } = await this.context.roles.translate(roles, this.account);
    for (const draft of drafts) this.roleDrafts.set(draft.payload.id, draft);
    if (ids.length <= ROLES_PER_PERMISSION_MAX) return ids;
    this.report('library-clipped', table, row, 'roles');
    return needs === 'all' ? [this.account] : ids.slice(0, ROLES_PER_PERMISSION_MAX);
  }

  text(table: string, row: GalaxyRow, column: string): string {
    const whole = getText(row[column]) ?? '';
    const text = clipTextToBytes(whole, column === 'name' ? NAME_BYTES_MAX : TEXT_BYTES_MAX);
    if (text !== whole) this.report('library-clipped', table, row.id, column);
    return text;
  }

  /** Returns the fields that libraries and folders have in common. */
  async describe(
    table: 'library' | 'library_folder',
    row: GalaxyRow,
    rolesOf: Awaited<ReturnType<LibraryUnit['readPermissions']>>,
  ) {
    return {
      id: this.context.idOf(table, row.id),
      createdAt: getTime(row.create_time),
      name: this.text(table, row, 'name') || (table === 'library' ? 'Unnamed library' : 'Unnamed folder'),
      description: this.text(table, row, 'description'),
      deleted: row.deleted === true || row.purged === true,
      add: await this.translate(table, row.id, rolesOf(row, 'add')),
      modify: await this.translate(table, row.id, rolesOf(row, 'modify')),
      manage: await this.translate(table, row.id, rolesOf(row, 'manage')),
    };
  }

  finish(): ConvertedLibraryRows {
    const { containers, datasets, findings } = this;
    return { roles: [...this.roleDrafts.values()], containers, datasets, findings };
  }
}

async function addLibraries(unit: LibraryUnit, rows: readonly GalaxyRow[]): Promise<void> {
  const { idOf, server, settings } = unit.context;
  const rolesOf = await unit.readPermissions('library', rows);
  for (const row of rows) {
    const root = Number(row.root_folder_id);
    if (unit.folders.get(root) !== row.id) {
      unit.reportDamage('library', row, { isHarmless: row.purged === true });
      continue;
    }
    const access = await unit.translate('library', row.id, rolesOf(row, 'access'));
    const payload = {
      ...(await unit.describe('library', row, rolesOf)),
      root: idOf('library_folder', root),
      synopsis: unit.text('library', row, 'synopsis'),
      access: access.length > 0 ? access : getOpenLibraryAccess(server, settings),
    };
    unit.containers.push(createDraftEntry('library.created', payload));
  }
}

async function addFolders(unit: LibraryUnit, rows: readonly GalaxyRow[]): Promise<void> {
  const { idOf } = unit.context;
  const rolesOf = await unit.readPermissions('library_folder', rows);
  for (const row of rows) {
    const library = unit.folders.get(row.id);
    if (library === undefined) {
      unit.reportDamage('library_folder', row, { isHarmless: row.purged === true });
      continue;
    }
    const payload = {
      ...(await unit.describe('library_folder', row, rolesOf)),
      library: idOf('library', library),
      ...(typeof row.parent_id === 'number' && { parent: idOf('library_folder', row.parent_id) }),
    };
    unit.containers.push(createDraftEntry('library_folder.created', payload));
  }
}

async function addDatasets(unit: LibraryUnit, rows: readonly GalaxyRow[]): Promise<void> {
  const { database, idOf, server, encodeId, settings } = unit.context;
  const drs = new GalaxyIdCipher(settings.idSecret, 'drs');
  const rolesOf = await unit.readPermissions('library_dataset', rows);
  const versionsOf = await readVersions(database, rows);
  const versionRows = rows.flatMap(({ id }) => versionsOf(id));
  const items = new Map((await readDatasetItems(database, VERSION_TABLE, versionRows)).map((one) => [one.row.id, one]));
  await unit.loadRoles([...items.values()].flatMap(({ access, manage }) => [...access, ...manage]));
  for (const row of rows) {
    const current = versionsOf(row.id).find(({ id }) => id === row[CURRENT_VERSION]);
    const isPlaced = unit.folders.has(Number(row.folder_id));
    if (current === undefined)
      unit.reportDamage('library_dataset', row, { isHarmless: row.purged === true || row[CURRENT_VERSION] === null });
    for (const version of versionsOf(row.id)) {
      const item = items.get(version.id) as GalaxyDatasetItem;
      if (!isPlaced) {
        unit.reportDamage(VERSION_TABLE, version, { isHarmless: Boolean(row.purged || item.dataset?.purged) });
        continue;
      }
      const id = idOf(VERSION_TABLE, version.id);
      const aliases = [buildImportedAliasDraft(server, 'drs_ldda', drs.encode(version.id), id)];
      if (version === current) aliases.push(buildImportedAliasDraft(server, 'library_dataset', encodeId(row.id), id));
      else unit.report('library-version', VERSION_TABLE, version.id);
      if (version.extended_metadata_id) unit.report('library-left-out', VERSION_TABLE, version.id);
      const fields = {
        ...{ id, history: idOf('library_folder', Number(row.folder_id)), hid: version.id },
        // Galaxy lists a library dataset whatever the flags of its current version are.
        ...{ visible: true, deleted: row.deleted === true || version !== current },
        message: getText(version.message) ?? '',
        access: await unit.translate(VERSION_TABLE, version.id, item.access, 'all'),
        manage: await unit.translate(VERSION_TABLE, version.id, item.manage),
        modify: await unit.translate('library_dataset', row.id, rolesOf(row, 'modify')),
      };
      unit.datasets.push({ item, fields, isPurged: row.purged === true, entry: row.id, aliases });
    }
  }
}

/**
 * Returns a function that gives the versions of any of these `library_dataset` rows. Either link counts: after an upload
 * through the fetch API, only the library dataset names its version. A version belongs to the row that shows it.
 */
async function readVersions(database: GalaxyDatabase, rows: readonly GalaxyRow[]) {
  const versions = indexRows([
    ...(await database.select(VERSION_TABLE, { library_dataset_id: listNumbers(rows, 'id') })),
    ...(await database.select(VERSION_TABLE, { id: listNumbers(rows, CURRENT_VERSION) })),
  ]);
  const filter = { [CURRENT_VERSION]: [...versions.keys()] };
  const shownBy = groupRows(await database.select('library_dataset', filter, ['id', CURRENT_VERSION]), CURRENT_VERSION);
  const byOwner = Map.groupBy(versions.values(), ({ id, library_dataset_id: named }) => {
    const showing = shownBy(id);
    return (showing.find((one) => one.id === named) ?? showing[0])?.id ?? getNumber(named);
  });
  return (row: number) => byOwner.get(row) ?? [];
}
