/** `galaxy-node tool …`: what is in the toolbox, installing, testing and linting wrappers. Works without a running node. */

import { existsSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join, resolve } from 'node:path';
import type { Command } from 'commander';
import type { NodeOptions } from '../../node/options.js';
import { TOOL_FOLDERS } from '../../node/toolbox/tool-folders.js';
import { callControl } from '../../protocol/runtime/control.js';
import { DataFolder } from '../../protocol/runtime/data-folder.js';
import { defineErrors } from '../../protocol/runtime/errors.js';
import { silentLogger } from '../../protocol/runtime/logging/logger.js';
import { collected, wholeNumber } from '../cli/arguments.js';
import { type CommonFlags, dataFlags, type OptionsOf, printResult } from '../cli/options.js';
import { runCommand, runInterruptible } from '../cli/run.js';
import { addShedCommands, type InstallFlags, installFromShed, isFromShed } from './shed-commands.js';

const toolCommandErrors = defineErrors('tool-command', {
  'no-tool': {
    kind: 'not-found',
    say: 'There is no tool "{id}" here.',
    mend: 'See `galaxy-node tool list`.',
  },
  'no-file': { kind: 'not-found', say: 'There is no file or folder {path}.', mend: 'Check the name.' },
});

export function addToolCommands(program: Command, optionsOf: OptionsOf<NodeOptions>): void {
  const tool = program
    .command('tool')
    .description('The tools of this node: list, show, install, update, remove, test and lint them.')
    .addHelpText('after', '\nExample:\n  $ galaxy-node tool test tools/seqtk\n');

  dataFlags(tool.command('list'))
    .description('Every tool: the bundled ones, those of tools.folders and those installed.')
    .addHelpText('after', '\nExample:\n  $ galaxy-node tool list\n')
    .action((flags: CommonFlags) =>
      runCommand(async () => {
        const { options, folder } = optionsOf(flags);
        const { openToolbox } = await import('../../node/commands/tool-admin/toolbox-offline.js');
        const { listTools, listText } = await import('../../node/commands/tool-admin/tool-list.js');
        const offline = await openToolbox(options, folder, silentLogger);
        const list = listTools(offline);
        printResult(flags, list, () => listText(list));
        return 0;
      }, flags),
    );

  dataFlags(tool.command('show'))
    .description('One tool: its parameters, outputs, packages and where they come from.')
    .argument('<id>', 'the id of the tool, as `tool list` prints it')
    .option('--tool-version <version>', 'another version than the newest')
    .addHelpText('after', '\nExample:\n  $ galaxy-node tool show samtools_sort\n')
    .action((id: string, flags: CommonFlags & { toolVersion?: string }) =>
      runCommand(async () => {
        const { options, folder } = optionsOf(flags);
        const { openToolbox } = await import('../../node/commands/tool-admin/toolbox-offline.js');
        const { describeShown, shownText } = await import('../../node/commands/tool-admin/tool-show.js');
        const offline = await openToolbox(options, folder, silentLogger);
        const shown = describeShown(offline, id, flags.toolVersion);
        if (shown === undefined) throw toolCommandErrors('no-tool', { id });
        printResult(flags, shown, () => shownText(shown));
        return 0;
      }, flags),
    );

  dataFlags(tool.command('install'))
    .description('Install tools from a Tool Shed, or copy a wrapper or a folder of them into the node.')
    .argument('<what>', 'OWNER/NAME[@REVISION], the full id of a tool, a wrapper (XML), or a folder of wrappers')
    .option('--shed <url>', 'the Tool Shed; by default the first of tools.sheds, or else the main one')
    .option('--list', '<what> is a YAML file that lists tools, as for Ephemeris')
    .option('--programs', 'also create the conda environments of tools from a Tool Shed')
    .option('--no-programs', "create no environments for `tutorials`, the tools of Galaxy's first tutorials")
    .option('--no-dependencies', 'leave out the repositories that it needs')
    .option('--section <name>', 'the section of the tool panel in which it stands')
    .addHelpText(
      'after',
      `
Example:
  $ galaxy-node tool install devteam/fastqc --section "Quality Control"
  $ galaxy-node tool install --list tool_list.yaml.lock
  $ galaxy-node tool install tools/seqtk --section "FASTA/FASTQ"
`,
    )
    .action((path: string, flags: InstallFlags) => {
      if (isFromShed(path, flags)) return installFromShed(path, flags, optionsOf);
      return runCommand(async () => {
        const { options, folder } = optionsOf(flags);
        DataFolder.open(folder, 'node');
        const { installOffline } = await import('../../node/commands/tool-admin/toolbox-offline.js');
        const { RefusedWrappers } = await import('../../node/toolbox/wrapper/install.js');
        const tools = join(folder, TOOL_FOLDERS.installed);
        const toolData = join(folder, TOOL_FOLDERS.tables);
        const installed = await installOffline(path, tools, flags.section, silentLogger, { options, toolData }).catch(
          (error: unknown) => {
            const cause = error instanceof Error ? error.cause : undefined;
            if (cause instanceof RefusedWrappers) process.stderr.write(`${cause.message}\n`);
            throw error;
          },
        );
        const reloaded = DataFolder.running(folder) !== undefined;
        if (reloaded) await callControl(folder, 'reload-tools', {});
        printResult(flags, { ...installed, reloaded }, () => [
          ...installed.tools.map(
            ({ id, version, section }) => `${id} ${version} stands in the section "${section}" of the tool panel.`,
          ),
          installed.replaced ? `It replaced what was in ${installed.folder}.` : `It is in ${installed.folder}.`,
          reloaded ? 'The running node has it now.' : 'It is there at the next start.',
          ...installed.tables.map((table) => `The data table ${table} is defined now.`),
          ...installed.refused.map(({ message }) => `Left out: ${message}`),
          ...installed.lacking.map(({ message, tools: ids }) => `Still missing for ${ids.join(', ')}: ${message}`),
        ]);
        return 0;
      }, flags);
    });

  addShedCommands(tool, optionsOf);

  tool
    .command('test')
    .description("Run wrappers' own tests on a throw-away node, and compare what comes out.")
    .argument('<path...>', 'wrappers (XML), or folders of them')
    .option('--json', 'print one JSON object for scripts')
    .option('--test <n>', 'only the test of this number', wholeNumber)
    .option('--timeout <seconds>', "for each test (by default the test's own maxseconds, else 300)", wholeNumber)
    .option('--parallel <n>', 'wrappers tested at the same time (by default one a core)', wholeNumber)
    .option('--set <option=value>', 'set an option of the throw-away node; may be repeated', collected, [])
    .addHelpText(
      'after',
      `
Exit codes: 0 all that could be run passed, 1 one did not, 2 nothing was run.

Example:
  $ galaxy-node tool test tools/seqtk
  $ galaxy-node tool test tools --json > results.json
`,
    )
    .action((paths: string[], flags: TestFlags) =>
      runInterruptible(async (signal) => {
        refuseAbsent(paths);
        const { runToolTests } = await import('./tool-test.js');
        const { results, exitCode, seconds } = await runToolTests(
          paths.map((path) => resolve(path)),
          {
            set: flags.set ?? [],
            only: flags.test,
            parallel: flags.parallel ?? availableParallelism(),
            timeoutMs: flags.timeout === undefined ? undefined : flags.timeout * 1000,
            // Whoever reads the object sees progress on the other channel.
            print: (line) => (flags.json ? process.stderr : process.stdout).write(`${line}\n`),
          },
          signal,
        );
        const { resultsJson, totalsLine } = await import('../../node/commands/tool-test/result.js');
        if (flags.json) process.stdout.write(`${JSON.stringify(resultsJson(results))}\n`);
        else process.stdout.write(`${totalsLine(results, seconds)}\n`);
        return exitCode;
      }, flags),
    );

  tool
    .command('lint')
    .description('Say everything that is wrong with wrappers, with the place and the mend.')
    .argument('<path...>', 'wrappers (XML), or folders of them')
    .option('--json', 'print one JSON object for scripts')
    .addHelpText(
      'after',
      '\nExit code 1 when there is an error.\n\nExample:\n  $ galaxy-node tool lint tools/seqtk/seqtk_seq.xml\n',
    )
    .action((paths: string[], flags: { json?: boolean }) =>
      runCommand(async () => {
        refuseAbsent(paths);
        const { lintPaths, lintText } = await import('../../node/commands/tool-admin/lint-report.js');
        const report = await lintPaths(paths);
        printResult(flags, { ...report.counts, findings: report.findings }, () => lintText(report, process.cwd()));
        return report.counts.errors > 0 ? 1 : 0;
      }, flags),
    );
}

interface TestFlags {
  json?: boolean;
  test?: number;
  timeout?: number;
  parallel?: number;
  set?: string[];
}

/** Errors: `tool-command/no-file`. */
function refuseAbsent(paths: readonly string[]): void {
  const path = paths.find((one) => !existsSync(one));
  if (path !== undefined) throw toolCommandErrors('no-file', { path });
}
