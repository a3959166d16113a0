/** Builds a member node's libp2p adapter (peers/). Part of the composition root. */

import type { BandwidthThrottle } from '../../protocol/blobs/pace.js';
import type {
  AccountErasureSyncDigest,
  CoordinatorAccountCommand,
  DeliveryReport,
} from '../../protocol/calls/register.js';
import type { DomainError } from '../../protocol/runtime/errors.js';
import type { P2pByteStream } from '../../protocol/runtime/p2p/host.js';
import type { AccountLogSyncWatermarkTracker } from '../network/deletion/log-watermark.js';
import type { DrainIncomingDataGate } from '../network/drain/gate.js';
import type { JoinedNetworkRecord } from '../network/network-record.js';
import { writeJoinedNetworkRecord } from '../network/network-record.js';
import { PEER_FILE_NAME } from '../network/peer-file.js';
import type { ReplicationLedger } from '../network/replication/ledger.js';
import type { ReplicationDurabilityTracker } from '../network/replication/replication.js';
import type { WriteReplicationWaiter } from '../network/replication/second-holder.js';
import { KEPT_PORTS_FILE_NAME, KeptPeerPorts } from '../peers/kept-ports.js';
import { type NodeHeartbeatLoadReport, NodePeerNetwork } from '../peers/network.js';
import type { RegistrationWelcome } from '../peers/registration.js';
import type { TransferDataPlacementRules } from '../peers/replication-channels.js';
import type { NodeCore } from './core.js';
import type { AccountErasureServices } from './erasure.js';
import type { NodeFeatureServices } from './services.js';

export interface JoinedNodeServicesDeps {
  core: NodeCore;
  domain: NodeFeatureServices;
  record: JoinedNetworkRecord;
  ledger: ReplicationLedger;
  replication: ReplicationDurabilityTracker;
  secondHolder: WriteReplicationWaiter;
  gate: DrainIncomingDataGate;
  erasure: AccountErasureServices;
  digest: () => NodeHeartbeatLoadReport;
  acceptTunnel: (stream: P2pByteStream) => Promise<void>;
  onClone: (refusal: DomainError) => void;
}

/** Minimum size of a blob that gets its own provider record in the DHT. */
export const DHT_ANNOUNCED_BLOB_BYTES_MIN = 64 * 2 ** 20;

/** The state that the libp2p adapter reads from the member services, and the events that it reports to them. */
export interface PeerNetworkCallbacks {
  readonly written: AccountLogSyncWatermarkTracker['written'];
  readonly delivery: DeliveryReport | undefined;
  readonly takesDetours: boolean;
  readonly placement: TransferDataPlacementRules;
  readonly blobReplicator: { pace: BandwidthThrottle; paceRefill: BandwidthThrottle };
  logPartners(): string[];
  followers?(): string[];
  onWelcome(welcome: RegistrationWelcome): Promise<void>;
  onAway(): void;
  onErasures(news: AccountErasureSyncDigest): void;
  onReportsWanted(at: number): void;
  onCommand(command: CoordinatorAccountCommand): Promise<void>;
}

/**
 * Creates the libp2p adapter. `listener` returns undefined until the member services, which need the adapter, are
 * built.
 */
export function createNodePeerNetwork(
  deps: JoinedNodeServicesDeps,
  listener: () => PeerNetworkCallbacks | undefined,
): Promise<NodePeerNetwork> {
  const { core, record } = deps;
  const { options, runtime, key, store, log, blobs, leases, info } = core;
  const { freeBytes } = blobs.usage();
  const mayHoldFrom = () => {
    const heldFrom = options['replication.mayHoldFrom'];
    // Nodes of the same institution replicate each other's logs and hold the copies of local-only accounts.
    return heldFrom && [...heldFrom, record.name];
  };
  const self = () => {
    const built = listener();
    if (built === undefined) throw new Error('the libp2p adapter was used before the member services were built');
    return built;
  };
  return NodePeerNetwork.create(
    {
      key,
      store,
      clock: runtime.clock,
      random: runtime.random,
      log: runtime.logger,
      createHost: runtime.createHost,
      releaseGate: core.releaseGate,
      accountLog: log,
      blobs,
      published: deps.domain.heldBundles,
      pacePublished: (bytes) => listener()?.blobReplicator.pace(bytes),
      paceRefill: (bytes) => listener()?.blobReplicator.paceRefill(bytes),
      leases,
      originOf: (account) => core.origins.of(account),
      gate: deps.gate,
      placement: () => self().placement,
      info,
      lineage: core.lineage,
      peersFile: core.folder.file(PEER_FILE_NAME),
      keptPorts: new KeptPeerPorts(runtime, core.folder.file(KEPT_PORTS_FILE_NAME)),
      record,
      digest: () => {
        const { written, delivery } = listener() ?? {};
        return { ...deps.digest(), ...(written && { written }), ...(delivery && { delivery }) };
      },
      logPartners: () => listener()?.logPartners() ?? [],
      followers: () => listener()?.followers?.(),
      isLarge: async (blob) => ((await deps.ledger.blob(blob))?.size ?? 0) >= DHT_ANNOUNCED_BLOB_BYTES_MIN,
      // The ledger records an unknown size as 0.
      sizeOf: async (blob) => (await deps.ledger.blob(blob))?.size || undefined,
      acceptTunnel: deps.acceptTunnel,
      onRegistered: (welcome) => self().onWelcome(welcome),
      // Accept HTTP tunnels from all members. Each may proxy for some users, and the API checks that per request.
      takesDetours: () => true,
      onErasures: (news) => self().onErasures(news),
      onReportsWanted: (at) => self().onReportsWanted(at),
      onImports: () => core.importedServers.noteAnnouncement(),
      onAway: () => self().onAway(),
      onCommand: (command) => self().onCommand(command),
      onClone: deps.onClone,
      die: options['network.gameDay'] ? () => process.kill(process.pid, 'SIGKILL') : undefined,
      saveRecord: async (next) => {
        await writeJoinedNetworkRecord(store, next);
        core.membership.join(next);
      },
    },
    core.live.follow(() => ({
      listen: options['network.listen'],
      announce: options['network.announce'],
      fastLane: options['network.fastLane'],
      relay: options['network.relay'],
      relayBytesPerSecond: options['network.relayBytesPerSecond'],
      publicUrl: options.publicUrl,
      heartbeatMs: options['network.heartbeatMs'],
      capacityBytes: options['storage.capacityBytes'] ?? freeBytes,
      mayHoldFrom: mayHoldFrom(),
    })),
  );
}
