/** `galaxy-node storage …`: adds, empties, frees and removes the folders with a running or stopped node's files. */
import { resolve } from 'node:path';
import type { Command } from 'commander';
import type { ReclaimResult } from '../../node/commands/reclaim.js';
import type { StorageCommandResult, StorageCommands } from '../../node/commands/storage.js';
import type { NodeOptions } from '../../node/options.js';
import type { EmptyingProgress } from '../../protocol/blobs/storage-folders.js';
import { type ControlCommandProgressCallback, sendControlCommand } from '../../protocol/runtime/control.js';
import { DataFolder } from '../../protocol/runtime/data-folder.js';
import { formatBytes, pluralise } from '../../protocol/runtime/text/amounts.js';
import { formatColumns } from '../cli/columns.js';
import { addCommonFlags, type CommonCliFlags, type OptionsResolver, printResult } from '../cli/options.js';
import { createProgressBar, type ProgressBar } from '../cli/progress.js';
import { promptConfirmation } from '../cli/prompt.js';
import { runInterruptible } from '../cli/run.js';
import { importNodeServerLazily } from './load-node.js';
import { createReclaimProgress, formatReclaimResult } from './storage-reclaim.js';

type Ask = (
  command: keyof StorageCommands,
  args?: Record<string, unknown>,
  onProgress?: ControlCommandProgressCallback,
) => Promise<StorageCommandResult>;

export function addStorageCommands(program: Command, optionsOf: OptionsResolver<NodeOptions>): void {
  const storage = program
    .command('storage')
    .description("Manage the folders that hold this node's files: free space, add a disk, or empty and remove one.")
    .addHelpText('after', '\nExample:\n  $ galaxy-node storage add /mnt/disk2/galaxy\n');
  const define = (name: string, description: string, example = '') =>
    addCommonFlags(storage.command(name))
      .description(description)
      .addHelpText('after', `\nExample:\n  $ galaxy-node storage ${name}${example}\n`);
  const run = (flags: CommonCliFlags, work: (ask: Ask, signal: AbortSignal) => Promise<void>) =>
    runInterruptible(
      async (signal) => {
        const ask: Ask = async (...request) =>
          (await runStorageCommand(optionsOf(flags), signal, ...request)) as StorageCommandResult;
        await work(ask, signal);
        return 0;
      },
      { json: flags.json ?? false, interrupted: 'Interrupted. The node continues an emptying that has begun.' },
    );
  const print = (flags: CommonCliFlags, result: StorageCommandResult, headline: string) =>
    printResult(flags, result, () => [[headline, ...(result.notes ?? [])].join(' '), '', ...formatFolders(result)]);

  define('list', 'List the storage folders with their state, content and free space.').action((flags: CommonCliFlags) =>
    run(flags, async (ask) => {
      const result = await ask('storage-list');
      printResult(flags, result, () => formatFolders(result));
    }),
  );
  define('add', 'Store files in a further folder too, or cancel the emptying of one.', ' /mnt/disk2/galaxy')
    .argument('<folder>', "an empty folder that the node's system user may write")
    .option('--now', 'use it at once, although the jobs that are already running can read it')
    .action((folder: string, flags: CommonCliFlags & { now?: boolean }) =>
      run(flags, async (ask) => {
        const result = await ask('storage-add', { folder: resolve(folder), now: flags.now ?? false });
        const state = result.folders.find(({ path }) => path === result.folder)?.state;
        if (state === 'read-only') return print(flags, result, `The node only reads the files in ${result.folder}.`);
        print(flags, result, `The node ${state === 'waiting' ? 'will store' : 'stores'} files in ${result.folder}.`);
      }),
    );
  define('reclaim', "Delete this node's copies of purged files now, before their grace period ends.", ' --dry-run')
    .option('--dry-run', 'show what would be deleted and what must wait, and delete nothing')
    .action((flags: CommonCliFlags & { dryRun?: boolean }) =>
      runInterruptible(
        async (signal) => {
          const request = ['storage-reclaim', { dryRun: flags.dryRun ?? false }, createReclaimProgress()] as const;
          const result = (await runStorageCommand(optionsOf(flags), signal, ...request)) as ReclaimResult;
          printResult(flags, result, () => formatReclaimResult(result));
          return result.problem === null ? 0 : 1;
        },
        { json: flags.json ?? false, interrupted: 'Interrupted. Run the command again to delete the remaining files.' },
      ),
    );
  define('take-over', 'Let this data folder write to and delete from the storage of the one that it replaces.')
    .argument('[folder]', 'a folder from `storage list` (default: all that belong to another data folder)')
    .action((folder: string | undefined, flags: CommonCliFlags) =>
      run(flags, async (ask) => {
        const result = await ask('storage-take-over', { folder: folder && resolve(folder) });
        const taken = result.taken?.join(', ');
        print(
          flags,
          result,
          taken
            ? `This data folder now owns ${taken}. Never run the former owner again.`
            : 'There is nothing to take over.',
        );
      }),
    );
  define('empty', "Move a folder's files to the other folders, while the node serves.", ' /mnt/disk2/galaxy')
    .argument('<folder>', 'a folder from `storage list`')
    .option('--no-wait', 'return at once; the node moves the files in the background')
    .action((folder: string, flags: CommonCliFlags & { wait: boolean }) =>
      run(flags, async (ask) => {
        const progress = createEmptyingProgress();
        const args = { folder: resolve(folder), wait: flags.wait };
        const result = await ask('storage-empty', args, progress.update).finally(progress.end);
        const { state, isFirst, otherOwner } = result.folders.find(({ path }) => path === result.folder) ?? {};
        if (otherOwner !== undefined) {
          const done = state === 'emptied' ? 'have been' : 'are being';
          return print(
            flags,
            result,
            `The files in ${result.folder} ${done} copied. They stay there for ${otherOwner}.`,
          );
        }
        const next = isFirst
          ? 'Uploads and jobs still use its disk.'
          : 'Its disk may be unplugged. Next: `galaxy-node storage remove`.';
        print(flags, result, `${result.folder} ${state === 'emptied' ? `is empty. ${next}` : 'is being emptied.'}`);
      }),
    );
  define('remove', 'Stop using a folder that has been emptied.', ' /mnt/disk2/galaxy')
    .argument('<folder>', 'a folder from `storage list`')
    .option('--abandon', 'remove it although it has files, because its disk is permanently lost')
    .option('--yes', 'do not ask for confirmation')
    .action((folder: string, flags: CommonCliFlags & { abandon?: boolean; yes?: boolean }) =>
      run(flags, async (ask, signal) => {
        if (flags.abandon && !flags.yes)
          await promptConfirmation(`Files in ${folder} that no other node holds will be lost. Abandon it?`, signal);
        const result = await ask('storage-remove', { folder: resolve(folder), abandon: flags.abandon ?? false });
        print(flags, result, `The node no longer uses ${result.folder}.`);
      }),
    );
}

