/** Builds the bubblewrap command line that isolates a job, and probes whether it works on this machine. */
import { existsSync, readFileSync } from 'node:fs';
import { isAbsolute, join } from 'node:path';
import { packageRoot } from '../../../protocol/runtime/package.js';
import type { BubblewrapInfo, JobIsolationSupport } from '../run-spec.js';
import { createCommandExecutor } from './local.js';
import { isOptionNameInProgramBinary } from './program-option.js';
import { canDisableUserNamespaces } from './sandbox-program.js';
import { ENV_COMMAND_RESET_SIGNALS_FLAG, ENV_PROGRAM } from './supervisor.js';

/**
 * Signals that bubblewrap must ignore. It shares the tool's process group and forwards nothing, so its death would kill
 * the tool without a grace period. The tool gets the default handlers back.
 */
export const BUBBLEWRAP_IGNORED_SIGNALS = 'HUP,INT,QUIT,TERM,USR1,USR2';
const IGNORE_SIGNALS = [ENV_PROGRAM, `--ignore-signal=${BUBBLEWRAP_IGNORED_SIGNALS}`];
export const BUBBLEWRAP_FLAGS = [
  '--unshare-pid',
  '--unshare-ipc',
  '--as-pid-1',
  '--die-with-parent',
  '--cap-drop',
  'ALL',
];
export const BUBBLEWRAP_SEALING_FLAGS = ['--unshare-user', '--disable-userns'];
/** The kinds of mounts that a system may forbid. */
export const TRIAL_MOUNTS = ['--ro-bind', '/', '/', '--proc', '/proc', '--dev', '/dev'];
const CONTAINER_REMEDIES = {
  '/run/.containerenv': '--security-opt unmask=ALL --security-opt label=disable',
  '/.dockerenv':
    '--security-opt seccomp=unconfined --security-opt apparmor=unconfined --security-opt systempaths=unconfined',
};

/**
 * Builds the bubblewrap command line. The command becomes PID 1, so the kernel kills all of the job's processes when it
 * exits. `--die-with-parent` refers to the supervisor, which outlives the node. `--new-session` is not needed, because
 * a supervisor has no terminal.
 */
export function bubblewrapCommand(
  bubblewrap: BubblewrapInfo,
  mounts: readonly string[],
  command: readonly string[],
): string[] {
  return [
    bubblewrap.ignoresSignals ? IGNORE_SIGNALS : [],
    [bubblewrap.program, ...BUBBLEWRAP_FLAGS],
    bubblewrap.disablesUserNamespaces ? BUBBLEWRAP_SEALING_FLAGS : [],
    bubblewrap.isOffline ? ['--unshare-net'] : [],
    mounts,
    command,
  ].flat();
}

/** For a command that a shell executes: replaces the `env` before bubblewrap with shell code of the same effect. */
export function ignoreSignalsInShell(argv: readonly string[]): { trap: string; argv: readonly string[] } {
  if (!IGNORE_SIGNALS.every((word, index) => argv[index] === word)) return { trap: '', argv };
  return {
    trap: `trap '' ${BUBBLEWRAP_IGNORED_SIGNALS.replaceAll(',', ' ')}`,
    argv: argv.slice(IGNORE_SIGNALS.length),
  };
}

export function withDefaultSignals({ ignoresSignals }: BubblewrapInfo, command: readonly string[]): readonly string[] {
  return ignoresSignals
    ? [ENV_PROGRAM, `${ENV_COMMAND_RESET_SIGNALS_FLAG}=${BUBBLEWRAP_IGNORED_SIGNALS}`, ...command]
    : command;
}

/**
 * Runs bubblewrap once, because many systems have it installed but forbid its namespaces. `searchPath` is the PATH of
 * jobs.
 */
export async function probeBubblewrap(searchPath: string): Promise<JobIsolationSupport> {
  const program = searchPath
    .split(':')
    .map((folder) => join(folder, 'bwrap'))
    .find((file) => isAbsolute(file) && existsSync(file));
  if (program === undefined) {
    return {
      cause: 'bubblewrap is not installed',
      remedy: 'Install it (apt install bubblewrap), and restart the node.',
    };
  }
  const ask = createCommandExecutor({ PATH: searchPath });
  const ignoresSignals = isOptionNameInProgramBinary(ENV_PROGRAM, ENV_COMMAND_RESET_SIGNALS_FLAG.slice(2));
  // Root must not use a user namespace, in which it could not access, and so not hide, other users' private folders.
  const choices = process.geteuid?.() !== 0 && canDisableUserNamespaces(searchPath) ? [true, false] : [false];
  let failure = '';
  for (const disablesUserNamespaces of choices) {
    const bubblewrap = { program, ignoresSignals, disablesUserNamespaces };
    const trial = withDefaultSignals(bubblewrap, ['/bin/sh', '-c', 'cd "$0"', packageRoot()]);
    const { exitCode, said } = await ask(bubblewrapCommand(bubblewrap, TRIAL_MOUNTS, trial));
    if (exitCode === 0) return bubblewrap;
    failure = said;
  }
  return {
    cause: `bubblewrap does not work on this machine (${failure})`,
    remedy: findSandboxRemedy(),
  };
}

/** A container on a machine with AppArmor may need both remedies. */
export function findSandboxRemedy(): string {
  const found = [findContainerRemedy(), findAppArmorRemedy()].filter(Boolean).join(' ');
  return found || 'Allow user namespaces for the node (see docs/tools/isolation.md), and restart it.';
}

/** Returns what to do about a failing bubblewrap if this process runs in a container, which its engine marks with a file. */
export function findContainerRemedy(exists: (file: string) => boolean = existsSync): string | undefined {
  const [, flags] = Object.entries(CONTAINER_REMEDIES).find(([mark]) => exists(mark)) ?? [];
  return flags && `The node runs in a container. Create that with \`${flags}\` (docs/tools/isolation.md).`;
}

/** Returns what to do about a failing bubblewrap if AppArmor restricts this user's namespaces. */
export function findAppArmorRemedy(): string | undefined {
  const setting = '/proc/sys/kernel/apparmor_restrict_unprivileged_userns';
  try {
    if (process.geteuid?.() === 0 || readFileSync(setting, 'utf8').trim() === '0') return undefined;
  } catch (error) {
    // Some kernels let only root read the setting, which is on by default where it exists.
    if ((error as NodeJS.ErrnoException).code !== 'EACCES') return undefined;
  }
  return `AppArmor restricts user namespaces here. ${describeProfileRemedy()}`;
}

export function describeProfileRemedy(): string {
  return `Run \`galaxy-node service apparmor --user ${process.geteuid?.()} | sudo sh\`, or give that script to an administrator (docs/tools/isolation.md). Then start Galaxy again.`;
}
