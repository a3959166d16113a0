/** The migrations of a coordinator's data folder, oldest first. What each format holds is in docs/UPGRADING.md. */

import { writeOutSmallBlobs } from '../../protocol/blobs/format-2.js';
import { dropForgedSegments } from '../../protocol/erasure/forged-segments.js';
import { dropAccountIndexes, indexAccounts, logObstacles } from '../../protocol/log/format-2.js';
import { libraryObstacles } from '../../protocol/log/library-obstacles.js';
import { DataFolder } from '../../protocol/runtime/data-folder.js';
import { type Migration, obstaclesIn, type Step } from '../../protocol/runtime/store/migrations/migration.js';
import { seatObstacles } from '../directory/seat.js';
import { dropDemands } from '../homes/demands.js';
import { placementObstacles } from '../homes/placement-undo.js';
import type { CoordinatorOptions } from '../options.js';

/** Checks for stored data that 0.2.0 would misread, or whose restrictions it would ignore. */
const FORMAT_3_OBSTACLES: readonly Migration['obstacles'][] = [placementObstacles, libraryObstacles, seatObstacles];

const checkInstitutionLogs: Step = {
  doing: "checking the institutions' logs",
  run: (deps) =>
    dropForgedSegments(deps, { coordinator: DataFolder.open(deps.folder.path, 'coordinator').info.peerId }),
};

export function coordinatorMigrations(options: Pick<CoordinatorOptions, 'repository.s3.endpoint'>): Migration[] {
  const inBucket =
    'the files of the repository are in a bucket, which the older version cannot read (remove the repository.s3 options, ' +
    'start the coordinator, and wait until it has fetched them from the nodes)';
  return [
    {
      to: 2,
      versionBefore: '0.1.0',
      forward: [indexAccounts],
      back: [writeOutSmallBlobs, dropAccountIndexes],
      filesAway: async () => (options['repository.s3.endpoint'] === null ? [] : [inBucket]),
      obstacles: logObstacles,
    },
    {
      to: 3,
      versionBefore: '0.2.0',
      forward: [checkInstitutionLogs, indexAccounts],
      back: [dropDemands],
      filesAway: async () => [],
      obstacles: (store) => obstaclesIn(store, FORMAT_3_OBSTACLES),
    },
  ];
}
