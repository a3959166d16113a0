/**
 * The `query` and `report` commands of both programs. A running server only refreshes its usage files. DuckDB runs as a
 * child of the command, so a heavy query does not block the server and Ctrl+C cancels it.
 */
import { type Command, InvalidArgumentError, Option } from 'commander';
import {
  createDuckDbProcessRunner,
  USAGE_STATISTICS_QUERY_LIMITS,
  UsageStatisticsQueryEngine,
} from '../../protocol/ops/usage/engine.js';
import { USAGE_STATS_FOLDER } from '../../protocol/ops/usage/layout.js';
import { buildUsageReportQuery, listUsageReports } from '../../protocol/ops/usage/named-reports.js';
import { queryUsageStatsTables, type UsageStatsQueryResult } from '../../protocol/ops/usage/query.js';
import type { UsageQueryResultTable } from '../../protocol/ops/usage/report.js';
import {
  firstDayOfRecentPeriod,
  getUsageColumns,
  USAGE_STATISTICS_TABLES,
  USAGE_TABLE_NAMES,
} from '../../protocol/ops/usage/tables.js';
import { systemClock as clock } from '../../protocol/runtime/clock.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { DataFolder, type DataFolderKind } from '../../protocol/runtime/data-folder.js';
import { describeError } from '../../protocol/runtime/errors.js';
import { pluralise } from '../../protocol/runtime/text/amounts.js';
import { raceWithAbortSignal, runWithTimeout } from '../../protocol/runtime/waiting/deadline.js';
import { parseDurationFlag, parsePositiveIntegerFlag } from '../cli/arguments.js';
import { addCommonFlags, type CommonCliFlags, type OptionsResolver } from '../cli/options.js';
import { runCommandAndExit } from '../cli/run.js';
import { formatUsageCsv, formatUsageReport, formatUsageTable, toTerminalSafeJson } from './usage-text.js';

const REPORT_DAYS = 30;
const REFRESH_WITHIN_MS = 15_000;
const TIMEOUT_MS_MAX = 86_400_000;

interface Flags extends CommonCliFlags {
  csv?: boolean;
  table?: boolean;
  timeout?: number;
  memoryMb: number;
  rows: number;
}

type Source = OptionsResolver<{ 'usage.keepDays': number | null }>;

export function addUsageCommands(program: Command, kind: DataFolderKind, optionsOf: Source): void {
  const name = `galaxy-${kind}`;
  const query = addQueryFlags(program.command('query'))
    .description('Run one SQL SELECT on the usage tables, which record jobs and storage.')
    .argument('[sql]', "the statement, in DuckDB's SQL")
    .option('--schema', 'list the tables and their columns')
    .addHelpText(
      'after',
      `\nExample:\n  $ ${name} query "SELECT tool, count(*), median(run_seconds) FROM jobs GROUP BY tool"\n`,
    )
    .action((sql: string | undefined, flags: Flags & { schema?: boolean }) => {
      if ((sql === undefined) !== (flags.schema ?? false)) query.error('error: give either a statement or --schema.');
      return runCommandAndExit(async () => {
        if (sql === undefined) return print(flags, schema(), {}, schemaLines);
        const { options, folder } = optionsOf(flags);
        const from = firstDayOfRecentPeriod(clock.now(), options['usage.keepDays']);
        const { table, lacking } = await executeQuery(DataFolder.open(folder, kind), { sql, from }, flags);
        return print(flags, table, { lacking }, formatUsageTable);
      }, flags);
    });

  addQueryFlags(program.command('report'))
    .description('Show a predefined usage report. Without a name, list the reports.')
    .argument('[name]', 'the name of the report')
    .option('--days <count>', 'number of days to cover, including today', parsePositiveIntegerFlag, REPORT_DAYS)
    .addOption(new Option('--all', 'cover all days').conflicts('days'))
    .addHelpText('after', `\nExample:\n  $ ${name} report tools --days 90\n`)
    .action((report: string | undefined, flags: Flags & { days: number; all?: boolean }) =>
      runCommandAndExit(async () => {
        if (report === undefined) {
          const rows = listUsageReports().map((one) => [one.name, one.about]);
          return print(flags, { columns: ['report', 'question'], rows, isCut: false }, {}, formatUsageTable);
        }
        const { options, folder } = optionsOf(flags);
        const days = flags.all ? null : flags.days;
        const { info, ...work } = buildUsageReportQuery(report, {
          days,
          keepDays: options['usage.keepDays'],
          nowMs: clock.now(),
        });
        const { table, lacking } = await executeQuery(DataFolder.open(folder, kind), work, flags);
        const title = `${info.title}, ${days === null ? 'all days' : `last ${pluralise(days, 'day')}`}`;
        return print(flags, table, { report: info, days, lacking }, () => {
          if (flags.table) return formatUsageTable(table);
          return [
            title,
            '',
            ...(table.rows.length > 0 ? formatUsageReport(info, table) : ['There is nothing to show.']),
          ];
        });
      }, flags),
    );
}

