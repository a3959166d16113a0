/**
 * Imports what workflows, pages and visualisations have in common: a record, revisions that Galaxy never changes, and
 * sharing. Withdrawn sharing is written before the revisions and new sharing after them, so that no reader sees a
 * revision that Galaxy did not show, even if the run stops in between.
 */
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import type { AccountView } from '../../../protocol/account/records.js';
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import type { GalaxyImportContext, ImportedUser, ImportUnit } from '../context.js';
import type { GalaxyRow } from '../source/database.js';
import { createRowReporter, type DocumentReporter, tryBuildDrafts } from './document-rules.js';
import { buildSharingDrafts, buildWithdrawalDrafts, type ItemShares, readItemShares } from './item-sharing.js';
import { type RowNotes, readTagsAndAnnotations } from './row-notes.js';
import { getTime, groupRows, listNumbers, splitIntoPages } from './row-values.js';

const ITEMS_PER_UNIT = 50;
const REVISIONS_PER_UNIT = 10;
const NAME_CHARS_MAX = 1024;

interface CommonFields extends Pick<RowNotes, 'tags' | 'annotation'> {
  id: string;
  createdAt: number;
  deleted: boolean;
}

type RevisionBuilder = (row: GalaxyRow, ids: { id: string; item: string }, report: DocumentReporter) => DraftLogEntry[];

export interface RevisedItemKind<Details> {
  kind: 'workflow' | 'page' | 'visualization';
  table: 'stored_workflow' | 'page' | 'visualization';
  revisionTable: 'workflow' | 'page_revision' | 'visualization_revision';
  /** The item's column that names its current revision. */
  currentColumn: string;
  /** Returns, for each row, what else its record depends on. `current` maps an item's row to its current revision's. */
  readDetails(rows: readonly GalaxyRow[], current: ReadonlyMap<number, number>): Promise<Details[]>;
  buildRecord(row: GalaxyRow, common: CommonFields, details: Details): DraftLogEntry;
  /** Called for an item that Galaxy shares. Without it, all such items are shared. */
  mayShare?(details: Details, report: DocumentReporter): boolean;
  /** Whether the record would be wrong for the revisions that it has here, until `current` is among them. */
  isOutdated?(view: AccountView, ids: { item: string; current: string }): boolean;
  /** Reads what the revisions refer to, and returns the function that builds each. */
  prepareRevisions(rows: readonly GalaxyRow[]): Promise<RevisionBuilder>;
}

interface Item<Details> {
  row: GalaxyRow;
  notes: RowNotes;
  details: Details;
  current: PlannedRevision | undefined;
}

interface PlannedRevision {
  row: number;
  item: number;
  /** Set if the revision is repeated after this newer one, because it is the current one. */
  after?: number;
}

/**
 * Yields the units of a user's items. Revisions are numbered in the order of the log, so after a unit has failed, the
 * following ones fail too, until a later run has filled the gap.
 */
export async function* importRevisedItems<Details>(
  context: GalaxyImportContext,
  user: ImportedUser,
  kind: RevisedItemKind<Details>,
): AsyncIterable<ImportUnit> {
  for await (const page of context.database.scan(kind.table, { user_id: user.row.id }, ITEMS_PER_UNIT, ['id'])) {
    let isIncomplete = false;
    for (const unit of await readUnits(context, user, kind, page)) {
      yield {
        ...unit,
        async build(view, report) {
          if (isIncomplete) throw new Error('An earlier part of the same items could not be read.');
          isIncomplete = true;
          const drafts = await unit.build(view, report);
          isIncomplete = false;
          return drafts;
        },
      };
    }
  }
}

async function readUnits<Details>(
  context: GalaxyImportContext,
  user: ImportedUser,
  kind: RevisedItemKind<Details>,
  page: readonly GalaxyRow[],
): Promise<ImportUnit[]> {
  const { items, revisions, shares } = await context.database.snapshot(() => readItems(context, user, kind, page));
  const recipients = Object.values(shares).flatMap((users) => users.map((one) => context.accountOf(one) ?? null));
  const source = { items, shares, recipients };
  const records: ImportUnit = {
    key: `${kind.table}/${page[0]?.id}`,
    source,
    build: async (view, report) =>
      items.flatMap((item) => {
        const { row, notes, details } = item;
        const reportRow = createRowReporter(report, kind.table, row.id);
        for (const finding of notes.findings) report(finding);
        if (item.current === undefined) reportRow('document-without-content');
        const common = {
          id: context.idOf(kind.table, row.id),
          createdAt: getTime(row.create_time),
          tags: notes.tags,
          annotation: notes.annotation,
          deleted: Boolean(row.deleted),
        };
        const record = tryBuildDrafts(
          () => [kind.buildRecord(clipName(row, reportRow), common, details)],
          (reason) => reportRow('document-damaged', reason),
        );
        const sharing = limitSharing(context, view, kind, item, shares, () => {});
        return [...buildWithdrawalDrafts(context, view, kind.kind, sharing.row, sharing.shares), ...(record ?? [])];
      }),
  };
  const shared: ImportUnit = {
    key: `${kind.table}-sharing/${page[0]?.id}`,
    source,
    isRestoring: true,
    build: async (view, report) =>
      items.flatMap((item) => {
        const sharing = limitSharing(
          context,
          view,
          kind,
          item,
          shares,
          createRowReporter(report, kind.table, item.row.id),
        );
        const drafts = buildSharingDrafts(context, view, kind.kind, sharing.row, sharing.shares, report);
        const id = context.idOf(kind.table, item.row.id);
        const time = getTime(item.row.update_time, item.row.create_time);
        const before = view.get(kind.kind, id);
        if (drafts.length === 0 && before?.finalUpdateTime === time) return [];
        const importedUpdate = { time, count: (before?.importedUpdate?.count ?? 0) + 1 };
        return [...drafts, { type: `${kind.kind}.updated`, payload: { id, importedUpdate } }];
      }),
  };
  const parts = splitIntoPages(revisions, REVISIONS_PER_UNIT);
  return [records, ...parts.map((planned) => createRevisionUnit(context, kind, planned)), shared];
}

