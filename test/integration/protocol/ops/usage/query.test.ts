/** Tests query restrictions, the built-in reports, result formatting, and that docs/operate/usage.md is accurate. */
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import {
  formatUsageCsv,
  formatUsageReport,
  formatUsageTable,
  toTerminalSafeJson,
} from '../../../../../bin/shared-commands/usage-text.js';
import { USAGE_STATISTICS_QUERY_LIMITS } from '../../../../../protocol/ops/usage/engine.js';
import { UsageStatsFolderWriter } from '../../../../../protocol/ops/usage/files.js';
import { buildUsageReportQuery, listUsageReports } from '../../../../../protocol/ops/usage/named-reports.js';
import { queryUsageStatsTables } from '../../../../../protocol/ops/usage/query.js';
import type { QueryResultCell, UsageReportDescription } from '../../../../../protocol/ops/usage/report.js';
import {
  getUsageColumns,
  toUtcDateString,
  USAGE_FILE_FORMAT_VERSION,
  USAGE_STATISTICS_TABLES,
  USAGE_TABLE_NAMES,
  type UsageStatisticsRowUpsert,
} from '../../../../../protocol/ops/usage/tables.js';
import {
  escapeTableCell,
  expectSection,
  formatMarkdownTable,
  readProjectFile,
} from '../../../../fixtures/docs/markdown.js';
import { DAY, NOW, queryUsageRows, testUsageQueryEngine } from '../../../../fixtures/protocol/ops/usage/fixture.js';
import { scratchFolder } from '../../../../support/processes.js';

const scratch = scratchFolder('galaxy-usage-');
/** A path with characters that are special in SQL, in glob patterns and in partition names. */
const folder = join(scratch.path, "it's [a]*", 'day=1', 'usage');
const outside = join(scratch.path, 'outside.csv');
const forbiddenOutput = join(scratch.path, 'made');
const query = (sql: string, limits = {}, from = '') =>
  queryUsageStatsTables(testUsageQueryEngine, {
    folder,
    sql,
    from,
    limits: { ...USAGE_STATISTICS_QUERY_LIMITS, ...limits },
  }).then((result) => result.table);

beforeAll(async () => {
  let id = 0;
  const row = (name: UsageStatisticsRowUpsert['table'], daysAgo: number, fields: object): UsageStatisticsRowUpsert => {
    return {
      table: name,
      id: String(id++),
      day: toUtcDateString(NOW - daysAgo * DAY),
      ...{ user_id: 'ada', ...fields },
    };
  };
  const job = {
    tool: 'cat',
    node: 'Uppsala',
    institution: 'Lyon',
    state: 'ok',
    cores: 2,
    submitted_at: NOW,
    in_workflow: false,
  };
  const stored = { event: 'made', datatype: 'txt', is_copy: false };
  const files = new UsageStatsFolderWriter({ engine: testUsageQueryEngine }, folder);
  await files.beginAnew({ format: USAGE_FILE_FORMAT_VERSION, source: '', generation: '', merged: 0, isFilled: true });
  await files.add(
    [
      row('jobs', 2, { ...job, wait_seconds: 1, run_seconds: 900, in_workflow: true, workflow_run_id: 'run' }),
      row('jobs', 2, { ...job, wait_seconds: 3, run_seconds: 2700, state: 'error', failure: 'memory' }),
      row('storage', 2, { ...stored, bytes: 1000 }),
      row('storage', 2, { ...stored, bytes: 1000, is_copy: true }),
      row('storage', 1, { ...stored, bytes: 300, event: 'purged' }),
      row('accounts', 2, { event: 'made', is_visitor: false }),
      row('workflow_runs', 2, { id: 'run', workflow_id: 'flow' }),
    ],
    NOW,
  );
  await files.merge({ from: '', openMonth: '' }, new AbortController().signal);
  await files.add([row('jobs', 0, { ...job, tool: 'sort', user_id: 'bob', wait_seconds: 5, run_seconds: 18 })], NOW);
  writeFileSync(outside, 'word\nsecret\n');
});
afterAll(scratch.remove);

