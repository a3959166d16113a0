/** Installs a volunteer as a systemd user service, which needs no root. Installing and removing can both be repeated. */
import { createHash } from 'node:crypto';
import { existsSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { VOLUNTEER_OPTION_ENV_VAR_PREFIX } from '../../node/volunteer/options.js';
import { sendControlCommandWithTimeout } from '../../protocol/runtime/control.js';
import { pickOutgoingVariables } from '../../protocol/runtime/outgoing/child-environment.js';
import type { EnvironmentVariables } from '../../protocol/runtime/outgoing/proxy-settings.js';
import { systemServiceInstallErrors } from './errors.js';
import { tryReadTextFile } from './find-service.js';
import { wrapServiceFileErrors, writeServiceFile } from './service.js';
import { GENERATED_SYSTEMD_UNIT_MARKER, quoteUnitWord, type SystemdServiceFile } from './service-files.js';
import { poll } from './service-process.js';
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

export interface UserServicePlan {
  name: string;
  folder: string;
  unit: SystemdServiceFile;
  environment: SystemdServiceFile;
}

const SYSTEMCTL = ['systemctl', '--user'];
/** Longer than the unit's TimeoutStopSec. */
const CHANGE_MS = 120_000;

/** @throws `service/bad-path` */
export function planUserService(request: UserServiceRequest): UserServicePlan {
  const { folder, configFolder, command } = request;
  // A machine can volunteer for several sponsors, each with a folder and a unit.
  const suffix = request.isDefaultFolder ? '' : `-${createHash('sha256').update(folder).digest('hex').slice(0, 8)}`;
  const name = `galaxy-volunteer${suffix}`;
  const environmentFile = join(configFolder, 'distributed-galaxy', `${name}.env`);
  const unit = `${GENERATED_SYSTEMD_UNIT_MARKER} --user ${name}
[Unit]
Description=Galaxy volunteer
# Give up on errors that a restart cannot fix, such as a removed program. The volunteer itself waits for its sponsor.
StartLimitIntervalSec=600
StartLimitBurst=10

[Service]
EnvironmentFile=${environmentFile.replaceAll('%', '%%')}
ExecStart=${[...command, 'volunteer', 'service', 'run', '--data', folder].map(quoteUnitWord).join(' ')}
SyslogIdentifier=${name}
# The exit code is 0 after \`volunteer stop\`, after a revocation, and if the folder was deleted.
Restart=on-failure
RestartSec=10
# Only the volunteer gets SIGTERM, so that it returns its jobs instead of reporting them as failed.
KillMode=mixed
TimeoutStopSec=60
# A tool that runs out of memory must not take the volunteer with it.
OOMPolicy=continue
# The owner's programs are in other control groups, against which a job's niceness has no effect.
CPUWeight=20
IOWeight=20

[Install]
WantedBy=default.target
`;
  return {
    name,
    folder,
    unit: { path: join(configFolder, 'systemd/user', `${name}.service`), text: unit, mode: 0o644 },
    environment: { path: environmentFile, text: renderEnvironment(request.environment), mode: 0o600 },
  };
}

/** A service does not inherit the shell's variables. They stay out of the unit, because a proxy's may hold a password. */
function renderEnvironment(environment: EnvironmentVariables): string {
  const own = Object.entries(environment).filter(
    ([name]) => /^(PATH|TZ)$/.test(name) || name.startsWith(VOLUNTEER_OPTION_ENV_VAR_PREFIX),
  );
  const lines = [...own, ...Object.entries(pickOutgoingVariables(environment))].flatMap(([name, value]) => {
    if (!value) return [];
    // The service has another working directory.
    const text = /^(NODE_EXTRA_CA_CERTS|SSL_CERT_FILE)$/.test(name) ? resolve(value) : value;
    return `${name}="${text.replace(/["\\`$]/g, '\\$&')}"\n`;
  });
  return `# Copied from the shell, and replaced, by \`galaxy-node volunteer service install\`.\n${lines.join('')}`;
}

/** @throws `service/no-user-manager`, `service/foreign-unit` */
export function assertCanManageUserService({ unit }: UserServicePlan): void {
  if (tryReadTextFile(unit.path)?.startsWith(GENERATED_SYSTEMD_UNIT_MARKER) === false)
    throw systemServiceInstallErrors('foreign-unit', { file: unit.path, program: 'galaxy-node volunteer' });
  const { problem } = trySystemCommand([...SYSTEMCTL, 'show', '--property=Version']);
  if (problem !== undefined) throw systemServiceInstallErrors('no-user-manager', { reason: problem });
}

/** Runs `work` while the service is stopped. If `work` fails, a service that was running starts again. */
export async function whileUserServiceStopped(plan: UserServicePlan, work: () => Promise<void>): Promise<void> {
  const wasActive = isActive(plan);
  if (existsSync(plan.unit.path)) trySystemCommand([...SYSTEMCTL, 'stop', plan.name], { timeout: CHANGE_MS });
  try {
    await work();
  } catch (error) {
    if (wasActive) trySystemCommand([...SYSTEMCTL, 'start', plan.name]);
    throw error;
  }
}

/**
 * Writes the files, starts the service and waits until the volunteer responds.
 * @throws `service/failed`
 */
export async function installUserService(plan: UserServicePlan): Promise<void> {
  const { name, folder } = plan;
  for (const file of [plan.environment, plan.unit]) wrapServiceFileErrors(() => writeServiceFile('/', file));
  runSystemCommand([...SYSTEMCTL, 'daemon-reload']);
  trySystemCommand([...SYSTEMCTL, 'reset-failed', name]);
  // Name the file, because the service manager may have another XDG_CONFIG_HOME than this shell.
  runSystemCommand([...SYSTEMCTL, 'enable', plan.unit.path]);
  runSystemCommand([...SYSTEMCTL, 'start', name], { timeout: CHANGE_MS });
  let isResponding = false;
  await poll(CHANGE_MS, async () => {
    isResponding = await sendControlCommandWithTimeout(folder, 'status').then(Boolean, () => false);
    return isResponding || !isActive(plan);
  });
  if (isResponding) return;
  const reason = `the volunteer does not respond (see \`journalctl --user-unit ${name}\`)`;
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

function isActive({ name }: UserServicePlan): boolean {
  return trySystemCommand([...SYSTEMCTL, 'is-active', '--quiet', name]).problem === undefined;
}
