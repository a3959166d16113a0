/** `upgrade` of both programs: what a start does to an older data folder, done beforehand, looked at, or undone. */
import { type Command, Option } from 'commander';
import { systemClock } from '../../protocol/runtime/clock.js';
import { DataFolder, FOLDER_FORMAT, type FolderKind } from '../../protocol/runtime/data-folder.js';
import { randomHex, systemRandom } from '../../protocol/runtime/random.js';
import { upgradeErrors } from '../../protocol/runtime/store/migrations/errors.js';
import type { KeptCopy } from '../../protocol/runtime/store/migrations/kept-copy.js';
import type { Migration } from '../../protocol/runtime/store/migrations/migration.js';
import type { UpgradeDeps, UpgradeProgress } from '../../protocol/runtime/store/migrations/upgrade.js';
import { inBytes, inDate } from '../../protocol/runtime/text/amounts.js';
import { type CommonFlags, dataFlags, type OptionsOf, printResult } from '../cli/options.js';
import { type ProgressBar, progressBar } from '../cli/progress.js';
import { runCommand } from '../cli/run.js';

interface UpgradeFlags extends CommonFlags {
  check?: boolean;
  undo?: boolean;
  fromCopy?: boolean;
  clean?: boolean;
}

interface Told {
  result: object;
  lines: string[];
}

/** Loaded when the command runs: they bring the database with them, and help stays quick. */
async function load() {
  return {
    ...(await import('../../protocol/runtime/store/migrations/upgrade.js')),
    ...(await import('../../protocol/runtime/store/migrations/kept-copy.js')),
    ...(await import('../../protocol/runtime/store/migrations/store-format.js')),
    ...(await import('../../protocol/runtime/store/store.js')),
    ...(await import('../../protocol/runtime/logging/logger.js')),
  };
}

export function addUpgradeCommand<T>(
  program: Command,
  kind: FolderKind,
  optionsOf: OptionsOf<T>,
  migrationsOf: (options: T) => Promise<readonly Migration[]>,
): void {
  dataFlags(program.command('upgrade'))
    .description(`Bring the data folder of a stopped ${kind} to the format of this version, as a start does, or back.`)
    .addOption(new Option('--check', 'say what an upgrade would do, and change nothing').conflicts(['undo', 'clean']))
    .addOption(new Option('--undo', 'go back to the format before, and keep what was stored since').conflicts('clean'))
    .option('--from-copy', 'with --undo: go back to the store as it was before the upgrade')
    .option('--clean', 'delete the copies of the store that upgrades have kept')
    .addHelpText('after', `\nExample:\n  $ galaxy-${kind} upgrade --check\n  $ galaxy-${kind} upgrade --undo\n`)
    .action((flags: UpgradeFlags) =>
      runCommand(async () => {
        if (flags.fromCopy && !flags.undo) throw upgradeErrors('flags', { reason: '--from-copy goes with --undo' });
        const { options, folder: path } = optionsOf(flags);
        const folder = DataFolder.open(path, kind);
        const migrations = await migrationsOf(options);
        const act = flags.check ? check : flags.clean ? clean : change;
        const { result, lines } = await act(folder, migrations, flags);
        printResult(flags, { folder: path, ...result }, () => lines);
        return 0;
      }, flags),
    );
}

async function check(folder: DataFolder, migrations: readonly Migration[]): Promise<Told> {
  const { pendingFor, keptCopies, storeBytes, STORE } = await load();
  const pending = pendingFor({ folder, migrations });
  const format = (pending[0]?.to ?? FOLDER_FORMAT + 1) - 1;
  const steps = pending.flatMap(({ forward }) => forward.map(({ doing }) => doing));
  const bytes = storeBytes(folder.file(STORE));
  const copies = keptCopies(folder);
  const pid = DataFolder.running(folder.path)?.pid ?? null;
  const due = [
    `${folder.path} has format ${format}. This version brings it to format ${FOLDER_FORMAT} at its next start:`,
    ...[`copying the store (${inBytes(bytes)} at most)`, ...steps].map((step) => `  ${step}`),
    ...(pid === null ? [] : [`Process ${pid} runs on it. Nothing changes until that has stopped.`]),
  ];
  const current = [`${folder.path} has format ${format}, which is that of this version.`];
  return {
    result: { format, programFormat: FOLDER_FORMAT, isDue: pending.length > 0, steps, storeBytes: bytes, pid, copies },
    lines: [...(pending.length > 0 ? due : current), ...copies.map(copyText)],
  };
}

