/** `galaxy-node pool …`: pools processors with other nodes, and manages this node's volunteers. */
import { existsSync } from 'node:fs';
import type { Command } from 'commander';
import { formatIdleMembers } from '../../node/commands/idle-members-text.js';
import type { PoolChange, PoolInvitation, PoolStatus, PoolSuspectJobs } from '../../node/commands/pool.js';
import type { NodeOptions } from '../../node/options.js';
import { getVolunteerState } from '../../node/status/volunteers.js';
import { writeToConfig } from '../../protocol/runtime/config/config.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { DataFolder } from '../../protocol/runtime/data-folder.js';
import { sanitiseForDisplay } from '../../protocol/runtime/errors.js';
import { pluralise } from '../../protocol/runtime/text/amounts.js';
import { parseDurationFlag, parsePositiveIntegerFlag } from '../cli/arguments.js';
import { formatColumns } from '../cli/columns.js';
import {
  addCommonFlags,
  type CommonCliFlags,
  type OptionsResolver,
  printResult,
  resolveOptionsWithProblems,
} from '../cli/options.js';
import { runCommandAndExit } from '../cli/run.js';
import { NODE_CONFIG_SPEC } from './node-source.js';

type InviteFlags = CommonCliFlags & { machines?: number; expires?: number; group?: string; url?: string };

const WEEK_MS = 7 * 24 * 3_600_000;
const example = (...lines: string[]) => `\nExample:\n${lines.map((line) => `  $ galaxy-node pool ${line}\n`).join('')}`;

export function addPoolCommands(program: Command, optionsOf: OptionsResolver<NodeOptions>): void {
  const pool = program
    .command('pool')
    .description('Share processors with other nodes, and get help from volunteers.')
    .addHelpText('after', example('on', 'invite --machines 10'));

  const run = <T extends object>(
    verb: string,
    flags: CommonCliFlags,
    args: Record<string, unknown>,
    text: (result: T) => string[],
  ) =>
    runCommandAndExit(async () => {
      const result = (await sendControlCommand(optionsOf(flags).folder, `pool-${verb}`, args)) as T;
      printResult(flags, { ...result }, () => text(result));
      return 0;
    }, flags);

  const runSwitch = (flags: CommonCliFlags, isOn: boolean) =>
    runCommandAndExit(async () => {
      const { result, text } = await switchPooling(flags, optionsOf(flags).folder, isOn);
      printResult(flags, result, () => text);
      return 0;
    }, flags);

  addCommonFlags(pool.command('on'))
    .description("Lend free job slots to other nodes, and use theirs for this node's waiting jobs.")
    .addHelpText('after', example('on'))
    .action((flags: CommonCliFlags) => runSwitch(flags, true));

  addCommonFlags(pool.command('off'))
    .description('Stop lending and borrowing job slots. Running jobs finish, and volunteers are not affected.')
    .addHelpText('after', example('off'))
    .action((flags: CommonCliFlags) => runSwitch(flags, false));

  addCommonFlags(pool.command('status'))
    .description(
      "Show what keeps waiting jobs from idle members, and list this node's volunteers and open invitations.",
    )
    .addHelpText('after', example('status --json'))
    .action((flags: CommonCliFlags) => run('status', flags, {}, formatStatus));

  addCommonFlags(pool.command('suspect-jobs'))
    .description('List the unchecked jobs of volunteers that turned out to be faulty. Their results may be wrong.')
    .addHelpText('after', example('suspect-jobs --json'))
    .action((flags: CommonCliFlags) => run('suspect-jobs', flags, {}, formatSuspectJobs));

  addCommonFlags(pool.command('invite'))
    .description('Print an invitation with which workstations or cloud machines become volunteers of this node.')
    .option('--machines <number>', 'how many machines may use it (default: 1)', parsePositiveIntegerFlag)
    .option('--expires <duration>', 'how long it can be used, such as 12h (default: 7d)', parseDurationFlag)
    .option('--group <name>', "the machines run only the jobs of this group's members")
    .option('--url <address>', 'the web address at which the machines reach this node (default: publicUrl)')
    .addHelpText('after', example('invite --machines 10 --expires 2d --group "Plant Genomics"'))
    .action((flags: InviteFlags) => {
      const { machines = 1, expires: validMs = WEEK_MS, group, url } = flags;
      return run('invite', flags, { machines, validMs, group, url }, formatInvitation);
    });

  addCommonFlags(pool.command('revoke'))
    .description('Remove a volunteer for good, or withdraw an invitation. Its running jobs start again elsewhere.')
    .argument('<name>', "a volunteer's name or an invitation's id, as `pool status` prints them")
    .addHelpText('after', example('revoke lab-pc-3'))
    .action((name: string, flags: CommonCliFlags) =>
      run('revoke', flags, { name }, ({ name, kind }: PoolChange) => [
        kind === 'volunteer'
          ? `The volunteer ${name} is revoked.`
          : `The invitation ${name} is withdrawn. Machines that have used it stay.`,
      ]),
    );

  addCommonFlags(pool.command('suspend'))
    .description('Stop using a faulty volunteer, and warn the owners of its unchecked results. The warning is final.')
    .argument('<name>', "the volunteer's name, even if it has been revoked")
    .addHelpText('after', example('suspend lab-pc-3'))
    .action((name: string, flags: CommonCliFlags) =>
      run('suspend', flags, { name }, ({ name }: PoolChange) => [
        `The volunteer ${name} gets no jobs. The owners of its unchecked results are being warned.`,
      ]),
    );

  addCommonFlags(pool.command('reinstate'))
    .description(
      'Let a suspended volunteer work again, or volunteers run an excluded tool. The machine is probed again.',
    )
    .argument('<name>', "the volunteer's name or the tool's id")
    .addHelpText('after', example('reinstate lab-pc-3'))
    .action((name: string, flags: CommonCliFlags) =>
      run('reinstate', flags, { name }, ({ name, kind }: PoolChange) => [
        kind === 'tool'
          ? `Volunteers get jobs of ${name} again.`
          : `The volunteer ${name} gets jobs again, unless it fails its probe.`,
      ]),
    );
}

