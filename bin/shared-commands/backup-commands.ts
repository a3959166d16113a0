/** `backup` and `restore`, which are the same for both programs. The work is in protocol/ops/backup, loaded when it is asked for. */
import type { Command } from 'commander';
import type { Bucket } from '../../protocol/blobs/offsite.js';
import type { BackupDeps } from '../../protocol/ops/backup/copying.js';
import { systemClock } from '../../protocol/runtime/clock.js';
import { DataFolder, type FolderKind } from '../../protocol/runtime/data-folder.js';
import { systemRandom } from '../../protocol/runtime/random.js';
import { wholeNumber } from '../cli/arguments.js';
import { type CommonFlags, commandName, dataFlags, printResult } from '../cli/options.js';
import { progressBar } from '../cli/progress.js';
import { runInterruptible } from '../cli/run.js';
import {
  listResult,
  listText,
  madeResult,
  madeText,
  prunedText,
  restoredText,
  summaryOf,
  verifiedText,
} from './backup-text.js';

export interface BackupProgram<T> {
  kind: FolderKind;
  optionsOf: (flags: CommonFlags) => { options: T; folder: string; configFile: string | undefined };
  /** Only a coordinator has one. */
  openBucket?: (options: T) => Promise<Bucket | undefined>;
}

interface Flags extends CommonFlags {
  keep?: number;
  snapshot?: number;
  sharedFolder?: string;
  skipBucket?: boolean;
  skipDamaged?: boolean;
}

const TARGET = 'the folder that holds the backups';
const JSON_FLAG = ['--json', 'print one JSON object for scripts'] as const;

