/** Starts a volunteer: reads the invitation, asks for the owner's consent, stores the limits and shows the progress. */

import { join } from 'node:path';
import { createVolunteer, type GalaxyVolunteer, type VolunteerSetup } from '../../node/app/volunteer.js';
import { probeEnforcement } from '../../node/volunteer/enforcement.js';
import { volunteerMachineErrors } from '../../node/volunteer/errors.js';
import { findVolunteerFolder, openVolunteerFolder, readVolunteerEnrolment } from '../../node/volunteer/folder.js';
import { LinuxMachine, lowerOwnPriority } from '../../node/volunteer/machine.js';
import {
  getVolunteerCapacity,
  VOLUNTEER_CONFIG_NAME,
  VOLUNTEER_OPTION_ENV_VAR_PREFIX,
  VOLUNTEER_OPTIONS,
  type VolunteerOptions,
} from '../../node/volunteer/options.js';
import {
  formatEnforcementGaps,
  formatVolunteerGiven,
  formatVolunteerLimits,
  formatVolunteerStatus,
} from '../../node/volunteer/status.js';
import { systemClock } from '../../protocol/runtime/clock.js';
import { loadConfig, writeToConfig } from '../../protocol/runtime/config/config.js';
import { DataFolder } from '../../protocol/runtime/data-folder.js';
import { sanitiseForDisplay } from '../../protocol/runtime/errors.js';
import { systemRandom } from '../../protocol/runtime/random.js';
import type { VolunteerInvitation } from '../../protocol/trust/volunteer-invitation.js';
import { parseSetFlags } from '../cli/options.js';
import { printNotice } from '../cli/printed-commands.js';
import { promptConfirmation } from '../cli/prompt.js';
import type { RunningServerControls } from '../cli/run.js';
import { readVolunteerInvitation } from './volunteer-invitation.js';

export interface VolunteerStartFlags {
  data?: string;
  json?: boolean;
  set?: string[];
  invitationFile?: string;
  yes?: boolean;
  name?: string;
  cores?: number;
  /** In bytes. */
  memory?: number;
  disk?: number;
  hours?: string;
  onlyWhenIdle?: boolean;
  onlyOnMains?: boolean;
  /** In milliseconds. */
  pauseFor?: number;
}

const CONFIG_SPEC = {
  specs: VOLUNTEER_OPTIONS,
  prefix: VOLUNTEER_OPTION_ENV_VAR_PREFIX,
  configName: VOLUNTEER_CONFIG_NAME,
};
const REDRAW_MS = 1000;

/** Reads the invitation, asks for consent, and stores the limits. */
export async function prepareVolunteerSetup(path: string, flags: VolunteerStartFlags): Promise<VolunteerSetup> {
  const existing = findVolunteerFolder(path);
  const pid = existing && DataFolder.running(existing.path)?.pid;
  if (pid !== undefined) throw volunteerMachineErrors('in-use', { folder: path, pid });
  const file = join(path, VOLUNTEER_CONFIG_NAME);
  const changes = getChangedOptions(flags);
  const sources = { file, mayLackFile: true, environment: process.env, environmentPrefix: CONFIG_SPEC.prefix };
  const options = loadConfig(VOLUNTEER_OPTIONS, { ...sources, flags: changes });
  const isEnrolled = existing !== undefined && readVolunteerEnrolment(existing) !== undefined;
  const invitation =
    isEnrolled && flags.invitationFile === undefined ? undefined : await readVolunteerInvitation(flags.invitationFile);
  if (invitation !== undefined && !isEnrolled && !flags.yes) await askForConsent(invitation, options, path);
  const folder = await openVolunteerFolder(path, systemClock.now(), systemRandom);
  for (const [name, value] of Object.entries(changes)) writeToConfig(VOLUNTEER_OPTIONS, file, name, value);
  return { options, folder, invitation };
}

