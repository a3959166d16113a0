/** The `backup encrypt` command of both programs, and the reading of private keys. */
import { createReadStream } from 'node:fs';
import { addAbortSignal } from 'node:stream';
import { type Command, Option } from 'commander';
import type { AgeKeyPair } from '../../protocol/ops/backup/age.js';
import { backupErrors } from '../../protocol/ops/backup/errors.js';
import { DataFolder, type DataFolderKind } from '../../protocol/runtime/data-folder.js';
import { describeError } from '../../protocol/runtime/errors.js';
import { systemRandom } from '../../protocol/runtime/random.js';
import { detectEncodingAndDecode } from '../../protocol/runtime/text/text-file.js';
import {
  addCommonFlags,
  type CommonCliFlags,
  formatDataFlag,
  getProgramLaunchCommand,
  printResult,
} from '../cli/options.js';
import { runInterruptible } from '../cli/run.js';

export const IDENTITY_FLAG = '--identity <file>';
const IDENTITY_BYTES_MAX = 64 * 1024;

interface Flags extends CommonCliFlags {
  recipient?: string;
  proof?: string;
  identity?: string;
  off?: boolean;
}

export function addBackupEncryptCommand(
  backup: Command,
  kind: DataFolderKind,
  folderOf: (flags: CommonCliFlags) => string,
): void {
  const name = `galaxy-${kind}`;
  addCommonFlags(backup.command('encrypt'))
    .description('Encrypt future backups to a public age key, after proving that its private key decrypts.')
    .option('--recipient <key>', 'the public key; prints a message to decrypt where the private key is', (key) =>
      key.trim(),
    )
    .addOption(
      new Option('--proof <code>', 'the decrypted message, which switches encryption on').conflicts([
        'recipient',
        'identity',
      ]),
    )
    .option(IDENTITY_FLAG, 'prove the key here with its private file, which is not stored; - reads standard input')
    .addOption(new Option('--off', 'stop encrypting backups').conflicts(['recipient', 'proof', 'identity']))
    .addHelpText('after', `\nExample:\n  $ ${name} backup encrypt --identity /media/usb/backup-key.txt\n`)
    .action((flags: Flags) =>
      runInterruptible(
        async (signal) => {
          const { path } = DataFolder.open(folderOf(flags), kind);
          const { BackupEncryption } = await import('../../protocol/ops/backup/encryption.js');
          const encryption = new BackupEncryption({ random: systemRandom }, path);
          const before = encryption.key?.recipient ?? null;
          const keys = await loadIdentityFile(flags.identity, signal);
          let challenge: string | null = null;
          if (keys !== undefined) await encryption.enableWithIdentity(chooseKey(keys, flags.recipient));
          else if (flags.recipient !== undefined) challenge = await encryption.createChallenge(flags.recipient);
          else if (flags.proof !== undefined) encryption.enableWithProof(flags.proof);
          else if (flags.off) encryption.disable();
          const recipient = encryption.key?.recipient ?? null;
          printResult(flags, { recipient, challenge }, () =>
            challenge === null
              ? formatSetting(recipient, before)
              : [
                  'Nothing has changed yet. Run this where the private key is, to get a code:',
                  `\nage -d -i KEYFILE <<END\n${challenge}END\n`,
                  `Next: ${getProgramLaunchCommand(name)} backup encrypt --proof CODE ${formatDataFlag(path)}`,
                ],
          );
          return 0;
        },
        { json: flags.json ?? false, interrupted: 'Interrupted.' },
      ),
    );
}

function formatSetting(recipient: string | null, before: string | null): string[] {
  if (recipient === null) return ['New backups are not encrypted. Set a key with --recipient or --identity.'];
  const lines = [`New backups are encrypted to ${recipient}.`];
  if (recipient === before) return lines;
  return [
    ...lines,
    'Keep the private key in two places away from this machine. Nothing can be restored without it.',
    'Existing backups stay as they are. Back up to a new folder, and change scheduled commands to use it.',
  ];
}

function chooseKey(keys: readonly AgeKeyPair[], recipient: string | undefined): AgeKeyPair {
  if (recipient === undefined && keys.length > 1)
    throw backupErrors('bad-identity', { reason: 'it has several keys, so --recipient must name one' });
  const key = keys.find((one) => recipient === undefined || one.recipient === recipient);
  if (key === undefined) throw backupErrors('bad-identity', { reason: 'its key does not belong to --recipient' });
  return key;
}

/**
 * Reads the private keys that --identity names, if it was given.
 * @throws `backup/bad-identity`
 */
export async function loadIdentityFile(
  file: string | undefined,
  signal: AbortSignal,
): Promise<AgeKeyPair[] | undefined> {
  if (file === undefined) return undefined;
  // The error for a missing file would quote the key.
  if (/AGE-SECRET-KEY-1\w{20}/i.test(file))
    throw backupErrors('bad-identity', { reason: 'this is a key, not the name of a file' });
  const { extractAgeKeys } = await import('../../protocol/ops/backup/age.js');
  const { collectBytes } = await import('../../protocol/ops/backup/copying.js');
  const input = addAbortSignal(signal, file === '-' ? process.stdin : createReadStream(file));
  const bytes = await collectBytes(input, IDENTITY_BYTES_MAX).catch((cause: unknown) => {
    throw signal.aborted ? cause : backupErrors('bad-identity', { reason: describeError(cause) }, { cause });
  });
  if (bytes === undefined) throw backupErrors('bad-identity', { reason: 'it is too large for a key' });
  return extractAgeKeys(detectEncodingAndDecode(bytes)?.text ?? '');
}
