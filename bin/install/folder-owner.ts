/**
 * Switches a command started by root to the owner of the data folder, because the service could not open files that
 * root created there.
 *
 * A command without path arguments drops all privileges, so it sees what the service would see. Any other command may
 * refer to a path that only root can access, such as a wrapper or backup. It is re-run as the owner with
 * CAP_DAC_OVERRIDE, so individual commands need no special handling. `start` and `genome install` never keep that
 * capability, because jobs would inherit it. docs/design/decisions/039-installing.md has the alternatives.
 */
import { closeSync, openSync, statSync } from 'node:fs';
import { constants } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describeError } from '../../protocol/runtime/errors.js';
import { systemServiceInstallErrors } from './errors.js';
import {
  findSystemUser,
  getSystemGroupIds,
  type SystemUser,
  spawnWithInheritedStdio,
  trySystemCommand,
} from './system.js';

export interface RunAsFolderOwnerRequest {
  folder: string;
  owner: SystemUser;
  /** Whether the command starts a node, which runs jobs. */
  isStart: boolean;
  /** Whether the command line has an argument that may be a path. */
  mayNamePlaces: boolean;
}

const FORWARDED_SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT', 'SIGWINCH'] as const;

/**
 * Returns the folder's owner, or undefined if the folder is missing or belongs to root. Also checks folder.json,
 * because a mount point may belong to root while its contents do not.
 */
export function findNonRootOwner(folder: string, root: string): SystemUser | undefined {
  for (const path of [folder, join(folder, 'folder.json')]) {
    try {
      const { uid, gid } = statSync(path);
      if (uid !== 0) return findSystemUser(uid, root) ?? { name: String(uid), uid, gid, home: '/nonexistent' };
    } catch {
      // Ignore the error: the command that runs next reports any problem with the data folder.
    }
  }
  return undefined;
}

/**
 * Switches this process to the folder's owner, or re-runs the command as that user in a child process.
 * @returns the child's exit code, or undefined if this process should continue
 * @throws `service/out-of-reach`, `service/cannot-switch`
 */
export async function switchToFolderOwner({
  folder,
  owner,
  isStart,
  mayNamePlaces,
}: RunAsFolderOwnerRequest): Promise<number | undefined> {
  const groups = getSystemGroupIds(owner);
  const switching = <T>(work: () => T): T => {
    try {
      return work();
    } catch (cause) {
      throw systemServiceInstallErrors(
        'cannot-switch',
        { folder, user: owner.name, reason: describeError(cause) },
        { cause },
      );
    }
  };
  // The data folder's owner must also be able to read this program and Node.js: modules load lazily, and jobs start new
  // Node.js processes.
  const needed = [folder, fileURLToPath(import.meta.url), process.execPath];
  const unreadablePath = switching(() => {
    process.setgroups?.(groups);
    process.setgid?.(owner.gid);
    process.seteuid?.(owner.uid);
    const found = needed.find((path) => !canRead(path));
    process.seteuid?.(0);
    return found;
  });
  useOwnerEnvironment(owner);
  if (!isStart && (mayNamePlaces || unreadablePath !== undefined)) {
    const launcher = buildSetprivCommand(owner);
    // If setpriv is missing or a container denies the capability, fall back to the owner's plain permissions.
    if (trySystemCommand([...launcher, 'true']).problem === undefined) return runAgain(launcher);
  }
  if (unreadablePath !== undefined)
    throw systemServiceInstallErrors('out-of-reach', { folder, user: owner.name, path: unreadablePath });
  switching(() => process.setuid?.(owner.uid));
  return undefined;
}

function canRead(path: string): boolean {
  try {
    closeSync(openSync(path, 'r'));
    return true;
  } catch {
    return false;
  }
}

/** Switches HOME and related variables to the owner's, so that child programs do not write to root's home folder. */
function useOwnerEnvironment({ name, home }: SystemUser): void {
  for (const variable of Object.keys(process.env)) {
    if (/^(XDG_\w+_HOME|XDG_RUNTIME_DIR|npm_config_(cache|userconfig))$/.test(variable)) delete process.env[variable];
  }
  Object.assign(process.env, { HOME: home, USER: name, LOGNAME: name });
}

function buildSetprivCommand({ uid }: SystemUser): string[] {
  return [
    'setpriv',
    ...['--reuid', String(uid), '--inh-caps', '+dac_override', '--ambient-caps', '+dac_override'],
    // Without this bit, access(2), which `existsSync` uses, would ignore the capability.
    ...['--securebits', '+no_setuid_fixup'],
    ...['--pdeathsig', 'KILL', '--'],
  ];
}

/**
 * Re-runs this command through the launcher and returns its exit code. There is no timeout, as commands have their own.
 */
function runAgain(launcher: readonly string[]): Promise<number> {
  const child = spawnWithInheritedStdio([...launcher, process.execPath, ...process.execArgv, ...process.argv.slice(1)]);
  for (const signal of FORWARDED_SIGNALS) process.on(signal, () => child.kill(signal));
  return new Promise((resolve, reject) => {
    child.once('error', reject);
    child.once('exit', (code, signal) => resolve(signal === null ? (code ?? 1) : 128 + constants.signals[signal]));
  });
}
