/** Defines migrations and selects those that a data folder needs. Each program lists its own in `migrations.ts`. */
import type { Clock } from '../../clock.js';
import type { DataFolder } from '../../data-folder.js';
import type { Logger } from '../../logging/logger.js';
import type { KeyValueStore } from '../store.js';

export interface MigrationStepDeps {
  store: KeyValueStore;
  folder: Pick<DataFolder, 'path' | 'file'>;
  clock: Pick<Clock, 'now'>;
  log: Logger;
  progress(done: number, total: number): void;
}

/**
 * One step of a migration. It changes the store, and changes files only to match the store. After a crash all steps run
 * again, so each must cope with any step having been interrupted at any commit.
 */
export interface MigrationStep {
  /** The step's progress label, for example "indexing the accounts". */
  doing: string;
  run(deps: MigrationStepDeps): Promise<void>;
}

export interface DataFolderMigration {
  /** The format that this migration produces from format `to - 1`. */
  to: number;
  /** The last release that uses the previous format. */
  versionBefore: string;
  forward: readonly MigrationStep[];
  /** Lists the reasons why that release would not find the folder's files, each with a hint. */
  filesAway?(folder: MigrationStepDeps['folder']): Promise<string[]>;
}

/** The format versions of a data folder and its store. An upgrade raises `folder` first and `store` last. */
export interface DataFormatVersions {
  /** The format in `folder.json`. Versions that do not support it reject the folder. */
  folder: number;
  /** The format to which the store's content has been fully converted. */
  store: number;
}

/** Returns the pending migrations in order, or undefined if the folder is too old for the list. */
export function selectPendingMigrations(
  migrations: readonly DataFolderMigration[],
  formats: DataFormatVersions,
): DataFolderMigration[] | undefined {
  const whole = Math.min(formats.folder, formats.store);
  const pending = migrations.filter(({ to }) => to > whole).sort((a, b) => a.to - b.to);
  return pending.every(({ to }, index) => to === whole + 1 + index) ? pending : undefined;
}

/** Whether this migration has started but not finished. */
export function isMigrationInProgress({ to }: Pick<DataFolderMigration, 'to'>, formats: DataFormatVersions): boolean {
  return formats.folder === to && formats.store < to;
}
