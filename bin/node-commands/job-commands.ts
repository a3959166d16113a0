/** `galaxy-node job …`: lists, explains and cancels the jobs of the running node. */
import type { Command } from 'commander';
import type { JobCancelResult, JobListResult, ListedJob } from '../../node/commands/job-admin.js';
import type { JobExplanation } from '../../node/commands/jobs.js';
import type { NodeOptions } from '../../node/options.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { sanitiseForDisplay, sanitiseListForDisplay } from '../../protocol/runtime/errors.js';
import { formatUtcDateTime, pluralise } from '../../protocol/runtime/text/amounts.js';
import { collectRepeatedFlag, parseDurationFlag, parsePositiveIntegerFlag } from '../cli/arguments.js';
import { formatColumns } from '../cli/columns.js';
import { addCommonFlags, type CommonCliFlags, type OptionsResolver, printResult } from '../cli/options.js';
import { promptConfirmation } from '../cli/prompt.js';
import { runCommandAndExit, runInterruptible } from '../cli/run.js';

interface FilterFlags extends CommonCliFlags {
  state: string[];
  user?: string;
  tool?: string;
  history?: string;
  olderThan?: number;
}

interface CancelFlags extends FilterFlags {
  message?: string;
  yes?: boolean;
}

const CANCELLED_JOBS_MAX = 10_000;
const JOBS_PER_REQUEST = 500;
const PREVIEWED_JOBS_MAX = 20;

const EXAMPLE = '\nExample:\n  $ galaxy-node job explain 0a1b2c3d4e5f6071\n';

export function addJobCommands(program: Command, optionsOf: OptionsResolver<NodeOptions>): void {
  const job = program
    .command('job')
    .description('List, inspect and cancel jobs on the running node.')
    .addHelpText('after', EXAMPLE);

  addFilterFlags(job.command('list'))
    .description('List the unfinished jobs of the users whose home is this node, newest first.')
    .option('--all', 'also list finished jobs')
    .option('--since <duration>', 'only jobs that have changed within this time, such as 2h', parseDurationFlag)
    .option('--limit <count>', 'the most jobs to list, up to 10000', parsePositiveIntegerFlag, 100)
    .addHelpText('after', '\nExample:\n  $ galaxy-node job list --state error --since 1d\n')
    .action((flags: FilterFlags & { all?: boolean; since?: number; limit: number }) =>
      runCommandAndExit(async () => {
        const args = { ...toFilter(flags), all: flags.all, sinceMs: flags.since, limit: flags.limit };
        const result = (await sendControlCommand(optionsOf(flags).folder, 'job-list', args)) as JobListResult;
        const more = result.hasMore ? ['More jobs match. Add a filter, or raise --limit.'] : [];
        printResult(flags, result, () => [...formatJobs(result.jobs), ...more]);
        return 0;
      }, flags),
    );

  addFilterFlags(job.command('cancel'))
    .description('Cancel unfinished jobs, by id or by filter, and delete their outputs.')
    .argument('[ids...]', "the jobs' ids")
    .option('--message <text>', 'the reason that their owners see')
    .option('--yes', 'do not ask before cancelling by filter')
    .addHelpText('after', '\nExample:\n  $ galaxy-node job cancel --tool bowtie2 --older-than 2d\n')
    .action((ids: string[], flags: CancelFlags, command: Command) => {
      const hasFilter = Object.values(toFilter(flags))
        .flat()
        .some((value) => value !== undefined);
      if (hasFilter === ids.length > 0) command.error('error: give either ids or filters, such as --user.');
      return runInterruptible((signal) => cancelJobs(optionsOf(flags).folder, ids, flags, signal), flags);
    });

  addCommonFlags(job.command('explain'))
    .description("Show a job's destination, the routing rules that chose it, and why the job is waiting.")
    .argument('<id>', "the job's id, as the API and a dataset's details show it")
    .addHelpText('after', EXAMPLE)
    .action((id: string, flags: CommonCliFlags) =>
      runCommandAndExit(async () => {
        const { text, ...result } = (await sendControlCommand(optionsOf(flags).folder, 'job-explain', {
          job: id,
        })) as JobExplanation;
        printResult(flags, result, () => text.map(sanitiseListForDisplay));
        return 0;
      }, flags),
    );
}

