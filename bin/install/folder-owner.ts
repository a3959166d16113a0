/**
 * Root never works in another user's data folder as root: the service could not open what it left there. Before a command begins, the
 * process becomes the folder's owner, with her groups.
 *
 * A command that was given nothing to read or write elsewhere is from then on hers entirely, and so says what the service would find.
 * Any other may name a place that only root reaches: a wrapper, an input, a backup. It is started anew as the owner with root's right
 * to pass the permissions of files (CAP_DAC_OVERRIDE), so that no command has to know of all this. `start` never keeps that right,
 * because jobs would inherit it. See docs/decisions/039-installing.md for what was rejected.
 */
import { closeSync, openSync, statSync } from 'node:fs';
import { constants } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describeError } from '../../protocol/runtime/errors.js';
import { serviceErrors } from './errors.js';
import { type Account, attempt, findAccount, groupsOf, startInPlace } from './system.js';

export interface Work {
  folder: string;
  owner: Account;
  /** It runs the node or the coordinator itself. */
  isStart: boolean;
  /** Its command line has a word that may be a path. */
  mayNamePlaces: boolean;
}

const PASSED_ON = ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT', 'SIGWINCH'] as const;

/** Undefined when it is root's, or not there. A mount point may be root's while all that is in it is somebody's. */
export function ownerOf(folder: string, root: string): Account | undefined {
  for (const path of [folder, join(folder, 'folder.json')]) {
    try {
      const { uid, gid } = statSync(path);
      if (uid !== 0) return findAccount(uid, root) ?? { name: String(uid), uid, gid, home: '/nonexistent' };
    } catch {
      // The command itself says what is wrong with its folder.
    }
  }
  return undefined;
}

/**
 * Undefined: this process is the owner's, and goes on. A number: the command has run in another one, and ended with this code.
 * Errors: `service/out-of-reach`, `service/cannot-switch`.
 */
export async function becomeOwner({ folder, owner, isStart, mayNamePlaces }: Work): Promise<number | undefined> {
  const groups = groupsOf(owner);
  const switching = <T>(work: () => T): T => {
    try {
      return work();
    } catch (cause) {
      throw serviceErrors('cannot-switch', { folder, user: owner.name, reason: describeError(cause) }, { cause });
    }
  };
  // Most of the program is loaded when it is needed, and a node starts Node.js again for its jobs.
  const needed = [folder, fileURLToPath(import.meta.url), process.execPath];
  const closed = switching(() => {
    process.setgroups?.(groups);
    process.setgid?.(owner.gid);
    process.seteuid?.(owner.uid);
    const found = needed.find((path) => !canRead(path));
    process.seteuid?.(0);
    return found;
  });
  takeEnvironment(owner);
  if (!isStart && (mayNamePlaces || closed !== undefined)) {
    const launcher = keepingFileAccess(owner);
    // Without setpriv, or where a container withholds the right, the command has what the owner has.
    if (attempt([...launcher, 'true']).problem === undefined) return runAgain(launcher);
  }
  if (closed !== undefined) throw serviceErrors('out-of-reach', { folder, user: owner.name, path: closed });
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

/** Programs that a command starts would put her files into root's home. */
function takeEnvironment({ name, home }: Account): void {
  for (const variable of Object.keys(process.env)) {
    if (/^(XDG_\w+_HOME|XDG_RUNTIME_DIR|npm_config_(cache|userconfig))$/.test(variable)) delete process.env[variable];
  }
  Object.assign(process.env, { HOME: home, USER: name, LOGNAME: name });
}

function keepingFileAccess({ uid }: Account): string[] {
  return [
    'setpriv',
    ...['--reuid', String(uid), '--inh-caps', '+dac_override', '--ambient-caps', '+dac_override'],
    // Without this bit access(2), which `existsSync` asks, would answer as if the right were not there.
    ...['--securebits', '+no_setuid_fixup'],
    ...['--pdeathsig', 'KILL', '--'],
  ];
}

/** It lasts as long as the command, which has deadlines of its own. */
function runAgain(launcher: readonly string[]): Promise<number> {
  const child = startInPlace([...launcher, process.execPath, ...process.execArgv, ...process.argv.slice(1)]);
  for (const signal of PASSED_ON) process.on(signal, () => child.kill(signal));
  return new Promise((resolve, reject) => {
    child.once('error', reject);
    child.once('exit', (code, signal) => resolve(signal === null ? (code ?? 1) : 128 + constants.signals[signal]));
  });
}
