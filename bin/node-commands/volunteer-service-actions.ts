/** Implements `volunteer service install`, `uninstall` and `run`. */
import { userInfo } from 'node:os';
import { join } from 'node:path';
import { createVolunteer, type VolunteerSetup } from '../../node/app/volunteer.js';
import { TOOL_PATHS_IN_DATA_FOLDER } from '../../node/toolbox/tool-folders.js';
import { volunteerMachineErrors } from '../../node/volunteer/errors.js';
import { findVolunteerFolder, readVolunteerEnrolment } from '../../node/volunteer/folder.js';
import { describeMissingPrograms } from '../../node/volunteer/supply/missing-programs.js';
import { systemClock } from '../../protocol/runtime/clock.js';
import { describeError, isDomainError, sanitiseForDisplay } from '../../protocol/runtime/errors.js';
import { waitAtMost } from '../../protocol/runtime/waiting/deadline.js';
import { printResult } from '../cli/options.js';
import { printNotice } from '../cli/printed-commands.js';
import { runUntilStopped } from '../cli/run.js';
import { systemServiceInstallErrors } from '../install/errors.js';
import {
  assertCanManageUserService,
  describeLingering,
  describeUserServicePlan,
  ensureLingering,
  getCallersUserServiceRequest,
  installUserService,
  planUserService,
  type UserServicePlan,
  type UserServiceRequest,
  uninstallUserService,
  whileUserServiceStopped,
} from '../install/user-service.js';
import { prepareVolunteer, prepareVolunteerSetup, type VolunteerStartFlags } from './volunteer-start.js';

export interface VolunteerServiceFlags extends VolunteerStartFlags {
  linger?: boolean;
  print?: boolean;
}

type Target = Pick<UserServiceRequest, 'folder' | 'isDefaultFolder'>;

const ENROL_MS = 60_000;

export async function installVolunteerService(target: Target, flags: VolunteerServiceFlags): Promise<void> {
  const plan = planFor(target);
  const { name, folder, unit, environment } = plan;
  const result = { installed: !flags.print, name, folder, files: [unit.path, environment.path], unit: unit.text };
  if (flags.print) return printResult(flags, result, () => describeUserServicePlan(plan));
  if (process.getuid?.() === 0) throw systemServiceInstallErrors('root-volunteer');
  assertCanManageUserService(plan);
  const condaFolder = join(folder, TOOL_PATHS_IN_DATA_FOLDER.conda);
  const warnings = describeMissingPrograms({ folder: condaFolder, path: process.env.PATH ?? '' });
  for (const warning of warnings) printNotice(warning);
  await whileUserServiceStopped(plan, async () => startOnce(await prepareVolunteerSetup(folder, flags)));
  await installUserService(plan);
  const { username } = userInfo();
  const isLingering = ensureLingering(username, flags.linger !== false);
  printResult(flags, { ...result, isLingering, warnings }, () => [
    `The service ${name} is installed and running.`,
    describeLingering(username, isLingering),
    `Status: galaxy-node volunteer status${target.isDefaultFolder ? '' : ` --data '${folder}'`}`,
    `Log: journalctl --user-unit ${name}`,
  ]);
}

export async function uninstallVolunteerService(target: Target, flags: VolunteerServiceFlags): Promise<void> {
  const files = uninstallUserService(planFor(target));
  printResult(flags, { removed: true, files, folder: target.folder }, () => [
    ...files.map((path) => `Removed ${path}`),
    `To leave for good, also delete ${target.folder}.`,
  ]);
}

/** systemd restarts the program after a failure, so an end that is meant to be final must not look like one. */
export async function runVolunteerService({ folder }: Target, flags: VolunteerServiceFlags): Promise<void> {
  const explain = (error: unknown) => {
    printNotice(`${describeError(error)} \`galaxy-node volunteer service uninstall\` removes this service.`);
  };
  const found = findVolunteerFolder(folder);
  const enrolment = found && readVolunteerEnrolment(found);
  if (enrolment === undefined) return explain(volunteerMachineErrors('not-enrolled', { folder }));
  const { institution, isRevoked } = enrolment;
  if (isRevoked) return explain(volunteerMachineErrors('revoked', { folder, institution }));
  const start = await prepareVolunteer(folder, flags);
  await runUntilStopped(async () => {
    const controls = await start();
    const done = Promise.resolve(controls.done).catch((error: unknown) =>
      isDomainError(error, 'volunteer-machine/revoked') ? explain(error) : Promise.reject(error),
    );
    return { ...controls, done, stop: () => controls.stop().catch(() => done) };
  }, flags);
}

function planFor(target: Target): UserServicePlan {
  return planUserService({ ...target, ...getCallersUserServiceRequest() });
}

/** Tries the sandbox and redeems any invitation, so that errors reach the owner and the secret is never stored. */
async function startOnce(setup: VolunteerSetup): Promise<void> {
  const volunteer = await createVolunteer(setup);
  await volunteer.start();
  try {
    if (setup.invitation === undefined) return;
    process.stderr.write(`${sanitiseForDisplay(`Enrolling at ${setup.invitation.url}.`)}\n`);
    await waitAtMost(systemClock, ENROL_MS, Promise.race([volunteer.connected, volunteer.done]));
    const { standing, reason } = volunteer.describe();
    if (standing === null)
      throw systemServiceInstallErrors('failed', { what: 'Enrolling', reason: reason ?? 'the sponsor is silent' });
  } finally {
    await volunteer.stop();
  }
}
