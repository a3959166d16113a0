/** `galaxy-node join` and `rejoin`: join a network, or resume membership from a restored data folder. */
import type { Command } from 'commander';
import type { NodeOptions } from '../../node/options.js';
import { systemClock } from '../../protocol/runtime/clock.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { DataFolder } from '../../protocol/runtime/data-folder.js';
import { randomHex, systemRandom } from '../../protocol/runtime/random.js';
import {
  addCommonFlags,
  type CommonCliFlags,
  formatDataFlag,
  getProgramLaunchCommand,
  type OptionsResolver,
  printResult,
} from '../cli/options.js';
import { createProgressBar } from '../cli/progress.js';
import { runCommandAndExit } from '../cli/run.js';
import { importNodeServerLazily } from './load-node.js';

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
    .addHelpText('after', "\nExample:\n  $ galaxy-node join 'galaxy-invite:eyJhbGciOi…'\n")
    .action((line: string, flags: CommonCliFlags) =>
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
          printResult(flags, joined, () => [
            `Joined the network "${joined.network}" as ${joined.name} (node ${joined.nodeNumber}).`,
            `Other nodes reach this one: ${joined.reachable.peer}. Browsers: ${joined.reachable.web}.`,
            joined.running
              ? 'The node is serving.'
              : `Next: ${getProgramLaunchCommand('galaxy-node')} start ${formatDataFlag(folder)}`,
          ]);
          // Scripts read the last line of standard output.
          if (!flags.json && !(options['jobs.offload'] && options['jobs.lend']))
            process.stderr.write(explainPooling(folder));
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
            `Next: ${getProgramLaunchCommand('galaxy-node')} start ${formatDataFlag(folder)}`,
          ]);
        } finally {
          data.unlock();
        }
        return 0;
      }, flags),
    );
}

function explainPooling(folder: string): string {
  const program = getProgramLaunchCommand('galaxy-node');
  return `
Joining pools storage. Pooling processors is a separate choice: jobs that would wait here run in the free slots of
other nodes, and this node's free slots run theirs. A node that runs a job sees its inputs. To turn it on:
  ${program} pool on ${formatDataFlag(folder)}
A workstation can help as a volunteer without joining; see \`galaxy-node pool invite\`.
`;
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