describe('a query', () => {
  const day = join(folder, 'jobs/2025-10-07.parquet').replaceAll("'", "''");

  it.each([
    ['SELECT 1; SELECT 2', 'not-select'],
    ['-- nothing', 'not-select'],
    [`COPY (SELECT 1) TO '${forbiddenOutput}'`, 'not-select'],
    [`COPY (SELECT 1) TO '${day}'`, 'not-select'],
    [`WITH done AS (COPY (SELECT 1) TO '${day}') SELECT * FROM done`, 'not-select'],
    ['WITH gone AS (DELETE FROM batches.changes RETURNING id) SELECT * FROM gone', 'not-select'],
    [`ATTACH '${forbiddenOutput}'`, 'not-select'],
    [`EXPLAIN ANALYZE COPY (SELECT 1) TO '${forbiddenOutput}'`, 'not-select'],
    [`INSTALL '${outside}'`, 'not-select'],
    [`LOAD '${outside}'`, 'not-select'],
    ['SET enable_external_access = true', 'not-select'],
    [`SELECT * FROM '${outside}'`, 'forbidden'],
    [`SELECT (SELECT content FROM read_text('${outside}'))`, 'forbidden'],
    [`DESCRIBE SELECT * FROM glob('${scratch.path}/*')`, 'forbidden'],
    [`SELECT * FROM enable_logging(storage = 'file', storage_path = '${forbiddenOutput}')`, 'forbidden'],
    ["SELECT * FROM query('SELECT 1')", 'forbidden'],
    ["SELECT json_serialize_plan('SELECT 1')", 'forbidden'],
    ['SELECT 1\0; SELECT 2', 'bad-sql'],
  ])('is rejected: %#', async (sql, code) => {
    const before = readFileSync(join(folder, 'jobs/2025-10-07.parquet'));
    await expect(query(sql)).rejects.toMatchObject({ code: `usage/${code}` });
    expect(existsSync(forbiddenOutput)).toBe(false);
    expect(readFileSync(join(folder, 'jobs/2025-10-07.parquet'))).toEqual(before);
  });

  it('runs with the network, extensions and temporary files off, and the settings locked', async () => {
    const names = ['enable_external_access', 'autoinstall_known_extensions', 'autoload_known_extensions'];
    const settings = [...names, 'lock_configuration', 'temp_directory'].map((name) => `current_setting('${name}')`);
    expect(await queryUsageRows(folder, `SELECT ${settings.join(', ')}`)).toEqual([[false, false, false, true, '']]);
  });

  it('is truncated at the row limit, fails at the memory limit, and writes nothing', async () => {
    const names = () => readdirSync(scratch.path, { recursive: true });
    const before = names();
    expect(await query('FROM range(1e15::BIGINT)', { rowsMax: 2 })).toMatchObject({ rows: [[0], [1]], isCut: true });
    expect(await query('FROM range(2)', { rowsMax: 2 })).toMatchObject({ isCut: false });
    await expect(query('SELECT list(range) FROM range(50000000)', { memoryMb: 16 })).rejects.toMatchObject({
      code: 'usage/too-big',
    });
    expect(names()).toEqual(before);
  });

  it('reports an error in one line, even when it occurs after the first rows', async () => {
    await expect(query('SELECT tol FROM jobs')).rejects.toThrow(/^The query failed: [^\n]*"tol"[^\n]*"tool"[^\n^]*$/);
    await expect(query('SELEC 1')).rejects.toThrow(/syntax error/);
    const late = "SELECT repeat('x', 100), CASE WHEN range < 150000 THEN 1 ELSE error('late') END FROM range(200000)";
    await expect(query(late, { rowsMax: 1e6 })).rejects.toThrow(/late/);
  });

  it('returns JSON-compatible values', async () => {
    expect(
      await queryUsageRows(folder, "SELECT 1.5, 9007199254740993, 1 / 0, DATE '2025-01-02', [1, 2], NULL"),
    ).toEqual([[1.5, '9007199254740993', 'Infinity', '2025-01-02', '[1, 2]', null]]);
  });
});

