/** `galaxy-node volunteer` and its subcommands: run jobs for an institution, and control a running volunteer. */

import { homedir } from 'node:os';
import { join, resolve } from 'node:path';
import { type Command, InvalidArgumentError } from 'commander';
import { volunteerMachineErrors } from '../../node/volunteer/errors.js';
import { findVolunteerFolder } from '../../node/volunteer/folder.js';
import { VOLUNTEER_OPTIONS } from '../../node/volunteer/options.js';
import { formatVolunteerStatus, type VolunteerStatus } from '../../node/volunteer/status.js';
import { sleep, systemClock } from '../../protocol/runtime/clock.js';
import { sendControlCommandWithTimeout } from '../../protocol/runtime/control.js';
import { DataFolder } from '../../protocol/runtime/data-folder.js';
import { pluralise } from '../../protocol/runtime/text/amounts.js';
import { collectRepeatedFlag, parseDurationFlag, parsePositiveIntegerFlag } from '../cli/arguments.js';
import { printResult } from '../cli/options.js';
import { printNotice } from '../cli/printed-commands.js';
import { runCommandAndExit, runUntilStopped } from '../cli/run.js';
import { addVolunteerServiceCommands } from './volunteer-service.js';
import type { VolunteerStartFlags } from './volunteer-start.js';

const STOP_POLL_MS = 100;
const UNIT_BYTES = { m: 1e6, g: 1e9, t: 1e12 };

export function addVolunteerCommands(program: Command): void {
  const volunteer = addFolderFlags(program.command('volunteer'))
    .description('Run jobs for an institution on this machine, in a sandbox, with an invitation from its node.')
    .option('--invitation-file <file>', 'read the invitation from this file, instead of a prompt or standard input')
    .option('--yes', 'agree without a prompt that the sponsor runs jobs and installs tools and programs')
    .option('--name <name>', "this machine's name at the sponsor (default: the host's name)")
    .option('--cores <count>', "cores for all jobs together (default: half of the machine's)", parsePositiveIntegerFlag)
    .option('--memory <size>', "memory for all jobs together, such as 8G (default: half of the machine's)", parseSize)
    .option('--disk <size>', "disk space for jobs, users' files, programs and reference data (default: 20G)", parseSize)
    .option('--hours <from-to>', 'work only in these hours, such as 22:00-06:00, or "always" (the default)', parseHours)
    .option('--only-when-idle', 'work only while nobody uses this machine')
    .option('--no-only-when-idle', 'work also while it is in use (the default)')
    .option('--only-on-mains', 'work only on mains power (the default)')
    .option('--no-only-on-mains', 'work also on battery power')
    .option(
      '--pause-for <time>',
      'while no job may run, pause running jobs for up to this time, such as 16h, instead of returning them (default: 0)',
      parsePause,
    )
    .option('--set <name=value>', 'set any option of a volunteer; may be repeated', collectRepeatedFlag, [])
    .allowExcessArguments()
    .addHelpText(
      'after',
      `
The invitation, your consent and your limits are remembered, so later starts need no flags. Ctrl+C finishes the running
jobs and then stops. A second Ctrl+C, or SIGTERM, returns them to the sponsor, which runs them elsewhere.

Example:
  $ galaxy-node volunteer --cores 4 --memory 8G --hours 18:00-08:00
`,
    )
    .action((flags: VolunteerStartFlags, command: Command) => {
      const [word] = command.args;
      if (word !== undefined && !word.includes(':')) command.error(`error: unknown command '${word}'`);
      // The prompts come first, because a server defers Ctrl+C until it has started.
      return runCommandAndExit(async () => {
        if (word !== undefined) throw volunteerMachineErrors('invitation-argument');
        const { prepareVolunteer } = await import('./volunteer-start.js');
        return runUntilStopped(await prepareVolunteer(getFolder(flags), flags), flags);
      }, flags);
    });

  const addControl = (name: string, description: string, text = describe) =>
    addFolderFlags(volunteer.command(name))
      .description(description)
      .addHelpText('after', `\nExample:\n  $ galaxy-node volunteer ${name}\n`)
      .action((_flags: unknown, command: Command) => {
        // The parent command parses the flags that it shares with this one.
        const flags = command.optsWithGlobals<{ data?: string; json?: boolean; now?: boolean }>();
        return runCommandAndExit(async () => {
          const folder = getFolder(flags);
          const status = await send(folder, name, { now: flags.now });
          if (name === 'stop') await waitUntilStopped(folder, flags.now ? 0 : status.runs.length);
          printResult(flags, status, () => text(status));
          return 0;
        }, flags);
      });
  const NOW = 'return running jobs to the sponsor at once';
  addControl('status', 'Show what the volunteer is doing and has given.');
  addControl(
    'pause',
    'Take no jobs until `resume`. Running jobs are returned after 30 seconds, or paused (--pause-for).',
  ).option('--now', NOW);
  addControl('resume', 'Take jobs again after `pause`.');
  addControl('stop', 'Finish the running jobs, then stop the volunteer.', () => ['Stopped.']).option('--now', NOW);
  addVolunteerServiceCommands(volunteer, getFolder);
}

