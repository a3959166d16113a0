/**
 * Registers the protocols that a node serves to other members and to the coordinator. peer-rights.ts controls access to
 * them.
 */
import type { BlobStore } from '../../protocol/blobs/blob.js';
import { createFastTunnels, type FastTransferChannel } from '../../protocol/blobs/fast-channel.js';
import type { BandwidthThrottle } from '../../protocol/blobs/pace.js';
import { type ServableExternalBlobs, serveBlobs } from '../../protocol/blobs/serve.js';
import {
  fetchMemberListCall,
  indirectProbeCall,
  MEMBER_NODE_LIST_PAGE_CHARS_MAX,
} from '../../protocol/calls/members.js';
import type { AccountLog } from '../../protocol/log/account-log.js';
import { serveAccountLogProtocol } from '../../protocol/log/exchange-server.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { P2pByteStream, P2pHost } from '../../protocol/runtime/p2p/host.js';
import { type Random, systemRandom } from '../../protocol/runtime/random.js';
import type { KeyValueStore } from '../../protocol/runtime/store/store.js';
import { runWithTimeout } from '../../protocol/runtime/waiting/deadline.js';
import type { NodeMembershipList } from '../../protocol/trust/members.js';
import { LIBP2P_PROTOCOL_LIMITS, LIBP2P_PROTOCOLS } from '../../protocol/wire/limits.js';
import { callPeer, defineRpcHandler, serveCalls } from '../../protocol/wire/rpc.js';
import type { FailureDetectionService } from './detection.js';
import type { GameDayFaultInjector } from './faults.js';
import type { EpochZeroLogWriterValidator } from './origin-check.js';
import type { KnownMemberNodes } from './peer-book.js';
import type { PeerAccessPolicy } from './peer-rights.js';
import type { TransferDataPlacementRules } from './replication-channels.js';

export interface PeerProtocolServersDeps {
  host: P2pHost;
  fastLane: FastTransferChannel;
  coordinator: string;
  members: NodeMembershipList;
  peers: Pick<KnownMemberNodes, 'status'>;
  rights: PeerAccessPolicy;
  placement: TransferDataPlacementRules;
  origins: Pick<EpochZeroLogWriterValidator, 'whyNot'>;
  detection: Pick<FailureDetectionService, 'calls'>;
  faults: Pick<GameDayFaultInjector, 'call'>;
  accountLog: AccountLog;
  blobs: BlobStore;
  /** The files of bundles, which every member may fetch. */
  published?: ServableExternalBlobs | undefined;
  pacePublished: BandwidthThrottle;
  store: KeyValueStore;
  storeId: string;
  /** Serves the HTTP requests that arrive on a tunnel stream from the coordinator or a member. */
  acceptTunnel: (stream: P2pByteStream) => Promise<void>;
  /** Limits what the repository fetches. */
  paceRefill: BandwidthThrottle;
  /** Whether HTTP tunnels are accepted from members as well as from the coordinator. */
  takesDetours?: (() => boolean) | undefined;
  clock: Clock;
  random?: Random;
  log: Logger;
}

/** Timeout for probing another node on a peer's behalf. */
const REACH_MS = 2000;

export async function servePeerProtocols(deps: PeerProtocolServersDeps): Promise<void> {
  const { host, fastLane, members, rights, placement, blobs, store, storeId, clock, log } = deps;
  await serveCalls({ host, clock, log }, 'members', [
    defineRpcHandler(fetchMemberListCall, async ({ version, after }) => {
      const ours = members.version();
      if (ours.digest === version.digest) return { version: ours, tokens: [] };
      const { tokens, next } = members.page(after, MEMBER_NODE_LIST_PAGE_CHARS_MAX);
      return { version: ours, tokens, ...(next === undefined ? {} : { next }) };
    }),
    defineRpcHandler(indirectProbeCall, async ({ peer }, { signal }) => ({
      reached: await probePeer(deps, peer, signal),
    })),
    ...deps.detection.calls(),
    deps.faults.call(host),
  ]);
  await serveAccountLogProtocol({
    host,
    log: deps.accountLog,
    store,
    clock,
    logger: log,
    storeId,
    policy: {
      mayRead: (peer) => rights.mayRead(peer),
      mayPush: (peer, offered) => rights.mayPush(peer, offered),
      mayList: (peer) => rights.mayList(peer),
      isUnlisted: (account) => placement.policy.isLocalOnly(account),
      requirePlace: async (peer, account, signal) => {
        await placement.policy.require(account, peer);
        // The reader may pass the log on, so it must know the rules first.
        await placement.exchange.tell(peer, signal);
      },
      mayStore: (peer, segment) => deps.origins.whyNot(peer, segment),
    },
  });
  const published = deps.published && {
    blobs: deps.published,
    pace: deps.pacePublished,
    mayServe: (peer: string) => members.admits(peer, clock.now()),
  };
  const whyNotGiven = async (peer: string, blob: string) => placement.blobRules.whyNotGiven(blob, peer);
  const access = { ...rights.toBlobs(), whyNotGiven };
  const paceTo = (peer: string) => (peer === deps.coordinator ? deps.paceRefill : undefined);
  await serveBlobs({ host, fastLane, blobs, published, access, clock, log }, { storeId }, paceTo);
  const fastTunnels = createFastTunnels({ ...deps, random: deps.random ?? systemRandom });
  await fastTunnels.serve();
  await host.handle(LIBP2P_PROTOCOLS.http, LIBP2P_PROTOCOL_LIMITS.http, async (stream) => {
    if (stream.remotePeer !== deps.coordinator && !deps.takesDetours?.()) {
      stream.abort(new Error('only the coordinator may open an HTTP tunnel to this node'));
      return;
    }
    await deps.acceptTunnel(fastTunnels.inbound(stream));
  });
}

/**
 * Whether a peer responds to a call. An open connection is not enough, because a broken one can look open for a long
 * time.
 */
async function probePeer(deps: PeerProtocolServersDeps, peer: string, signal: AbortSignal): Promise<boolean> {
  const { host, members, peers, clock } = deps;
  if (!members.admits(peer, clock.now())) return false;
  try {
    await runWithTimeout(clock, REACH_MS, signal, async (limit) => {
      if (!host.isConnected(peer)) await host.connect(peer, peers.status(peer)?.addresses ?? [], limit);
      await callPeer(host, peer, fetchMemberListCall, { version: members.version() }, limit);
    });
    return true;
  } catch {
    signal.throwIfAborted();
    return false;
  }
}