async function runStorageCommand(
  { folder, options: configured }: { folder: string; options: NodeOptions },
  signal: AbortSignal,
  command: keyof StorageCommands | 'storage-reclaim',
  args: Record<string, unknown> = {},
  onProgress: ControlCommandProgressCallback = () => {},
): Promise<unknown> {
  if (DataFolder.running(folder)) return sendControlCommand(folder, command, args, onProgress, signal);
  // The node's log would break up the progress bar.
  const options = { ...configured, logLevel: configured.logLevel === 'info' ? 'warn' : configured.logLevel };
  const { openCore } = await importNodeServerLazily();
  const core = await openCore(options, DataFolder.open(folder, 'node'));
  try {
    const handler = command === 'storage-reclaim' ? core.reclaimSpace : (await core.openStorageCommands())?.[command];
    return await handler?.(args, onProgress, signal);
  } finally {
    await core.close();
  }
}

function createEmptyingProgress(): { update: ControlCommandProgressCallback; end(): void } {
  let bar: ProgressBar | undefined;
  let total = 0;
  let isWaiting = false;
  return {
    update(progress) {
      const { files, bytes, oldCopies } = progress as unknown as EmptyingProgress;
      total = Math.max(total, bytes);
      if (isWaiting || total === 0) return;
      bar ??= createProgressBar('moving files');
      bar.update(total - bytes, total);
      if (files > 0 || oldCopies === 0) return;
      isWaiting = true;
      bar.end();
      process.stderr.write('All files are copied. Waiting until no job, request or backup reads the old copies.\n');
    },
    end() {
      if (!isWaiting) bar?.end();
    },
  };
}

function formatFolders({ folders, unavailable }: StorageCommandResult): string[] {
  const size = (bytes: number | null) => (bytes === null ? '-' : formatBytes(bytes));
  const rows = folders.map(({ path, state, files, bytes, freeBytes, sizeBytes }) => [
    ...[path, state, String(files ?? '-')],
    ...[bytes, freeBytes, sizeBytes].map(size),
  ]);
  const absent = `${pluralise(unavailable.files, 'file')}, ${formatBytes(unavailable.bytes)}`;
  return [
    ...formatColumns([['FOLDER', 'STATE', 'FILES', 'STORED', 'FREE', 'DISK'], ...rows]),
    ...folders.flatMap(({ path, problem }) => (problem === null ? [] : [`${path}: ${problem}`])),
    ...(unavailable.files > 0 ? [`Not available on this node: ${absent}.`] : []),
  ];
}
