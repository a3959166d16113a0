/** `galaxy-coordinator entrance`: the nodes that proxy the requests of every user. */
import type { Command } from 'commander';
import type { EntranceNodeListEntry } from '../../coordinator/app/entrances.js';
import { addCommonFlags, type CommonCliFlags, printResult } from '../cli/options.js';
import { runCommandAndExit } from '../cli/run.js';
import { sendCoordinatorCommand } from './source.js';

const CHANGES = [
  {
    name: 'approve',
    isApproved: true,
    description:
      "Allow a node to proxy every user's requests. The node can read them, including API keys and passwords.",
    result: [
      "is an entrance. The network's DNS name may now point to it too.",
      'If the node runs interactive tools, set its interactive.publicUrl option.',
    ],
  },
  {
    name: 'withdraw',
    isApproved: false,
    description: "Withdraw a node's approval as an entrance. It still proxies for its own institution's users.",
    result: ["is not an entrance. The network's DNS name must not point to it."],
  },
];

export function addEntranceNodeCommands(program: Command): void {
  const entrance = program
    .command('entrance')
    .description("Manage entrances: the nodes to which the network's DNS name may point.")
    .addHelpText('after', '\nExample:\n  $ galaxy-coordinator entrance list\n');

  for (const { name, isApproved, description, result } of CHANGES) {
    addCommonFlags(entrance.command(name))
      .description(description)
      .argument('<node>', "the node's name or PeerId")
      .addHelpText('after', `\nExample:\n  $ galaxy-coordinator entrance ${name} "University of Freiburg"\n`)
      .action((who: string, flags: CommonCliFlags) =>
        runCommandAndExit(async () => {
          const row = (await sendCoordinatorCommand(flags, 'entrance-set', {
            who,
            isApproved,
          })) as EntranceNodeListEntry;
          printResult(flags, { ...row, isApproved }, () => [`${row.name} ${result.join(' ')}`]);
          return 0;
        }, flags),
      );
  }

  addCommonFlags(entrance.command('list'))
    .description('List the approved entrances.')
    .addHelpText('after', '\nExample:\n  $ galaxy-coordinator entrance list --json\n')
    .action((flags: CommonCliFlags) =>
      runCommandAndExit(async () => {
        const { entrances } = (await sendCoordinatorCommand(flags, 'entrances', {})) as {
          entrances: EntranceNodeListEntry[];
        };
        printResult(flags, { entrances }, () =>
          entrances.length === 0 ? ['No node is an entrance.'] : entrances.map(describe),
        );
        return 0;
      }, flags),
    );
}

function describe({ name, peerId, publicUrl, isServing }: EntranceNodeListEntry): string {
  return `${name} (${peerId}): ${publicUrl ?? 'no public URL'}, ${isServing ? 'serving' : 'not responding'}`;
}