async function readItems<Details>(
  { database }: GalaxyImportContext,
  user: ImportedUser,
  kind: RevisedItemKind<Details>,
  page: readonly GalaxyRow[],
) {
  const ids = listNumbers(page, 'id');
  const rows = await database.select(kind.table, { id: ids });
  const column = `${kind.table}_id`;
  const revisionRows = await database.select(kind.revisionTable, { [column]: ids }, ['id', column]);
  const revisionsOf = groupRows(revisionRows, column);
  // In the order of the rows, a new revision changes only the last unit.
  const revisions = revisionRows.map((row): PlannedRevision => ({ row: row.id, item: Number(row[column]) }));
  const current = new Map<number, PlannedRevision>();
  for (const row of rows) {
    const newest = revisionsOf(row.id).at(-1);
    if (newest === undefined) continue;
    const chosen = revisionsOf(row.id).find(({ id }) => id === row[kind.currentColumn]) ?? newest;
    const planned = { row: chosen.id, item: row.id, ...(chosen !== newest && { after: newest.id }) };
    current.set(row.id, planned);
    if (chosen !== newest) revisions.push(planned);
  }
  const notes = await readTagsAndAnnotations(database, kind.table, rows, user.row.id);
  const details = await kind.readDetails(rows, new Map(Array.from(current, ([item, { row }]) => [item, row])));
  const items = rows.map(
    (row, index): Item<Details> => ({
      row,
      notes: notes[row.id] as RowNotes,
      details: details[index] as Details,
      current: current.get(row.id),
    }),
  );
  return { items, revisions, shares: await readItemShares(database, kind.kind, rows) };
}

/** Revisions never change, so their content is read only if the unit is built. */
function createRevisionUnit<Details>(
  context: GalaxyImportContext,
  kind: RevisedItemKind<Details>,
  planned: readonly PlannedRevision[],
): ImportUnit {
  const table = kind.revisionTable;
  return {
    key: `${table}/${planned[0]?.row}/${planned[0]?.after ?? ''}`,
    source: planned,
    async build(_view, report) {
      const rows = await context.database.select(table, { id: [...new Set(planned.map(({ row }) => row))] });
      const build = await kind.prepareRevisions(rows);
      return planned.flatMap(({ row: number, item, after }) => {
        const row = rows.find(({ id }) => id === number);
        if (row === undefined) return [];
        const reportRow = createRowReporter(report, table, number);
        if (after !== undefined) reportRow('document-current-revision');
        const id = deriveRevisionId(context.idOf(table, number), after);
        const drafts = tryBuildDrafts(
          () =>
            build(
              'title' in row ? clipName(row, reportRow) : row,
              { id, item: context.idOf(kind.table, item) },
              reportRow,
            ),
          (reason) => reportRow('document-damaged', reason),
        );
        const finalUpdateTime = getTime(row.create_time);
        return (drafts ?? []).map(({ type, payload }) => ({
          type,
          payload: type.endsWith('.revised') ? { ...payload, finalUpdateTime } : payload,
        }));
      });
    },
  };
}

function deriveRevisionId(own: string, after: number | undefined): string {
  return after === undefined ? own : deriveEntityId(own, 'repeated', after);
}

function clipName(row: GalaxyRow, report: DocumentReporter): GalaxyRow {
  const column = 'title' in row ? 'title' : 'name';
  const name = String(row[column] ?? '');
  if (name.length <= NAME_CHARS_MAX) return row;
  report('document-name-clipped');
  return { ...row, [column]: name.slice(0, NAME_CHARS_MAX) };
}

interface Sharing {
  row: GalaxyRow;
  shares: ItemShares;
}

function limitSharing<Details>(
  { idOf }: GalaxyImportContext,
  view: AccountView,
  kind: RevisedItemKind<Details>,
  { row, details, current }: Item<Details>,
  shares: ItemShares,
  report: DocumentReporter,
): Sharing {
  const isShared = row.importable || shares[row.id] !== undefined;
  if (!isShared) return { row, shares };
  const ids = current && {
    item: idOf(kind.table, row.id),
    current: deriveRevisionId(idOf(kind.revisionTable, current.row), current.after),
  };
  if ((kind.mayShare?.(details, report) ?? true) && !(ids && kind.isOutdated?.(view, ids))) return { row, shares };
  return { row: { ...row, importable: false, published: false }, shares: {} };
}