/** Sets `jobs.offload` and `jobs.lend` on a running or stopped node. */
export async function switchPooling(flags: CommonCliFlags, folder: string, isOn: boolean) {
  // A mistyped --data must fail, and not become a new folder with a configuration file.
  if (!DataFolder.running(folder) && existsSync(folder)) return switchStoppedNode(flags, isOn);
  const result = (await sendControlCommand(folder, 'pool-switch', { isOn })) as PoolStatus;
  return { result, text: formatLending(result) };
}

function switchStoppedNode(flags: CommonCliFlags, isOn: boolean) {
  const { fileToWrite: file } = resolveOptionsWithProblems(NODE_CONFIG_SPEC, flags);
  const names = ['jobs.offload', 'jobs.lend'] as const;
  for (const name of names) writeToConfig(NODE_CONFIG_SPEC.specs, file, name, isOn);
  const { values } = resolveOptionsWithProblems(NODE_CONFIG_SPEC, flags);
  const text = [
    `jobs.offload and jobs.lend are now ${isOn} in ${file}.`,
    'The change takes effect at the next start.',
    ...names
      .filter((name) => values[name] !== isOn)
      .map((name) => `A flag or an environment variable overrides ${name}. Remove it before the start.`),
  ];
  return { result: { offload: values['jobs.offload'], lend: values['jobs.lend'], file, taken: false }, text };
}

function formatLending({ offload, lend, isMember }: PoolStatus): string[] {
  return [
    offload
      ? "Waiting jobs may run in other nodes' free slots, where their inputs are sent."
      : 'No jobs are sent to other nodes.',
    lend
      ? "Free slots are lent to other nodes' jobs. This node's users go first."
      : 'No slots are lent to other nodes.',
    ...((offload || lend) && !isMember ? ['This takes effect when the node joins a network.'] : []),
  ];
}

