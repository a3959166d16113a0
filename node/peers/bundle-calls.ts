/** A node's client and server of `/galaxy/bundles/1`. Bundle files are transferred by the blob protocol. */
import {
  type ToolOrDataBundleOfferMode,
  type ToolOrDataBundleOfferResponse,
  toolAndDataBundleListCall,
  toolOrDataBundleOfferCall,
} from '../../protocol/calls/bundles.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import type { SignedToolOrDataBundle } from '../../protocol/trust/bundle.js';
import { callPeer, defineRpcHandler, serveCalls } from '../../protocol/wire/rpc.js';
import type {
  BundleDiscoveryPeerInfo,
  ToolAndDataBundleDiscovery,
  ToolAndDataBundleListPage,
  ToolAndDataBundleListRequest,
  ToolAndDataBundlePeerClient,
} from '../network/bundles/discovery.js';
import type { ToolAndDataBundleSubscriber } from '../network/bundles/subscriptions.js';
import type { KnownMemberNodes } from './peer-book.js';

export class ToolAndDataBundleRpcEndpoint implements ToolAndDataBundlePeerClient {
  constructor(
    private readonly deps: {
      host: Pick<P2pHost, 'handle' | 'openStream'>;
      peers: Pick<KnownMemberNodes, 'statuses' | 'get' | 'onChange'>;
      clock: Clock;
      log: Logger;
    },
  ) {}

  serve(
    discovery: Pick<ToolAndDataBundleDiscovery, 'page' | 'verify'>,
    subscriptions: Pick<ToolAndDataBundleSubscriber, 'respond'>,
  ): Promise<void> {
    return serveCalls(this.deps, 'bundles', [
      defineRpcHandler(toolAndDataBundleListCall, async (request) => discovery.page(request)),
      defineRpcHandler(toolOrDataBundleOfferCall, ({ bundles, mode }, { peer }) =>
        subscriptions.respond(discovery.verify(bundles, peer), mode, peer),
      ),
    ]);
  }

  list(): BundleDiscoveryPeerInfo[] {
    const { peers } = this.deps;
    return peers.statuses().flatMap(({ peerId: peer, routable, addresses }) => {
      const member = peers.get(peer);
      if (member === undefined || !(routable || member.connected)) return [];
      return [
        { peer, addresses, institution: member.domain, isServing: member.serving, isConnected: member.connected },
      ];
    });
  }

  onChange(listener: () => void): () => void {
    return this.deps.peers.onChange(listener);
  }

  bundlesOf(
    peer: string,
    request: ToolAndDataBundleListRequest,
    signal: AbortSignal,
  ): Promise<ToolAndDataBundleListPage> {
    return callPeer(this.deps.host, peer, toolAndDataBundleListCall, request, signal);
  }

  offer(
    peer: string,
    bundles: SignedToolOrDataBundle[],
    mode: ToolOrDataBundleOfferMode,
    signal: AbortSignal,
  ): Promise<ToolOrDataBundleOfferResponse> {
    return callPeer(this.deps.host, peer, toolOrDataBundleOfferCall, { bundles, mode }, signal);
  }
}
