/**
 * Opens libp2p connections by TCP, WebSocket or relay. The last two bypass libp2p's transports and address book, so that
 * the DHT neither dials nor spreads their addresses.
 */
import { setMaxListeners } from 'node:events';
import type { Connection, Libp2p, MultiaddrConnection } from '@libp2p/interface';
import { peerIdFromString } from '@libp2p/peer-id';
import { type Multiaddr, multiaddr } from '@multiformats/multiaddr';
import type { Clock } from '../clock.js';
import { asError } from '../errors.js';
import { type DialRoute, dialFirstRoute } from './first-route.js';
import { findFirstResponsiveAddress, type TcpAddress } from './first-to-answer.js';
import { p2pHostErrors } from './host-errors.js';
import type { Libp2pCircuits } from './libp2p-circuits.js';
import type { Libp2pConnections } from './libp2p-connections.js';
import type { Libp2pServices } from './libp2p-node.js';
import { dialWebSocket } from './libp2p-web-socket.js';
import { ANY_RELAY_ADDRESS, isBetterRoute, type PeerRouteKind } from './routes.js';
import { parseWebSocketAddress } from './web-socket-address.js';

const HANDSHAKE_BEGUN = 'upgrader:encrypt-outbound-connection';

export interface Libp2pDiallerDeps {
  node: Libp2p<Libp2pServices>;
  connections: Libp2pConnections;
  circuits: Libp2pCircuits | undefined;
  clock: Clock;
}

export class Libp2pDialler {
  private readonly stopping = new AbortController();

  constructor(private readonly deps: Libp2pDiallerDeps) {
    setMaxListeners(0, this.stopping.signal);
  }

  /** Ends the dials and handshakes in progress. */
  stop(): void {
    this.stopping.abort(p2pHostErrors('stopped'));
  }

  /**
   * Returns the routes to a peer, the best first. Without any address, libp2p uses those that it remembers.
   * @throws `host/bad-address`
   */
  listRoutes(peer: string, addresses: readonly string[]): DialRoute<Connection>[] {
    const { circuits } = this.deps;
    const tcp: Multiaddr[] = [];
    const routes: DialRoute<Connection>[] = [];
    // The peer may dial this host while an earlier route is tried.
    const add = (kind: PeerRouteKind, open: (signal: AbortSignal) => Promise<MultiaddrConnection>) =>
      routes.push(async (signal, onAnswer) => {
        const found = this.findAsGood(peer, kind);
        if (found !== undefined) return found;
        const raw = await open(signal);
        onAnswer();
        return this.upgradeOutbound(raw, signal);
      });
    for (const address of addresses.filter((one) => one !== ANY_RELAY_ADDRESS)) {
      const target = toPeerMultiaddr(peer, address);
      const url = parseWebSocketAddress(address);
      if (url === undefined) tcp.push(target);
      else add('web-socket', (signal) => dialWebSocket(url, target, signal));
    }
    if (tcp.length > 0 || addresses.length === 0) routes.unshift((...dial) => this.dialTcp(peer, tcp, ...dial));
    if (circuits !== undefined && addresses.includes(ANY_RELAY_ADDRESS))
      for (const relay of circuits.chooseRelays(peer)) add('relay', (signal) => circuits.dial(relay, peer, signal));
    return routes;
  }

  dial(routes: readonly DialRoute<Connection>[]): Promise<Connection> {
    return dialFirstRoute(routes, this.deps.clock, this.stopping.signal);
  }

  /** Authenticates an inbound connection within libp2p's time limit, and closes it unless the gate admits the peer. */
  accept(raw: MultiaddrConnection): void {
    const { upgrader } = this.deps.node.services.internals;
    upgrader.upgradeInbound(raw, { signal: this.stopping.signal }).catch((error) => raw.abort(asError(error)));
  }

  private findAsGood(peer: string, kind: PeerRouteKind): Connection | undefined {
    const { connections } = this.deps;
    const best = connections.best(peer);
    return best && !isBetterRoute(kind, connections.routeOf(best)) ? best : undefined;
  }

  private async upgradeOutbound(raw: MultiaddrConnection, signal: AbortSignal): Promise<Connection> {
    try {
      return await this.deps.node.services.internals.upgrader.upgradeOutbound(raw, { signal });
    } catch (error) {
      raw.abort(asError(error));
      throw error;
    }
  }

  /** Dials the first responsive address, and tries the others if it does not lead to the peer. */
  private async dialTcp(
    peer: string,
    targets: readonly Multiaddr[],
    signal: AbortSignal,
    onAnswer: () => void,
  ): Promise<Connection> {
    const left = new Map(targets.map((target) => [target.toString(), target]));
    const failures: unknown[] = [];
    const { node, connections } = this.deps;
    const onProgress = ({ type }: { type: string }) => type === HANDSHAKE_BEGUN && onAnswer();
    // Unless forced, libp2p returns any open connection, even a worse one.
    const dial = (target: Parameters<Libp2p['dial']>[0]) =>
      this.findAsGood(peer, 'tcp') ??
      node.dial(target, { signal, onProgress, force: connections.best(peer) !== undefined });
    try {
      while (left.size > 1) {
        const addresses = [...left.values()].flatMap((target) => toTcpAddress(target) ?? []);
        if (addresses.length < left.size) break;
        const { target } = await findFirstResponsiveAddress(addresses, this.deps.clock, signal, onAnswer);
        try {
          return await dial(target);
        } catch (cause) {
          signal.throwIfAborted();
          failures.push(cause);
          left.delete(target.toString());
        }
      }
      return await dial(left.size > 0 ? [...left.values()] : peerIdFromString(peer));
    } catch (cause) {
      throw failures.length === 0 ? cause : new AggregateError([...failures, cause]);
    }
  }
}

function toPeerMultiaddr(peer: string, address: string): Multiaddr {
  try {
    const parsed = multiaddr(address);
    const named = parsed.getComponents().findLast((component) => component.name === 'p2p')?.value;
    if (named === undefined) return parsed.encapsulate(`/p2p/${peer}`);
    if (named === peer) return parsed;
  } catch (cause) {
    throw p2pHostErrors('bad-address', { address, peer }, { cause });
  }
  throw p2pHostErrors('bad-address', { address, peer });
}

/** Returns a multiaddr's TCP host and port, or undefined if libp2p must resolve it first. */
function toTcpAddress(target: Multiaddr): (TcpAddress & { target: Multiaddr }) | undefined {
  const [name, tcp] = target.getComponents();
  if (name?.value === undefined || tcp?.name !== 'tcp' || !/^(ip4|ip6|dns|dns4|dns6)$/.test(name.name))
    return undefined;
  return { host: name.value, port: Number(tcp.value), target };
}
