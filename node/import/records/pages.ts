/**
 * Imports a user's pages with all their revisions. A shared page here opens the owner's unrestricted datasets that it
 * embeds, and those histories and workflows that have a link, as it did in Galaxy. It would also open the elements of a
 * collection, which Galaxy showed only with the collection's history, so such ids become the page's `unsharedIds`.
 */
import { createDraftEntry } from '../../../protocol/account/entries.js';
import { PAGE_UNSHARED_IDS_MAX } from '../../../protocol/account/kinds/page.js';
import { buildPageRevisionDrafts } from '../../data/pages/pages.js';
import { BLANK_ID } from '../../data/sharing/planted-ids.js';
import type { GalaxyImportContext, UserImportPart } from '../context.js';
import type { GalaxyRow } from '../source/database.js';
import { COLLECTION_TABLE, DATASET_TABLE, type EmbeddedTable, mapEmbeddedIds } from './document-ids.js';
import { readText } from './document-rows.js';
import { importRevisedItems } from './revised-items.js';
import { getTime, groupRows, listNumbers } from './row-values.js';

interface EmbeddedRow {
  table: EmbeddedTable;
  row: number;
}

interface PageAccess {
  unsharedIds: string[];
  /** Describes what the page's readers may not see here. */
  hidden: string[];
}

export const importPages: UserImportPart = (context, user) =>
  importRevisedItems<PageAccess>(context, user, {
    kind: 'page',
    table: 'page',
    revisionTable: 'page_revision',
    currentColumn: 'latest_revision_id',
    async readDetails(rows, current) {
      const revisions = groupRows(await context.database.select('page_revision', { id: [...current.values()] }), 'id');
      return readPageAccess(
        context,
        user.row.id,
        rows.map(({ id }) => revisions(current.get(id))[0]),
      );
    },
    buildRecord: (row, common, { unsharedIds }) =>
      createDraftEntry('page.created', {
        ...common,
        title: readText(row.title) ?? 'Unnamed page',
        unsharedIds: unsharedIds.slice(0, PAGE_UNSHARED_IDS_MAX),
        ...(typeof row.history_id === 'number' && { history: context.idOf('history', row.history_id) }),
        ...(typeof row.source_invocation_id === 'number' && {
          invocation: context.idOf('workflow_invocation', row.source_invocation_id),
        }),
      }),
    mayShare({ unsharedIds, hidden }, report) {
      for (const detail of hidden) report('page-hidden-item', detail);
      if (unsharedIds.length > PAGE_UNSHARED_IDS_MAX) report('page-not-shared');
      return unsharedIds.length <= PAGE_UNSHARED_IDS_MAX;
    },
    // `unsharedIds` fit only the current revision, so the page is closed while any other is its newest here.
    isOutdated: (view, { item, current }) =>
      view.get('page', item) !== undefined && view.get('pageRevision', current) === undefined,
    async prepareRevisions(revisions) {
      const embedded = revisions.flatMap((revision) => listEmbeddedRows(context, revision));
      const collectionOf = await readJobGroupCollections(context, embedded);
      const translate = (table: EmbeddedTable, row: number) => {
        if (table !== 'implicit_collection_jobs') return context.idOf(table, row);
        const collection = collectionOf(row);
        return collection === undefined ? BLANK_ID : context.idOf(COLLECTION_TABLE, collection);
      };
      return (row, { id, item }) => {
        const content = readContent(row);
        return buildPageRevisionDrafts(
          { id, page: item, title: readText(row.title) ?? '', createdAt: getTime(row.create_time) },
          { ...content, text: mapEmbeddedIds(context, content, translate), source: readText(row.edit_source) },
        );
      };
    },
  });

function readContent(revision: GalaxyRow | undefined): { text: string; format: 'markdown' | 'html' } {
  const format = revision?.content_format === 'markdown' ? 'markdown' : 'html';
  return { text: readText(revision?.content) ?? '', format };
}

function listEmbeddedRows(context: GalaxyImportContext, revision: GalaxyRow | undefined): EmbeddedRow[] {
  const found = new Map<string, EmbeddedRow>();
  mapEmbeddedIds(context, readContent(revision), (table, row) => {
    found.set(`${table} ${row}`, { table, row });
    return '';
  });
  return [...found.values()];
}

/** PostgreSQL rejects a comparison of an id column with a larger number, which a user can type. */
const ROW_NUMBER_MAX = 2 ** 31 - 1;

function selectRowsOf(embedded: readonly EmbeddedRow[], wanted: EmbeddedTable): number[] {
  return [...new Set(embedded.flatMap(({ table, row }) => (table === wanted && row <= ROW_NUMBER_MAX ? row : [])))];
}

/** Returns a function that gives the row of the first output collection of a group of jobs. */
async function readJobGroupCollections({ database }: GalaxyImportContext, embedded: readonly EmbeddedRow[]) {
  const column = 'implicit_collection_jobs_id';
  const filter = { [column]: selectRowsOf(embedded, 'implicit_collection_jobs') };
  const collections = groupRows(await database.select(COLLECTION_TABLE, filter, ['id', column]), column);
  return (group: number) => collections(group)[0]?.id;
}

/** Works out what the current revision of each page may share. */
async function readPageAccess(
  context: GalaxyImportContext,
  owner: number,
  revisions: readonly (GalaxyRow | undefined)[],
): Promise<PageAccess[]> {
  const { database } = context;
  const written = revisions.map((revision) => listEmbeddedRows(context, revision));
  const collectionOf = await readJobGroupCollections(context, written.flat());
  const pages = written.map((embedded) =>
    embedded.map(
      (one): EmbeddedRow =>
        one.table === 'implicit_collection_jobs' ? { table: COLLECTION_TABLE, row: collectionOf(one.row) ?? 0 } : one,
    ),
  );
  const read = (table: EmbeddedTable, column: string) =>
    database.select(table, { id: selectRowsOf(pages.flat(), table) }, ['id', column]);
  const datasets = await read(DATASET_TABLE, 'history_id');
  const collections = await read(COLLECTION_TABLE, 'history_id');
  const historyRows = listNumbers([...datasets, ...collections], 'history_id');
  const histories = groupRows(
    await database.select('history', { id: historyRows }, ['id', 'user_id', 'importable']),
    'id',
  );
  // Maps an item to the row that has its owner: its history, or itself.
  const holders = new Map<string, GalaxyRow | undefined>();
  for (const row of datasets) holders.set(`${DATASET_TABLE} ${row.id}`, histories(row.history_id)[0]);
  for (const row of collections) holders.set(`${COLLECTION_TABLE} ${row.id}`, histories(row.history_id)[0]);
  for (const table of ['history', 'stored_workflow', 'visualization', 'job'] as const)
    for (const row of await read(table, 'user_id')) holders.set(`${table} ${row.id}`, row);
  return pages.map((embedded, index) => {
    const access: PageAccess = { unsharedIds: [], hidden: [] };
    for (const { table, row } of embedded) {
      const holder = holders.get(`${table} ${row}`);
      if (table === COLLECTION_TABLE && !holder?.importable) access.unsharedIds.push(context.idOf(table, row));
      if (table === 'workflow_invocation' || (holder && holder.user_id !== owner))
        access.hidden.push(`${table} ${row}`);
    }
    if (readContent(revisions[index]).text.includes('workflow_checkpoint=')) access.hidden.push('a workflow version');
    return access;
  });
}
