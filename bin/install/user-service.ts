/** Installs a program as a systemd user service, which needs no root. Installing and removing can both be repeated. */
import { createHash } from 'node:crypto';
import { existsSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { VOLUNTEER_OPTION_ENV_VAR_PREFIX } from '../../node/volunteer/options.js';
import { sendControlCommandWithTimeout } from '../../protocol/runtime/control.js';
import { pickOutgoingVariables } from '../../protocol/runtime/outgoing/child-environment.js';
import type { EnvironmentVariables } from '../../protocol/runtime/outgoing/proxy-settings.js';
import { formatDataFlag } from '../cli/options.js';
import { systemServiceInstallErrors } from './errors.js';
import { getUserConfigFolder, getUserUnitPath, tryReadTextFile } from './find-service.js';
import { wrapServiceFileErrors, writeServiceFile } from './service.js';
import { GENERATED_SYSTEMD_UNIT_MARKER, quoteUnitWord, type SystemdServiceFile } from './service-files.js';
import { poll, START_MS } from './service-process.js';
import { runSystemCommand, trySystemCommand } from './system.js';

export interface UserServiceRequest {
  folder: string;
  isDefaultFolder: boolean;
  /** The owner's XDG_CONFIG_HOME. */
  configFolder: string;
  /** The command that runs the program, without the program's own arguments. */
  command: readonly string[];
  environment: EnvironmentVariables;
}

/** What differs between the units of a volunteer, a node and a coordinator. */
export interface UserUnitDescription {
  name: string;
  role: string;
  /** The command of which `service` is a subcommand. */
  program: string;
  installCommand: string;
  /** The command that runs the program without systemd. */
  startCommand: string;
  /** The program's arguments in the unit, before --data. */
  words: readonly string[];
  /** The prefix of the program's own environment variables. */
  variablePrefix: string;
  copiedVariablesFile: string;
  /** Further lines of the unit's [Service] section. */
  lines: string;
}

export interface UserServicePlan extends Pick<UserUnitDescription, 'name' | 'role' | 'program' | 'startCommand'> {
  folder: string;
  unit: SystemdServiceFile;
  environment: SystemdServiceFile;
}

const SYSTEMCTL = ['systemctl', '--user'];
/** Longer than any unit's TimeoutStopSec. */
const CHANGE_MS = 180_000;

const VOLUNTEER_UNIT_LINES = `# The exit code is 0 after \`volunteer stop\`, after a revocation, and if the folder was deleted.
Restart=on-failure
RestartSec=10
# Only the volunteer gets SIGTERM, so that it returns its jobs instead of reporting them as failed.
KillMode=mixed
TimeoutStopSec=60
# A tool that runs out of memory must not take the volunteer with it.
OOMPolicy=continue
# The owner's programs are in other control groups, against which a job's niceness has no effect.
CPUWeight=20
IOWeight=20`;

/** Returns the parts of a request that come from this process. */
export function getCallersUserServiceRequest(): Pick<UserServiceRequest, 'configFolder' | 'command' | 'environment'> {
  return {
    configFolder: getUserConfigFolder(),
    // Use npm's symbolic link rather than its target, because the link's path is stable across versions.
    command: [process.execPath, resolve(process.argv[1] ?? '')],
    environment: process.env,
  };
}

/**
 * Plans a volunteer's service.
 * @throws `service/bad-path`
 */
export function planUserService(request: UserServiceRequest): UserServicePlan {
  // A machine can volunteer for several sponsors, each with a folder and a unit.
  const hash = createHash('sha256').update(request.folder).digest('hex').slice(0, 8);
  const name = request.isDefaultFolder ? 'galaxy-volunteer' : `galaxy-volunteer-${hash}`;
  return planUserUnit(request, {
    name,
    role: 'volunteer',
    program: 'galaxy-node volunteer',
    installCommand: 'galaxy-node volunteer service install',
    startCommand: 'galaxy-node volunteer',
    words: ['volunteer', 'service', 'run'],
    variablePrefix: VOLUNTEER_OPTION_ENV_VAR_PREFIX,
    copiedVariablesFile: `${name}.env`,
    lines: VOLUNTEER_UNIT_LINES,
  });
}

/** @throws `service/bad-path` */
export function planUserUnit(
  { folder, configFolder, command, environment }: Omit<UserServiceRequest, 'isDefaultFolder'>,
  description: UserUnitDescription,
): UserServicePlan {
  const { name, role, program, startCommand, words, lines } = description;
  const environmentFile = join(configFolder, 'distributed-galaxy', description.copiedVariablesFile);
  const unit = `${GENERATED_SYSTEMD_UNIT_MARKER} --user ${name}
[Unit]
Description=Galaxy ${role}
# Give up on errors that a restart cannot fix, such as a removed program.
StartLimitIntervalSec=600
StartLimitBurst=10

[Service]
EnvironmentFile=${environmentFile.replaceAll('%', '%%')}
ExecStart=${[...command, ...words, '--data', folder].map(quoteUnitWord).join(' ')}
SyslogIdentifier=${name}
${lines}

[Install]
WantedBy=default.target
`;
  return {
    name,
    role,
    program,
    startCommand,
    folder,
    unit: { path: getUserUnitPath(configFolder, name), text: unit, mode: 0o644 },
    environment: { path: environmentFile, text: renderEnvironment(environment, description), mode: 0o600 },
  };
}

/** Formats the output of --print, which can be saved as a unit file. */
export function describeUserServicePlan({ unit, environment }: UserServicePlan): string[] {
  return [`# Nothing was changed. ${unit.path} and ${environment.path} would be written.`, '', unit.text.trimEnd()];
}

/** A service does not inherit the shell's variables. They stay out of the unit, because a proxy's may hold a password. */
function renderEnvironment(
  environment: EnvironmentVariables,
  { variablePrefix, installCommand }: UserUnitDescription,
): string {
  const own = Object.entries(environment).filter(
    ([name]) => /^(PATH|TZ|XDG_CONFIG_HOME|XDG_DATA_HOME)$/.test(name) || name.startsWith(variablePrefix),
  );
  const lines = [...own, ...Object.entries(pickOutgoingVariables(environment))].flatMap(([name, value]) => {
    if (!value) return [];
    // The service has another working directory.
    const text = /^(NODE_EXTRA_CA_CERTS|SSL_CERT_FILE)$/.test(name) ? resolve(value) : value;
    return `${name}="${text.replace(/["\\`$]/g, '\\$&')}"\n`;
  });
  return `# Copied from the shell, and replaced, by \`${installCommand}\`.\n${lines.join('')}`;
}