function addFolderFlags(command: Command): Command {
  return command
    .option('--data <folder>', "the volunteer's folder (default: ~/.local/share/galaxy-volunteer)")
    .option('--json', 'print one JSON object for scripts');
}

function getFolder({ data }: { data?: string }): string {
  return resolve(data ?? join(process.env.XDG_DATA_HOME || join(homedir(), '.local', 'share'), 'galaxy-volunteer'));
}

/** Parses a size such as `500M` or `8GB` into bytes. */
function parseSize(text: string): number {
  const [, number, unit, binary] = /^(\d+(?:\.\d+)?) ?([mgt])(i?)b?$/.exec(text.trim().toLowerCase()) ?? [];
  if (unit === undefined) throw new InvalidArgumentError('It must be a size, for example 500M or 8G.');
  const decimal = UNIT_BYTES[unit as keyof typeof UNIT_BYTES];
  return Math.round(Number(number) * (binary ? 1024 ** (Math.log10(decimal) / 3) : decimal));
}

function describe(status: VolunteerStatus): string[] {
  return formatVolunteerStatus(status, systemClock.now());
}

async function send(folder: string, command: string, args: Record<string, unknown>): Promise<VolunteerStatus> {
  if (findVolunteerFolder(folder) === undefined) throw volunteerMachineErrors('not-enrolled', { folder });
  if (DataFolder.running(folder) === undefined) throw volunteerMachineErrors('not-running', { folder });
  return (await sendControlCommandWithTimeout(folder, command, systemClock, args)) as VolunteerStatus;
}

/** Waits as long as the volunteer's jobs take. Interrupting this command does not affect the volunteer. */
async function waitUntilStopped(folder: string, jobs: number): Promise<void> {
  if (jobs > 0)
    printNotice(`Waiting for ${pluralise(jobs, 'job')}. \`galaxy-node volunteer stop --now\` does not wait.`);
  const pid = DataFolder.running(folder)?.pid;
  while (pid !== undefined && DataFolder.running(folder)?.pid === pid) await sleep(systemClock, STOP_POLL_MS);
}

function parsePause(text: string): number {
  const ms = text === '0' ? 0 : parseDurationFlag(text);
  if (!VOLUNTEER_OPTIONS.pauseMinutes.schema.safeParse(ms / 60_000).success)
    throw new InvalidArgumentError('It must be at most 7d.');
  return ms;
}

function parseHours(text: string): string {
  if (text !== 'always' && !VOLUNTEER_OPTIONS.hours.schema.safeParse(text).success)
    throw new InvalidArgumentError('It must be like 18:00-08:00, or "always".');
  return text;
}