describe('the reports', () => {
  const [first, second, today] = ['2025-10-07', '2025-10-08', '2025-10-09'];
  const EXPECTED_ROWS: Record<string, QueryResultCell[][]> = {
    jobs: [
      [first, 2, 1],
      [second, 0, 0],
      [today, 1, 0],
    ],
    tools: [
      ['cat', 2, 2],
      ['sort', 1, 0.01],
    ],
    runtime: [
      ['cat', 2, 1800, 2610, 2700],
      ['sort', 1, 18, 18, 18],
    ],
    wait: [
      [first, 2, 2, 2.9, 3],
      [today, 1, 5, 5, 5],
    ],
    failures: [['memory', 1, 1, 1]],
    'failing-tools': [['cat', 2, 1, 50]],
    nodes: [['Uppsala', 3, 1, 2.01, 3]],
    users: [
      ['ada', 2, 7200],
      ['bob', 1, 36],
    ],
    active: [
      [first, 1, 1],
      [second, 0, 0],
      [today, 1, 0],
    ],
    workflows: [[first, 1, 1]],
    storage: [['txt', 1, 1000, 300]],
    growth: [
      [first, 1000, 1000],
      [second, 700, -300],
      [today, 700, 0],
    ],
    pooling: [
      ['Lyon', 0, 2.01, 0, 0],
      ['Uppsala', 2.01, 0, 0, 0],
    ],
  };
  const report = (name: string, days: number | null) => {
    const { sql, from } = buildUsageReportQuery(name, { days, keepDays: null, nowMs: NOW });
    return query(sql, {}, from);
  };

  it.each(listUsageReports())(
    '$name returns the expected values and the columns that it plots',
    async ({ name, plot }) => {
      const { columns, rows } = await report(name, null);
      expect(rows).toEqual(EXPECTED_ROWS[name]);
      expect(columns).toEqual(expect.arrayContaining([plot.x, ...plot.y]));
    },
  );

  it('cover the requested days, and growth includes earlier data', async () => {
    expect((await report('tools', 2)).rows).toEqual([['sort', 1, 0.01]]);
    expect((await report('growth', 1)).rows).toEqual([[today, 700, 0]]);
    expect((await report('workflows', 1)).rows).toEqual([]);
    expect(() => report('tool', 1)).toThrow('There is no report "tool".');
    expect(() => report('tools', 0.5)).toThrow('0.5 days');
  });
});

describe('a formatted result', () => {
  const rows = [
    ['=1+1', -1],
    ['\u001b[2J\u009b\u202e', null],
    ['a,"b"\nc', 10],
    ['', 2],
    [' @x', 3],
  ];
  const result = { columns: ['+name', 'n'], rows, isCut: false };

  it('contains no spreadsheet formula or control character', () => {
    expect(formatUsageCsv(result)).toEqual([
      "'+name,n",
      "'=1+1,-1",
      '\ufffd[2J\ufffd\ufffd,',
      '"a,""b""\nc",10',
      '"",2',
      `"' @x",3`,
    ]);
    expect(formatUsageTable(result).slice(1, 4)).toEqual([
      '=1+1       -1',
      '\ufffd[2J\ufffd\ufffd   NULL',
      'a,"b"\ufffdc    10',
    ]);
    expect(toTerminalSafeJson(result)).toMatch(/^[ -~]*$/);
    expect(JSON.parse(toTerminalSafeJson(result))).toEqual(result);
  });

  it('has proportional bars and human-readable sizes', () => {
    const info = { plot: { y: ['made_bytes'] } } as UsageReportDescription;
    const sizes = {
      columns: ['type', 'made_bytes'],
      rows: [
        ['a', 3e6],
        ['b', 1e6],
        ['c', 0],
      ],
      isCut: false,
    };
    expect(formatUsageReport(info, sizes).slice(1)).toEqual([
      `a         3.0 MB  ${'█'.repeat(30)}`,
      `b         1.0 MB  ${'█'.repeat(10)}`,
      'c            0 B',
    ]);
  });
});

describe('docs/operate/usage.md', () => {
  const FILE = 'docs/operate/usage.md';

  it('lists the tables and reports that the code defines', async () => {
    const tables = USAGE_TABLE_NAMES.map((name) => {
      const rows = getUsageColumns(name).map((column) => [
        `\`${column.name}\``,
        column.type,
        escapeTableCell(column.about),
      ]);
      return `### ${name}\n\n${USAGE_STATISTICS_TABLES[name].about}\n\n${formatMarkdownTable(['column', 'type', 'meaning'], rows)}`;
    });
    expectSection(FILE, 'tables', tables.join('\n\n'));
    const reports = listUsageReports().map(({ name, about }) => [`\`${name}\``, about]);
    expectSection(FILE, 'reports', formatMarkdownTable(['report', 'question'], reports));
    const described = USAGE_TABLE_NAMES.map((name) => `SELECT column_name, column_type FROM (DESCRIBE ${name})`);
    expect(await queryUsageRows(folder, described.join(' UNION ALL '))).toEqual(
      USAGE_TABLE_NAMES.flatMap(getUsageColumns).map(({ name, type }) => [name, type]),
    );
  });

  it('has examples that return rows', async () => {
    const examples = [...readProjectFile(FILE).matchAll(/^```sql\n([^`]*)```| query "([^"]*)"/gm)];
    expect(examples.length).toBeGreaterThan(4);
    for (const [, block, line] of examples)
      expect(await queryUsageRows(folder, block ?? line ?? ''), block).not.toEqual([]);
  });
});
