/** `galaxy-node tool …`: lists, installs, tests and lints tool wrappers. The node need not be running. */

import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import type { Command } from 'commander';
import type { NodeOptions } from '../../node/options.js';
import { defineErrors } from '../../protocol/runtime/errors.js';
import { silentLogger } from '../../protocol/runtime/logging/logger.js';
import { readMachineSize } from '../../protocol/runtime/machine-size.js';
import { collectRepeatedFlag, parsePositiveIntegerFlag } from '../cli/arguments.js';
import { addCommonFlags, type CommonCliFlags, type OptionsResolver, printResult } from '../cli/options.js';
import { runCommandAndExit, runInterruptible } from '../cli/run.js';
import { addShedCommands, installFromShed, isToolShedReference, type ToolInstallFlags } from './shed-commands.js';
import { addToolAcceptCommand } from './tool-accept.js';
import { installFromFolder } from './tool-folder-install.js';
import { INSTALL_CONDA_FLAG } from './tool-prerequisites.js';
import { addToolProgramsCommand } from './tool-programs.js';
import { ALLOW_REPORTS_FLAG } from './tool-reports.js';

const toolCommandErrors = defineErrors('tool-command', {
  'no-tool': {
    kind: 'not-found',
    say: 'The tool "{id}" is not installed on this node.',
    mend: 'See `galaxy-node tool list`.',
  },
  'no-file': { kind: 'not-found', say: 'There is no file or folder {path}.', mend: 'Check the path.' },
});

