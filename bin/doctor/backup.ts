/** Checks whether backups are encrypted and in their place, and whether `backup verify` has found damage. */
import { isAgeProgramUsable } from '../../protocol/ops/backup/age.js';
import { isNewestSnapshotMarked } from '../../protocol/ops/backup/damage-marks.js';
import { BackupEncryption } from '../../protocol/ops/backup/encryption.js';
import { listPathsInUse } from '../../protocol/ops/backup/known-targets.js';
import { readBackupStatus, readBackupTargetPaths, readRecordedTargets } from '../../protocol/ops/backup/record.js';
import { sharesDiskWithData } from '../../protocol/ops/backup/shared-disk.js';
import { hasOwnSnapshot, inspectTarget } from '../../protocol/ops/backup/target-check.js';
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

/** Reports the targets that the next backup would refuse, those without a backup of this folder, and backups that share the data's disk. */
export async function checkBackupTargets(folder: DataFolder): Promise<DoctorCheckResult | undefined> {
  const { known, paths, hasBackup } = readRecordedTargets(folder.path);
  const inUse = listPathsInUse(known);
  // An earlier release lists its targets among its exports, and does not say which it still uses.
  const examined = inUse.length > 0 || !hasBackup ? inUse : paths;
  if (examined.length === 0) return undefined;
  const states = await Promise.all(examined.map((path) => readTargetState(folder, path)));
  const listStates = (wanted: TargetState['is']) => states.filter(({ is }) => is === wanted).map(({ text }) => text);
  const [present, unknown] = [listStates('present'), listStates('unknown')];
  const shared = listStates('shared');
  const mayBeRetired = inUse.length === 0 && present.length + shared.length + unknown.length > 0;
  const problems = [...(mayBeRetired ? [] : listStates('vanished')), ...listStates('incomplete')];
  if (problems.length > 0) {
    return createDoctorWarning(
      problems.join(' '),
      'Mount the disk, or finish copying the folder. To go on with it as it is, back up once with --accept-target.',
    );
  }
  const unprotected = mayBeRetired ? [] : [...listStates('blank'), ...listStates('foreign')];
  if (unprotected.length > 0) return createDoctorWarning(unprotected.join(' '), 'Back up there now.');
  // The records also cover the targets that the service's user cannot read.
  const { lastBackupAt, lastSeparateBackupAt } = readBackupStatus(folder.path);
  const isUnprotected = shared.length > 0 || (lastBackupAt !== null && lastSeparateBackupAt === null);
  if (present.length === 0 && isUnprotected) {
    return createDoctorWarning(
      shared.join(' ') || 'The backups are on the same disk as the data.',
      'Back up to another disk or machine, because these would be lost together with the data.',
    );
  }
  return present.length === 0 ? undefined : createDoctorOkResult([...present, ...shared].join(' '));
}

interface TargetState {
  is: 'present' | 'shared' | 'vanished' | 'incomplete' | 'blank' | 'foreign' | 'unknown';
  text: string;
}

async function readTargetState(folder: DataFolder, path: string): Promise<TargetState> {
  let state: TargetState = { is: 'unknown', text: '' };
  const inspect = async () => {
    const { hasVanished, gap, isBlank, contents } = await inspectTarget(folder.path, path);
    if (hasVanished) state = { is: 'vanished', text: `The backups that were written to ${path} are not there.` };
    else if (gap !== undefined) state = { is: 'incomplete', text: `The backups in ${path} are incomplete: ${gap}.` };
    else if (isBlank) state = { is: 'blank', text: `The disk at ${path} has no backup yet.` };
    else if (!(await hasOwnSnapshot(folder, path, contents.ids)))
      state = { is: 'foreign', text: `${path} has no snapshot of this data folder.` };
    else if (sharesDiskWithData(folder.path, path))
      state = { is: 'shared', text: `The backups in ${path} are on the same disk as the data.` };
    else state = { is: 'present', text: `The backups are in ${path}.` };
  };
  // Ignore errors: the service's user cannot read a target that belongs to root.
  await waitAtMost(
    systemClock,
    TARGET_WAIT_MS,
    inspect().catch(() => {}),
  );
  return state;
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
