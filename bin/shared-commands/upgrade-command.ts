/**
 * The `upgrade` command of both programs: previews or runs the data folder migration that startup would perform, or
 * restores the copy from before it.
 */

import { rm } from 'node:fs/promises';
import { type Command, Option } from 'commander';
import { systemClock } from '../../protocol/runtime/clock.js';
import { DataFolder, type DataFolderKind, UNGATED_FORMAT_VERSION } from '../../protocol/runtime/data-folder.js';
import { packageVersion } from '../../protocol/runtime/package.js';
import { randomHex, systemRandom } from '../../protocol/runtime/random.js';
import { dataFolderUpgradeErrors } from '../../protocol/runtime/store/migrations/errors.js';
import type { DataFolderMigration } from '../../protocol/runtime/store/migrations/migration.js';
import type { PreMigrationDatabaseCopy } from '../../protocol/runtime/store/migrations/rollback-copy.js';
import type {
  DataFolderUpgradeDeps,
  DataFolderUpgradeProgress,
} from '../../protocol/runtime/store/migrations/upgrade.js';
import { formatBytes, formatUtcDateTime } from '../../protocol/runtime/text/amounts.js';
import { addCommonFlags, type CommonCliFlags, type OptionsResolver, printResult } from '../cli/options.js';
import { describeOutdatedMachines, selectOutdatedMachines } from '../cli/outdated-machines.js';
import { createProgressBar, type ProgressBar } from '../cli/progress.js';
import { runCommandAndExit } from '../cli/run.js';
import { queryRunningVersion } from './version-command.js';

interface UpgradeFlags extends CommonCliFlags {
  check?: boolean;
  undo?: boolean;
  fromCopy?: boolean;
  clean?: boolean;
}

interface CommandOutput {
  result: object;
  lines: string[];
}

/** Imports the migration modules on demand. They load the database library, which would slow down other commands. */
async function load() {
  return {
    ...(await import('../../protocol/runtime/store/migrations/upgrade.js')),
    ...(await import('../../protocol/runtime/store/migrations/rollback-copy.js')),
    ...(await import('../../protocol/runtime/store/migrations/store-format.js')),
    ...(await import('../../protocol/runtime/store/store.js')),
    ...(await import('../../protocol/runtime/logging/logger.js')),
  };
}

export function addDataFolderUpgradeCommand<T>(
  program: Command,
  kind: DataFolderKind,
  optionsOf: OptionsResolver<T>,
  migrationsOf: () => Promise<readonly DataFolderMigration[]>,
): void {
  addCommonFlags(program.command('upgrade'))
    .description(
      `Upgrade a stopped ${kind}'s data folder to this version's format (as starting does), or undo an upgrade.`,
    )
    .addOption(
      new Option('--check', 'show what an upgrade would do without changing anything').conflicts(['undo', 'clean']),
    )
    .addOption(new Option('--undo', 'return to the previous format; needs --from-copy').conflicts('clean'))
    .option('--from-copy', 'with --undo: restore the copy of the store from before the upgrade')
    .option(
      '--clean',
      `delete the copies of the store saved by earlier upgrades${kind === 'node' ? ', and old web clients' : ''}`,
    )
    .addHelpText(
      'after',
      `\nExample:\n  $ galaxy-${kind} upgrade --check\n  $ galaxy-${kind} upgrade --undo --from-copy\n`,
    )
    .action((flags: UpgradeFlags) =>
      runCommandAndExit(async () => {
        if (flags.fromCopy && !flags.undo)
          throw dataFolderUpgradeErrors('flags', { reason: '--from-copy requires --undo' });
        const { folder: path } = optionsOf(flags);
        const folder = DataFolder.open(path, kind);
        // Up to 0.6.0 this kept all data, so it must not restore the copy unasked.
        if (flags.undo && !flags.fromCopy)
          throw dataFolderUpgradeErrors('only-from-copy', { folder: path, found: folder.info.format });
        const migrations = await migrationsOf();
        const act = flags.check ? check : flags.clean ? clean : change;
        const { result, lines } = await act(folder, migrations, flags);
        printResult(flags, { folder: path, ...result }, () => lines);
        return 0;
      }, flags),
    );
}

async function check(folder: DataFolder, migrations: readonly DataFolderMigration[]): Promise<CommandOutput> {
  const { getPendingMigrations, listRollbackCopies, getKeyValueStoreSizeBytes, LEVELDB_FOLDER_NAME } = await load();
  const pending = getPendingMigrations({ folder, migrations });
  const format = pending[0] === undefined ? folder.info.format : pending[0].to - 1;
  const programFormat = Math.max(format, UNGATED_FORMAT_VERSION);
  const steps = pending.flatMap(({ forward }) => forward.map(({ doing }) => doing));
  const bytes = getKeyValueStoreSizeBytes(folder.file(LEVELDB_FOLDER_NAME));
  const copies = listRollbackCopies(folder);
  const pid = DataFolder.running(folder.path)?.pid ?? null;
  const due = [
    `${folder.path} has format ${format}. This version will upgrade it to format ${programFormat} at its next start:`,
    ...[`copying the store (${formatBytes(bytes)} at most)`, ...steps].map((step) => `  ${step}`),
    ...(pid === null ? [] : [`Process ${pid} is using the folder. Nothing changes until it has stopped.`]),
  ];
  const { listKnownMachines } = await import('../cli/known-machines.js');
  const outdated = selectOutdatedMachines(await listKnownMachines(folder));
  const warnings = describeOutdatedMachines(outdated).flatMap(({ problem, remedy }) => [problem, `  ${remedy}`]);
  const current = [`${folder.path} has format ${format}, which is up to date.`];
  return {
    result: {
      format,
      programFormat,
      isDue: pending.length > 0,
      steps,
      storeBytes: bytes,
      pid,
      copies,
      outdated,
    },
    lines: [...(pending.length > 0 ? due : current), ...copies.map(copyText), ...warnings],
  };
}