export function addToolCommands(program: Command, optionsOf: OptionsResolver<NodeOptions>): void {
  const tool = program
    .command('tool')
    .description("List, show, install, update, remove, test and lint this node's tools.")
    .addHelpText('after', '\nExample:\n  $ galaxy-node tool test tools/seqtk\n');

  addCommonFlags(tool.command('list'))
    .description('List all tools: bundled, installed, and from tools.folders.')
    .addHelpText('after', '\nExample:\n  $ galaxy-node tool list\n')
    .action((flags: CommonCliFlags) =>
      runCommandAndExit(async () => {
        const { options, folder } = optionsOf(flags);
        const { openToolbox } = await import('../../node/commands/tool-admin/toolbox-offline.js');
        const { listTools, formatToolList } = await import('../../node/commands/tool-admin/tool-list.js');
        const offline = await openToolbox(options, folder, silentLogger);
        const list = listTools(offline);
        printResult(flags, list, () => formatToolList(list));
        return 0;
      }, flags),
    );

  addCommonFlags(tool.command('show'))
    .description("Show a tool's parameters, outputs, required packages and their sources.")
    .argument('<id>', 'the id of the tool, as `tool list` prints it')
    .option('--tool-version <version>', 'the version to show (default: the newest)')
    .addHelpText('after', '\nExample:\n  $ galaxy-node tool show samtools_sort\n')
    .action((id: string, flags: CommonCliFlags & { toolVersion?: string }) =>
      runCommandAndExit(async () => {
        const { options, folder } = optionsOf(flags);
        const { openToolbox } = await import('../../node/commands/tool-admin/toolbox-offline.js');
        const { buildToolShowReport, formatToolShowReport } = await import(
          '../../node/commands/tool-admin/tool-show.js'
        );
        const offline = await openToolbox(options, folder, silentLogger);
        const shown = buildToolShowReport(offline, id, flags.toolVersion);
        if (shown === undefined) throw toolCommandErrors('no-tool', { id });
        printResult(flags, shown, () => formatToolShowReport(shown));
        return 0;
      }, flags),
    );

  addCommonFlags(tool.command('install'))
    .description('Install tools from a Tool Shed, or copy a wrapper or a folder of them into the node.')
    .argument(
      '<what>',
      'a tool set, OWNER/NAME[@REVISION], the full id of a tool, a wrapper (XML), or a folder of wrappers',
    )
    .option('--shed <url>', 'the Tool Shed; by default the first of tools.sheds, or else the main one')
    .option('--list', '<what> is a YAML file that lists tools, as for Ephemeris')
    .option('--programs', "also install the tools' programs, with conda or as container images")
    .option('--no-programs', 'do not install the programs of a tool set')
    .option(...INSTALL_CONDA_FLAG)
    .option(...ALLOW_REPORTS_FLAG)
    .option('--no-dependencies', 'do not install repository dependencies')
    .option('--section <name>', 'the tool panel section to add the tools to')
    .addHelpText(
      'after',
      `
Tool sets:
  introduction  the tools of the Galaxy Training Network's introductory tutorials
  common        the 100 tools with the most users on the public Galaxy servers
  tutorials     only the tools of "A short introduction to Galaxy" and "Galaxy Basics for genomics"

Example:
  $ galaxy-node tool install introduction
  $ galaxy-node tool install devteam/fastqc --section "Quality Control"
  $ galaxy-node tool install --list tool_list.yaml.lock
  $ galaxy-node tool install tools/seqtk --section "FASTA/FASTQ"
`,
    )
    .action((path: string, flags: ToolInstallFlags) =>
      isToolShedReference(path, flags)
        ? installFromShed(path, flags, optionsOf)
        : runInterruptible((signal) => installFromFolder(path, optionsOf(flags), flags, signal), flags),
    );

  addToolProgramsCommand(tool, optionsOf, (id) => toolCommandErrors('no-tool', { id }));
  addToolAcceptCommand(tool, optionsOf, (id) => toolCommandErrors('no-tool', { id }));
  addShedCommands(tool, optionsOf);

  tool
    .command('test')
    .description('Run the tests of tool wrappers on a temporary node, and check their outputs.')
    .argument('<path...>', 'wrappers (XML), or folders of them')
    .option('--json', 'print one JSON object for scripts')
    .option('--test <n>', 'run only the test with this number', parsePositiveIntegerFlag)
    .option(
      '--timeout <seconds>',
      "time limit per test (default: the test's maxseconds, or 300)",
      parsePositiveIntegerFlag,
    )
    .option(
      '--parallel <n>',
      'number of wrappers to test in parallel (default: one per core)',
      parsePositiveIntegerFlag,
    )
    .option('--set <option=value>', 'set an option of the temporary node; may be repeated', collectRepeatedFlag, [])
    .addHelpText(
      'after',
      `
Exit codes: 0 all runnable tests passed, 1 a test failed, 2 no test was run.

Example:
  $ galaxy-node tool test tools/seqtk
  $ galaxy-node tool test tools --json > results.json
`,
    )
    .action((paths: string[], flags: TestFlags) =>
      runInterruptible(async (signal) => {
        assertPathsExist(paths);
        const { runToolTests } = await import('./tool-test.js');
        const { results, differences, exitCode, seconds } = await runToolTests(
          paths.map((path) => resolve(path)),
          {
            set: flags.set ?? [],
            only: flags.test,
            parallel: flags.parallel ?? readMachineSize().cores,
            timeoutMs: flags.timeout === undefined ? undefined : flags.timeout * 1000,
            // With --json, progress goes to standard error so that standard output stays valid JSON.
            print: (line) => (flags.json ? process.stderr : process.stdout).write(`${line}\n`),
          },
          signal,
        );
        const { testResultsToJson, formatTestTotals } = await import('../../node/commands/tool-test/result.js');
        if (flags.json)
          process.stdout.write(
            `${JSON.stringify({ ...testResultsToJson(results), ...(differences.length > 0 && { differences }) })}\n`,
          );
        else process.stdout.write(`${formatTestTotals(results, seconds)}\n`);
        return exitCode;
      }, flags),
    );

  tool
    .command('lint')
    .description('Lint tool wrappers; print each problem with its location and a suggested fix.')
    .argument('<path...>', 'wrappers (XML), or folders of them')
    .option('--json', 'print one JSON object for scripts')
    .addHelpText(
      'after',
      '\nExit code 1 when there is an error.\n\nExample:\n  $ galaxy-node tool lint tools/seqtk/seqtk_seq.xml\n',
    )
    .action((paths: string[], flags: { json?: boolean }) =>
      runCommandAndExit(async () => {
        assertPathsExist(paths);
        const { lintToolWrappers, formatLintReport } = await import('../../node/commands/tool-admin/lint-report.js');
        const report = await lintToolWrappers(paths);
        printResult(flags, { ...report.counts, findings: report.findings }, () =>
          formatLintReport(report, process.cwd()),
        );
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

/**
 * Checks that all paths exist.
 * @throws `tool-command/no-file`
 */
function assertPathsExist(paths: readonly string[]): void {
  const path = paths.find((one) => !existsSync(one));
  if (path !== undefined) throw toolCommandErrors('no-file', { path });
}