function addFilterFlags(command: Command): Command {
  return addCommonFlags(command)
    .option(
      '--state <state>',
      'only jobs in this state, such as queued or running; may be repeated',
      collectRepeatedFlag,
      [],
    )
    .option('--user <user>', 'only the jobs of the user with this address or public name')
    .option('--tool <text>', 'only the jobs of tools whose id contains this text')
    .option('--history <id>', 'only the jobs in this history')
    .option(
      '--older-than <duration>',
      'only jobs that were submitted at least this long ago, such as 2d',
      parseDurationFlag,
    );
}

function toFilter({ state, user, tool, history, olderThan }: FilterFlags) {
  return { states: state, login: user, tool, history, olderThanMs: olderThan };
}

function formatJobs(jobs: readonly ListedJob[]): string[] {
  if (jobs.length === 0) return ['No job matches.'];
  const rows = jobs.map(({ id, state, createdAt, email, tool, reason, samples }) => [
    ...[id, state, formatUtcDateTime(createdAt), email || 'anonymous', tool],
    `${samples ? `sample ${samples.join(', ')}: ` : ''}${reason === state ? '' : reason}`,
  ]);
  return formatColumns([['ID', 'STATE', 'SUBMITTED', 'USER', 'TOOL', 'REASON'], ...rows]);
}

/** A filter is resolved to ids first, so that a job submitted after the confirmation is not cancelled. */
async function cancelJobs(folder: string, named: string[], flags: CancelFlags, signal: AbortSignal): Promise<number> {
  const ask = (command: string, args: Record<string, unknown>) =>
    sendControlCommand(folder, command, args, undefined, signal);
  const { jobs, hasMore } =
    named.length > 0
      ? { jobs: [], hasMore: false }
      : ((await ask('job-list', { ...toFilter(flags), limit: CANCELLED_JOBS_MAX })) as JobListResult);
  if (jobs.length > 0 && !flags.yes) {
    const rest = jobs.length > PREVIEWED_JOBS_MAX ? [`and ${jobs.length - PREVIEWED_JOBS_MAX} more`] : [];
    process.stderr.write(`${[...formatJobs(jobs.slice(0, PREVIEWED_JOBS_MAX)), ...rest].join('\n')}\n`);
    await promptConfirmation(`Cancel ${pluralise(jobs.length, 'job')}?`, signal);
  }
  // Running jobs come last, so that the others do not start in their slots.
  const ordered = jobs.toSorted((a, b) => Number(a.state === 'running') - Number(b.state === 'running'));
  const ids = [...named, ...ordered.map(({ id }) => id)];
  const total: JobCancelResult = { cancelled: [], alreadyEnded: [], failed: [] };
  while (ids.length > 0) {
    const part = (await ask('job-cancel', {
      jobs: ids.splice(0, JOBS_PER_REQUEST),
      message: flags.message,
    })) as JobCancelResult;
    total.cancelled.push(...part.cancelled);
    total.alreadyEnded.push(...part.alreadyEnded);
    total.failed.push(...part.failed);
  }
  printResult(flags, { ...total, hasMore }, () => [
    `Cancelled ${pluralise(total.cancelled.length, 'job')}.`,
    ...(total.alreadyEnded.length > 0 ? [`${pluralise(total.alreadyEnded.length, 'job')} had already ended.`] : []),
    ...total.failed.map(({ id, reason }) => sanitiseForDisplay(`${id} was not cancelled: ${reason}`)),
    ...(hasMore ? ['More jobs match. Run the command again.'] : []),
  ]);
  return total.failed.length > 0 || hasMore ? 1 : 0;
}
