/** The real placement guards, as a node has them in a network in which no rule has been signed yet. */

import { DrainIncomingDataGate } from '../../node/network/drain/gate.js';
import {
  RestrictedAccountLogReplicator,
  type RestrictedAccountLogReplicatorDeps,
} from '../../node/network/placement/separate-logs.js';
import { WriteReplicationWaiter } from '../../node/network/replication/second-holder.js';
import { BlobPlacementRules } from '../../protocol/placement/blob-rules.js';
import { DataPlacementPolicy } from '../../protocol/placement/policy.js';
import { SignedDataPlacementRules } from '../../protocol/placement/rules.js';
import { silentLogger } from '../../protocol/runtime/logging/logger.js';
import type { KeyValueStore } from '../../protocol/runtime/store/store.js';
import { ManualClock } from './manual-clock.js';
import { MemoryStore } from './memory-store.js';

/** A test that signs rules passes the account log's store, from which the owners of blobs are read. */
export async function openPlacementGuards(store: KeyValueStore = new MemoryStore(), self = 'me') {
  const rules = await SignedDataPlacementRules.open(store);
  const policy = new DataPlacementPolicy({ self, rules, store, isErased: () => false, originOf: undefined });
  const blobRules = new BlobPlacementRules({ policy, store, askOwners: undefined, producersOf: undefined });
  const createSeparateLogs = (
    deps: Pick<RestrictedAccountLogReplicatorDeps, 'log' | 'leases' | 'lane' | 'holders' | 'clock'>,
  ) =>
    new RestrictedAccountLogReplicator(
      {
        ...deps,
        policy,
        store,
        storeOf: () => undefined,
        isPaused: () => false,
        gate: new DrainIncomingDataGate(),
        logger: silentLogger,
      },
      { partners: 2, maySendTo: null },
    );
  return { policy, blobRules, createSeparateLogs };
}

/** The guards of a `BlobReplicator` on a node without requests from users, whose blobs are in no log. */
export async function openBlobGuards() {
  const { blobRules } = await openPlacementGuards();
  const fileWorth = {
    of: async (blobs: readonly string[]) => blobs.map(() => ({ worth: 'unknown' as const, accounts: [] })),
    isServed: () => false,
    hasMoved: () => false,
    isNeeded: async () => true,
    onChange: () => () => {},
  };
  return { blobRules, fileWorth, speedTo: () => undefined, isAsked: () => false };
}

/** The guard of a `ReplicationTransport`, whose peers need not be told of any rule. */
export async function openTransferGuards(store?: KeyValueStore, self?: string) {
  const { policy, blobRules } = await openPlacementGuards(store, self);
  return { placement: () => ({ policy, blobRules, exchange: { tell: async () => {} } }) };
}

/** The guards of a `ReplicationDurabilityTracker` on a node without a shared folder, pending uploads or lost files. */
export async function openDurabilityGuards() {
  const { policy } = await openPlacementGuards();
  return {
    placement: policy,
    sharesFolder: () => false,
    uploadsLeft: () => 0,
    missingFiles: () => ({ isLost: () => false, countLost: () => ({ objects: 0, bytes: 0 }) }),
    countUnlocated: () => ({ objects: 0, bytes: 0 }),
    separateLocalOnly: <Status>(status: Status) => status,
  };
}

/** The `secondHolder` of a node without log partners, whose responses wait for no copy. */
export function createLoneWaiter(): WriteReplicationWaiter {
  const ignoreListener = () => () => {};
  return new WriteReplicationWaiter(
    {
      log: { onApplied: ignoreListener },
      ledger: { onChange: ignoreListener, find: async () => new Map() },
      mayPlace: () => true,
      clock: new ManualClock(),
    },
    { waitMs: 0 },
  );
}
