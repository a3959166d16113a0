/** Chooses among a host's connections to a peer, and closes those that are broken or replaced by a better one. */
import type { Connection, Libp2p } from '@libp2p/interface';
import { peerIdFromString } from '@libp2p/peer-id';
import { type Cancel, type Clock, systemClock } from '../clock.js';
import { LruCache } from '../lru-cache.js';
import { CIRCUIT_HOP, CIRCUIT_STOP } from './circuit-messages.js';
import type { Libp2pAdmission } from './libp2p-admission.js';
import { Libp2pKeepAlive } from './libp2p-keep-alive.js';
import { type Libp2pServices, lacksGossipStream, resumeGossip } from './libp2p-node.js';
import { getRouteKind, isBetterRoute, type PeerRouteKind } from './routes.js';

/** Size of the cache of parsed PeerIds, which exceeds the maximum number of members. */
const PEER_IDS_MAX = 20_000;
/** Time for the peer to start using the better connection too, and between checks whether the old one is idle. */
const RETIRE_AFTER_MS = 10_000;
/** Time for gossipsub to notice that its streams have closed. */
const RESUME_GOSSIP_AFTER_MS = 1000;
/** Longer than the steps of a handshake may take. */
const CHECK_GOSSIP_AFTER_MS = 75_000;
/** Time for a refused peer to open a stream and read the reason. A node retries its registration every 10 s. */
const CLOSE_REFUSED_AFTER_MS = 30_000;
/** The protocols that run on every connection, whether it is used or not. */
const HOUSEKEEPING = /^\/(ipfs|meshsub|galaxy\/(kad|release))\//;

export class Libp2pConnections {
  readonly keepAlive: Libp2pKeepAlive;
  private readonly peerIds = new LruCache<string, ReturnType<typeof peerIdFromString>>(PEER_IDS_MAX);
  private readonly routes = new WeakMap<Connection, PeerRouteKind>();
  private readonly timers = new Set<Cancel>();

  constructor(
    private readonly node: Libp2p<Libp2pServices>,
    readonly admission: Libp2pAdmission,
    private readonly clock: Clock,
  ) {
    const isIdle = (connection: Connection) => this.routeOf(connection) === 'tcp' && isUnused(connection);
    // Sockets answer in real time, like the rest of libp2p, whichever clock the host was given.
    this.keepAlive = new Libp2pKeepAlive({ clock: systemClock, isIdle });
    node.addEventListener('connection:open', ({ detail: opened }) => this.keepAlive.watch(opened));
    admission.refused.add((refused) => this.later(CLOSE_REFUSED_AFTER_MS, () => refused.abort(new Error('refused'))));
    admission.passed.add((opened) => {
      this.ensureGossip(opened);
      for (const older of node.getConnections(opened.remotePeer))
        if (isBetterRoute(this.routeOf(opened), this.routeOf(older))) this.retire(older, opened);
    });
    node.addEventListener('connection:close', ({ detail: closed }) => {
      this.keepAlive.forget(closed);
      const { remotePeer } = closed;
      const { gossip } = node.services;
      if (gossip === undefined || this.best(remotePeer.toString()) === undefined) return;
      this.later(RESUME_GOSSIP_AFTER_MS, () => {
        const left = this.best(remotePeer.toString());
        if (left !== undefined) resumeGossip(gossip, left);
      });
    });
  }

  stop(): void {
    this.keepAlive.stop();
    for (const cancel of this.timers) cancel();
    this.timers.clear();
  }

  all(peer: string): Connection[] {
    // Cache parsed PeerIds: parsing is slow, and listing holders calls this for every member.
    return this.node.getConnections(this.peerIds.getOrMake(peer, () => peerIdFromString(peer)));
  }

  /** Returns the oldest usable connection of the best kind, among those that have passed their check. */
  best(peer: string): Connection | undefined {
    let best: Connection | undefined;
    for (const one of this.all(peer)) {
      if (!isUsable(one) || !this.admission.has(one)) continue;
      if (best === undefined || isBetterRoute(this.routeOf(one), this.routeOf(best))) best = one;
    }
    return best;
  }

  routeOf(connection: Connection): PeerRouteKind {
    let route = this.routes.get(connection);
    if (route === undefined) {
      route = getRouteKind(connection.remoteAddr.toString());
      this.routes.set(connection, route);
    }
    return route;
  }

  carriesCircuits(peer: string): boolean {
    return this.all(peer).some(({ streams }) =>
      streams.some(({ protocol }) => protocol === CIRCUIT_HOP.protocol || protocol === CIRCUIT_STOP.protocol),
    );
  }

  private ensureGossip(connection: Connection): void {
    const { gossip } = this.node.services;
    if (gossip === undefined) return;
    this.later(CHECK_GOSSIP_AFTER_MS, () => {
      if (!isUsable(connection) || !lacksGossipStream(gossip, connection.remotePeer.toString())) return;
      resumeGossip(gossip, connection);
      this.ensureGossip(connection);
    });
  }

  /** Closes a connection once its streams have finished, unless its replacement has closed by then. */
  private retire(connection: Connection, replacement: Connection): void {
    this.later(RETIRE_AFTER_MS, () => {
      if (!isUsable(connection) || !isUsable(replacement)) return;
      if (isUnused(connection)) connection.abort(new Error('replaced by a better connection'));
      else this.retire(connection, replacement);
    });
  }

  private later(ms: number, work: () => void): void {
    const cancel = this.clock.after(ms, () => {
      this.timers.delete(cancel);
      work();
    });
    this.timers.add(cancel);
  }
}

function isUnused(connection: Connection): boolean {
  return connection.streams.every(({ protocol }) => HOUSEKEEPING.test(protocol));
}

/**
 * Whether a connection and its muxer are open. After the peer disconnects, the connection alone briefly still reports
 * open.
 */
export function isUsable(connection: Connection): boolean {
  const { muxer } = connection as unknown as { muxer?: { status: string } };
  return connection.status === 'open' && muxer?.status === 'open';
}
