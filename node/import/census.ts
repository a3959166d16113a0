/**
 * Counts whole tables of the old server, and accounts for the rows that belong to no imported account. The comparison of
 * the accounts (compare.ts) accounts for the others. Neither uses the queries by which rows are imported.
 */
import { pluralise } from '../../protocol/runtime/text/amounts.js';
import { describeNamedRow } from './accounts/rules.js';
import { LIBRARY_ACCOUNT_ROW } from './accounts/user-plan.js';
import type { AccountComparison, ComparedAmount } from './compare.js';
import type { GalaxyImportContext, ImportFinding } from './context.js';
import type { GalaxyTableMarks } from './old-server.js';
import { HDA, HDCA, LDDA } from './records/history-outline.js';
import { isImportedJob } from './records/item-origins.js';
import { getNumber } from './records/row-values.js';
import type { ImportReportWriter } from './report.js';
import type { GalaxyDatabase, GalaxyRow } from './source/database.js';
import { readIfIntact } from './units.js';

export const CENSUS_IMPORT_RULES = {
  'history-without-owner':
    'A history belongs to an anonymous session, so nobody could sign in to open it. It is left out, with its items and jobs.',
  'item-without-history':
    "A dataset, collection, job or invocation belongs to no history, as a library's upload job does. It is left out, but a collection gets copies of its elements.",
  'document-without-owner': 'A workflow, page or visualisation belongs to no user, and is left out.',
  'export-left-out':
    'The archive of a history that Galaxy stored for a link is left out. Its owner can export the history again, as it is now.',
  'dynamic-tool-left-out':
    "A tool that an administrator added through Galaxy's API is left out. Add it again with `POST /api/dynamic_tools`.",
};

/** What the old server has, whether or not it is imported. `bytes` is the size of the datasets that are not purged. */
export type SourceTotals = Record<ComparedAmount | 'users', number>;

const ROWS_PER_PAGE = 1000;
const BY_USER = 'LEFT JOIN galaxy_user u ON u.id = i.user_id';
const BY_HISTORY = 'LEFT JOIN history h ON h.id = i.history_id LEFT JOIN galaxy_user u ON u.id = h.user_id';
const WITH_FILE = 'LEFT JOIN dataset d ON d.id = i.dataset_id';
const IS_OUTERMOST = `NOT EXISTS (SELECT 1 FROM workflow_invocation_to_subworkflow_invocation_association s
  WHERE s.subworkflow_invocation_id = i.id)`;

/** In each, `i` is the counted row and `u` its owner. All rows of libraries belong to the libraries' account. */
const COUNTED: readonly { amount: ComparedAmount; table: string; join?: string; where?: string; size?: string }[] = [
  { amount: 'histories', table: 'history', join: BY_USER },
  { amount: 'workflows', table: 'stored_workflow', join: BY_USER },
  { amount: 'pages', table: 'page', join: BY_USER },
  { amount: 'visualizations', table: 'visualization', join: BY_USER },
  {
    ...{ amount: 'datasets', table: HDA, join: `${BY_HISTORY} ${WITH_FILE}` },
    size: 'CASE WHEN d.purged OR i.purged THEN 0 ELSE d.file_size END',
  },
  { amount: 'collections', table: HDCA, join: BY_HISTORY },
  { amount: 'jobs', table: 'job', join: BY_HISTORY },
  { amount: 'invocations', table: 'workflow_invocation', join: BY_HISTORY, where: IS_OUTERMOST },
  { amount: 'libraries', table: 'library' },
  { amount: 'libraryFolders', table: 'library_folder' },
  { amount: 'libraryDatasets', table: LDDA },
];

interface CensusInputs {
  marks: GalaxyTableMarks;
  /** The sums of the accounts' comparisons. */
  amounts: AccountComparison;
  report: Pick<ImportReportWriter, 'add' | 'flush' | 'differences'>;
  request: { rehearsal: boolean };
}

/** Reports what has no owner here, and returns the totals. Call it after all accounts were compared. */
export async function takeCensus(
  { isErased }: { isErased(account: string): boolean },
  context: GalaxyImportContext,
  { marks, amounts, report, request }: CensusInputs,
): Promise<SourceTotals> {
  const { database, accountOf, idOf, signal } = context;
  const note = (finding: ImportFinding, account?: string) => report.add({ type: 'finding', account, ...finding });
  // The libraries of a server that has none are not compared, so their rows count as unexplained.
  const isImported = (user: number | undefined) => {
    const account = user === LIBRARY_ACCOUNT_ROW ? idOf('galaxy_user', user) : user && accountOf(user);
    return typeof account === 'string' && !isErased(account);
  };
  // While the old server is in use, rows change their owner between the two counts.
  const isSettled = context.isFinal && !request.rehearsal && !report.differences['unit-failed'];
  const totals = { users: marks.galaxy_user?.rows ?? 0, bytes: amounts.bytes?.old ?? 0 } as SourceTotals;
  for (const { amount, table, join, where = 'TRUE', size = '0' } of COUNTED) {
    signal.throwIfAborted();
    const compared = amounts[amount]?.old ?? 0;
    totals[amount] = compared;
    await readIfIntact(`counting ${table}`, note, async () => {
      const owners = await database.query(
        `SELECT ${join ? 'u.id' : LIBRARY_ACCOUNT_ROW} AS id, COUNT(*) AS total, SUM(${size}) AS size
        FROM ${table} i ${join ?? ''} WHERE i.id <= ? AND ${where} ${join ? 'GROUP BY u.id' : ''}`,
        [marks[table]?.lastRow ?? 0],
      );
      const sum = (rows: GalaxyRow[], column: string) => rows.reduce((all, row) => all + Number(row[column] ?? 0), 0);
      const others = owners.filter(({ id }) => !isImported(getNumber(id)));
      totals[amount] = sum(owners, 'total');
      totals.bytes += sum(others, 'size');
      const unexplained = totals[amount] - sum(others, 'total') - compared;
      if (unexplained <= 0 || !isSettled) return;
      const detail = `No account has ${pluralise(unexplained, 'row')} of this table.`;
      note({ rule: 'comparison-failed', table, row: 0, detail, isTemporary: true });
    });
  }
  await readIfIntact('rows without an owner', note, async () => {
    for await (const { user, ...finding } of findRowsWithoutAccount(database)) {
      signal.throwIfAborted();
      if (user !== undefined && !isImported(user)) continue;
      note(finding, user === undefined ? undefined : accountOf(user));
      await report.flush();
    }
  });
  return totals;
}

