/**
 * The `backup` and `restore` commands of both programs. The implementation in protocol/ops/backup is loaded on demand.
 */
import type { Command } from 'commander';
import type { ObjectStorageClient } from '../../protocol/blobs/bucket-storage.js';
import type { BackupDeps } from '../../protocol/ops/backup/copying.js';
import { backupErrors } from '../../protocol/ops/backup/errors.js';
import { systemClock } from '../../protocol/runtime/clock.js';
import { DataFolder, type DataFolderKind } from '../../protocol/runtime/data-folder.js';
import { systemRandom } from '../../protocol/runtime/random.js';
import { collectRepeatedFlag, parsePositiveIntegerFlag } from '../cli/arguments.js';
import { addCommonFlags, type CommonCliFlags, formatStartCommand, printResult } from '../cli/options.js';
import { findCallerService } from '../cli/printed-commands.js';
import { createProgressBar } from '../cli/progress.js';
import { runInterruptible } from '../cli/run.js';
import { addBackupEncryptCommand, IDENTITY_FLAG, loadIdentityFile } from './backup-encrypt.js';
import {
  backupResultToJson,
  formatBackupResult,
  formatBackupVerification,
  formatDivergedSnapshots,
  formatPruneResult,
  formatRecipient,
  formatRestoreResult,
  formatSnapshotList,
  listedSnapshotToJson,
  summarizeBackupSnapshot,
} from './backup-text.js';

export interface AddBackupCommandsDeps<T> {
  kind: DataFolderKind;
  optionsOf: (flags: CommonCliFlags) => { options: T; folder: string; configFile: string | undefined };
  /** Opens the repository's S3 bucket. Only the coordinator provides this. */
  openBucket?: (options: T) => Promise<ObjectStorageClient | undefined>;
  /** Asks which of the network's files the backup is going to lack. Undefined for a node. */
  readCompleteness: ((flags: CommonCliFlags) => Promise<{ json: object; text: string[] }>) | undefined;
  /** Loads a test for the stored row which shows that a restored coordinator starts as the standby. */
  loadStandbyTest?: () => Promise<(peerId: string, key: string, value: Uint8Array) => boolean>;
}

interface Flags extends CommonCliFlags {
  keep?: number;
  alsoRemove?: number[];
  acceptTarget?: boolean;
  full?: boolean;
  unencrypted?: boolean;
  identity?: string;
  snapshot?: number;
  sharedFolder?: string;
  storageFolder?: string[];
  skipBucket?: boolean;
  skipDamaged?: boolean;
}

const TARGET = 'the folder that holds the backups';
const JSON_FLAG = ['--json', 'print one JSON object for scripts'] as const;
const ALSO_REMOVE_FLAG = [
  '--also-remove <ids>',
  'also prune these snapshots, such as 7,9, although another copy of the data folder wrote them or they cannot be read',
  (text: string, earlier: number[] = []) => [...earlier, ...text.split(',').map(parsePositiveIntegerFlag)],
] as const;

