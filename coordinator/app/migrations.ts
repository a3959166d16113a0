/**
 * The migrations of a coordinator's data folder, oldest first. docs/upgrade/downgrading.md lists the formats.
 */

import { smallBlobsToFilesDowngradeStep } from '../../protocol/blobs/format-2.js';
import { dropForgedAccountLogSegments } from '../../protocol/erasure/forged-segments.js';
import {
  buildAccountIndexesStep,
  dropAccountIndexesStep,
  findAccountLogDowngradeBlockers,
} from '../../protocol/log/format-2.js';
import { findLibraryDowngradeBlockers } from '../../protocol/log/library-obstacles.js';
import { DataFolder } from '../../protocol/runtime/data-folder.js';
import {
  collectDowngradeBlockers,
  type DataFolderMigration,
  type MigrationStep,
} from '../../protocol/runtime/store/migrations/migration.js';
import { findCoordinatorDowngradeBlockers } from '../directory/seat.js';
import { dropAccountToolNeedsMigration } from '../homes/demands.js';
import { findDataRulesBlockingDowngrade } from '../homes/placement-undo.js';
import type { CoordinatorOptions } from '../options.js';

/** Checks for stored data that 0.2.0 would misread, or whose restrictions it would ignore. */
const FORMAT_3_OBSTACLES: readonly DataFolderMigration['obstacles'][] = [
  findDataRulesBlockingDowngrade,
  findLibraryDowngradeBlockers,
  findCoordinatorDowngradeBlockers,
];

const checkInstitutionLogs: MigrationStep = {
  doing: "checking the institutions' logs",
  run: (deps) =>
    dropForgedAccountLogSegments(deps, { coordinator: DataFolder.open(deps.folder.path, 'coordinator').info.peerId }),
};

export function coordinatorMigrations(
  options: Pick<CoordinatorOptions, 'repository.s3.endpoint'>,
): DataFolderMigration[] {
  const inBucket =
    'the files of the repository are in a bucket, which the older version cannot read (remove the repository.s3 options, ' +
    'start the coordinator, and wait until it has fetched them from the nodes)';
  return [
    {
      to: 2,
      versionBefore: '0.1.0',
      forward: [buildAccountIndexesStep],
      back: [smallBlobsToFilesDowngradeStep, dropAccountIndexesStep],
      filesAway: async () => (options['repository.s3.endpoint'] === null ? [] : [inBucket]),
      obstacles: findAccountLogDowngradeBlockers,
    },
    {
      to: 3,
      versionBefore: '0.2.0',
      forward: [checkInstitutionLogs, buildAccountIndexesStep],
      back: [dropAccountToolNeedsMigration],
      filesAway: async () => [],
      obstacles: (store) => collectDowngradeBlockers(store, FORMAT_3_OBSTACLES),
    },
  ];
}
