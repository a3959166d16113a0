/** `galaxy-node workflow samples`, and the commands that add, replace and leave out samples of a run. */
import { type Command, Option } from 'commander';
import type { NodeOptions } from '../../../node/options.js';
import {
  formatTsvHeader,
  formatTsvRow,
  SAMPLE_STATES,
  type SampleTableAnswer,
} from '../../../node/workflows/samples/answer.js';
import { pluralise } from '../../../protocol/runtime/text/amounts.js';
import { addCommonFlags, type CommonCliFlags, type OptionsResolver, printResult } from '../../cli/options.js';
import { runInterruptible } from '../../cli/run.js';
import { workflowCommandErrors } from './errors.js';
import { addFileFlags, type FileFlags, OUTPUT_FLAG } from './flags.js';
import { formatRunResult, TERMINAL_REPORTER } from './reporter.js';
import type { SampleChange } from './sample-changes.js';
import type { UserConnection } from './session.js';

interface RunFlags extends CommonCliFlags {
  user?: string;
}

interface ChangeFlags extends RunFlags {
  reason?: string;
  output?: string;
  wait: boolean;
}

const INPUT_HELP = "the samples' files for an input of the run; repeat the flag or give a folder";
const VERBS = { add: 'Added', replace: 'Replaced the files of', 'leave-out': 'Left out' };

export function addSampleCommands(workflow: Command, optionsOf: OptionsResolver<NodeOptions>): void {
  const addCommand = (name: string, description: string) =>
    addCommonFlags(workflow.command(name))
      .description(description)
      .argument('<run>', "the run's id, or the address of its page")
      .option('--user <email>', "the run's owner; optional if there is only one user");
  const addChangeCommand = (name: string, description: string, example: string) =>
    addCommand(name, description)
      .option('--reason <text>', 'why; the run and its exports record it')
      .addOption(new Option(...OUTPUT_FLAG).conflicts('wait'))
      .option('--no-wait', 'do not wait for the run to end')
      .addHelpText(
        'after',
        `\nCtrl+C stops waiting, and the run goes on. Exit code 1 if the run does not succeed.\n\nExample:\n  $ galaxy-node workflow ${name} 0a1b2c3d4e5f6071 ${example}\n`,
      );
  const change = (run: string, flags: ChangeFlags, wanted: SampleChange) =>
    runInterruptible((signal) => runChange(optionsOf(flags).folder, run, flags, wanted, signal), {
      json: flags.json ?? false,
      interrupted: 'Interrupted. The run was not cancelled, and a change that was reported above holds.',
    });

  addCommand('samples', 'Show a run by sample: the state of each step, errors, time and memory.')
    .addOption(new Option('--state <state>', 'only the samples in this state').choices(SAMPLE_STATES))
    .option('--search <text>', 'only the samples whose name contains this text')
    .addOption(new Option('--tsv', 'print tab-separated values').conflicts('json'))
    .addHelpText('after', '\nExample:\n  $ galaxy-node workflow samples 0a1b2c3d4e5f6071 --state failed\n')
    .action((run: string, flags: RunFlags & { state?: string; search?: string; tsv?: boolean }) =>
      runInterruptible(async (signal) => {
        const { state, search, tsv } = flags;
        const filter = { ...(state && { state }), ...(search && { search }) };
        const table = await withTable(
          optionsOf(flags).folder,
          run,
          { ...flags, filter },
          signal,
          async (found) => found,
        );
        const { steps, samples } = table;
        const { formatSampleTable } = await import('./sample-table.js');
        if (tsv) process.stdout.write(formatTsvHeader(steps) + samples.map((one) => formatTsvRow(steps, one)).join(''));
        else printResult(flags, table, () => formatSampleTable(table));
        return 0;
      }, flags),
    );

  addFileFlags(
    addChangeCommand('add-samples', 'Add samples to a run, and compute only what they change.', '--input reads=late'),
    INPUT_HELP,
  ).action((run: string, flags: ChangeFlags & FileFlags) => change(run, flags, { action: 'add', files: flags }));

  const replaceHelp = 'Give samples of a run new files, or take back one that was left out.';
  addFileFlags(
    addChangeCommand('replace-samples', replaceHelp, 'S7 --input reads=new_R1.fq --input reads=new_R2.fq'),
    INPUT_HELP,
  )
    .argument('[sample]', "the one sample that gets the files; by default the files' names say whose they are")
    .action((run: string, sample: string | undefined, flags: ChangeFlags & FileFlags) =>
      change(run, flags, { action: 'replace', files: flags, sample }),
    );

  addChangeCommand('leave-out', 'Continue a run without some of its samples.', 'S7 --reason "too few reads"')
    .argument('[samples...]', "the samples' names")
    .option('--failed', 'leave out all samples that have failed')
    .action((run: string, samples: string[], flags: ChangeFlags & { failed?: boolean }, command: Command) => {
      if (samples.length === 0 && !flags.failed) command.error('error: name the samples, or give --failed.');
      return change(run, flags, { action: 'leave-out', samples, includesFailed: flags.failed ?? false });
    });
}

async function runChange(folder: string, run: string, flags: ChangeFlags, wanted: SampleChange, signal: AbortSignal) {
  const { changeSamples, followChangedRun } = await import('./sample-changes.js');
  if (flags.output !== undefined) (await import('./follow.js')).requireEmptyFolder(flags.output);
  return withTable(folder, run, flags, signal, async (table, connection) => {
    const samples = await changeSamples(connection, table, { ...wanted, reason: flags.reason }, signal);
    const url = new URL(`/workflows/invocations/${table.id}/samples`, connection.siteUrl).toString();
    const isTakenBack = wanted.action === 'replace' && wanted.files.input.length === 0;
    const done = `${isTakenBack ? 'Took back' : VERBS[wanted.action]} ${pluralise(samples.length, 'sample')}: ${url}`;
    if (!flags.wait) {
      printResult(flags, { invocation: table.id, url, samples }, () => [done]);
      return 0;
    }
    TERMINAL_REPORTER.say(done);
    const result = await followChangedRun(connection, table.id, flags.output, signal);
    printResult(flags, { ...result, samples }, () => formatRunResult(result));
    return result.ok ? 0 : 1;
  });
}

/** @throws `workflow-command/bad-run`, `workflow-command/no-sample-table`, and the errors of `withUserSession` */
async function withTable<T>(
  folder: string,
  text: string,
  { user, filter }: RunFlags & { filter?: Record<string, string> },
  signal: AbortSignal,
  work: (table: SampleTableAnswer, connection: UserConnection) => Promise<T>,
): Promise<T> {
  const run = /(?:^|\/workflows\/invocations\/)([0-9a-f]{16})(?:$|[/?#])/.exec(text)?.[1];
  if (run === undefined) throw workflowCommandErrors('bad-run', { text });
  const [{ withUserSession }, { fetchSampleTable }] = await Promise.all([
    import('./session.js'),
    import('./sample-table.js'),
  ]);
  return withUserSession(folder, user, signal, async (connection) => {
    const table = await fetchSampleTable(connection.client, run, filter);
    if (table === undefined) throw workflowCommandErrors('no-sample-table');
    return work(table, connection);
  });
}
