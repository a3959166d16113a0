/** The migrations of a node's data folder, oldest first. docs/upgrade/downgrading.md lists the formats. */

import { listAddedFolders } from '../../protocol/blobs/location-file.js';
import { readExternalBlobFolders } from '../../protocol/blobs/shared-folder.js';
import { dropForgedAccountLogSegments } from '../../protocol/erasure/forged-segments.js';
import { buildAccountIndexesStep } from '../../protocol/log/format-2.js';
import { DataFolder } from '../../protocol/runtime/data-folder.js';
import type { DataFolderMigration, MigrationStep } from '../../protocol/runtime/store/migrations/migration.js';
import { getStandaloneRoleGroupQuotaLogId } from '../../protocol/trust/institution.js';
import { readJoinedNetworkRecord } from '../network/network-record.js';
import { BlobHolderConfirmationsTable } from '../network/replication/blob-table.js';

const indexLedger: MigrationStep = {
  doing: 'indexing the replication ledger',
  async run({ store, progress }) {
    progress(0, 1);
    await new BlobHolderConfirmationsTable(store).start();
    progress(1, 1);
  },
};

const checkInstitutionLogs: MigrationStep = {
  doing: "checking the institutions' logs",
  async run(deps) {
    const coordinator = (await readJoinedNetworkRecord(deps.store))?.coordinator;
    const { peerId } = DataFolder.open(deps.folder.path, 'node').info;
    await dropForgedAccountLogSegments(deps, { coordinator, ownLog: getStandaloneRoleGroupQuotaLogId(peerId) });
  },
};

export const NODE_DATA_FOLDER_MIGRATIONS: readonly DataFolderMigration[] = [
  {
    to: 2,
    versionBefore: '0.1.0',
    forward: [buildAccountIndexesStep, indexLedger],
    filesAway: async (folder) =>
      (await readExternalBlobFolders(folder.path)).map(
        (place) => `its files are in ${place} (remove storage.sharedFolder, start the node once, and stop it)`,
      ),
  },
  {
    to: 3,
    versionBefore: '0.2.0',
    forward: [checkInstitutionLogs, buildAccountIndexesStep],
    filesAway: async (folder) =>
      listAddedFolders(folder.path).map(
        ({ path }) => `it has the storage folder ${path} (use \`galaxy-node storage empty\` and \`storage remove\`)`,
      ),
  },
];
