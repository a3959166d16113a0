/** Builds the runner of the jobs that import histories. Called by services.ts. */

import type { BulkAccountLogWriter } from '../data/bulk/changes.js';
import { getFileSourceDeps } from '../data/file-sources/sources.js';
import type { Datatypes } from '../formats/datatypes/datatypes.js';
import { HistoryImporter } from '../jobs/upload/history-importer.js';
import type { NetworkDataReplicationClient } from '../network/network-client.js';
import { findHolder } from '../network/replication/holders.js';
import type { NodeCore } from './core.js';

interface HistoryImporterParts {
  datatypes: Pick<Datatypes, 'get'>;
  changes: Pick<BulkAccountLogWriter, 'write'>;
  fetchBlob: NetworkDataReplicationClient['bringBlob'];
}

export function createHistoryImporter(core: NodeCore, { fetchBlob, ...parts }: HistoryImporterParts): HistoryImporter {
  const { options, live, folder, key, log, blobs, ids, accounts, institutions, fileSourceCatalog } = core;
  const { clock, logger } = core.runtime;
  return new HistoryImporter(
    {
      ...{ ...parts, log, blobs, ids, fileSourceCatalog, clock, logger },
      leases: core.guests,
      bringBlob: ({ blob, size }, signal) => fetchBlob(blob, signal, undefined, undefined, size),
      sourceDeps: () => getFileSourceDeps({ clock, options }),
      isInstitutionNode: (peer) => institutions.idOfNode(peer) === institutions.id,
      isStaying: (peer) => {
        const holder = findHolder(core.neighbours.holders, peer);
        return holder?.absence === 'away' || (holder?.serving === true && holder.absence !== 'gone');
      },
      requestReturn: (account, peer) => {
        if (findHolder(core.neighbours.holders, peer)?.absence !== 'away') core.neighbours.now.hurryFailback(account);
      },
      requireRoom: (account, bytes) => accounts.usage.requireRoom(account, bytes),
    },
    live.follow(() => ({
      executor: key.peerId,
      folder: folder.file('jobs'),
      bytesMax: options['uploads.sizeMaxBytes'],
    })),
  );
}
