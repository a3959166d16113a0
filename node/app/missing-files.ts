/** Builds the tracker of missing files, and the function through which users' requests and jobs fetch files. */
import { fetchFailureErrors } from '../../protocol/blobs/fetch-failure.js';
import { BlobUseReader } from '../../protocol/log/blob-uses.js';
import { isDomainError } from '../../protocol/runtime/errors.js';
import { isRoleGroupQuotaLogId } from '../../protocol/trust/institution.js';
import type { NetworkDataReplicationClient } from '../network/network-client.js';
import { describeOtherNode } from '../network/node-names.js';
import type { PossibleFileHolders } from '../network/replication/file-search.js';
import type { ReplicationLedger } from '../network/replication/ledger.js';
import { MissingFileTracker } from '../network/replication/missing-files.js';
import type { NodeCore } from './core.js';

/** Returns a check for the logs whose files this node answers for: its users', and its institution's libraries'. */
export function isServedBy({ guests, institutions }: NodeCore): (account: string) => boolean {
  return (account) =>
    isRoleGroupQuotaLogId(account) ? account === institutions.id : guests.current(account) !== undefined;
}

/** Returns a check for the files that this node stores, including those on a disk that is missing at the moment. */
export function isStoredBy({ blobs }: NodeCore): (blob: string) => boolean {
  return (blob) => blobs.has(blob) || (blobs.folders?.isAway(blob) ?? false);
}

export function createMissingFileTracker(core: NodeCore, ledger: ReplicationLedger): MissingFileTracker {
  const { lifecycle, log, blobs, membership, neighbours } = core;
  const { clock, logger } = core.runtime;
  const isServed = isServedBy(core);
  const uses = new BlobUseReader(core.store);
  // A member whose network client has not started must not mistake itself for the only holder.
  const unconnected: PossibleFileHolders = {
    list: () =>
      membership.record === undefined
        ? []
        : [{ peer: '', name: 'the network', isRepository: false, isReachable: false }],
    have: () => Promise.reject(new Error('this node has no connection to query')),
  };
  return lifecycle.add(
    'missing files',
    new MissingFileTracker({
      blobs,
      ledger,
      holders: () => neighbours.now.fileHolders ?? unconnected,
      // A file on a missing disk is not lost, so its dataset keeps its state.
      isNeeded: async (blob) => !blobs.folders?.isAway(blob) && [...(await log.needs.of(blob)).neededBy].some(isServed),
      listUses: async (blob) => {
        const datasets = (await uses.of(blob)).current.filter(({ kind }) => kind === 'dataset');
        return [...(await log.needs.of(blob)).neededBy].filter(isServed).map((account) => ({
          account,
          datasets: datasets.filter((use) => use.account === account).map(({ id }) => id),
        }));
      },
      listWriters: async (account) => (await log.writingNodes?.(account)) ?? [],
      describeNode: (name) => describeOtherNode(name, membership.record?.name),
      clock,
      logger,
    }),
  );
}

/** Returns a fetch whose error names the cause. A fetch `from` a given peer is not extended to other holders. */
export function createExplainedFetch(
  { neighbours, blobs }: NodeCore,
  missingFiles: MissingFileTracker,
): NetworkDataReplicationClient['bringBlob'] {
  return (blob, signal, onComing, from, size) => {
    const fetch = (peer?: string) => neighbours.now.bringBlob(blob, signal, onComing, peer, size);
    if (from !== undefined) return fetch(from);
    return missingFiles.bring(blob, signal, fetch).catch((cause: unknown) => {
      if (!isDomainError(cause, 'fetch/lost') || !blobs.folders?.isAway(blob)) throw cause;
      const reason = 'the disk that holds it is not available at the moment, and no other node has a copy';
      throw fetchFailureErrors('not-sent', { blob, reason }, { cause });
    });
  };
}
