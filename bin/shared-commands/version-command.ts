/**
 * The `version` command of both programs: the installed and running versions, and version differences in the network.
 * `--version` prints only the number, for scripts; on a terminal the details follow on standard error.
 */
import type { Command } from 'commander';
import { z } from 'zod';
import { formatCoordinatorVersionWarning } from '../../node/status/version-text.js';
import { systemClock } from '../../protocol/runtime/clock.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import {
  DATA_FOLDER_FORMAT_VERSION,
  DataFolder,
  type DataFolderKind,
  UNGATED_FORMAT_VERSION,
} from '../../protocol/runtime/data-folder.js';
import { describeError, isDomainError, sanitiseForDisplay } from '../../protocol/runtime/errors.js';
import { packageVersion } from '../../protocol/runtime/package.js';
import { raceWithAbortSignal, runWithTimeout } from '../../protocol/runtime/waiting/deadline.js';
import { compareVersions, OLDEST_SUPPORTED_PEER_VERSION } from '../../protocol/wire/versions.js';
import { addCommonFlags, type CommonCliFlags, type OptionsResolver, printResult } from '../cli/options.js';
import { runCommandAndExit } from '../cli/run.js';
import { formatPeerVersionSkew } from './peers-behind.js';

const RESPONSE_TIMEOUT_MS = 5000;

/** The status fields that every version reports, since the running node may be a different version. */
const nodeStatus = z.object({
  node: z.object({ version: z.string() }),
  network: z.object({ coordinatorVersion: z.string().optional() }).nullable(),
});
const listing = z.object({
  // The first release does not state its version.
  version: z.string().default('0.1.0'),
  peers: z.array(z.object({ name: z.string(), version: z.string(), state: z.string(), presence: z.string() })),
});

interface RunningVersion {
  version: string;
  coordinatorVersion?: string | undefined;
  lines: string[];
}

export function addVersionCommand(program: Command, kind: DataFolderKind, optionsOf: OptionsResolver<unknown>): void {
  addCommonFlags(program.command('version'))
    .description('Show the installed and running versions, and version differences in the network.')
    .addHelpText('after', `\nExample:\n  $ galaxy-${kind} version --json\n`)
    .action((flags: CommonCliFlags) =>
      runCommandAndExit(async () => {
        const { result, lines } = await versions(kind, optionsOf(flags).folder);
        printResult(flags, result, () => [`galaxy-${kind} ${packageVersion()}`, ...lines]);
        return 0;
      }, flags),
    );
}

/** Handles `--version` on a terminal by printing the details and exiting. Call this before parsing the command line. */
export async function printVersionIfInteractive(
  kind: DataFolderKind,
  optionsOf: OptionsResolver<unknown>,
): Promise<void> {
  const [flag, ...others] = process.argv.slice(2);
  const isAsked = (flag === '--version' || flag === '-V') && others.length === 0;
  if (!isAsked || !process.stdout.isTTY || !process.stderr.isTTY) return;
  await runCommandAndExit(async () => {
    process.stdout.write(`${packageVersion()}\n`);
    try {
      process.stderr.write(`${(await versions(kind, optionsOf({}).folder)).lines.join('\n')}\n`);
    } catch (error) {
      // The version was printed, so a problem with the data folder does not fail the command.
      process.stderr.write(`${describeError(error)}\n`);
    }
    return 0;
  });
}

async function versions(kind: DataFolderKind, folder: string): Promise<{ result: object; lines: string[] }> {
  const version = packageVersion();
  const format = DataFolder.exists(folder) ? DataFolder.open(folder, kind).info.format : null;
  const running =
    DataFolder.running(folder)?.control === undefined ? undefined : await queryRunningVersion(kind, folder);
  const lines = [
    `This version reads data formats up to ${DATA_FOLDER_FORMAT_VERSION} and works with peers of version ${OLDEST_SUPPORTED_PEER_VERSION} or later.`,
  ];
  if (format === null)
    lines.push(
      `There is no ${kind} in ${folder}. To check another folder, use \`galaxy-${kind} version --data FOLDER\`.`,
    );
  else
    lines.push(
      `${folder} has format ${format}${format < UNGATED_FORMAT_VERSION ? '; this version would upgrade it' : ''}.`,
    );
  if (running !== undefined) {
    const restart =
      compareVersions(running.version, version) < 0 ? ' Restart it to use the newer installed version.' : '';
    lines.push(`The running ${kind} has version ${sanitiseForDisplay(running.version)}.${restart}`, ...running.lines);
  }
  const result = {
    version,
    oldestPeerVersion: OLDEST_SUPPORTED_PEER_VERSION,
    // The format in which a start leaves the folder.
    programFormat: Math.max(format ?? 0, UNGATED_FORMAT_VERSION),
    folder,
    format,
    runningVersion: running?.version ?? null,
    coordinatorVersion: running?.coordinatorVersion ?? null,
  };
  return { result, lines };
}

export function queryRunningVersion(kind: DataFolderKind, folder: string): Promise<RunningVersion> {
  return runWithTimeout(systemClock, RESPONSE_TIMEOUT_MS, undefined, async (limit) => {
    const timeoutError = () => new Error(`The running ${kind} did not respond within ${RESPONSE_TIMEOUT_MS / 1000} s.`);
    const call = (command: string) => raceWithAbortSignal(sendControlCommand(folder, command, {}), limit, timeoutError);
    if (kind === 'node') {
      const { node, network } = nodeStatus.parse(await call('status'));
      const coordinatorVersion = network?.coordinatorVersion;
      return {
        version: node.version,
        coordinatorVersion,
        lines: formatCoordinatorVersionWarning(node.version, coordinatorVersion),
      };
    }
    const listed = await call('peers').catch((error: unknown) => {
      if (!isDomainError(error, 'standby/passive')) throw error;
    });
    // A standby lists no peers.
    if (listed === undefined) return { ...nodeStatus.shape.node.parse(await call('status')), lines: [] };
    const { version, peers } = listing.parse(listed);
    return { version, coordinatorVersion: version, lines: formatPeerVersionSkew(version, peers) };
  });
}
