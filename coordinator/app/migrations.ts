/**
 * The migrations of a coordinator's data folder, oldest first. docs/upgrade/downgrading.md lists the formats.
 */

import { dropForgedAccountLogSegments } from '../../protocol/erasure/forged-segments.js';
import { buildAccountIndexesStep } from '../../protocol/log/format-2.js';
import { DataFolder } from '../../protocol/runtime/data-folder.js';
import type { DataFolderMigration, MigrationStep } from '../../protocol/runtime/store/migrations/migration.js';

const checkInstitutionLogs: MigrationStep = {
  doing: "checking the institutions' logs",
  run: (deps) =>
    dropForgedAccountLogSegments(deps, { coordinator: DataFolder.open(deps.folder.path, 'coordinator').info.peerId }),
};

export const COORDINATOR_DATA_FOLDER_MIGRATIONS: readonly DataFolderMigration[] = [
  { to: 2, versionBefore: '0.1.0', forward: [buildAccountIndexesStep] },
  { to: 3, versionBefore: '0.2.0', forward: [checkInstitutionLogs, buildAccountIndexesStep] },
];