function addQueryFlags(command: Command): Command {
  const between = (least: number, most: number) => (text: string) => {
    const value = parsePositiveIntegerFlag(text);
    if (value < least || value > most) throw new InvalidArgumentError(`It must be between ${least} and ${most}.`);
    return value;
  };
  const timeout = (text: string) => {
    if (parseDurationFlag(text) > TIMEOUT_MS_MAX) throw new InvalidArgumentError('It must be at most 1d.');
    return parseDurationFlag(text);
  };
  return addCommonFlags(command)
    .addOption(new Option('--csv', 'print comma-separated values').conflicts(['json', 'table']))
    .addOption(new Option('--table', 'print a plain table').conflicts('json'))
    .option(
      '--timeout <time>',
      `stop the query after this time (default: ${USAGE_STATISTICS_QUERY_LIMITS.timeMs / 1000}s)`,
      timeout,
    )
    .option(
      '--memory-mb <size>',
      'memory limit of the query',
      between(128, 2 ** 20),
      USAGE_STATISTICS_QUERY_LIMITS.memoryMb,
    )
    .option(
      '--rows <count>',
      'maximum number of rows to print',
      between(1, 1_000_000),
      USAGE_STATISTICS_QUERY_LIMITS.rowsMax,
    );
}

/** Runs a query on the usage tables. The result's `lacking` explains why recent records may be missing. */
async function executeQuery(folder: DataFolder, work: { sql: string; from: string }, flags: Flags) {
  const refreshed = DataFolder.running(folder.path) ? await refresh(folder) : undefined;
  const limits = {
    timeMs: flags.timeout ?? USAGE_STATISTICS_QUERY_LIMITS.timeMs,
    memoryMb: flags.memoryMb,
    rowsMax: flags.rows,
  };
  const result = await queryUsageStatsTables(new UsageStatisticsQueryEngine(createDuckDbProcessRunner(clock)), {
    ...work,
    folder: folder.file(USAGE_STATS_FOLDER),
    limits,
  });
  const lacking = refreshed === undefined ? lackingWhenStopped(folder, result) : refreshed;
  return {
    table: result.table,
    lacking: lacking ?? (result.isBehind ? 'Some usage records are still being merged.' : null),
  };
}

async function refresh(folder: DataFolder): Promise<string | null> {
  try {
    const refreshed = await runWithTimeout(clock, REFRESH_WITHIN_MS, undefined, (limit) =>
      raceWithAbortSignal(sendControlCommand(folder.path, 'usage-refresh', {}), limit),
    );
    return (refreshed as { lacking: string | null }).lacking;
  } catch (error) {
    return `Could not get the latest records from the running ${folder.info.kind}: ${describeError(error)}`;
  }
}

function lackingWhenStopped({ info }: DataFolder, { state }: UsageStatsQueryResult): string | null {
  if (info.boot === 0 || state?.wholeAtBoot === info.boot) return null;
  return `The ${info.kind} is stopped, and ${state?.isFilled ? 'its latest records' : 'its records'} will be added after its next start.`;
}

/** Prints a query result. Warnings go to standard error, so that a file or pipe receives only the rows. */
function print(
  flags: Flags,
  table: UsageQueryResultTable,
  more: { lacking?: string | null; [field: string]: unknown },
  text: (table: UsageQueryResultTable) => string[],
): number {
  const lines = flags.json
    ? [toTerminalSafeJson({ ...table, ...more })]
    : flags.csv
      ? formatUsageCsv(table)
      : text(table);
  process.stdout.write(`${lines.join('\n')}\n`);
  if (table.isCut) {
    const hint = table.rows.length >= flags.rows ? 'raise the limit with --rows' : 'select fewer or shorter columns';
    process.stderr.write(`The result was truncated after ${pluralise(table.rows.length, 'row')}; ${hint}.\n`);
  }
  if (more.lacking) process.stderr.write(`The result may be incomplete. ${more.lacking}\n`);
  return 0;
}

function schema(): UsageQueryResultTable {
  const rows = USAGE_TABLE_NAMES.flatMap((table) =>
    getUsageColumns(table).map(({ name, type, about }) => [table, name, type, about]),
  );
  return { columns: ['table', 'column', 'type', 'meaning'], rows, isCut: false };
}

function schemaLines({ columns, rows }: UsageQueryResultTable): string[] {
  const lines = USAGE_TABLE_NAMES.flatMap((table) => {
    const own = rows.filter(([name]) => name === table).map((row) => row.slice(1));
    const [, ...body] = formatUsageTable({ columns: columns.slice(1), rows: own, isCut: false });
    return [`${table}: ${USAGE_STATISTICS_TABLES[table].about}`, ...body.map((line) => `  ${line}`), ''];
  });
  return [...lines, 'Days and times are in UTC.'];
}