/** @throws `service/no-user-manager`, `service/foreign-unit` */
export function assertCanManageUserService({ unit, program, startCommand }: UserServicePlan): void {
  if (tryReadTextFile(unit.path)?.startsWith(GENERATED_SYSTEMD_UNIT_MARKER) === false)
    throw systemServiceInstallErrors('foreign-unit', { file: unit.path, program });
  const { problem } = trySystemCommand([...SYSTEMCTL, 'show', '--property=Version']);
  if (problem !== undefined) throw systemServiceInstallErrors('no-user-manager', { reason: problem, startCommand });
}

/**
 * Runs `work` while the service is stopped. If `work` fails, a service that was running starts again.
 * @param stopGently ends a running program before systemd would send it a signal
 */
export async function whileUserServiceStopped(
  plan: UserServicePlan,
  work: () => Promise<void>,
  stopGently: () => Promise<void> = async () => {},
): Promise<void> {
  const wasActive = isUserServiceActive(plan);
  if (wasActive) await stopGently();
  if (existsSync(plan.unit.path)) trySystemCommand([...SYSTEMCTL, 'stop', plan.name], { timeout: CHANGE_MS });
  try {
    await work();
  } catch (error) {
    if (wasActive) trySystemCommand([...SYSTEMCTL, 'start', plan.name], { timeout: CHANGE_MS });
    throw error;
  }
}

/**
 * Writes the files, starts the service and returns the program's status once it responds.
 * @throws `service/failed`
 */
export async function installUserService(plan: UserServicePlan): Promise<unknown> {
  const { name, role, folder } = plan;
  for (const file of [plan.environment, plan.unit]) wrapServiceFileErrors(() => writeServiceFile('/', file));
  runSystemCommand([...SYSTEMCTL, 'daemon-reload']);
  trySystemCommand([...SYSTEMCTL, 'reset-failed', name]);
  // Name the file, because the service manager may have another XDG_CONFIG_HOME than this shell.
  runSystemCommand([...SYSTEMCTL, 'enable', plan.unit.path]);
  runSystemCommand([...SYSTEMCTL, 'start', name], { timeout: CHANGE_MS });
  let status: unknown;
  await poll(START_MS, async () => {
    status = await sendControlCommandWithTimeout(folder, 'status').catch(() => undefined);
    return status !== undefined || !isUserServiceActive(plan);
  });
  if (status !== undefined) return status;
  const problem = isUserServiceActive(plan) ? 'does not respond' : 'exited';
  const reason = `the ${role} ${problem} (see \`journalctl --user-unit ${name}\`, or try \`${plan.startCommand} ${formatDataFlag(folder)}\`)`;
  throw systemServiceInstallErrors('failed', { what: `Starting the service ${name}`, reason });
}

/** Returns the removed files. The unit goes last, so that an interrupted removal can be repeated. */
export function uninstallUserService(plan: UserServicePlan): string[] {
  if (!existsSync(plan.unit.path)) throw systemServiceInstallErrors('no-user-service', { folder: plan.folder });
  assertCanManageUserService(plan);
  for (const verb of ['stop', 'disable']) runSystemCommand([...SYSTEMCTL, verb, plan.name], { timeout: CHANGE_MS });
  const paths = [plan.environment.path, plan.unit.path];
  for (const path of paths) wrapServiceFileErrors(() => rmSync(path, { force: true }));
  runSystemCommand([...SYSTEMCTL, 'daemon-reload']);
  trySystemCommand([...SYSTEMCTL, 'reset-failed', plan.name]);
  return paths;
}

/** Whether the user's services run from boot. With `isWanted`, first asks for that, which some systems deny. */
export function ensureLingering(user: string, isWanted: boolean): boolean {
  if (isWanted) trySystemCommand(['loginctl', '--no-ask-password', 'enable-linger']);
  return existsSync(join('/var/lib/systemd/linger', user));
}

export function describeLingering(user: string, isLingering: boolean): string {
  return isLingering
    ? 'It starts with the machine, and keeps running when you log out.'
    : `It runs only while you are logged in. To start it with the machine: sudo loginctl enable-linger ${user}`;
}

export function isUserServiceActive({ name }: UserServicePlan): boolean {
  return trySystemCommand([...SYSTEMCTL, 'is-active', '--quiet', name]).problem === undefined;
}