/** Does all that may need the owner's input. Returns the function that starts the volunteer. */
export async function prepareVolunteer(
  path: string,
  flags: VolunteerStartFlags,
): Promise<() => Promise<RunningServerControls>> {
  const { options, folder, invitation } = await prepareVolunteerSetup(path, flags);
  return async () => {
    // A closed terminal or pipe, or a log file on a full disk, must not end the program while it has users' files.
    for (const stream of [process.stdout, process.stderr]) stream.removeAllListeners('error').on('error', () => {});
    if (options.onlyWhenIdle) await lowerOwnPriority();
    const volunteer = await createVolunteer({ options, folder, invitation });
    await volunteer.start();
    const done = volunteer.done.finally(
      flags.json ? printReadyLine(volunteer) : showProgress(volunteer, invitation !== undefined),
    );
    const after = (act: () => unknown) => async () => {
      await act();
      await done;
    };
    const leave = after(() => volunteer.stop());
    return { stop: after(() => volunteer.finish()), terminate: leave, hurry: leave, done };
  };
}

function getChangedOptions(flags: VolunteerStartFlags): Record<string, unknown> {
  const { name, cores, memory, disk: diskBytes, onlyWhenIdle, onlyOnMains } = flags;
  const memoryMb = memory && Math.round(memory / 2 ** 20);
  const hours = flags.hours === 'always' ? null : flags.hours;
  const pauseMinutes = flags.pauseFor && flags.pauseFor / 60_000;
  const named = Object.entries({ name, cores, memoryMb, diskBytes, hours, onlyWhenIdle, onlyOnMains, pauseMinutes });
  return {
    ...parseSetFlags(CONFIG_SPEC, flags),
    ...Object.fromEntries(named.filter(([, value]) => value !== undefined)),
  };
}

async function askForConsent(invitation: VolunteerInvitation, options: VolunteerOptions, folder: string) {
  const capacity = getVolunteerCapacity(options, new LinuxMachine({ clock: systemClock }).size);
  const lines = [
    `${invitation.institution} (${invitation.url}) invites this machine to work for it. If you agree, it may:`,
    '  - run jobs here, in a sandbox that has no network and sees your programs, but not your other files;',
    `  - install tools, programs and reference data in ${folder}.`,
    `Your limits: ${formatVolunteerLimits({ ...options, ...capacity })}. See --help to change them.`,
    ...formatEnforcementGaps(await probeEnforcement(options, { ...capacity, folder }, systemRandom)),
  ];
  printNotice(lines.map(sanitiseForDisplay).join('\n'));
  await promptConfirmation('Do you agree?', new AbortController().signal);
}

/** Prints one JSON line once the sponsor has responded, and all notices to standard error. */
function printReadyLine(volunteer: GalaxyVolunteer): () => void {
  void volunteer.connected.then(() =>
    process.stdout.write(`${JSON.stringify({ ready: true, pid: process.pid, ...volunteer.describe() })}\n`),
  );
  return volunteer.onNotice((text) => printNotice(text));
}

/** Prints a line for each notice. A terminal also shows the current status below them. Returns the function that ends it. */
function showProgress(volunteer: GalaxyVolunteer, isEnrolling: boolean): () => void {
  const { stdout } = process;
  let drawn = 0;
  let hasBegun = false;
  const print = (lines: string[], hasStatus = stdout.isTTY && hasBegun) => {
    const status = hasStatus ? ['', ...formatVolunteerStatus(volunteer.describe(), systemClock.now())] : [];
    // A line that wraps, or that scrolls out of the window, could not be erased.
    const fitted = status.slice(0, (stdout.rows || 24) - 1).map((line) => line.slice(0, (stdout.columns || 80) - 1));
    const erase = drawn > 0 ? `\u001b[${drawn}F\u001b[J` : '';
    stdout.write(erase + [...lines, ...fitted].map((line) => `${line}\n`).join(''));
    drawn = fitted.length;
  };
  const begin = () => {
    hasBegun = true;
    const { institution, limits } = volunteer.describe();
    const line = `Volunteering for ${institution} with ${formatVolunteerLimits(limits)}. Ctrl+C stops.`;
    print([sanitiseForDisplay(line), ...(stdout.isTTY ? [] : formatEnforcementGaps(limits))]);
  };
  // The sponsor may still reject an invitation.
  if (isEnrolling) void volunteer.connected.then(begin);
  else begin();
  const release = volunteer.onNotice((text) => print([`${new Date().toTimeString().slice(0, 8)} ${text}`]));
  const cancel = stdout.isTTY ? systemClock.every(REDRAW_MS, () => print([])) : undefined;
  return () => {
    release();
    cancel?.();
    if (hasBegun)
      print([`Stopped. This machine has given ${formatVolunteerGiven(volunteer.describe().given)}.`], false);
  };
}
