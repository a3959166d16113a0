/** The migrations of a node's data folder, oldest first. docs/upgrade/downgrading.md lists the formats. */

import { REPLANNED_INVOCATIONS_INDEX_KEY } from '../../protocol/account/kinds/invocation.js';
import type { StampedAccountRecord } from '../../protocol/account/patch.js';
import { smallBlobsToFilesDowngradeStep } from '../../protocol/blobs/format-2.js';
import { listAddedFolders } from '../../protocol/blobs/location-file.js';
import { readExternalBlobFolders } from '../../protocol/blobs/shared-folder.js';
import { dropForgedAccountLogSegments } from '../../protocol/erasure/forged-segments.js';
import {
  buildAccountIndexesStep,
  dropAccountIndexesStep,
  findAccountLogDowngradeBlockers,
} from '../../protocol/log/format-2.js';
import { findLibraryDowngradeBlockers } from '../../protocol/log/library-obstacles.js';
import { toPartialPlainRecord } from '../../protocol/log/merge.js';
import { ACCOUNT_LOG_DB_NAMESPACES, keyRangeUnder } from '../../protocol/log/namespaces.js';
import { DataFolder } from '../../protocol/runtime/data-folder.js';
import {
  collectDowngradeBlockers,
  type DataFolderMigration,
  type MigrationStep,
} from '../../protocol/runtime/store/migrations/migration.js';
import { type KeyValueStore, parseStoredJson } from '../../protocol/runtime/store/store.js';
import { pluralise } from '../../protocol/runtime/text/amounts.js';
import {
  getInstitutionRoleGroupQuotaLogId,
  getStandaloneRoleGroupQuotaLogId,
} from '../../protocol/trust/institution.js';
import { exportLegacyRoleGroupQuotaRows } from '../accounts/institution/rights-migration.js';
import { JOB_DB_NAMESPACES } from '../jobs/namespaces.js';
import type { JobQueueRecord } from '../jobs/queue/queue.js';
import { NODE_DATABASE_NAMESPACES } from '../namespaces.js';
import { readJoinedNetworkRecord } from '../network/network-record.js';
import { findDataPlacementDowngradeBlockers } from '../network/placement/undo.js';
import { BlobHolderConfirmationsTable } from '../network/replication/blob-table.js';
import { findStandbyChangeDowngradeBlockers } from '../peers/deposits.js';

function ledgerStep(doing: string, change: (table: BlobHolderConfirmationsTable) => Promise<void>): MigrationStep {
  return {
    doing,
    async run({ store, progress }) {
      progress(0, 1);
      await change(new BlobHolderConfirmationsTable(store));
      progress(1, 1);
    },
  };
}

/**
 * Blocks a downgrade while jobs are unfinished. The older version knows neither jobs that outlive the node process nor
 * lending, so it would restart jobs that are still running.
 */
async function unfinishedJobs(store: KeyValueStore): Promise<string[]> {
  let jobs = 0;
  for await (const _ of store.iterate(JOB_DB_NAMESPACES.queue)) jobs += 1;
  if (jobs === 0) return [];
  return [
    `it has ${pluralise(jobs, 'unfinished job')} (start the node, let its jobs finish or cancel them, and stop it)`,
  ];
}

/** Blocks a downgrade while a bulk change is unfinished, because the older version would not complete it. */
async function unfinishedChanges(store: KeyValueStore): Promise<string[]> {
  for await (const _ of store.iterate(NODE_DATABASE_NAMESPACES.changes, { limit: 1 })) {
    return ['a bulk change was interrupted (start the node, give it a minute to finish the change, and stop it)'];
  }
  return [];
}

/**
 * Blocks a downgrade while queued jobs use reference data. Version 0.2.0 would run them with any local data under the
 * same key, or with an empty path.
 */
