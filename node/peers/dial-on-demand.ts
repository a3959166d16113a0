/** Lets the services that call other members ignore whether a connection is open. */
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import type { PeerConnectionManager } from './contacts.js';

/**
 * Wraps a host so that opening a stream first dials the peer if it is not connected, and `connect` also tries the
 * addresses from `addressesOf`.
 */
export function dialOnDemand(
  host: P2pHost,
  contacts: () => Pick<PeerConnectionManager, 'reach' | 'use' | 'unuse'>,
  addressesOf: (peer: string) => readonly string[] = () => [],
): P2pHost {
  return {
    peerId: host.peerId,
    clock: host.clock,
    addresses: () => host.addresses(),
    connect: (peer, addresses, signal) =>
      host.connect(peer, [...new Set([...addresses, ...addressesOf(peer)])], signal),
    acceptWebSocket: host.acceptWebSocket?.bind(host),
    disconnect: (peer) => host.disconnect(peer),
    connectedPeers: () => host.connectedPeers(),
    isConnected: (peer) => host.isConnected(peer),
    remoteAddress: (peer) => host.remoteAddress(peer),
    roundTripMs: (peer) => host.roundTripMs?.(peer),
    openStream: async (peer, protocol, signal) => {
      await contacts().reach(peer, signal);
      const stream = await host.openStream(peer, protocol, signal);
      contacts().use(peer, stream);
      return stream;
    },
    handle: (protocol, limits, handler) =>
      host.handle(protocol, limits, async (stream, ended) => {
        contacts().use(stream.remotePeer, stream);
        try {
          await handler(stream, ended);
        } finally {
          contacts().unuse(stream.remotePeer, stream);
        }
      }),
    onPeer: (listener) => host.onPeer(listener),
    subscribe: (topic, validate, deliver) => host.subscribe(topic, validate, deliver),
    publish: (topic, bytes) => host.publish(topic, bytes),
    provide: (key, signal) => host.provide(key, signal),
    findProviders: (key, signal) => host.findProviders(key, signal),
    lanes: host.lanes,
    figures: () => host.figures?.(),
    start: () => host.start(),
    stop: () => host.stop(),
  };
}