export function addBackupCommands<T>(
  program: Command,
  { kind, optionsOf, openBucket, readCompleteness, loadStandbyTest }: AddBackupCommandsDeps<T>,
): void {
  const name = `galaxy-${kind}`;
  const example = (...lines: string[]) => `\nExample:\n${lines.map((line) => `  $ ${name} ${line}\n`).join('')}`;
  const backup = program
    .command('backup')
    .description(`Back up the ${kind}, running or stopped; encrypt, list, verify and prune its backups.`)
    .addHelpText('after', example(`backup /backups/${kind} --keep 14`, `backup verify /backups/${kind}`));

  const create = addCommonFlags(backup.command('create', { isDefault: true }))
    .description('Create a backup; the word "create" is optional. Only changes since the last backup are copied.')
    .argument('<target>', `${TARGET}; created if it does not exist`)
    .option('--keep <count>', 'after the backup, keep only this many of the newest snapshots', parsePositiveIntegerFlag)
    .option(...ALSO_REMOVE_FLAG)
    .option('--accept-target', 'back up although the target has vanished or is incomplete; do not use it in a schedule')
    .option('--full', 'read the whole database, so that the snapshot holds no deleted rows')
    .option('--unencrypted', 'do not encrypt this backup, although `backup encrypt` has set a key')
    .addHelpText('after', example(`backup /backups/${kind} --keep 14 --data /srv/galaxy`))
    .action((target: string, flags: Flags) =>
      run(flags, 'Interrupted. Earlier backups are intact.', async (deps, print) => {
        if (flags.alsoRemove !== undefined && flags.keep === undefined) throw backupErrors('needs-keep');
        const { options, folder, configFile } = optionsOf(flags);
        const { takeBackup } = await import('../../protocol/ops/backup/take.js');
        // A file that arrives during the backup may not be in it, so this comes first.
        const { json, text = [] } = (await readCompleteness?.(flags)) ?? {};
        const result = await takeBackup(deps, {
          target,
          folder: DataFolder.open(folder, kind),
          keep: flags.keep,
          alsoRemove: flags.alsoRemove,
          acceptsTarget: flags.acceptTarget,
          full: flags.full,
          unencrypted: flags.unencrypted,
          skipBucket: flags.skipBucket,
          config: configFile === undefined ? undefined : { file: configFile, name: `${name}.yml` },
          openBucket: openBucket && (() => openBucket(options)),
        });
        print({ ...backupResultToJson(result), ...json }, () => [...formatBackupResult(result), ...text]);
        return result.isGood ? 0 : 1;
      }),
    );
  if (openBucket) create.option('--skip-bucket', "do not back up the user files stored in the repository's bucket");

  addBackupEncryptCommand(backup, kind, (flags) => optionsOf(flags).folder);

  backup
    .command('list')
    .description('List the snapshots in a backup folder with their time and size.')
    .argument('<target>', TARGET)
    .option(...JSON_FLAG)
    .addHelpText('after', example(`backup list /backups/${kind}`))
    .action((path: string, flags: Flags) =>
      run(flags, 'Interrupted.', async (deps, print) => {
        const { BackupTarget, toBackupTargetError } = await import('../../protocol/ops/backup/target.js');
        const { listSnapshots } = await import('../../protocol/ops/backup/verify.js');
        // Listing takes no lock, so that it works while a backup is in progress.
        const target = await BackupTarget.open(deps, path, kind);
        const ids = await target.ids().catch((error: unknown) => Promise.reject(toBackupTargetError(path, error)));
        const listed = await listSnapshots(target, ids);
        print({ target: target.path, ...target.info, snapshots: listed.map(listedSnapshotToJson) }, () => [
          ...formatSnapshotList(listed),
          ...formatRecipient(target.info.encryption?.recipient),
        ]);
        return 0;
      }),
    );

  backup
    .command('verify')
    .description('Read all backed-up data and verify its checksums. Exits with 1 if anything is damaged.')
    .argument('<target>', TARGET)
    .option('--snapshot <id>', 'verify only this snapshot', parsePositiveIntegerFlag)
    .option(IDENTITY_FLAG, 'also decrypt everything with the private key in this file; - reads standard input')
    .option(...JSON_FLAG)
    .addHelpText('after', example(`backup verify /backups/${kind}`))
    .action((path: string, flags: Flags) =>
      run(flags, 'Interrupted.', async (deps, print) => {
        const { withLockedBackupTarget } = await import('../../protocol/ops/backup/target.js');
        const { verifyBackups } = await import('../../protocol/ops/backup/verify.js');
        const keys = await loadIdentityFile(flags.identity, deps.signal);
        const verified = await withLockedBackupTarget(deps, { path, kind, use: 'read' }, async (target) => {
          const id = await target.choose(flags.snapshot);
          return verifyBackups(deps, target, flags.snapshot === undefined ? undefined : [id], keys);
        });
        print(verified, () => formatBackupVerification(verified));
        return verified.damaged.length === 0 ? 0 : 1;
      }),
    );

  backup
    .command('prune')
    .description(
      'Remove old snapshots, except those of other copies of the data folder, and the files that no snapshot needs.',
    )
    .argument('<target>', TARGET)
    .requiredOption('--keep <count>', 'number of snapshots to keep', parsePositiveIntegerFlag)
    .option(...ALSO_REMOVE_FLAG)
    .option('--accept-target', 'prune although the target is incomplete')
    .option(...JSON_FLAG)
    .addHelpText('after', example(`backup prune /backups/${kind} --keep 7`))
    .action((path: string, flags: Flags & { keep: number }) =>
      run(flags, 'Interrupted. The snapshots to be kept are intact.', async (deps, print) => {
        const { withLockedBackupTarget } = await import('../../protocol/ops/backup/target.js');
        const { pruneBackups } = await import('../../protocol/ops/backup/prune.js');
        const pruned = await withLockedBackupTarget(deps, { path, kind, use: 'write' }, (target) =>
          pruneBackups(deps, target, flags.keep, {
            alsoRemove: flags.alsoRemove ?? [],
            acceptsTarget: flags.acceptTarget ?? false,
            followsBackup: false,
          }),
        );
        print(pruned, () => [formatPruneResult(pruned), ...formatDivergedSnapshots(pruned)]);
        return 0;
      }),
    );

  const restoring = program
    .command('restore')
    .description(`Restore a data folder from a backup, to replace a lost ${kind}.`)
    .argument('<target>', TARGET)
    .requiredOption('--data <folder>', 'the data folder to create; it must be empty or not exist')
    .option('--snapshot <id>', 'the snapshot to restore (default: the newest)', parsePositiveIntegerFlag)
    .option(IDENTITY_FLAG, 'the file with the private key of an encrypted backup; - reads standard input')
    .option('--skip-damaged', 'skip and list files that are damaged in the backup')
    .option(...JSON_FLAG)
    .addHelpText('after', example(`restore /backups/${kind} --data /srv/galaxy`))
    .action((path: string, flags: Flags & { data: string }) =>
      run(flags, 'Interrupted. Nothing was restored.', async (deps, print) => {
        const { withLockedBackupTarget } = await import('../../protocol/ops/backup/target.js');
        const { restoreBackup } = await import('../../protocol/ops/backup/restore.js');
        const { snapshot: id, sharedFolder, skipBucket, skipDamaged } = flags;
        const keys = await loadIdentityFile(flags.identity, deps.signal);
        const isStandbyRow = await loadStandbyTest?.();
        let isStandby = false;
        const onRow =
          isStandbyRow &&
          ((peerId: string, key: string, value: Uint8Array) => {
            isStandby ||= isStandbyRow(peerId, key, value);
          });
        const restored = await withLockedBackupTarget(deps, { path, kind, use: 'read' }, (target) =>
          restoreBackup(deps, target, {
            folder: flags.data,
            snapshot: id,
            keys,
            sharedFolder,
            storageFolders: flags.storageFolder,
            skipBucket,
            skipDamaged,
            onRow,
          }),
        );
        print({ ...restored, snapshot: summarizeBackupSnapshot(restored.snapshot) }, () => [
          ...formatRestoreResult(restored, isStandby ? 'standby' : kind),
          ...(findCallerService() === 'system'
            ? [
                `If this server has no HTTPS yet, this sets it up and starts the service: sudo ${name} service install --domain DOMAIN`,
              ]
            : []),
          `Next: ${formatStartCommand(name, restored.folder)}`,
        ]);
        return 0;
      }),
    );
  if (openBucket)
    restoring.option('--skip-bucket', "do not restore user files, because the repository's bucket still has them");
  else
    restoring
      .option('--shared-folder <folder>', 'restore user files to this folder, for use with storage.sharedFolder')
      .option(
        '--storage-folder <folder>',
        'spread user files over this storage folder too; may be repeated',
        collectRepeatedFlag,
        [],
      );
}

type PrintResult = (result: object, text: () => string[]) => void;

function run(
  flags: Flags,
  interrupted: string,
  work: (deps: BackupDeps, print: PrintResult) => Promise<number>,
): Promise<never> {
  return runInterruptible(
    async (signal) => {
      const { systemDisk } = await import('../../protocol/blobs/disk.js');
      // Each phase gets a new progress bar, so that the rate and time estimate are reset.
      let phase: { doing: string; bar: ReturnType<typeof createProgressBar> } | undefined;
      const progress: BackupDeps['progress'] = (doing, done, total) => {
        if (done === 0 && total === 0) return;
        if (phase?.doing !== doing) {
          phase?.bar.end();
          phase = { doing, bar: createProgressBar(doing) };
        }
        phase.bar.update(done, total);
      };
      const print: PrintResult = (result, text) => {
        phase?.bar.end();
        printResult(flags, result, text);
      };
      const deps = { clock: systemClock, random: systemRandom, disk: systemDisk, signal, progress };
      return work(deps, print).finally(() => phase?.bar.end());
    },
    { json: flags.json ?? false, interrupted },
  );
}
