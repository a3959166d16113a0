/** The programs of the system that installing needs, and what they say of users. */
import { type ChildProcess, type SpawnSyncOptions, spawn, spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { serviceErrors } from './errors.js';

export interface Account {
  name: string;
  uid: number;
  gid: number;
  home: string;
}

export type Outcome = { output: string; problem?: undefined } | { problem: string };

const DEADLINE_MS = 30_000;
const OUTPUT_BYTES_MAX = 64 * 2 ** 20;

/** Runs a program to its end. */
export function attempt([program = '', ...args]: readonly string[], options: SpawnSyncOptions = {}): Outcome {
  const ended = spawnSync(program, args, {
    timeout: DEADLINE_MS,
    maxBuffer: OUTPUT_BYTES_MAX,
    ...options,
    encoding: 'utf8',
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  if (ended.error) {
    const isMissing = (ended.error as NodeJS.ErrnoException).code === 'ENOENT';
    return { problem: isMissing ? `${program} is not installed` : ended.error.message };
  }
  if (ended.status === 0) return { output: ended.stdout };
  const lines = ended.stderr.trim().split('\n');
  const said = lines.find((line) => /^\w*Error\b/.test(line)) ?? lines.at(-1);
  return { problem: said?.replace(/\.$/, '') || `it ended with ${ended.status ?? ended.signal}` };
}

/** Its standard output. Error: `service/failed`. */
export function run(command: readonly string[], options: SpawnSyncOptions = {}): string {
  const outcome = attempt(command, options);
  if (outcome.problem !== undefined)
    throw serviceErrors('failed', { what: command.join(' '), reason: outcome.problem });
  return outcome.output;
}

/** On this process's own input and output, in a session of its own: a Ctrl+C reaches it only when it is passed on. */
export function startInPlace([program = '', ...args]: readonly string[]): ChildProcess {
  return spawn(program, args, { stdio: 'inherit', detached: true });
}

/** By name or number. The running system is asked, because its users may be in a directory; below another root its file is read. */
export function findAccount(who: string | number, root = '/'): Account | undefined {
  const file = join(root, 'etc/passwd');
  const asked = root === '/' ? attempt(['getent', 'passwd', String(who)]) : undefined;
  const isAnswered = asked !== undefined && asked.problem === undefined;
  const text = isAnswered ? asked.output : existsSync(file) ? readFileSync(file, 'utf8') : '';
  for (const line of text.split('\n')) {
    const [name = '', , uid, gid, , home = '/'] = line.split(':');
    if (gid === undefined || (name !== who && Number(uid) !== who)) continue;
    return { name, uid: Number(uid), gid: Number(gid), home };
  }
  return undefined;
}

/** Every group of a user, by number. */
export function groupsOf({ name, gid }: Account): number[] {
  const asked = attempt(['id', '-G', '--', name]);
  return asked.problem === undefined ? asked.output.trim().split(' ').map(Number) : [gid];
}

/** Undefined where there is no systemd. */
export function systemdVersion(): number | undefined {
  const asked = attempt(['systemctl', '--version']);
  const found = asked.problem === undefined ? /^systemd (\d+)/.exec(asked.output) : null;
  return found ? Number(found[1]) : undefined;
}

export function isSystemdAt(root: string): boolean {
  return root === '/' && existsSync('/run/systemd/system');
}

export function isActive(service: string): boolean {
  return attempt(['systemctl', 'is-active', '--quiet', `${service}.service`]).problem === undefined;
}
