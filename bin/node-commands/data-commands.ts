/**
 * `galaxy-node data …`: manages the data tables from which tools select genomes, indexes and databases. The tables are
 * files in the data folder that the node reloads on change, so it need not be running.
 */
import { existsSync, readdirSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import type { Command } from 'commander';
import type { NodeOptions } from '../../node/options.js';
import { TOOL_PATHS_IN_DATA_FOLDER } from '../../node/toolbox/tool-folders.js';
import { DataFolder } from '../../protocol/runtime/data-folder.js';
import { defineErrors } from '../../protocol/runtime/errors.js';
import { pluralise } from '../../protocol/runtime/text/amounts.js';
import { collectRepeatedFlag } from '../cli/arguments.js';
import { addCommonFlags, type CommonCliFlags, type OptionsResolver, printResult } from '../cli/options.js';
import { runCommandAndExit } from '../cli/run.js';

const dataCommandErrors = defineErrors('data-command', {
  'bad-column': {
    kind: 'bad-request',
    say: '--column expects name=value, but got "{text}".',
    mend: 'For example: --column value=hg38',
  },
  'twice-column': { kind: 'bad-request', say: 'The column {name} was given twice.', mend: 'Give each column once.' },
});

/** Maximum number of table rows printed without --json. */
const SHOWN_MAX = 1000;

export function addToolDataTableCommands(program: Command, optionsOf: OptionsResolver<NodeOptions>): void {
  const data = program
    .command('data')
    .description("Manage reference data: the genomes, indexes and databases available to this node's tools.")
    .addHelpText('after', '\nExample:\n  $ galaxy-node data list\n');

  addCommonFlags(data.command('add'))
    .description('Add a row to a data table. The files are not copied, and a running node offers them immediately.')
    .argument('<table>', "the table's name, from `data list`")
    .option(
      '--column <name=value>',
      'set a column; may be repeated (value is required; name defaults to the value, and dbkey to "?")',
      collectRepeatedFlag,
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
    .action((table: string, flags: CommonCliFlags & { column: string[] }) =>
      runCommandAndExit(async () => {
        const { folder, adopted } = getTableLocations(optionsOf(flags));
        const row = parseColumns(flags.column);
        const { addDataTableRow } = await import('../../node/toolbox/data-tables/data-table-row.js');
        const added = await addDataTableRow(folder, table, row, adopted);
        const path = row.path;
        const isMissing = path?.startsWith('/') === true && !existsAsFileOrPrefix(path);
        printResult(flags, { table, ...added, pathMissing: isMissing }, () => [
          `Added ${row.value} to ${table} (${added.file}).`,
          ...(isMissing ? [`There is no file ${path} on this machine; tools that use it would fail.`] : []),
        ]);
        return 0;
      }, flags),
    );

  addCommonFlags(data.command('list'))
    .description('List all data tables with their columns, or the rows of one table.')
    .argument('[table]', 'the name of a table')
    .addHelpText('after', '\nExample:\n  $ galaxy-node data list\n  $ galaxy-node data list bwa_mem_indexes --json\n')
    .action((table: string | undefined, flags: CommonCliFlags) =>
      runCommandAndExit(async () => {
        const { folder, adopted } = getTableLocations(optionsOf(flags));
        const { readDataTableContents, listDataTables } = await import(
          '../../node/toolbox/data-tables/data-table-list.js'
        );
        if (table !== undefined) {
          const listed = readDataTableContents(folder, table, adopted);
          printResult(flags, listed, () => [...rowsText(listed), ...problemsText(listed.problems)]);
          return 0;
        }
        const listed = listDataTables(folder, adopted);
        printResult(flags, listed, () => [
          ...listed.tables.map(
            ({ name, rows, columns }) => `${name}: ${pluralise(rows, 'row')} (${columns.join(', ')})`,
          ),
          ...problemsText(listed.problems),
        ]);
        return 0;
      }, flags),
    );
}

/** Whether the path exists as a file or as a file name prefix. An index's path is the common prefix of its files. */
function existsAsFileOrPrefix(path: string): boolean {
  if (existsSync(path)) return true;
  const folder = dirname(path);
  return existsSync(folder) && readdirSync(folder).some((name) => name.startsWith(`${basename(path)}.`));
}

/**
 * Returns the data table locations. Requires a node's data folder, so that a mistyped path does not create unused
 * tables.
 */
function getTableLocations({ folder, options }: { folder: string; options: NodeOptions }) {
  DataFolder.open(folder, 'node');
  return { folder: join(folder, TOOL_PATHS_IN_DATA_FOLDER.tables), adopted: options['tools.dataTables'] };
}

function parseColumns(given: readonly string[]): Record<string, string> {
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
  return problems.map(({ file, line, message }) => `Skipped: ${file}${line ? `:${line}` : ''}: ${message}`);
}
