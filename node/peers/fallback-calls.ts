/**
 * The calls between nodes for fallback routing: the query for an account's location, and the tunnel that proxies its
 * requests.
 */

import {
  type AccountIdOrLogin,
  type AccountLocationResponse,
  askPeerToLocateAccountCall,
} from '../../protocol/calls/fallback-routing.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { CHANGE_WAITS_PER_NODE_MAX, ChangeWaitPlaces } from '../../protocol/runtime/http/change-waits.js';
import type { LifecycleService } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import type { FastTunnels } from '../../protocol/wire/fast-tunnels.js';
import type { HttpProxyDeps } from '../../protocol/wire/http-proxy.js';
import { KeyedSemaphore, TunnelAgent } from '../../protocol/wire/http-tunnel.js';
import { getNodeNumberFromId } from '../../protocol/wire/ids.js';
import { callPeer, defineRpcHandler, serveCalls } from '../../protocol/wire/rpc.js';
import { getAccountDhtKey } from './providing.js';

const CONCURRENT_REQUESTS_MAX = 256;
const REQUESTS_WAITING_MAX = 1024;
const HINTS_MAX = 4;

export class FallbackUserRoutingRpcEndpoint implements LifecycleService {
  readonly tunnel: HttpProxyDeps & { waits: ChangeWaitPlaces };

  constructor(
    private readonly deps: {
      host: Pick<P2pHost, 'peerId' | 'handle' | 'openStream' | 'findProviders'>;
      fastTunnels?: FastTunnels;
      whereabouts: (target: AccountIdOrLogin) => Promise<AccountLocationResponse>;
      /** Returns the PeerId of the member with the given node number. */
      member: (node: number) => string | undefined;
      clock: Clock;
      log: Logger;
    },
  ) {
    this.tunnel = {
      agent: new TunnelAgent(deps, { streamsPerPeerMax: CONCURRENT_REQUESTS_MAX + CHANGE_WAITS_PER_NODE_MAX }),
      waits: new ChangeWaitPlaces(CHANGE_WAITS_PER_NODE_MAX),
      places: new KeyedSemaphore({ placesMax: CONCURRENT_REQUESTS_MAX, waitingMax: REQUESTS_WAITING_MAX }),
      clock: deps.clock,
    };
  }

  async start(): Promise<void> {
    await serveCalls(this.deps, 'detour', [
      defineRpcHandler(askPeerToLocateAccountCall, (target) => this.deps.whereabouts(target)),
    ]);
  }

  async stop(): Promise<void> {
    this.tunnel.agent.destroy();
  }

  ask(peer: string, target: AccountIdOrLogin, signal: AbortSignal): Promise<AccountLocationResponse> {
    const { host, whereabouts } = this.deps;
    return peer === host.peerId
      ? whereabouts(target)
      : callPeer(host, peer, askPeerToLocateAccountCall, target, signal);
  }

  /** Returns likely homes of an account: the node that created it, and the nodes with a DHT provider record for it. */
  async hints(account: string, signal: AbortSignal): Promise<string[]> {
    const creator = this.deps.member(getNodeNumberFromId(account));
    const found = creator === undefined ? [] : [creator];
    try {
      for await (const { peer } of this.deps.host.findProviders(getAccountDhtKey(account), signal)) {
        if (found.push(peer) >= HINTS_MAX) break;
      }
    } catch (error) {
      this.deps.log.debug({ account, err: error }, "DHT lookup of an account's home failed or timed out");
    }
    return found;
  }
}
