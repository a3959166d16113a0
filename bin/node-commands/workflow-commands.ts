/** `galaxy-node workflow …`: runs or checks a workflow file, and installs its tools. */

import { readFileSync, statSync } from 'node:fs';
import type { Command } from 'commander';
import type { MissingWorkflowToolDemand, WorkflowToolAvailability } from '../../node/commands/workflows.js';
import type { NodeOptions } from '../../node/options.js';
import { buildToolInstallHint } from '../../node/toolbox/shed/names.js';
import type { WorkflowDefinition } from '../../node/workflows/definition.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { sanitiseForDisplay, sanitiseListForDisplay } from '../../protocol/runtime/errors.js';
import { pluralise } from '../../protocol/runtime/text/amounts.js';
import { formatColumns } from '../cli/columns.js';
import { addCommonFlags, type CommonCliFlags, type OptionsResolver, printResult } from '../cli/options.js';
import { printNotice } from '../cli/printed-commands.js';
import { runCommandAndExit, runInterruptible } from '../cli/run.js';
import { TOOL_INSTALL_INTERRUPTED_MESSAGE } from './shed-commands.js';
import { INSTALL_CONDA_FLAG } from './tool-prerequisites.js';
import { workflowCommandErrors } from './workflow/errors.js';
import { addFileFlags, type FileFlags, OUTPUT_FLAG } from './workflow/flags.js';
import type { WorkflowToolsInstallFlags } from './workflow/install.js';
import type { WorkflowCheckFlags } from './workflow/problems.js';
import { formatRunResult, reportPairs, TERMINAL_REPORTER } from './workflow/reporter.js';
import { addSampleCommands } from './workflow/sample-commands.js';

const CORRECTIONS_HELP = "drop the steps' stored values that the installed tools do not accept, and use the defaults";

interface RunFlags extends CommonCliFlags, WorkflowCheckFlags, FileFlags {
  output?: string;
  history?: string;
  keepOnlyMarked?: boolean;
}

export function addWorkflowCommands(program: Command, optionsOf: OptionsResolver<NodeOptions>): void {
  const workflow = program
    .command('workflow')
    .description('Install the tools of a workflow, run it, or repair and extend a run.')
    .addHelpText('after', '\nExample:\n  $ galaxy-node workflow check variants.ga\n');

  addFileFlags(
    addCommonFlags(workflow.command('run')),
    'a file or parameter value; for a collection, repeat the flag or give a folder',
  )
    .option(...OUTPUT_FLAG)
    .description('Run a workflow on the running node, wait for it, and write its outputs.')
    .argument('<file>', 'a workflow as Galaxy exports it: .ga, or YAML of format 2')
    .option('--user <email>', 'the user to run the workflow as; optional if there is only one user')
    .option('--history <name>', 'name of the new history (by default that of the workflow)')
    .option(
      '--keep-only-marked',
      'keep only the marked outputs: make no copies of the others, and purge them at the end',
    )
    .option('--allow-tool-state-corrections', CORRECTIONS_HELP)
    .addHelpText(
      'after',
      `
Ctrl+C cancels the run. Exit codes: 0 all jobs succeeded, 1 a job failed or the workflow could not be run.

Example:
  $ galaxy-node workflow run variants.ga --input reads=sample.fastq.gz --input genome=phage.fa --output results
`,
    )
    .action((file: string, flags: RunFlags) =>
      runInterruptible(
        async (signal) => {
          const { folder } = optionsOf(flags);
          const definition = await read(file, signal);
          const { listPlannedPairs, localInputFileSystem, planWorkflowInputs } = await import('./workflow/inputs.js');
          const inputs = planWorkflowInputs(definition, flags.input, localInputFileSystem, flags.datatype, flags.dbkey);
          const { missing, changes } = await queryToolAvailability(folder, definition);
          if (missing.length > 0)
            throw workflowCommandErrors('tools-missing', {
              tools: missing.join(', '),
              install: buildToolInstallHint(missing),
            });
          for (const change of changes) TERMINAL_REPORTER.say(change);
          const { queryWorkflowProblems } = await import('./workflow/problems.js');
          const { problems, corrections } = await queryWorkflowProblems(folder, definition, flags, inputs);
          if (problems.length > 0) throw workflowCommandErrors('cannot-run', { reason: problems.join('; ') });
          for (const line of corrections) printNotice(sanitiseListForDisplay(line));
          const pairs = listPlannedPairs(inputs);
          reportPairs(pairs);
          const { runWorkflow } = await import('./workflow/run.js');
          const { output, user, history, keepOnlyMarked, allowToolStateCorrections: isCorrected } = flags;
          const run = await runWorkflow(
            folder,
            { definition, inputs, output, user, history, isCorrected, keepOnlyMarked },
            TERMINAL_REPORTER,
            signal,
          );
          printResult(flags, { ...run, pairs }, () => formatRunResult(run));
          return run.ok ? 0 : 1;
        },
        {
          json: flags.json ?? false,
          interrupted: 'Interrupted. The workflow run was cancelled; any outputs so far are in its history.',
        },
      ),
    );

  addSampleCommands(workflow, optionsOf);

  addCommonFlags(workflow.command('install'))
    .description("Install a workflow's exact tool versions and their programs, and list any missing reference data.")
    .argument('<file>', 'a workflow (.ga, or YAML of format 2), or its http or https address')
    .option('--yes', 'install without asking')
    .option('--shed <url>', 'use this Tool Shed instead of those the workflow names (except any in tools.sheds)')
    .option('--no-programs', 'do not create conda environments')
    .option(...INSTALL_CONDA_FLAG)
    .addHelpText(
      'after',
      '\nExit code 1 when a tool or a program is still missing.\n\nExample:\n  $ galaxy-node workflow install rnaseq.ga\n',
    )
    .action((file: string, flags: WorkflowToolsInstallFlags) =>
      runInterruptible(
        async (signal) => {
          const { runWorkflowToolsInstallCommand } = await import('./workflow/install.js');
          return runWorkflowToolsInstallCommand(await read(file, signal), optionsOf(flags), flags, signal);
        },
        { ...flags, interrupted: TOOL_INSTALL_INTERRUPTED_MESSAGE },
      ),
    );

  addCommonFlags(workflow.command('missing'))
    .description("List the tools that the users' workflows need and the running node lacks.")
    .addHelpText('after', '\nExample:\n  $ galaxy-node workflow missing\n')
    .action((flags: CommonCliFlags) =>
      runCommandAndExit(async () => {
        const found = (await sendControlCommand(optionsOf(flags).folder, 'missing-tools', {})) as {
          tools: MissingWorkflowToolDemand[];
          total: number;
        };
        const rows = found.tools.map(({ users, workflows, id }) => [
          String(users),
          String(workflows),
          sanitiseForDisplay(id),
        ]);
        const hint = `${pluralise(found.total, 'tool')} in all. Install one with: galaxy-node tool install --programs TOOL`;
        printResult(flags, found, () =>
          rows.length === 0
            ? ['No workflow lacks a tool.']
            : [...formatColumns([['USERS', 'WORKFLOWS', 'TOOL'], ...rows]), hint],
        );
        return 0;
      }, flags),
    );

  addCommonFlags(workflow.command('check'))
    .description("Show a workflow's inputs and outputs, what the running node lacks for it, and what would stop a run.")
    .argument('<file>', 'a workflow as Galaxy exports it: .ga, or YAML of format 2')
    .option('--user <email>', 'the user whose own tools and genomes count; optional if there is only one user')
    .option('--allow-tool-state-corrections', 'check as for `workflow run` with this flag')
    .addHelpText(
      'after',
      '\nExit code 1 when tools are missing, or `workflow run` would reject the workflow.\n\nExample:\n  $ galaxy-node workflow check variants.ga\n',
    )
    .action((file: string, flags: CommonCliFlags & WorkflowCheckFlags) =>
      runCommandAndExit(async () => {
        const place = optionsOf(flags);
        const definition = await read(file);
        const { summarizeWorkflowIo, formatWorkflowCheck } = await import('./workflow/needs.js');
        const found = await queryToolAvailability(place.folder, definition);
        const { formatMissingDependencies, findMissingWorkflowDependencies } = await import(
          '../../node/commands/tool-admin/workflow-install.js'
        );
        const { missingData } = await findMissingWorkflowDependencies(definition, place);
        const { queryWorkflowProblems } = await import('./workflow/problems.js');
        const { problems, corrections } = await queryWorkflowProblems(place.folder, definition, flags);
        const needs = { ...summarizeWorkflowIo(definition), ...found, missingData, problems, corrections };
        printResult(flags, needs, () =>
          [...formatWorkflowCheck(needs), ...formatMissingDependencies(needs)].map(sanitiseListForDisplay),
        );
        return needs.missing.length + problems.length > 0 ? 1 : 0;
      }, flags),
    );
}

