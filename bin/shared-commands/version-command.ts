/**
 * `version` of both programs: which version is installed, which one runs, and who is behind. `--version` prints the number
 * alone, because scripts read it; only where a person looks does the rest follow, on standard error.
 */
import type { Command } from 'commander';
import { z } from 'zod';
import { behindText } from '../../node/status/version-text.js';
import { systemClock } from '../../protocol/runtime/clock.js';
import { callControl } from '../../protocol/runtime/control.js';
import { DataFolder, FOLDER_FORMAT, type FolderKind } from '../../protocol/runtime/data-folder.js';
import { describeError, printable } from '../../protocol/runtime/errors.js';
import { packageVersion } from '../../protocol/runtime/package.js';
import { orAborted, within } from '../../protocol/runtime/waiting/deadline.js';
import { compareVersions, FIRST_VERSION, OLDEST_PEER_VERSION } from '../../protocol/wire/versions.js';
import { type CommonFlags, dataFlags, type OptionsOf, printResult } from '../cli/options.js';
import { runCommand } from '../cli/run.js';
import { peersBehindText } from './peers-behind.js';

const ANSWER_MS = 5000;

/** The running process may be of another version, so only what every version says is required. */
const nodeStatus = z.object({
  node: z.object({ version: z.string() }),
  network: z.object({ coordinatorVersion: z.string().optional() }).nullable(),
});
const listing = z.object({
  version: z.string().default(FIRST_VERSION),
  peers: z.array(z.object({ name: z.string(), version: z.string(), state: z.string(), presence: z.string() })),
});

interface Running {
  version: string;
  coordinatorVersion?: string | undefined;
  lines: string[];
}

export function addVersionCommand(program: Command, kind: FolderKind, optionsOf: OptionsOf<unknown>): void {
  dataFlags(program.command('version'))
    .description('Which version is installed, which one runs, and who in the network is behind.')
    .addHelpText('after', `\nExample:\n  $ galaxy-${kind} version --json\n`)
    .action((flags: CommonFlags) =>
      runCommand(async () => {
        const { result, lines } = await versions(kind, optionsOf(flags).folder);
        printResult(flags, result, () => [`galaxy-${kind} ${packageVersion()}`, ...lines]);
        return 0;
      }, flags),
    );
}

/** Before the command line is parsed. Ends the process when it has answered. */
export async function answerVersionOnTerminal(kind: FolderKind, optionsOf: OptionsOf<unknown>): Promise<void> {
  const [flag, ...others] = process.argv.slice(2);
  const isAsked = (flag === '--version' || flag === '-V') && others.length === 0;
  if (!isAsked || !process.stdout.isTTY || !process.stderr.isTTY) return;
  await runCommand(async () => {
    process.stdout.write(`${packageVersion()}\n`);
    try {
      process.stderr.write(`${(await versions(kind, optionsOf({}).folder)).lines.join('\n')}\n`);
    } catch (error) {
      // The question was answered, whatever is wrong with the folder.
      process.stderr.write(`${describeError(error)}\n`);
    }
    return 0;
  });
}

async function versions(kind: FolderKind, folder: string): Promise<{ result: object; lines: string[] }> {
  const version = packageVersion();
  const format = DataFolder.exists(folder) ? DataFolder.open(folder, kind).info.format : null;
  const running = DataFolder.running(folder)?.control === undefined ? undefined : await ask(kind, folder);
  const lines = [`It writes data format ${FOLDER_FORMAT}, and works with versions from ${OLDEST_PEER_VERSION} on.`];
  if (format === null) lines.push(`There is no ${kind} in ${folder}; \`galaxy-${kind} version --data\` asks another.`);
  else lines.push(`${folder} has format ${format}${format < FOLDER_FORMAT ? '; this version would upgrade it' : ''}.`);
  if (running !== undefined) {
    const restart = compareVersions(running.version, version) < 0 ? ' It is behind what is installed: restart it.' : '';
    lines.push(`The running ${kind} has version ${printable(running.version)}.${restart}`, ...running.lines);
  }
  const result = {
    ...{ version, oldestPeerVersion: OLDEST_PEER_VERSION, programFormat: FOLDER_FORMAT, folder, format },
    runningVersion: running?.version ?? null,
    coordinatorVersion: running?.coordinatorVersion ?? null,
  };
  return { result, lines };
}

function ask(kind: FolderKind, folder: string): Promise<Running> {
  return within(systemClock, ANSWER_MS, undefined, async (limit) => {
    const silent = () => new Error(`The running ${kind} did not answer within ${ANSWER_MS / 1000} s.`);
    const call = (command: string) => orAborted(callControl(folder, command, {}), limit, silent);
    if (kind === 'node') {
      const { node, network } = nodeStatus.parse(await call('status'));
      const coordinatorVersion = network?.coordinatorVersion;
      return { version: node.version, coordinatorVersion, lines: behindText(node.version, coordinatorVersion) };
    }
    const { version, peers } = listing.parse(await call('peers'));
    return { version, coordinatorVersion: version, lines: peersBehindText(version, peers) };
  });
}
