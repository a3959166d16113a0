/** `galaxy-node join` and `rejoin`: join a network, or resume membership from a restored data folder. */
import type { Command } from 'commander';
import type { NodeOptions } from '../../node/options.js';
import { systemClock } from '../../protocol/runtime/clock.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { DataFolder } from '../../protocol/runtime/data-folder.js';
import { defineErrors, describeError } from '../../protocol/runtime/errors.js';
import { randomHex, systemRandom } from '../../protocol/runtime/random.js';
import {
  addCommonFlags,
  type CommonCliFlags,
  formatStartCommand,
  type OptionsResolver,
  printResult,
} from '../cli/options.js';
import { printNotice } from '../cli/printed-commands.js';
import { createProgressBar } from '../cli/progress.js';
import { runCommandAndExit } from '../cli/run.js';
import { formatPoolCommand, offerPooling } from './join-pooling.js';
import { importNodeServerLazily } from './load-node.js';
import { switchPooling } from './pool-commands.js';

const joinPoolingErrors = defineErrors('join-pooling', {
  unchanged: {
    kind: 'conflict',
    say: 'The node has joined the network, but pooling could not be set: {reason}.',
    mend: 'Do not join again. Remove the cause, and run `{command}`.',
  },
});

interface JoinResponse {
  network: string;
  name: string;
  nodeNumber: number;
  running: boolean;
  reachable: { peer: string; web: string };
}

export function addJoinCommands(program: Command, optionsOf: OptionsResolver<NodeOptions>): void {
  addCommonFlags(program.command('join'))
    .description('Join a network with an invitation from its coordinator. The node may be running or stopped.')
    .argument('<line>', 'the invitation, galaxy-invite:…')
    .option(
      '--pool',
      "also pool job slots, as `pool on` does; a lender sees a job's data and its owner's name and address",
    )
    .option('--no-pool', 'do not pool job slots; without either flag, a terminal asks and a script changes nothing')
    .addHelpText('after', "\nExample:\n  $ galaxy-node join 'galaxy-invite:eyJhbGciOi…'\n")
    .action((line: string, flags: CommonCliFlags & { pool?: boolean }) =>
      runCommandAndExit(async () => {
        const { options, folder } = optionsOf(flags);
        const bar = createProgressBar('joining', 'steps');
        let steps = 0;
        const onProgress = (progress: Record<string, unknown>) => {
          steps = Number(progress.steps ?? 0);
          // Progress is reported when a step starts, so that step is not yet complete.
          bar.update(Number(progress.step ?? 1) - 1, steps, String(progress.doing ?? 'joining'));
        };
        try {
          const joined = DataFolder.running(folder)
            ? ((await sendControlCommand(folder, 'join', { line }, onProgress)) as JoinResponse)
            : await joinStopped(options, folder, line, onProgress);
          bar.update(steps, steps, 'joined');
          bar.end();
          const pooling = flags.pool === undefined ? undefined : await applyPoolingChoice(flags, folder, flags.pool);
          printResult(flags, { ...joined, pooling }, () => [
            `Joined the network "${joined.network}" as ${joined.name} (node ${joined.nodeNumber}).`,
            `Other nodes reach this one: ${joined.reachable.peer}. Browsers: ${joined.reachable.web}.`,
            joined.running ? 'The node is serving.' : `Next: ${formatStartCommand('galaxy-node', folder)}`,
          ]);
          if (flags.pool === undefined && (await offerPooling(flags, options, folder)))
            await applyPoolingChoice(flags, folder, true);
        } finally {
          bar.end();
        }
        return 0;
      }, flags),
    );

  addCommonFlags(program.command('rejoin'))
    .description(
      'Let a data folder restored from a backup replace the lost original. Missing data is fetched from the other nodes.',
    )
    .addHelpText(
      'after',
      '\nExample:\n  $ galaxy-node rejoin --data /srv/galaxy && galaxy-node start --data /srv/galaxy\n',
    )
    .action((flags: CommonCliFlags) =>
      runCommandAndExit(async () => {
        const { folder } = optionsOf(flags);
        const data = DataFolder.open(folder, 'node').lock(new Date().toISOString());
        try {
          const { peerId, storeId } = data.beginAnew(randomHex(systemRandom, 16), systemClock.now());
          const { inheritBlobFolders } = await import('../../protocol/blobs/shared-folder.js');
          await inheritBlobFolders({ clock: systemClock, random: systemRandom }, data.path);
          printResult(flags, { folder, peerId, storeId }, () => [
            `${folder} will resume as ${peerId} at its next start. Never start another copy of this folder.`,
            `Next: ${formatStartCommand('galaxy-node', folder)}`,
          ]);
        } finally {
          data.unlock();
        }
        return 0;
      }, flags),
    );
}

/** The node is a member by now, so an error must not suggest that joining has failed. */
async function applyPoolingChoice(flags: CommonCliFlags, folder: string, isOn: boolean) {
  try {
    const { result, text } = await switchPooling(flags, folder, isOn);
    if (!flags.json) printNotice(text.join('\n'));
    return { offload: result.offload, lend: result.lend };
  } catch (cause) {
    const data = { reason: describeError(cause).replace(/\.$/, ''), command: formatPoolCommand(isOn, folder) };
    throw joinPoolingErrors('unchanged', data, { cause });
  }
}

async function joinStopped(
  options: NodeOptions,
  folder: string,
  line: string,
  onProgress: (progress: Record<string, unknown>) => void,
): Promise<JoinResponse> {
  const { openCore } = await importNodeServerLazily();
  const core = await openCore(options, DataFolder.open(folder, 'node'));
  try {
    return { ...(await core.join(line, onProgress)), running: false };
  } finally {
    await core.close();
  }
}
