/** `galaxy-coordinator entrance`: the nodes that proxy the requests of every user. */
import type { Command } from 'commander';
import type { EntranceRow } from '../../coordinator/app/entrances.js';
import { type CommonFlags, dataFlags, printResult } from '../cli/options.js';
import { runCommand } from '../cli/run.js';
import { ask } from './source.js';

const CHANGES = [
  {
    name: 'approve',
    isApproved: true,
    description: "Let a node proxy every user's requests. It can read them, including keys and passwords.",
    result: [
      "is an entrance. The network's name may now point at it too.",
      'If it runs interactive tools, set interactive.publicUrl there.',
    ],
  },
  {
    name: 'withdraw',
    isApproved: false,
    description: "Take the approval back. The node still proxies for its own institution's users.",
    result: ["is not an entrance. The network's name must not point at it."],
  },
];

export function addEntranceCommands(program: Command): void {
  const entrance = program
    .command('entrance')
    .description("Choose the nodes at which the network's name may point.")
    .addHelpText('after', '\nExample:\n  $ galaxy-coordinator entrance list\n');

  for (const { name, isApproved, description, result } of CHANGES) {
    dataFlags(entrance.command(name))
      .description(description)
      .argument('<node>', 'its PeerId or its name')
      .addHelpText('after', `\nExample:\n  $ galaxy-coordinator entrance ${name} "University of Freiburg"\n`)
      .action((who: string, flags: CommonFlags) =>
        runCommand(async () => {
          const row = (await ask(flags, 'entrance-set', { who, isApproved })) as EntranceRow;
          printResult(flags, { ...row, isApproved }, () => [`${row.name} ${result.join(' ')}`]);
          return 0;
        }, flags),
      );
  }

  dataFlags(entrance.command('list'))
    .description('List the approved entrances.')
    .addHelpText('after', '\nExample:\n  $ galaxy-coordinator entrance list --json\n')
    .action((flags: CommonFlags) =>
      runCommand(async () => {
        const { entrances } = (await ask(flags, 'entrances', {})) as { entrances: EntranceRow[] };
        printResult(flags, { entrances }, () =>
          entrances.length === 0 ? ['No node is an entrance.'] : entrances.map(describe),
        );
        return 0;
      }, flags),
    );
}

function describe({ name, peerId, publicUrl, isServing }: EntranceRow): string {
  return `${name} (${peerId}): ${publicUrl ?? 'no public URL'}, ${isServing ? 'serving' : 'does not answer'}`;
}
