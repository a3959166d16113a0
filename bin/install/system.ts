/** Runs the system commands that installation needs, and looks up system users. */
import { type ChildProcess, type SpawnSyncOptions, spawn, spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { systemServiceInstallErrors } from './errors.js';

export interface SystemUser {
  name: string;
  uid: number;
  gid: number;
  home: string;
}

export type SystemCommandResult = { output: string; problem?: undefined } | { problem: string };

const DEADLINE_MS = 30_000;
const OUTPUT_BYTES_MAX = 64 * 2 ** 20;

/** Runs a command to completion. Returns its standard output, or a description of the failure. */
export function trySystemCommand(
  [program = '', ...args]: readonly string[],
  options: SpawnSyncOptions = {},
): SystemCommandResult {
  const result = spawnSync(program, args, {
    timeout: DEADLINE_MS,
    maxBuffer: OUTPUT_BYTES_MAX,
    ...options,
    encoding: 'utf8',
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  if (result.error) {
    const isMissing = (result.error as NodeJS.ErrnoException).code === 'ENOENT';
    return { problem: isMissing ? `${program} is not installed` : result.error.message };
  }
  if (result.status === 0) return { output: result.stdout };
  const lines = result.stderr.trim().split('\n');
  const message = lines.find((line) => /^\w*Error\b/.test(line)) ?? lines.at(-1);
  return { problem: message?.replace(/\.$/, '') || `it exited with ${result.status ?? result.signal}` };
}

/**
 * Runs a command and returns its standard output.
 * @throws `service/failed`
 */
export function runSystemCommand(command: readonly string[], options: SpawnSyncOptions = {}): string {
  const outcome = trySystemCommand(command, options);
  if (outcome.problem !== undefined)
    throw systemServiceInstallErrors('failed', { what: command.join(' '), reason: outcome.problem });
  return outcome.output;
}

/**
 * Spawns a command on this process's standard streams but in its own session, so Ctrl+C reaches it only if forwarded.
 */
export function spawnWithInheritedStdio([program = '', ...args]: readonly string[]): ChildProcess {
  return spawn(program, args, { stdio: 'inherit', detached: true });
}

/**
 * Looks up a system user by name or uid. Uses `getent`, which covers directory services, or etc/passwd under another
 * `root`.
 */
export function findSystemUser(nameOrUid: string | number, root = '/'): SystemUser | undefined {
  const file = join(root, 'etc/passwd');
  const result = root === '/' ? trySystemCommand(['getent', 'passwd', String(nameOrUid)]) : undefined;
  const isAnswered = result !== undefined && result.problem === undefined;
  const text = isAnswered ? result.output : existsSync(file) ? readFileSync(file, 'utf8') : '';
  for (const line of text.split('\n')) {
    const [name = '', , uid, gid, , home = '/'] = line.split(':');
    if (gid === undefined || (name !== nameOrUid && Number(uid) !== nameOrUid)) continue;
    return { name, uid: Number(uid), gid: Number(gid), home };
  }
  return undefined;
}

/** Returns the ids of all groups of a user. */
export function getSystemGroupIds({ name, gid }: SystemUser): number[] {
  const result = trySystemCommand(['id', '-G', '--', name]);
  return result.problem === undefined ? result.output.trim().split(' ').map(Number) : [gid];
}

/** Returns the systemd version, or undefined if systemd is not installed. */
export function getSystemdVersion(): number | undefined {
  const result = trySystemCommand(['systemctl', '--version']);
  const found = result.problem === undefined ? /^systemd (\d+)/.exec(result.output) : null;
  return found ? Number(found[1]) : undefined;
}

export function isSystemdRunning(root: string): boolean {
  return root === '/' && existsSync('/run/systemd/system');
}

export function isSystemdUnitActive(service: string): boolean {
  return trySystemCommand(['systemctl', 'is-active', '--quiet', `${service}.service`]).problem === undefined;
}
