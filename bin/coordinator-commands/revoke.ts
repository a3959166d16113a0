/** `galaxy-coordinator revoke` and `dismiss-loss`: remove a node from the network, and end the report of what was lost. */

import type { Command } from 'commander';
import type { RevocationPreview } from '../../coordinator/app/revocation.js';
import { sanitiseListForDisplay } from '../../protocol/runtime/errors.js';
import { addCommonFlags, type CommonCliFlags, printResult } from '../cli/options.js';
import { printNotice } from '../cli/printed-commands.js';
import { promptConfirmation } from '../cli/prompt.js';
import { runCommandAndExit, runInterruptible } from '../cli/run.js';
import { sendCoordinatorCommand } from './source.js';

type RevokeFlags = CommonCliFlags & { reason: string; dryRun?: boolean; yes?: boolean };

export function addRevokeCommands(program: Command): void {
  addCommonFlags(program.command('revoke'))
    .description(
      "Revoke a node's membership of the network, immediately and permanently. Asks first if it may have the only copy of any data.",
    )
    .argument('<peer>', "the node's name or PeerId")
    .requiredOption('--reason <text>', 'reason for the revocation, visible to all members')
    .option('--dry-run', 'only say what would be lost')
    .option('--yes', 'revoke it without asking, even if data is lost')
    .addHelpText('after', '\nExample:\n  $ galaxy-coordinator revoke 12D3KooW… --reason "key was stolen" --dry-run\n')
    .action((who: string, flags: RevokeFlags) =>
      runInterruptible(async (signal) => {
        const result = flags.dryRun ? await fetchPreview(who, flags) : await revoke(who, flags, signal);
        printResult(flags, result, () => (flags.dryRun ? formatPreview : formatRevocation)(result));
        return 0;
      }, flags),
    );

  addCommonFlags(program.command('dismiss-loss'))
    .description('Stop reporting the data that was lost with a revoked node, to you and to its users.')
    .argument('<peer>', "the revoked node's name or PeerId")
    .addHelpText('after', '\nExample:\n  $ galaxy-coordinator dismiss-loss "Uppsala University"\n')
    .action((who: string, flags: CommonCliFlags) =>
      runCommandAndExit(async () => {
        const result = (await sendCoordinatorCommand(flags, 'dismiss-loss', { who })) as { name: string };
        const text = `The loss at ${result.name} is no longer reported. Datasets stay marked while their files are lost.`;
        printResult(flags, result, () => [sanitiseListForDisplay(text)]);
        return 0;
      }, flags),
    );
}

async function fetchPreview(who: string, flags: CommonCliFlags): Promise<RevocationPreview> {
  return (await sendCoordinatorCommand(flags, 'revoke-preview', { who })) as RevocationPreview;
}

/** The coordinator rejects a loss that was not accepted, so a script without --yes gets that error. */
async function revoke(who: string, flags: RevokeFlags, signal: AbortSignal): Promise<RevocationPreview> {
  const request = { who, reason: flags.reason, acceptsLoss: flags.yes ?? false };
  const preview = !flags.yes && !flags.json && process.stdin.isTTY ? await fetchPreview(who, flags) : undefined;
  if (preview?.needsConfirmation) {
    printNotice(formatPreview(preview).join('\n'));
    await promptConfirmation('Revoke it anyway?', signal);
    Object.assign(request, { who: preview.peerId, acceptsLoss: true });
  }
  return (await sendCoordinatorCommand(flags, 'revoke', request)) as RevocationPreview;
}

function formatPreview({ name, peerId, losses, needsConfirmation }: RevocationPreview): string[] {
  const verdict = needsConfirmation
    ? 'What only it has would be lost to the network:'
    : 'It has reported nothing that only it has, which only a drain proves.';
  const advice =
    'To lose nothing, ask its administrator to start it if necessary, and to run `galaxy-node drain` instead.';
  return [
    `${name} (${peerId}) has not been revoked. ${verdict}`,
    ...losses.map((loss) => `  ${loss}`),
    ...(losses.length > 0 ? [advice] : []),
  ].map(sanitiseListForDisplay);
}

function formatRevocation({ name, peerId, losses }: RevocationPreview): string[] {
  const advice = losses.length > 0 ? ['Ask its administrator to keep the data folder:'] : [];
  return [`${name} (${peerId}) no longer belongs to the network.`, ...advice, ...losses.map((loss) => `  ${loss}`)].map(
    sanitiseListForDisplay,
  );
}
