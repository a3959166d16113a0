/**
 * `query` and `report` of both programs. A running process is only asked to bring its files up to date. DuckDB runs below the
 * command, so a heavy query takes nothing from the service, and Ctrl+C ends it.
 */
import { type Command, InvalidArgumentError, Option } from 'commander';
import { type Answer, answerOf } from '../../protocol/ops/usage/answers.js';
import { Engine, inChildProcess, QUERY_LIMITS } from '../../protocol/ops/usage/engine.js';
import { USAGE_FOLDER } from '../../protocol/ops/usage/layout.js';
import { reportList, reportQuery } from '../../protocol/ops/usage/named-reports.js';
import type { Table } from '../../protocol/ops/usage/report.js';
import { columnsOf, firstDay, TABLE_NAMES, TABLES } from '../../protocol/ops/usage/tables.js';
import { systemClock as clock } from '../../protocol/runtime/clock.js';
import { callControl } from '../../protocol/runtime/control.js';
import { DataFolder, type FolderKind } from '../../protocol/runtime/data-folder.js';
import { describeError } from '../../protocol/runtime/errors.js';
import { counted } from '../../protocol/runtime/text/amounts.js';
import { orAborted, within } from '../../protocol/runtime/waiting/deadline.js';
import { lengthOfTime, wholeNumber } from '../cli/arguments.js';
import { type CommonFlags, dataFlags, type OptionsOf } from '../cli/options.js';
import { runCommand } from '../cli/run.js';
import { csvLines, jsonLine, reportLines, tableLines } from './usage-text.js';

const REPORT_DAYS = 30;
const REFRESH_WITHIN_MS = 15_000;
const TIMEOUT_MS_MAX = 86_400_000;

interface Flags extends CommonFlags {
  csv?: boolean;
  table?: boolean;
  timeout?: number;
  memoryMb: number;
  rows: number;
}

type Source = OptionsOf<{ 'usage.keepDays': number | null }>;

export function addUsageCommands(program: Command, kind: FolderKind, optionsOf: Source): void {
  const name = `galaxy-${kind}`;
  const query = answerFlags(program.command('query'))
    .description('Ask in SQL what was run and stored: one SELECT over the usage tables.')
    .argument('[sql]', "the statement, in DuckDB's SQL")
    .option('--schema', 'list the tables and their columns')
    .addHelpText(
      'after',
      `\nExample:\n  $ ${name} query "SELECT tool, count(*), median(run_seconds) FROM jobs GROUP BY tool"\n`,
    )
    .action((sql: string | undefined, flags: Flags & { schema?: boolean }) => {
      if ((sql === undefined) !== (flags.schema ?? false)) query.error('error: give either a statement or --schema.');
      return runCommand(async () => {
        if (sql === undefined) return print(flags, schema(), {}, schemaLines);
        const { options, folder } = optionsOf(flags);
        const from = firstDay(clock.now(), options['usage.keepDays']);
        const { table, lacking } = await ask(DataFolder.open(folder, kind), { sql, from }, flags);
        return print(flags, table, { lacking }, tableLines);
      }, flags);
    });

  answerFlags(program.command('report'))
    .description('Show a named report on what was run and stored. Without a name, list the reports.')
    .argument('[name]', 'the report')
    .option('--days <count>', 'cover so many days, today included', wholeNumber, REPORT_DAYS)
    .addOption(new Option('--all', 'cover all days').conflicts('days'))
    .addHelpText('after', `\nExample:\n  $ ${name} report tools --days 90\n`)
    .action((report: string | undefined, flags: Flags & { days: number; all?: boolean }) =>
      runCommand(async () => {
        if (report === undefined) {
          const rows = reportList().map((one) => [one.name, one.about]);
          return print(flags, { columns: ['report', 'question'], rows, isCut: false }, {}, tableLines);
        }
        const { options, folder } = optionsOf(flags);
        const days = flags.all ? null : flags.days;
        const { info, ...work } = reportQuery(report, {
          days,
          keepDays: options['usage.keepDays'],
          nowMs: clock.now(),
        });
        const { table, lacking } = await ask(DataFolder.open(folder, kind), work, flags);
        const title = `${info.title}, ${days === null ? 'all days' : `last ${counted(days, 'day')}`}`;
        return print(flags, table, { report: info, days, lacking }, () => {
          if (flags.table) return tableLines(table);
          return [title, '', ...(table.rows.length > 0 ? reportLines(info, table) : ['There is nothing to show.'])];
        });
      }, flags),
    );
}

