/** `galaxy-node status`: what the running node says of itself. */
import type { Command } from 'commander';
import type { NodeOptions } from '../../node/options.js';
import { callControl } from '../../protocol/runtime/control.js';
import { type CommonFlags, dataFlags, type OptionsOf, printResult } from '../options.js';
import { runCommand } from '../run.js';

interface NodeStatusText {
  text: string[];
}

export function addStatusCommand(program: Command, optionsOf: OptionsOf<NodeOptions>): void {
  dataFlags(program.command('status'))
    .description('What the node does: users, jobs, what is safe and what is at risk, and a drain under way.')
    .addHelpText('after', '\nExample:\n  $ galaxy-node status --json\n')
    .action((flags: CommonFlags) =>
      runCommand(async () => {
        const { folder } = optionsOf(flags);
        const status = (await callControl(folder, 'status', {})) as Record<string, unknown> & NodeStatusText;
        printResult(flags, status, () => status.text);
        return 0;
      }, flags),
    );
}
