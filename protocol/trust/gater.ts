/**
 * Connection gating by PeerId. It applies before stream multiplexing, so that a stranger can open no stream.
 */

import type { Clock } from '../runtime/clock.js';
import type { Logger } from '../runtime/logging/logger.js';
import type { P2pHost, PeerConnectionGate } from '../runtime/p2p/host.js';
import { startSupervisedTimer } from '../runtime/waiting/supervised-loop.js';
import type { NodeMembershipList } from './members.js';

/** The part of the member list that a connection gate uses. */
export interface ConnectionGateMembershipCheck {
  admits(peer: string, now: number): boolean;
}

/** Creates a gate that admits the coordinator and members with a valid credential. */
export function createMembersOnlyGate(deps: {
  members: ConnectionGateMembershipCheck;
  clock: Pick<Clock, 'now'>;
}): PeerConnectionGate {
  return { admits: (peer) => deps.members.admits(peer, deps.clock.now()) };
}

/** A connection gate that admits every peer, as on the coordinator's endpoint for joining nodes. */
export const allowAllPeersGate: PeerConnectionGate = { admits: () => true };

/** Creates a gate that admits a single peer, such as the coordinator named in a joining node's invitation. */
export function createSinglePeerGate(only: string): PeerConnectionGate {
  return { admits: (peer) => peer === only };
}

const CHECK_INTERVAL_MS = 60_000;

/**
 * Disconnects peers that the gate no longer admits, since the host checks it only while connecting. Runs when the
 * member list changes, when a connection opens (which may race with a change), and every minute (credentials expire).
 */
export function disconnectUnadmittedPeers(deps: {
  host: Pick<P2pHost, 'connectedPeers' | 'disconnect' | 'onPeer'>;
  gate: PeerConnectionGate;
  members: Pick<NodeMembershipList, 'onChange'>;
  clock: Pick<Clock, 'every' | 'now'>;
  log: Logger;
}): () => void {
  const cut = (peers: readonly string[]) => {
    for (const peer of peers) {
      if (deps.gate.admits(peer)) continue;
      deps.log.info({ peer }, 'disconnecting a peer that is no longer admitted');
      deps.host
        .disconnect(peer)
        .catch((error: unknown) => deps.log.warn({ peer, err: error }, 'failed to disconnect a peer'));
    }
  };
  const releases = [
    deps.members.onChange(({ peers }) => {
      const connected = new Set(deps.host.connectedPeers());
      cut(peers.filter((peer) => connected.has(peer)));
    }),
    deps.host.onPeer(({ peer, connected }) => {
      if (connected) cut([peer]);
    }),
    startSupervisedTimer(
      'disconnect former members',
      { clock: deps.clock, logger: deps.log, intervalMs: CHECK_INTERVAL_MS },
      () => cut(deps.host.connectedPeers()),
    ),
  ];
  return () => {
    for (const release of releases) release();
  };
}
