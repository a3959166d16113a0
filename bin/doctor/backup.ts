/** Checks whether backups are encrypted, and whether `backup verify` has found damage. */
import { isAgeProgramUsable } from '../../protocol/ops/backup/age.js';
import { isNewestSnapshotMarked } from '../../protocol/ops/backup/damage-marks.js';
import { BackupEncryption } from '../../protocol/ops/backup/encryption.js';
import { readBackupStatus, readBackupTargetPaths } from '../../protocol/ops/backup/record.js';
import { systemClock } from '../../protocol/runtime/clock.js';
import type { DataFolder } from '../../protocol/runtime/data-folder.js';
import { systemRandom } from '../../protocol/runtime/random.js';
import { waitAtMost } from '../../protocol/runtime/waiting/deadline.js';
import { createDoctorOkResult, createDoctorWarning, type DoctorCheckResult } from './findings.js';

/** A target may be on a network disk that does not respond. */
const TARGET_WAIT_MS = 5000;

/** Passes over targets that cannot be read, because their disks are often taken away. */
export async function checkBackupDamage(folder: string): Promise<DoctorCheckResult | undefined> {
  const damaged: string[] = [];
  const inspectAll = async () => {
    for (const target of readBackupTargetPaths(folder)) if (await isNewestSnapshotMarked(target)) damaged.push(target);
  };
  await waitAtMost(systemClock, TARGET_WAIT_MS, inspectAll());
  if (damaged.length === 0) return undefined;
  return createDoctorWarning(
    `The newest snapshot in ${damaged.join(' and ')} has failed a verification.`,
    'Check the disk, create a new backup, and verify it.',
  );
}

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
