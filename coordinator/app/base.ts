/**
 * Opens the resources that all coordinator services depend on: restore tracking, the network key, the S3 bucket and IP
 * geolocation.
 */

import type { openBlobStore } from '../../protocol/blobs/blob-store.js';
import { AccountTombstoneStore } from '../../protocol/erasure/tombstones.js';
import type { DuckDbRunner } from '../../protocol/ops/usage/engine.js';
import { BlobPlacementRules } from '../../protocol/placement/blob-rules.js';
import { EvictedLocalOnlyAccountLogs } from '../../protocol/placement/eviction.js';
import { DataPlacementPolicy } from '../../protocol/placement/policy.js';
import { SignedDataPlacementRules } from '../../protocol/placement/rules.js';
import type { ReleaseGate } from '../../protocol/releases/gate.js';
import { parseCidr } from '../../protocol/runtime/addresses.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { DataFolder } from '../../protocol/runtime/data-folder.js';
import type { ServiceLifecycleManager } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { P2pHostFactory } from '../../protocol/runtime/p2p/create-host.js';
import { type Random, randomHex } from '../../protocol/runtime/random.js';
import { DataFolderStartHistory } from '../../protocol/runtime/store/lineage.js';
import type { KeyValueStore } from '../../protocol/runtime/store/store.js';
import type { NodeKey } from '../../protocol/trust/identity.js';
import { isSerialNumberCounterWrite } from '../directory/counters.js';
import { SharedNetworkEncryptionKey } from '../directory/network-key.js';
import type { CoordinatorRoleAndListTracker } from '../directory/seat.js';
import { DefaultGeoDatabase, type GeoDatabaseStatus, type GeoIpDatabaseFileProvider } from '../members/default-geo.js';
import { openIpLocator } from '../members/location.js';
import type { CoordinatorOptions, LiveCoordinatorOptions } from '../options.js';
import { openBucket } from '../repository/bucket.js';
import type { CoordinatorElection } from '../standby/election.js';
import type { StandbyChangeFeeds } from '../standby/feed.js';
import { ensureCoordinatorIdentity } from './identity.js';

export interface CoordinatorCoreDeps {
  live: LiveCoordinatorOptions;
  folder: DataFolder;
  key: NodeKey;
  log: Logger;
  clock: Clock;
  random: Random;
  fetch: typeof fetch;
  createHost: P2pHostFactory;
  releaseGate: ReleaseGate;
  openBlobs: typeof openBlobStore;
  /** The open store, which the caller closes. */
  opened: KeyValueStore;
  storeFolder: string;
  /** The lifecycle to which the services are added. */
  lifecycle: ServiceLifecycleManager;
  followsUsage?: boolean;
  runDuckDb?: DuckDbRunner;
  geoSource?: GeoIpDatabaseFileProvider;
  /** This machine's entry in the coordinator list. */
  seat: CoordinatorRoleAndListTracker;
  feeds: StandbyChangeFeeds;
  /** The leader election, or undefined if etcd is not configured. */
  election?: Pick<CoordinatorElection, 'status'> | undefined;
  /** Called when every node must register again; never before the coordinator has started. */
  onRenewed: () => void;
}

export type CoordinatorSharedResources = Awaited<ReturnType<typeof openCoordinatorSharedResources>>;

export async function openCoordinatorSharedResources(options: CoordinatorOptions, deps: CoordinatorCoreDeps) {
  const { folder, key, clock, random, opened, lifecycle, live } = deps;
  const network = options.networkName;

  const lineage = lifecycle.add(
    'lineage',
    await DataFolderStartHistory.open(opened, clock, randomHex(random, 16), isSerialNumberCounterWrite),
  );
  const { store } = lineage;
  const isFromKey = folder.info.fromKey ?? false;
  const knownKey = await ensureCoordinatorIdentity(store, random, { network, peerId: key.peerId }, isFromKey);
  const networkKey = new SharedNetworkEncryptionKey({ signer: key, random }, knownKey);
  const bucket = await openBucket(options, { clock, environment: process.env });
  const source = options['geo.useDefault'] ? deps.geoSource : undefined;
  const defaultGeo =
    source && lifecycle.add('location database', new DefaultGeoDatabase({ source, clock, log: deps.log }));
  let locate = await openIpLocator(options, defaultGeo);
  live.prepare(['locations', 'geo.database'], async (next) => {
    const locator = await openIpLocator(next, defaultGeo);
    return () => {
      locate = locator;
    };
  });
  const trustedProxies = options.trustedProxies.map(parseCidr);
  // The adapters keep a reference to this array, so it is updated in place.
  live.onChange(['trustedProxies'], () => trustedProxies.splice(0, Infinity, ...options.trustedProxies.map(parseCidr)));

  const tombstones = await AccountTombstoneStore.open(store);
  const rules = await SignedDataPlacementRules.open(store);
  const placement = new DataPlacementPolicy({
    self: key.peerId,
    rules,
    store,
    isErased: tombstones.has,
    originOf: undefined,
  });
  return {
    ...deps,
    options,
    network,
    lineage,
    store,
    tombstones,
    placement,
    blobRules: new BlobPlacementRules({ policy: placement, store, askOwners: undefined, producersOf: undefined }),
    evicted: await EvictedLocalOnlyAccountLogs.open(store, placement),
    isFromKey,
    networkKey,
    bucket,
    trustedProxies,
    locate: (address: string) => locate(address),
    geoStatus: (): GeoDatabaseStatus =>
      options['geo.database'] === null ? (defaultGeo?.status ?? { state: 'off' }) : { state: 'own' },
  };
}