function formatStatus(status: PoolStatus): string[] {
  const { volunteers, invitations } = status;
  const rows = volunteers.map((one) => [
    one.name,
    getVolunteerState(one),
    one.isConnected ? `${one.running} on ${pluralise(one.cores, 'core')}` : '',
    String(one.jobs),
    (one.coreSeconds / 3600).toFixed(1),
    String(one.checks),
    one.group ?? '',
  ]);
  return [
    ...(rows.length > 0
      ? formatColumns([['volunteer', 'state', 'running', 'jobs', 'core-hours', 'checks', 'group'], ...rows])
      : ['There are no volunteers. "galaxy-node pool invite" prints an invitation.']),
    ...volunteers.flatMap(({ name, reason }) =>
      reason === undefined ? [] : sanitiseForDisplay(`${name}: ${reason}.`),
    ),
    ...volunteers.flatMap(({ name, standing, barredTools = [] }) =>
      (standing === 'active' ? barredTools : []).map((tool) =>
        sanitiseForDisplay(`${name} gets no jobs of ${tool}: its result differed from this node's.`),
      ),
    ),
    ...volunteers.flatMap(({ name, doubtedTools = [], isAudited }) =>
      [
        ...doubtedTools.map(
          (tool) => `${name} has differed from this node in ${tool}, so all those results are checked.`,
        ),
        ...(isAudited
          ? [`The earlier results of ${name} are being checked. "pool suspect-jobs" lists those that fail.`]
          : []),
      ].map((line) => sanitiseForDisplay(line)),
    ),
    ...status.unfitTools.map((id) =>
      sanitiseForDisplay(`The tool ${id} stays at nodes: it gave other results on two volunteers.`),
    ),
    ...invitations.map(
      ({ id, machinesLeft, expiresAt }) =>
        `Invitation ${id} admits ${pluralise(machinesLeft, 'more machine')} until ${new Date(expiresAt).toISOString()}.`,
    ),
    '',
    ...formatLending(status),
    ...(status.idleMembers ? ['', ...formatIdleMembers(status.idleMembers)] : []),
  ];
}

function formatSuspectJobs({ jobs }: PoolSuspectJobs): string[] {
  if (jobs.length === 0) return ["No job of this node's volunteers is suspect."];
  const rows = jobs.map(({ job, user, account, tool, volunteer, at, isOwnerWarned }) =>
    [job, user ?? account, tool ?? '', volunteer, new Date(at).toISOString(), isOwnerWarned ? 'yes' : 'not yet'].map(
      (cell) => sanitiseForDisplay(cell),
    ),
  );
  return [
    ...formatColumns([['job', 'user', 'tool', 'volunteer', 'finished', 'warned'], ...rows]),
    '',
    'Copies and later results are tagged too, but are listed only for their owners.',
  ];
}

function formatInvitation({ id, invitation, machinesLeft, expiresAt, group, url }: PoolInvitation): string[] {
  const { protocol, hostname } = new URL(url);
  const isLocal = /^(localhost|127\.[\d.]+|\[::1\])$/.test(hostname);
  return [
    `Invitation ${id} admits ${pluralise(machinesLeft, 'machine')} until ${new Date(expiresAt).toISOString()}.`,
    `A volunteer sees the inputs of the jobs that it runs${group === undefined ? '' : `, which are those of the group ${group}`}.`,
    ...(isLocal ? [`Only this machine can reach ${url}. For others, set publicUrl or use --url.`] : []),
    ...(!isLocal && protocol === 'http:'
      ? [`${url} is not HTTPS. The traffic is encrypted anyway, but a web proxy may block it.`]
      : []),
    'On each machine, run "galaxy-node volunteer" and paste this line. Keep it secret:',
    '',
    invitation,
  ];
}
