/** The choice of pooling that follows `galaxy-node join`. Its text goes to standard error. */
import type { NodeOptions } from '../../node/options.js';
import { type CommonCliFlags, formatDataFlag, getProgramLaunchCommand } from '../cli/options.js';
import { printNotice } from '../cli/printed-commands.js';
import { promptOffer } from '../cli/prompt.js';

const WHAT_POOLING_MEANS = `
Joining pools storage. Pooling processors is a separate choice: jobs that would wait here run in the free slots of
other nodes, and this node's free slots run theirs while none of its own users is waiting.
A node that runs a job sees its inputs, parameters and results, and its owner's name and email address. It stores the
files for some time, and this node trusts its results. Placement rules and local-only accounts still apply.
`;

/** Asks in a terminal, and returns whether the answer is yes. Otherwise it prints how to turn pooling on later. */
export async function offerPooling(flags: CommonCliFlags, options: NodeOptions, folder: string): Promise<boolean> {
  const { 'jobs.offload': sends, 'jobs.lend': lends } = options;
  if (flags.json || (sends && lends)) return false;
  process.stderr.write(WHAT_POOLING_MEANS);
  const isTerminal = process.stdin.isTTY && process.stdout.isTTY && process.stderr.isTTY;
  // An administrator who has set one of the two options has already chosen.
  if (isTerminal && !sends && !lends && (await promptOffer('Pool job slots with the other members?', flags)))
    return true;
  printNotice(`To turn pooling on${isTerminal ? '' : ', add --pool to `join`, or run'}:
  ${formatPoolCommand(true, folder)}
A workstation can help as a volunteer without joining; see \`galaxy-node pool invite\`.`);
  return false;
}

export function formatPoolCommand(isOn: boolean, folder: string): string {
  return `${getProgramLaunchCommand('galaxy-node')} pool ${isOn ? 'on' : 'off'} ${formatDataFlag(folder)}`;
}
