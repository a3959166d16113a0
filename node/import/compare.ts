/**
 * Compares an account with the old database. It has its own SQL, and reads the stored records, so that it notices what
 * the conversion has missed.
 */
import type { GalaxyTableWithIds } from '../../protocol/account/imported-ids.js';
import { type AccountView, getDatasetContent } from '../../protocol/account/records.js';
import type { BlobStore } from '../../protocol/blobs/blob.js';
import type { AccountLog } from '../../protocol/log/account-log.js';
import { yieldToEventLoop } from '../../protocol/runtime/clock.js';
import type { GalaxyImportContext, ImportFinding } from './context.js';
import type { GalaxyTableMarks } from './old-server.js';
import { HDA, HDCA, LDDA } from './records/history-outline.js';
import { listNumbers, splitIntoPages } from './records/row-values.js';
import type { GalaxyRow } from './source/database.js';

export const COMPARED_AMOUNTS = [
  ...['histories', 'datasets', 'bytes', 'collections', 'jobs', 'workflows', 'invocations', 'pages', 'visualizations'],
  ...['libraries', 'libraryFolders', 'libraryDatasets'],
] as const;
export type ComparedAmount = (typeof COMPARED_AMOUNTS)[number];

/** An amount in the old database and on this node. `unexplained` counts the rows that differ without a finding. */
export interface AmountComparison {
  old: number;
  here: number;
  unexplained: number;
}
export type AccountComparison = Partial<Record<ComparedAmount, AmountComparison>>;

export const COMPARISON_IMPORT_RULES = {
  'comparison-failed':
    'A row has no record here, or its file is lost or has another size, and no other rule says why. Run the import again, and report it if it stays.',
};

const HISTORIES_PER_QUERY = 50;
const ROWS_PER_PAGE = 500;
const EXPLAINS_ABSENCE = /^(job-internal|document-damaged|library-damaged)$/;
const EXPLAINS_SIZE = /^(dataset-(file-missing|history-purged|unreadable|unfinished|damaged)|file-.*)$/;
const STATES_WITH_FILE = new Set<unknown>(['ok', 'empty', 'error', 'failed_metadata']);
const listFileColumns = (isItemPurged: string) =>
  `d.file_size AS size, d.state AS state, CASE WHEN d.purged OR ${isItemPurged} THEN 1 ELSE 0 END AS gone`;
const IS_VERSION_PURGED = ['i.id = v.library_dataset_id', `i.${LDDA}_id = v.id`]
  .map((link) => `EXISTS (SELECT 1 FROM library_dataset i WHERE ${link} AND i.purged)`)
  .join(' OR ');

export class AccountComparer {
  readonly amounts: AccountComparison = {};
  /** Whether rows were ignored because they are newer than the run. */
  hasIgnoredRows = false;
  private readonly explained = new Set<string>();

  /**
   * Rows that were added after `marks` are ignored, because the old server may be in use. Without `log`, as in a dry
   * run, only the old database is counted. Differences are added to `findings`.
   */
  constructor(
    private readonly deps: {
      log: Pick<AccountLog, 'ownerOf' | 'view'> | undefined;
      blobs: Pick<BlobStore, 'has' | 'checkFiles'>;
      marks: GalaxyTableMarks;
      checksFiles: boolean;
    },
    private readonly context: Pick<GalaxyImportContext, 'database' | 'idOf' | 'isFinal' | 'signal'>,
    private readonly account: string,
    private readonly findings: ImportFinding[],
  ) {
    for (const { rule, table, row } of findings) {
      if (EXPLAINS_ABSENCE.test(rule)) this.explained.add(`absent ${table} ${row}`);
      if (EXPLAINS_SIZE.test(rule)) this.explained.add(`size ${table} ${row}`);
    }
  }

  async compareUser(user: number): Promise<void> {
    const { database } = this.context;
    const owned = (table: string) => database.query(`SELECT id FROM ${table} WHERE user_id = ?`, [user]);
    const histories = await owned('history');
    await this.compare('histories', 'history', histories);
    await this.compare('workflows', 'stored_workflow', await owned('stored_workflow'));
    await this.compare('pages', 'page', await owned('page'));
    await this.compare('visualizations', 'visualization', await owned('visualization'));
    for (const page of splitIntoPages(listNumbers(histories, 'id'), HISTORIES_PER_QUERY)) {
      const select = (table: string, { columns = '', join = '', where = '' } = {}) =>
        database.query(
          `SELECT i.id AS id ${columns} FROM ${table} i ${join} WHERE i.history_id IN (${page.join()}) ${where}`,
        );
      const files = { columns: `, ${listFileColumns('i.purged')}`, join: 'LEFT JOIN dataset d ON d.id = i.dataset_id' };
      await this.compare('datasets', HDA, await select(HDA, files));
      await this.compare('collections', HDCA, await select(HDCA));
      await this.compare('jobs', 'job', await select('job'));
      const where = `AND NOT EXISTS (SELECT 1 FROM workflow_invocation_to_subworkflow_invocation_association s
        WHERE s.subworkflow_invocation_id = i.id)`;
      await this.compare('invocations', 'workflow_invocation', await select('workflow_invocation', { where }));
    }
  }

