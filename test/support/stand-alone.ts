/** Starts a standalone node process with test settings: cheap password hashing and little logging. */

import { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { PROCESS_HANG_MS } from './deadlines.js';
import { runProgramToExit, type SpawnedProgram, type SpawnedProgramReadyMessage, spawnProgram } from './processes.js';

/** The `--set` value that makes password hashing cheap. A separate test covers the real cost. */
export const CHEAP_HASHING_SETTING = 'passwordHashing={"memoryKiB":64,"iterations":1,"parallelism":1}';

export interface StandaloneTestNodeOptions {
  folder: string;
  /** Listen address, as HOST or HOST:PORT. Each test file uses its own host, because cookies ignore ports. */
  listen: string;
  more?: string[];
  environment?: Record<string, string>;
}

export interface StandaloneTestNode {
  program: SpawnedProgram;
  ready: SpawnedProgramReadyMessage;
  url: string;
}

export async function startStandaloneTestNode(options: StandaloneTestNodeOptions): Promise<StandaloneTestNode> {
  const program = spawnProgram('galaxy-node', buildNodeStartArguments(options), {
    environment: options.environment ?? {},
  });
  const ready = await program.ready;
  return { program, ready, url: ready.url };
}

/** Registration is open, so that a test's users need no invitation where it makes the node reachable. */
export function buildNodeStartArguments({ folder, listen, more = [] }: StandaloneTestNodeOptions): string[] {
  const address = listen.includes(':') ? listen : `${listen}:0`;
  return [
    ...['start', '--init', '--json', '--data', folder, '--listen', address],
    ...['--log-level', 'warn', '--set', CHEAP_HASHING_SETTING, '--set', 'allowRegistration=true', ...more],
  ];
}

/** Signs up a user at a node, and returns the client and the current history's id. */
export async function signUpTestUser(url: string, name: string): Promise<{ visitor: SimulatedUser; history: string }> {
  const visitor = new SimulatedUser(url);
  await visitor.signUp(`${name}@example.org`, name, getTestPassword(name));
  const { id } = await visitor.currentHistory();
  return { visitor, history: id };
}

export function getTestPassword(name: string): string {
  return `the password of ${name}`;
}

/**
 * Polls until the callback returns a value other than undefined or false, retrying after errors. The default timeout
 * allows for a busy machine.
 */
export async function eventually<T>(
  what: string,
  check: () => Promise<T | undefined | false> | T | undefined | false,
  timeoutMs = PROCESS_HANG_MS,
): Promise<T> {
  const until = performance.now() + timeoutMs;
  let last: unknown;
  for (;;) {
    try {
      const seen = await check();
      if (seen !== undefined && seen !== false) return seen;
      last = seen;
    } catch (error) {
      last = error;
    }
    if (performance.now() > until) {
      throw new Error(
        `timed out after ${timeoutMs} ms waiting until ${what} (${last instanceof Error ? last.message : String(last)})`,
      );
    }
    await new Promise((resolve) => setTimeout(resolve, 100));
  }
}

export function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch {
    return false;
  }
}

/** Makes an existing user an administrator. `packageFolder` is that of an earlier release, which lacks `user promote`. */
export async function promoteTestUser(folder: string, name: string, packageFolder?: string): Promise<void> {
  const email = `${name}@example.org`;
  if (packageFolder === undefined) await verifyTestUser(folder, name);
  const args = packageFolder ? ['create', '--admin', '--email', email, '--password-stdin'] : ['promote', email];
  const options = { packageFolder, input: `${getTestPassword(name)}\n` };
  const { code, stderr } = await runProgramToExit('galaxy-node', ['user', ...args, '--data', folder], options);
  if (code !== 0) throw new Error(stderr);
}

/** Proves the address of a user who has registered at a reachable node. */
export async function verifyTestUser(folder: string, name: string): Promise<void> {
  const { code, stderr } = await runProgramToExit('galaxy-node', [
    'user',
    'verify',
    `${name}@example.org`,
    '--data',
    folder,
  ]);
  if (code !== 0) throw new Error(stderr);
}
