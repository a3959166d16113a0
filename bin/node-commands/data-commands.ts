/**
 * `galaxy-node data …`: the tables from which tools choose genomes, indexes and databases. They are files in the data
 * folder, read again when they change: it makes no difference whether the node runs.
 */
import { existsSync, readdirSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import type { Command } from 'commander';
import type { NodeOptions } from '../../node/options.js';
import { TOOL_FOLDERS } from '../../node/toolbox/tool-folders.js';
import { DataFolder } from '../../protocol/runtime/data-folder.js';
import { defineErrors } from '../../protocol/runtime/errors.js';
import { counted } from '../../protocol/runtime/text/amounts.js';
import { collected } from '../cli/arguments.js';
import { type CommonFlags, dataFlags, type OptionsOf, printResult } from '../cli/options.js';
import { runCommand } from '../cli/run.js';

const dataCommandErrors = defineErrors('data-command', {
  'bad-column': {
    kind: 'bad-request',
    say: '"{text}" does not say what a column holds.',
    mend: 'For example: --column value=hg38',
  },
  'twice-column': { kind: 'bad-request', say: 'The column {name} was given twice.', mend: 'Give each column once.' },
});

/** Lines of one table that are printed for people. */
const SHOWN_MAX = 1000;

export function addDataCommands(program: Command, optionsOf: OptionsOf<NodeOptions>): void {
  const data = program
    .command('data')
    .description('The genomes, indexes and databases that tools of this node can choose from.')
    .addHelpText('after', '\nExample:\n  $ galaxy-node data list\n');

  dataFlags(data.command('add'))
    .description('Add one line to a data table. The files stay where they are; a running node offers them at once.')
    .argument('<table>', 'its name, as `data list` prints it')
    .option(
      '--column <name=value>',
      'what a column holds; may be repeated (value is needed, name is the value and dbkey "?" when not given)',
      collected,
      [],
    )
    .addHelpText(
      'after',
      `
Example:
  $ galaxy-node data add bwa_mem_indexes --column value=hg38 --column dbkey=hg38 \\
      --column name="Human (hg38)" --column path=/srv/genomes/hg38/hg38.fa
`,
    )
    .action((table: string, flags: CommonFlags & { column: string[] }) =>
      runCommand(async () => {
        const { folder, adopted } = tablesPlace(optionsOf(flags));
        const row = columnsOf(flags.column);
        const { addDataTableRow } = await import('../../node/toolbox/data-tables/data-table-row.js');
        const added = await addDataTableRow(folder, table, row, adopted);
        const path = row.path;
        const isMissing = path?.startsWith('/') === true && !isThere(path);
        printResult(flags, { table, ...added, pathMissing: isMissing }, () => [
          `${table} has ${row.value} now (${added.file}).`,
          ...(isMissing ? [`There is no file ${path} on this machine; tools that use it would fail.`] : []),
        ]);
        return 0;
      }, flags),
    );

  dataFlags(data.command('list'))
    .description('Every data table with its columns; of one table every line.')
    .argument('[table]', 'the name of a table')
    .addHelpText('after', '\nExample:\n  $ galaxy-node data list\n  $ galaxy-node data list bwa_mem_indexes --json\n')
    .action((table: string | undefined, flags: CommonFlags) =>
      runCommand(async () => {
        const { folder, adopted } = tablesPlace(optionsOf(flags));
        const { listTable, listTables } = await import('../../node/toolbox/data-tables/data-table-list.js');
        if (table !== undefined) {
          const listed = listTable(folder, table, adopted);
          printResult(flags, listed, () => [...rowsText(listed), ...problemsText(listed.problems)]);
          return 0;
        }
        const listed = listTables(folder, adopted);
        printResult(flags, listed, () => [
          ...listed.tables.map(
            ({ name, rows, columns }) => `${name}: ${counted(rows, 'line')} (${columns.join(', ')})`,
          ),
          ...problemsText(listed.problems),
        ]);
        return 0;
      }, flags),
    );
}

/** Itself, or files that begin with it: the path of an index is what all of its files begin with. */
function isThere(path: string): boolean {
  if (existsSync(path)) return true;
  const folder = dirname(path);
  return existsSync(folder) && readdirSync(folder).some((name) => name.startsWith(`${basename(path)}.`));
}

/** The folder must be a node's: else a mistyped one would be a new place for tables that nobody reads. */
function tablesPlace({ folder, options }: { folder: string; options: NodeOptions }) {
  DataFolder.open(folder, 'node');
  return { folder: join(folder, TOOL_FOLDERS.tables), adopted: options['tools.dataTables'] };
}

function columnsOf(given: readonly string[]): Record<string, string> {
  const row = new Map<string, string>();
  for (const text of given) {
    const cut = text.indexOf('=');
    if (cut < 1) throw dataCommandErrors('bad-column', { text });
    const name = text.slice(0, cut).trim();
    if (row.has(name)) throw dataCommandErrors('twice-column', { name });
    row.set(name, text.slice(cut + 1));
  }
  return Object.fromEntries(row);
}

function rowsText({ name, columns, rows }: { name: string; columns: string[]; rows: Record<string, string>[] }) {
  if (rows.length === 0) return [`${name} is empty. Its columns: ${columns.join(', ')}.`];
  return [
    columns.join('\t'),
    ...rows.slice(0, SHOWN_MAX).map((row) => columns.map((column) => row[column] ?? '').join('\t')),
    ...(rows.length > SHOWN_MAX ? [`… and ${rows.length - SHOWN_MAX} more (--json prints all)`] : []),
  ];
}

function problemsText(problems: readonly { file: string; line: number | undefined; message: string }[]): string[] {
  return problems.map(({ file, line, message }) => `Left out: ${file}${line ? `:${line}` : ''}: ${message}`);
}