async function jobsWithReferences(store: KeyValueStore): Promise<string[]> {
  let jobs = 0;
  for await (const [, bytes] of store.iterate(JOB_DB_NAMESPACES.queue)) {
    const note = parseStoredJson<JobQueueRecord>(bytes);
    const record = parseStoredJson<StampedAccountRecord>(
      await store.get(ACCOUNT_LOG_DB_NAMESPACES.record, `${note?.account}/job/${note?.job}`),
    );
    const references = record && toPartialPlainRecord(record).references;
    if (Array.isArray(references) && references.length > 0) jobs += 1;
  }
  if (jobs === 0) return [];
  return [
    `it has ${pluralise(jobs, 'unfinished job')} whose reference data the older version would not check (start the node, let the jobs finish or cancel them, and stop it)`,
  ];
}

async function forkedInvocations(store: KeyValueStore): Promise<string[]> {
  for await (const _ of store.iterate(
    ACCOUNT_LOG_DB_NAMESPACES.listed,
    keyRangeUnder(`${REPLANNED_INVOCATIONS_INDEX_KEY}/invocation`),
  )) {
    return [
      'a workflow run with data-dependent steps was resumed on another home node, and 0.2.0 would not find the jobs of those steps',
    ];
  }
  return [];
}

/** Checks for stored data that 0.2.0 would misread, or whose restrictions it would ignore. */
const FORMAT_3_OBSTACLES: readonly DataFolderMigration['obstacles'][] = [
  jobsWithReferences,
  forkedInvocations,
  findDataPlacementDowngradeBlockers,
  findLibraryDowngradeBlockers,
  findStandbyChangeDowngradeBlockers,
];

const checkInstitutionLogs: MigrationStep = {
  doing: "checking the institutions' logs",
  async run(deps) {
    const coordinator = (await readJoinedNetworkRecord(deps.store))?.coordinator;
    const { peerId } = DataFolder.open(deps.folder.path, 'node').info;
    await dropForgedAccountLogSegments(deps, { coordinator, ownLog: getStandaloneRoleGroupQuotaLogId(peerId) });
  },
};

const exportRights: MigrationStep = {
  doing: 'exporting roles, groups and quotas',
  async run({ store, folder }) {
    const { peerId } = DataFolder.open(folder.path, 'node').info;
    const name = (await readJoinedNetworkRecord(store))?.name;
    // A node that has not started since it joined still has its roles, groups and quotas in the standalone log.
    await exportLegacyRoleGroupQuotaRows(
      store,
      [
        ...(name === undefined ? [] : [getInstitutionRoleGroupQuotaLogId(name)]),
        getStandaloneRoleGroupQuotaLogId(peerId),
      ],
      peerId,
    );
  },
};

export const NODE_DATA_FOLDER_MIGRATIONS: readonly DataFolderMigration[] = [
  {
    to: 2,
    versionBefore: '0.1.0',
    forward: [buildAccountIndexesStep, ledgerStep('indexing the replication ledger', (table) => table.start())],
    back: [
      smallBlobsToFilesDowngradeStep,
      dropAccountIndexesStep,
      ledgerStep('converting the replication ledger to the older format', (table) => table.giveBack()),
    ],
    filesAway: async (folder) =>
      (await readExternalBlobFolders(folder.path)).map(
        (place) => `its files are in ${place} (remove storage.sharedFolder, start the node once, and stop it)`,
      ),
    obstacles: async (store) => [
      ...(await unfinishedJobs(store)),
      ...(await unfinishedChanges(store)),
      ...(await findAccountLogDowngradeBlockers(store)),
    ],
  },
  {
    to: 3,
    versionBefore: '0.2.0',
    forward: [checkInstitutionLogs, buildAccountIndexesStep],
    back: [exportRights],
    filesAway: async (folder) =>
      listAddedFolders(folder.path).map(
        ({ path }) => `it has the storage folder ${path} (use \`galaxy-node storage empty\` and \`storage remove\`)`,
      ),
    obstacles: (store) => collectDowngradeBlockers(store, FORMAT_3_OBSTACLES),
  },
];