/** Deletes the pre-upgrade copies of the store. Works while the server runs, but not during an unfinished migration. */
async function clean(folder: DataFolder): Promise<CommandOutput> {
  const { readFormatVersions, isMigrationRollbackInProgress, listRollbackCopies, removeRollbackCopies } = await load();
  const formats = readFormatVersions(folder);
  const isRunning = DataFolder.running(folder.path) !== undefined;
  if (
    formats.store !== formats.folder ||
    isMigrationRollbackInProgress(folder) ||
    (isRunning && formats.folder < UNGATED_FORMAT_VERSION)
  ) {
    throw dataFolderUpgradeErrors('unfinished', { folder: folder.path });
  }
  const removed = listRollbackCopies(folder);
  removeRollbackCopies(folder);
  const lines = removed.map(({ path, bytes }) => `Deleted ${path} (${formatBytes(bytes)}).`);
  if (lines.length === 0) lines.push('There are no copies of the store to delete.');
  const removedClients = await removeOldWebClients(folder, isRunning);
  lines.push(...removedClients.map((path) => `Deleted the web client of an earlier release, ${path}.`));
  return { result: { removed, removedClients }, lines };
}

async function removeOldWebClients({ path, info }: DataFolder, isRunning: boolean): Promise<string[]> {
  const { listOldWebClients } = await import('../../node/remote/assets/old-clients.js');
  const clients = await listOldWebClients(path);
  if (clients.length === 0) return [];
  // A node that has not been restarted since the installation still serves its old client.
  if (isRunning && (await queryRunningVersion(info.kind, path)).version !== packageVersion()) return [];
  for (const client of clients) await rm(client, { recursive: true });
  return clients;
}

async function change(
  folder: DataFolder,
  migrations: readonly DataFolderMigration[],
  flags: UpgradeFlags,
): Promise<CommandOutput> {
  const {
    upgradeDataFolder,
    restorePreUpgradeCopy,
    findRollbackCopy,
    levelStoreFactory,
    createLogger,
    GATED_FORMAT_MIGRATION,
  } = await load();
  const { kind } = folder.info;
  const bars = new Bars();
  const log = createLogger({ level: 'warn', name: `galaxy-${kind}` });
  const onProgress = (progress: DataFolderUpgradeProgress) => bars.show(progress);
  const deps: DataFolderUpgradeDeps = {
    folder,
    migrations,
    stores: levelStoreFactory,
    clock: systemClock,
    log,
    onProgress,
  };
  folder.lock(new Date().toISOString());
  try {
    const undo = () => restorePreUpgradeCopy(deps, randomHex(systemRandom, 16));
    const done = { isRestored: false, ...(await (flags.undo ? undo() : upgradeDataFolder(deps))) };
    if (done.from === done.to) {
      return { result: done, lines: [`${folder.path} has format ${done.to}, which is up to date.`] };
    }
    const copy = findRollbackCopy(folder, done.from);
    const older = [...migrations, GATED_FORMAT_MIGRATION].find(({ to }) => to === done.from)?.versionBefore;
    const restored = [
      'Data written since the upgrade is no longer in the store.',
      'A member gets its accounts back from the other nodes, once it runs a version that its network admits.',
    ];
    const lines = [
      `Converted ${folder.path} from format ${done.from} to format ${done.to}.`,
      ...(copy === undefined ? [] : [copyText(copy)]),
      ...(done.isRestored ? restored : []),
      ...(flags.undo
        ? [`Next: install and start version ${older}. Starting this version would upgrade the folder again.`]
        : []),
    ];
    return { result: { ...done, copy: copy?.path ?? null }, lines };
  } finally {
    bars.end();
    folder.unlock();
  }
}

function copyText({ format, takenAt, path, bytes }: PreMigrationDatabaseCopy): string {
  return `A copy of the store in format ${format}, from ${formatUtcDateTime(takenAt)}, is in ${path} (${formatBytes(bytes)}).`;
}

/** Shows a separate progress bar for each migration step, because the steps use different units. */
class Bars {
  private shown: { doing: string; bar: ProgressBar } | undefined;

  show({ doing, unit, done, total }: DataFolderUpgradeProgress): void {
    if (total === 0) return;
    if (this.shown?.doing !== doing) {
      this.end();
      this.shown = { doing, bar: createProgressBar(doing, unit) };
    }
    this.shown.bar.update(done, total);
  }

  end(): void {
    this.shown?.bar.end();
    this.shown = undefined;
  }
}