function answerFlags(command: Command): Command {
  const between = (least: number, most: number) => (text: string) => {
    const value = wholeNumber(text);
    if (value < least || value > most) throw new InvalidArgumentError(`It must be between ${least} and ${most}.`);
    return value;
  };
  const timeout = (text: string) => {
    if (lengthOfTime(text) > TIMEOUT_MS_MAX) throw new InvalidArgumentError('It must be at most 1d.');
    return lengthOfTime(text);
  };
  return dataFlags(command)
    .addOption(new Option('--csv', 'print comma-separated values').conflicts(['json', 'table']))
    .addOption(new Option('--table', 'print a plain table').conflicts('json'))
    .option('--timeout <time>', `stop the query after this time (default: ${QUERY_LIMITS.timeMs / 1000}s)`, timeout)
    .option('--memory-mb <size>', 'the memory that the query may take', between(128, 2 ** 20), QUERY_LIMITS.memoryMb)
    .option('--rows <count>', 'print at most so many rows', between(1, 1_000_000), QUERY_LIMITS.rowsMax);
}

/** `lacking` says why the answer may not cover everything up to this moment. */
async function ask(folder: DataFolder, work: { sql: string; from: string }, flags: Flags) {
  const told = DataFolder.running(folder.path) ? await refresh(folder) : undefined;
  const limits = { timeMs: flags.timeout ?? QUERY_LIMITS.timeMs, memoryMb: flags.memoryMb, rowsMax: flags.rows };
  const answer = await answerOf(new Engine(inChildProcess(clock)), {
    ...work,
    folder: folder.file(USAGE_FOLDER),
    limits,
  });
  const lacking = told === undefined ? lackingWhenStopped(folder, answer) : told;
  return { table: answer.table, lacking: lacking ?? (answer.isBehind ? 'Records are still being merged.' : null) };
}

async function refresh(folder: DataFolder): Promise<string | null> {
  try {
    const told = await within(clock, REFRESH_WITHIN_MS, undefined, (limit) =>
      orAborted(callControl(folder.path, 'usage-refresh', {}), limit),
    );
    return (told as { lacking: string | null }).lacking;
  } catch (error) {
    return `The running ${folder.info.kind} could not be asked for the latest records: ${describeError(error)}`;
  }
}

function lackingWhenStopped({ info }: DataFolder, { state }: Answer): string | null {
  if (info.boot === 0 || state?.wholeAtBoot === info.boot) return null;
  return `The ${info.kind} is stopped, and ${state?.isFilled ? 'the end of its log is' : 'its log is'} read after its next start.`;
}

/** What is said about the answer goes to standard error, so that a file or a pipe gets the rows alone. */
function print(
  flags: Flags,
  table: Table,
  more: { lacking?: string | null; [field: string]: unknown },
  text: (table: Table) => string[],
): number {
  const lines = flags.json ? [jsonLine({ ...table, ...more })] : flags.csv ? csvLines(table) : text(table);
  process.stdout.write(`${lines.join('\n')}\n`);
  if (table.isCut) {
    const mend = table.rows.length >= flags.rows ? '--rows allows more' : 'ask for fewer or shorter columns';
    process.stderr.write(`The answer was cut after ${counted(table.rows.length, 'row')}; ${mend}.\n`);
  }
  if (more.lacking) process.stderr.write(`The answer may be incomplete. ${more.lacking}\n`);
  return 0;
}

function schema(): Table {
  const rows = TABLE_NAMES.flatMap((table) =>
    columnsOf(table).map(({ name, type, about }) => [table, name, type, about]),
  );
  return { columns: ['table', 'column', 'type', 'meaning'], rows, isCut: false };
}

function schemaLines({ columns, rows }: Table): string[] {
  const lines = TABLE_NAMES.flatMap((table) => {
    const own = rows.filter(([name]) => name === table).map((row) => row.slice(1));
    const [, ...body] = tableLines({ columns: columns.slice(1), rows: own, isCut: false });
    return [`${table}: ${TABLES[table].about}`, ...body.map((line) => `  ${line}`), ''];
  });
  return [...lines, 'Days and times are in UTC.'];
}
