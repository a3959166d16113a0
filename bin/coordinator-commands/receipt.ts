/** `galaxy-coordinator receipt verify`: checks whether a drained node's data folder may be deleted. */
import { readFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { type Command, Option } from 'commander';
import { describeAcceptedLeftovers, verifyReceipt } from '../../coordinator/drains/receipts.js';
import { OUTDATED_DRAIN_RECEIPT_FILE } from '../../protocol/calls/handover.js';
import { drainAndReceiptErrors } from '../../protocol/calls/handover-errors.js';
import { sanitiseForDisplay } from '../../protocol/runtime/errors.js';
import { formatBytes, pluralise } from '../../protocol/runtime/text/amounts.js';
import { addCommonFlags, printResult } from '../cli/options.js';
import { runCommandAndExit } from '../cli/run.js';
import { coordinatorCliArgumentErrors } from './errors.js';
import { askReceiptStanding, type ReceiptQueryFlags } from './receipt-query.js';

interface VerifyFlags extends ReceiptQueryFlags {
  coordinator?: string;
  signatureOnly?: boolean;
}

type SignedReceipt = ReturnType<typeof verifyReceipt>;

const EXAMPLE = '\nExample:\n  $ galaxy-coordinator receipt verify uppsala.receipt\n';

export function addDrainReceiptCommands(program: Command): void {
  const receipt = program
    .command('receipt')
    .description('Verify the receipts of drained nodes.')
    .addHelpText('after', EXAMPLE);
  addCommonFlags(receipt.command('verify'))
    .description(
      "Ask the coordinator whether a drain receipt still stands, so that the node's data folder may be deleted. Works on any machine.",
    )
    .argument('<file>', 'the receipt file')
    .option('--coordinator <peer-id>', 'require a signature from this coordinator')
    .option('--url <url>', "the network's address (default: this machine's coordinator, or the address in the receipt)")
    .addOption(
      new Option('--signature-only', 'check only the signature, offline; a void receipt passes too').conflicts('url'),
    )
    .addHelpText('after', EXAMPLE)
    .action((file: string, flags: VerifyFlags) =>
      runCommandAndExit(async () => {
        const text = await readFile(file, 'utf8').catch(async (cause: Error) => {
          if (basename(file) === 'receipt.txt' && (await readRetiredReceipt(file)) !== '') throw createRetiredError();
          throw coordinatorCliArgumentErrors('unreadable', { file, reason: cause.message }, { cause });
        });
        const signed = verifyReceipt(text, flags.coordinator);
        const isConfirmed = !flags.signatureOnly;
        if (isConfirmed) {
          await assertNotRetired(file, text);
          const { state, reason } = await askReceiptStanding(signed, flags);
          if (state === 'void') throw drainAndReceiptErrors('receipt-void', { reason });
          if (state === 'unconfirmed') throw drainAndReceiptErrors('receipt-unconfirmed', { reason });
        }
        printResult(flags, { ...signed, isConfirmed }, () => formatReceipt(signed, isConfirmed));
        return 0;
      }, flags),
    );
}

/** A node renames its receipt when it starts, which is the only trace of a start that no other machine has seen. */
async function assertNotRetired(file: string, text: string): Promise<void> {
  if ((await readRetiredReceipt(file)).trim() === text.trim()) throw createRetiredError();
}

function readRetiredReceipt(beside: string): Promise<string> {
  return readFile(join(dirname(beside), OUTDATED_DRAIN_RECEIPT_FILE), 'utf8').catch(() => '');
}

function createRetiredError(): Error {
  return drainAndReceiptErrors('receipt-void', { reason: 'the node has been started again since' });
}

function formatReceipt({ receipt, signer }: SignedReceipt, isConfirmed: boolean): string[] {
  const { network, name, node, blobs, bytes, accounts, accepted, issuedAt } = receipt;
  return [
    `${isConfirmed ? 'Valid. Signed' : 'The signature is correct. Signed'} by ${signer}, the coordinator of "${network}", at ${new Date(issuedAt).toISOString()}.`,
    `${name} (${node}) was drained: ${pluralise(blobs, 'blob')}, ${formatBytes(bytes)}, ${pluralise(accounts, 'account')}.`,
    describeAcceptedLeftovers(accepted),
    isConfirmed
      ? `The coordinator confirms that the receipt still stands.${accepted ? ' The data folder may be deleted.' : ''}`
      : 'The coordinator was not asked whether the receipt still stands. Do not delete the data folder on this alone.',
  ].map(sanitiseForDisplay);
}
