/** Checks whether backups are encrypted. */
import { isAgeProgramUsable } from '../../protocol/ops/backup/age.js';
import { BackupEncryption } from '../../protocol/ops/backup/encryption.js';
import { readBackupStatus } from '../../protocol/ops/backup/record.js';
import type { DataFolder } from '../../protocol/runtime/data-folder.js';
import { systemRandom } from '../../protocol/runtime/random.js';
import { createDoctorOkResult, createDoctorWarning, type DoctorCheckResult } from './findings.js';

export async function checkBackupEncryption({ path, info }: DataFolder): Promise<DoctorCheckResult> {
  const { key } = new BackupEncryption({ random: systemRandom }, path);
  if (key === undefined) {
    const remedy = `Create a key with \`age-keygen\`, and run \`galaxy-${info.kind} backup encrypt --recipient KEY\`.`;
    return readBackupStatus(path).lastBackupAt === null
      ? createDoctorOkResult(`There is no backup yet. \`galaxy-${info.kind} backup encrypt\` sets a key for backups.`)
      : createDoctorWarning("Backups are not encrypted, and hold private keys and all users' data.", remedy);
  }
  const found = `New backups are encrypted to ${key.recipient}.`;
  return (await isAgeProgramUsable())
    ? createDoctorOkResult(found)
    : createDoctorWarning(
        `${found} Large files are encrypted slowly, because the program age is missing or does not work.`,
        'Install it, for example with `apt install age`.',
      );
}