const IS_STORED =
  'i.purged IS NOT TRUE AND EXISTS (SELECT 1 FROM dataset d WHERE d.id = i.dataset_id AND d.purged IS NOT TRUE)';
const HAS_NO_USER = 'NOT EXISTS (SELECT 1 FROM galaxy_user u WHERE u.id = i.user_id)';
const HAS_NO_HISTORY = 'NOT EXISTS (SELECT 1 FROM history h WHERE h.id = i.history_id)';

interface LeftOutRows {
  rule: keyof typeof CENSUS_IMPORT_RULES;
  table: string;
  name: string;
  where: string;
  /** The condition under which something readable is lost. By default it always is. */
  loses?: string;
  /** The `galaxy_user` row of the person whom it concerns. */
  user?: string;
}

const LEFT_OUT: readonly LeftOutRows[] = [
  {
    ...{ rule: 'history-without-owner', table: 'history', name: 'i.name' },
    where: `${HAS_NO_USER} AND i.purged IS NOT TRUE`,
    // Galaxy gives every visitor an empty history.
    loses: `EXISTS (SELECT 1 FROM ${HDA} a WHERE a.history_id = i.id AND a.purged IS NOT TRUE)
      OR EXISTS (SELECT 1 FROM ${HDCA} a WHERE a.history_id = i.id)`,
  },
  {
    ...{ rule: 'item-without-history', table: HDA, name: 'i.name', where: `${HAS_NO_HISTORY} AND ${IS_STORED}` },
    // An element arrives, or is left out, with its collection.
    loses: `NOT EXISTS (SELECT 1 FROM dataset_collection_element e
      JOIN ${HDCA} c ON c.collection_id = e.dataset_collection_id WHERE e.hda_id = i.id)`,
  },
  { rule: 'item-without-history', table: HDCA, name: 'i.name', where: HAS_NO_HISTORY },
  { rule: 'item-without-history', table: 'job', name: 'i.tool_id', where: HAS_NO_HISTORY },
  { rule: 'item-without-history', table: 'workflow_invocation', name: "''", where: HAS_NO_HISTORY },
  { rule: 'document-without-owner', table: 'stored_workflow', name: 'i.name', where: HAS_NO_USER },
  { rule: 'document-without-owner', table: 'page', name: 'i.title', where: HAS_NO_USER },
  { rule: 'document-without-owner', table: 'visualization', name: 'i.title', where: HAS_NO_USER },
  {
    ...{ rule: 'export-left-out', table: 'job_export_history_archive' },
    name: '(SELECT h.name FROM history h WHERE h.id = i.history_id)',
    user: '(SELECT h.user_id FROM history h WHERE h.id = i.history_id)',
    where:
      'EXISTS (SELECT 1 FROM dataset d WHERE d.id = i.dataset_id AND d.purged IS NOT TRUE AND d.deleted IS NOT TRUE)',
  },
];

/** The tools of users and of workflow steps arrive with those. Galaxy has had users' tools since 25.0. */
function describeDynamicTools(database: Pick<GalaxyDatabase, 'has'>): LeftOutRows {
  const users = ['workflow_step', 'user_dynamic_tool_association'].filter((table) => database.has(table));
  const unused = users.map((table) => `NOT EXISTS (SELECT 1 FROM ${table} a WHERE a.dynamic_tool_id = i.id)`);
  const where = ['i.active IS NOT FALSE', ...unused].join(' AND ');
  return { rule: 'dynamic-tool-left-out', table: 'dynamic_tool', name: 'i.tool_id', where };
}

/** Yields a finding for each row that no account's import reads. `user` is the row of the person whom it concerns. */
export async function* findRowsWithoutAccount(
  database: Pick<GalaxyDatabase, 'has' | 'query'>,
): AsyncIterable<ImportFinding & { user?: number }> {
  for (const rows of [...LEFT_OUT, describeDynamicTools(database)]) {
    const { rule, table, name, where, loses = 'TRUE', user = 'NULL' } = rows;
    const sql = `SELECT i.id AS id, ${name} AS name, ${user} AS holder, CASE WHEN ${loses} THEN 1 ELSE 0 END AS loses
      FROM ${table} i WHERE i.id > ? AND ${where} ORDER BY i.id LIMIT ${ROWS_PER_PAGE}`;
    for (let after = database.has(table) ? 0 : undefined; after !== undefined;) {
      const page = await database.query(sql, [after]);
      for (const row of page) {
        const [detail, holder] = [describeNamedRow(row), getNumber(row.holder)];
        const isHarmless = !Number(row.loses) || (table === 'job' && !isImportedJob({ id: row.id, tool_id: row.name }));
        yield {
          rule,
          table,
          row: row.id,
          ...(detail && { detail }),
          ...(isHarmless && { isHarmless }),
          ...(holder && { user: holder }),
        };
      }
      after = page[ROWS_PER_PAGE - 1]?.id;
    }
  }
}
