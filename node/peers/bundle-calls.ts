/** A node's client and server of `/galaxy/bundles/1`. Bundle files are transferred by the blob protocol. */
import { bundleListCall, bundleOfferCall, type OfferMode, type OfferResponse } from '../../protocol/calls/bundles.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { Host } from '../../protocol/runtime/p2p/host.js';
import type { SignedBundle } from '../../protocol/trust/bundle.js';
import { answer, call, serveCalls } from '../../protocol/wire/rpc.js';
import { isUpgradedVersion } from '../../protocol/wire/versions.js';
import type { BundlePeer, BundlePeers, Discovery, ListPage, ListRequest } from '../network/bundles/discovery.js';
import type { Subscriptions } from '../network/bundles/subscriptions.js';
import type { PeerBook } from './peer-book.js';

export class BundleCalls implements BundlePeers {
  constructor(
    private readonly deps: {
      host: Pick<Host, 'handle' | 'openStream'>;
      peers: Pick<PeerBook, 'statuses' | 'get' | 'onChange'>;
      clock: Clock;
      log: Logger;
    },
  ) {}

  serve(discovery: Pick<Discovery, 'page' | 'verify'>, subscriptions: Pick<Subscriptions, 'respond'>): Promise<void> {
    return serveCalls(this.deps, 'bundles', [
      answer(bundleListCall, async (request) => discovery.page(request)),
      answer(bundleOfferCall, ({ bundles, mode }, { peer }) =>
        subscriptions.respond(discovery.verify(bundles, peer), mode, peer),
      ),
    ]);
  }

  list(): BundlePeer[] {
    const { peers } = this.deps;
    return peers.statuses().flatMap(({ peerId: peer, routable, addresses, version }) => {
      const member = peers.get(peer);
      // An older coordinator reports no member versions, in which case every member is queried.
      const isOlder = version !== undefined && !isUpgradedVersion(version);
      if (member === undefined || isOlder || !(routable || member.connected)) return [];
      return [
        { peer, addresses, institution: member.domain, isServing: member.serving, isConnected: member.connected },
      ];
    });
  }

  onChange(listener: () => void): () => void {
    return this.deps.peers.onChange(listener);
  }

  bundlesOf(peer: string, request: ListRequest, signal: AbortSignal): Promise<ListPage> {
    return call(this.deps.host, peer, bundleListCall, request, signal);
  }

  offer(peer: string, bundles: SignedBundle[], mode: OfferMode, signal: AbortSignal): Promise<OfferResponse> {
    return call(this.deps.host, peer, bundleOfferCall, { bundles, mode }, signal);
  }
}