  async compareLibraries(): Promise<void> {
    const { database } = this.context;
    await this.compare('libraries', 'library', await database.query('SELECT id FROM library'));
    await this.compare('libraryFolders', 'library_folder', await database.query('SELECT id FROM library_folder'));
    // Every version counts, whatever links it has.
    for await (const page of database.scan(LDDA, {}, ROWS_PER_PAGE, ['id'])) {
      const rows = await database.query(`SELECT v.id AS id, ${listFileColumns(IS_VERSION_PURGED)} FROM ${LDDA} v
        LEFT JOIN dataset d ON d.id = v.dataset_id WHERE v.id IN (${listNumbers(page, 'id').join()}) ORDER BY v.id`);
      await this.compare('libraryDatasets', LDDA, rows);
    }
  }

  private async compare(amount: ComparedAmount, table: GalaxyTableWithIds, all: readonly GalaxyRow[]): Promise<void> {
    const { log, marks } = this.deps;
    const rows = all.filter(({ id }) => id <= (marks[table]?.lastRow ?? 0));
    this.hasIgnoredRows ||= rows.length < all.length;
    for (const page of splitIntoPages(rows, ROWS_PER_PAGE)) {
      this.context.signal.throwIfAborted();
      const ids = log ? page.map(({ id }) => this.context.idOf(table, id)) : [];
      const view = table === HDA || table === LDDA ? await log?.view(this.account, { inPassing: true }) : undefined;
      // A summary is in memory, whereas an owner is a read of the store.
      const summaries = ids.map((id) => view?.summaryOf?.('dataset', id));
      const owners = await Promise.all(ids.map((id, index) => (summaries[index] ? this.account : log?.ownerOf(id))));
      for (const [index, row] of page.entries()) {
        const isHere = owners[index] === this.account;
        this.add(amount, 1, Number(isHere), `absent ${table} ${row.id}`);
        if (!STATES_WITH_FILE.has(row.state)) continue;
        const id = ids[index] ?? '';
        const summary = summaries[index];
        const record = summary ? undefined : view?.get('dataset', id);
        const size = summary?.size ?? (view && record && getDatasetContent(view, record)?.size) ?? 0;
        const here = (summary?.traits.purged ?? record?.purged) ? 0 : size;
        // A dataset may have been purged since it was read, and Galaxy records some sizes only when they are needed.
        const isUnknown = log !== undefined && (row.gone ? here > 0 && !this.context.isFinal : !row.size);
        const old = isUnknown ? here : row.gone ? 0 : Number(row.size);
        this.add('bytes', old, here, `${isHere ? 'size' : 'absent'} ${table} ${row.id}`);
        // This reads the record, so earlier runs rely on the units, which check their own blobs.
        if (view && this.deps.checksFiles) await this.checkFiles(view, id, { table, row: row.id });
      }
      await yieldToEventLoop();
    }
  }

  private async checkFiles(view: AccountView, id: string, about: Pick<ImportFinding, 'table' | 'row'>): Promise<void> {
    const record = view.get('dataset', id);
    const files = (record && !record.purged && getDatasetContent(view, record)?.files) || [];
    await this.deps.blobs.checkFiles?.(files.map(({ blob }) => blob));
    if (files.every(({ blob }) => this.deps.blobs.has(blob))) return;
    const detail = 'One of its files is no longer on this node.';
    this.findings.push({ rule: 'comparison-failed', ...about, detail, isTemporary: true });
  }

  private add(amount: ComparedAmount, old: number, here: number, difference: string): void {
    this.amounts[amount] ??= { old: 0, here: 0, unexplained: 0 };
    const total = this.amounts[amount];
    total.old += old;
    total.here += here;
    if (old === here || this.deps.log === undefined || this.explained.has(difference)) return;
    total.unexplained += 1;
    const [, table = '', row] = difference.split(' ');
    const detail = amount === 'bytes' ? `It has ${here} bytes instead of ${old}.` : 'It has no record.';
    this.findings.push({ rule: 'comparison-failed', table, row: Number(row), detail, isTemporary: true });
  }
}