/**
 * Reads a workflow from a file or URL.
 * @throws `workflow-command/no-file`, `workflow-command/too-large`, and the errors of `readWorkflow`
 */
async function read(path: string, signal?: AbortSignal): Promise<WorkflowDefinition> {
  if (/^(https?|ftp):\/\//i.test(path)) return (await import('./workflow/download.js')).downloadWorkflow(path, signal);
  if (statSync(path, { throwIfNoEntry: false })?.isDirectory() !== false)
    throw workflowCommandErrors('no-file', { path });
  const [{ readWorkflow }, { WORKFLOW_BYTES_MAX }] = await Promise.all([
    import('../../node/workflows/read.js'),
    import('../../node/workflows/versions.js'),
  ]);
  if (statSync(path).size > WORKFLOW_BYTES_MAX) throw workflowCommandErrors('too-large', { path });
  return readWorkflow(readFileSync(path, 'utf8'));
}

/**
 * Queries the running node for the workflow's missing tools. User-defined tools are checked only when the workflow
 * runs.
 */
async function queryToolAvailability(
  folder: string,
  definition: WorkflowDefinition,
): Promise<WorkflowToolAvailability> {
  const [{ listWorkflowToolVersions }, { TOOLS_PER_CLI_QUERY_MAX }] = await Promise.all([
    import('./workflow/needs.js'),
    import('../../node/commands/workflows.js'),
  ]);
  const tools = listWorkflowToolVersions(definition);
  const all: Required<WorkflowToolAvailability> = { missing: [], changes: [], missingPrograms: [] };
  // Send at least one request, even without tools, to fail early if the node is not running.
  for (let at = 0; at === 0 || at < tools.length; at += TOOLS_PER_CLI_QUERY_MAX) {
    const request = { tools: tools.slice(at, at + TOOLS_PER_CLI_QUERY_MAX) };
    const {
      missing,
      changes,
      missingPrograms = [],
    } = (await sendControlCommand(folder, 'tools-there', request)) as WorkflowToolAvailability;
    all.missing.push(...missing);
    all.changes.push(...changes);
    all.missingPrograms.push(...missingPrograms);
  }
  return all;
}