export function addBackupCommands<T>(program: Command, { kind, optionsOf, openBucket }: BackupProgram<T>): void {
  const name = `galaxy-${kind}`;
  const example = (...lines: string[]) => `\nExample:\n${lines.map((line) => `  $ ${name} ${line}\n`).join('')}`;
  const backup = program
    .command('backup')
    .description(`Back up the ${kind}, running or stopped; list, verify and prune its backups.`)
    .addHelpText('after', example(`backup /backups/${kind} --keep 14`, `backup verify /backups/${kind}`));

  const create = dataFlags(backup.command('create', { isDefault: true }))
    .description(
      'Make a backup; the word "create" may be left out. Only what has changed since the last one is copied.',
    )
    .argument('<target>', `${TARGET}; it is made when it is not there`)
    .option('--keep <count>', 'afterwards remove all but so many of the newest snapshots', wholeNumber)
    .addHelpText('after', example(`backup /backups/${kind} --keep 14 --data /srv/galaxy`))
    .action((target: string, flags: Flags) =>
      run(flags, 'Interrupted. Earlier backups are whole.', async (deps, say) => {
        const { options, folder, configFile } = optionsOf(flags);
        const { takeBackup } = await import('../../protocol/ops/backup/take.js');
        const made = await takeBackup(deps, {
          ...{ target, folder: DataFolder.open(folder, kind), keep: flags.keep, skipBucket: flags.skipBucket },
          config: configFile === undefined ? undefined : { file: configFile, name: `${name}.yml` },
          openBucket: openBucket && (() => openBucket(options)),
        });
        say(madeResult(made), () => madeText(made));
        return made.isGood ? 0 : 1;
      }),
    );
  if (openBucket) create.option('--skip-bucket', "leave out users' files, which the repository's bucket has");

  backup
    .command('list')
    .description('The snapshots in a target: when each was taken, and how large it is.')
    .argument('<target>', TARGET)
    .option(...JSON_FLAG)
    .addHelpText('after', example(`backup list /backups/${kind}`))
    .action((path: string, flags: Flags) =>
      run(flags, 'Interrupted.', async (deps, say) => {
        const { Target, targetError } = await import('../../protocol/ops/backup/target.js');
        const { listSnapshots } = await import('../../protocol/ops/backup/verify.js');
        // It takes no lock, so that it answers while a backup is under way.
        const target = await Target.open(deps, path, kind);
        const ids = await target.ids().catch((error: unknown) => Promise.reject(targetError(path, error)));
        const listed = await listSnapshots(target, ids);
        say({ target: target.path, ...target.info, snapshots: listed.map(listResult) }, () => listText(listed));
        return 0;
      }),
    );

  backup
    .command('verify')
    .description(
      'Read every byte of the backups and hold it against its hash. Ends with code 1 when something is damaged.',
    )
    .argument('<target>', TARGET)
    .option('--snapshot <id>', 'only this snapshot', wholeNumber)
    .option(...JSON_FLAG)
    .addHelpText('after', example(`backup verify /backups/${kind}`))
    .action((path: string, flags: Flags) =>
      run(flags, 'Interrupted.', async (deps, say) => {
        const { withTarget } = await import('../../protocol/ops/backup/target.js');
        const { verify } = await import('../../protocol/ops/backup/verify.js');
        const verified = await withTarget(deps, { path, kind, use: 'read' }, async (target) => {
          const id = await target.choose(flags.snapshot);
          return verify(deps, target, flags.snapshot === undefined ? await target.ids() : [id]);
        });
        say(verified, () => verifiedText(verified));
        return verified.damaged.length === 0 ? 0 : 1;
      }),
    );

  backup
    .command('prune')
    .description('Remove all but the newest snapshots, and every file that only the others needed.')
    .argument('<target>', TARGET)
    .requiredOption('--keep <count>', 'how many snapshots stay', wholeNumber)
    .option(...JSON_FLAG)
    .addHelpText('after', example(`backup prune /backups/${kind} --keep 7`))
    .action((path: string, flags: Flags & { keep: number }) =>
      run(flags, 'Interrupted. The snapshots that were to stay are whole.', async (deps, say) => {
        const { withTarget } = await import('../../protocol/ops/backup/target.js');
        const { prune } = await import('../../protocol/ops/backup/prune.js');
        const pruned = await withTarget(deps, { path, kind, use: 'write' }, (target) =>
          prune(deps, target, flags.keep),
        );
        say(pruned, () => [prunedText(pruned)]);
        return 0;
      }),
    );

  const restoring = program
    .command('restore')
    .description(`Make a data folder from a backup. It goes on in place of the ${kind} that was lost.`)
    .argument('<target>', TARGET)
    .requiredOption('--data <folder>', 'the new data folder; it is empty, or not there yet')
    .option('--snapshot <id>', 'this snapshot instead of the newest', wholeNumber)
    .option('--skip-damaged', 'leave out files that are damaged in the backup, and name them')
    .option(...JSON_FLAG)
    .addHelpText('after', example(`restore /backups/${kind} --data /srv/galaxy`))
    .action((path: string, flags: Flags & { data: string }) =>
      run(flags, 'Interrupted. Nothing was restored.', async (deps, say) => {
        const { withTarget } = await import('../../protocol/ops/backup/target.js');
        const { restore } = await import('../../protocol/ops/backup/restore.js');
        const { snapshot: id, sharedFolder, skipBucket, skipDamaged } = flags;
        const restored = await withTarget(deps, { path, kind, use: 'read' }, (target) =>
          restore(deps, target, { folder: flags.data, snapshot: id, sharedFolder, skipBucket, skipDamaged }),
        );
        say({ ...restored, snapshot: summaryOf(restored.snapshot) }, () => [
          ...restoredText(restored, kind),
          `Next: ${commandName(name)} start --data ${restored.folder}`,
        ]);
        return 0;
      }),
    );
  if (openBucket) restoring.option('--skip-bucket', "leave out users' files, which the repository's bucket still has");
  else restoring.option('--shared-folder <folder>', "put users' files there, as storage.sharedFolder does");
}

type Say = (result: object, text: () => string[]) => void;

function run(flags: Flags, interrupted: string, work: (deps: BackupDeps, say: Say) => Promise<number>): Promise<never> {
  return runInterruptible(
    async (signal) => {
      const { systemDisk } = await import('../../protocol/blobs/disk.js');
      // Each phase has a bar of its own, because rate and estimate begin anew.
      let phase: { doing: string; bar: ReturnType<typeof progressBar> } | undefined;
      const progress: BackupDeps['progress'] = (doing, done, total) => {
        if (done === 0 && total === 0) return;
        if (phase?.doing !== doing) {
          phase?.bar.end();
          phase = { doing, bar: progressBar(doing) };
        }
        phase.bar.update(done, total);
      };
      const say: Say = (result, text) => {
        phase?.bar.end();
        printResult(flags, result, text);
      };
      const deps = { clock: systemClock, random: systemRandom, disk: systemDisk, signal, progress };
      return work(deps, say).finally(() => phase?.bar.end());
    },
    { json: flags.json ?? false, interrupted },
  );
}