/** Works beside a running process, which needs no copy; a change of format that is not over does. */
async function clean(folder: DataFolder): Promise<Told> {
  const { formatsOf, isPuttingBack, keptCopies, removeCopies } = await load();
  const formats = formatsOf(folder);
  const isRunning = DataFolder.running(folder.path) !== undefined;
  if (formats.store !== formats.folder || isPuttingBack(folder) || (isRunning && formats.folder < FOLDER_FORMAT)) {
    throw upgradeErrors('unfinished', { folder: folder.path });
  }
  const removed = keptCopies(folder);
  removeCopies(folder);
  const lines = removed.map(({ path, bytes }) => `Deleted ${path} (${inBytes(bytes)}).`);
  return { result: { removed }, lines: lines.length > 0 ? lines : ['No copy of the store is kept.'] };
}

async function change(folder: DataFolder, migrations: readonly Migration[], flags: UpgradeFlags): Promise<Told> {
  const { upgradeFolder, undoUpgrade, undoFromCopy, keptCopy, levelStores, createLogger } = await load();
  const { kind } = folder.info;
  const bars = new Bars();
  const log = createLogger({ level: 'warn', name: `galaxy-${kind}` });
  const onProgress = (progress: UpgradeProgress) => bars.show(progress);
  const deps: UpgradeDeps = { folder, migrations, stores: levelStores, clock: systemClock, log, onProgress };
  folder.lock(new Date().toISOString());
  try {
    const undo = () => (flags.fromCopy ? undoFromCopy(deps, randomHex(systemRandom, 16)) : undoUpgrade(deps));
    const done = { isRestored: false, ...(await (flags.undo ? undo() : upgradeFolder(deps))) };
    if (done.from === done.to) {
      return { result: done, lines: [`${folder.path} has format ${done.to}, which is that of this version.`] };
    }
    const copy = keptCopy(folder, done.from);
    const older = migrations.find(({ to }) => to === done.from)?.versionBefore;
    const restored = [
      'What was stored since the upgrade is no longer in the store.',
      'A node in a network gets its accounts back from the other nodes. Start it while the coordinator runs the newer version.',
    ];
    const lines = [
      `${folder.path} went from format ${done.from} to format ${done.to}.`,
      ...(copy === undefined ? [] : [copyText(copy)]),
      ...(done.isRestored ? restored : []),
      ...(flags.undo ? [`Next: install version ${older} and start that. This version would upgrade it again.`] : []),
    ];
    return { result: { ...done, copy: copy?.path ?? null }, lines };
  } finally {
    bars.end();
    folder.unlock();
  }
}

function copyText({ format, takenAt, path, bytes }: KeptCopy): string {
  return `A copy of the store in format ${format}, of ${inDate(takenAt)}, is in ${path} (${inBytes(bytes)}).`;
}

/** A bar for each thing that is done: they count in different units. */
class Bars {
  private shown: { doing: string; bar: ProgressBar } | undefined;

  show({ doing, unit, done, total }: UpgradeProgress): void {
    if (total === 0) return;
    if (this.shown?.doing !== doing) {
      this.end();
      this.shown = { doing, bar: progressBar(doing, unit) };
    }
    this.shown.bar.update(done, total);
  }

  end(): void {
    this.shown?.bar.end();
    this.shown = undefined;
  }
}
