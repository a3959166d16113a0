/** `galaxy-coordinator receipt verify`: verifies the receipt issued to a drained node. */
import { readFile } from 'node:fs/promises';
import type { Command } from 'commander';
import { verifyReceipt } from '../../coordinator/drains/receipts.js';
import { formatBytes, pluralise } from '../../protocol/runtime/text/amounts.js';
import { printResult } from '../cli/options.js';
import { runCommandAndExit } from '../cli/run.js';

import { coordinatorCliArgumentErrors } from './errors.js';

export function addDrainReceiptCommands(program: Command): void {
  const receipt = program
    .command('receipt')
    .description('Verify the receipts of drained nodes.')
    .addHelpText('after', '\nExample:\n  $ galaxy-coordinator receipt verify uppsala.receipt\n');
  receipt
    .command('verify')
    .description("Verify a drain receipt's signature, and print its signer and contents.")
    .argument('<file>', 'the receipt file')
    .option('--coordinator <peer-id>', 'require a signature from this coordinator')
    .option('--json', 'print one JSON object for scripts')
    .addHelpText('after', '\nExample:\n  $ galaxy-coordinator receipt verify uppsala.receipt\n')
    .action((file: string, flags: { coordinator?: string; json?: boolean }) =>
      runCommandAndExit(async () => {
        const text = await readFile(file, 'utf8').catch((cause: Error) => {
          throw coordinatorCliArgumentErrors('unreadable', { file, reason: cause.message }, { cause });
        });
        const verified = verifyReceipt(text, flags.coordinator);
        printResult(flags, verified, () => receiptText(verified));
        return 0;
      }, flags),
    );
}

function receiptText({ receipt, signer }: ReturnType<typeof verifyReceipt>): string[] {
  return [
    `Valid. Signed by ${signer}, the coordinator of "${receipt.network}", at ${new Date(receipt.issuedAt).toISOString()}.`,
    `${receipt.name} (${receipt.node}) was drained: ${pluralise(receipt.blobs, 'blob')}, ${formatBytes(receipt.bytes)}, ${pluralise(receipt.accounts, 'account')}.`,
  ];
}
