/** A node's client and server of `/galaxy/bundles/1`. Bundle files are transferred by the blob protocol. */
import {
  type BundleOfferMode,
  type BundleOfferResponse,
  bundleListCall,
  bundleOfferCall,
} from '../../protocol/calls/bundles.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import type { SignedBundle } from '../../protocol/trust/bundle.js';
import { callPeer, defineRpcHandler, serveCalls } from '../../protocol/wire/rpc.js';
import { isAtLeastVersion030 } from '../../protocol/wire/versions.js';
import type {
  BundleDiscovery,
  BundleListPage,
  BundleListRequest,
  BundlePeer,
  BundlePeerClient,
} from '../network/bundles/discovery.js';
import type { BundleSubscriber } from '../network/bundles/subscriptions.js';
import type { PeerBook } from './peer-book.js';

export class BundleRpcEndpoint implements BundlePeerClient {
  constructor(
    private readonly deps: {
      host: Pick<P2pHost, 'handle' | 'openStream'>;
      peers: Pick<PeerBook, 'statuses' | 'get' | 'onChange'>;
      clock: Clock;
      log: Logger;
    },
  ) {}

  serve(
    discovery: Pick<BundleDiscovery, 'page' | 'verify'>,
    subscriptions: Pick<BundleSubscriber, 'respond'>,
  ): Promise<void> {
    return serveCalls(this.deps, 'bundles', [
      defineRpcHandler(bundleListCall, async (request) => discovery.page(request)),
      defineRpcHandler(bundleOfferCall, ({ bundles, mode }, { peer }) =>
        subscriptions.respond(discovery.verify(bundles, peer), mode, peer),
      ),
    ]);
  }

  list(): BundlePeer[] {
    const { peers } = this.deps;
    return peers.statuses().flatMap(({ peerId: peer, routable, addresses, version }) => {
      const member = peers.get(peer);
      // An older coordinator reports no member versions, in which case every member is queried.
      const isOlder = version !== undefined && !isAtLeastVersion030(version);
      if (member === undefined || isOlder || !(routable || member.connected)) return [];
      return [
        { peer, addresses, institution: member.domain, isServing: member.serving, isConnected: member.connected },
      ];
    });
  }

  onChange(listener: () => void): () => void {
    return this.deps.peers.onChange(listener);
  }

  bundlesOf(peer: string, request: BundleListRequest, signal: AbortSignal): Promise<BundleListPage> {
    return callPeer(this.deps.host, peer, bundleListCall, request, signal);
  }

  offer(
    peer: string,
    bundles: SignedBundle[],
    mode: BundleOfferMode,
    signal: AbortSignal,
  ): Promise<BundleOfferResponse> {
    return callPeer(this.deps.host, peer, bundleOfferCall, { bundles, mode }, signal);
  }
}
