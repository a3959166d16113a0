/** Between nodes while the coordinator is away: the question where an account is, and the tunnel for its requests. */

import { type Whereabouts, type Whom, whereaboutsCall } from '../../protocol/calls/detour.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { Part } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { Host } from '../../protocol/runtime/p2p/host.js';
import type { ProxyDeps } from '../../protocol/wire/http-proxy.js';
import { Places, TunnelAgent } from '../../protocol/wire/http-tunnel.js';
import { nodeNumberOf } from '../../protocol/wire/ids.js';
import { answer, call, serveCalls } from '../../protocol/wire/rpc.js';
import { accountKey } from './providing.js';

const REQUESTS_AT_ONCE = 256;
const REQUESTS_WAITING_MAX = 1024;
const HINTS_MAX = 4;

export class DetourCalls implements Part {
  readonly tunnel: ProxyDeps;

  constructor(
    private readonly deps: {
      host: Pick<Host, 'peerId' | 'handle' | 'openStream' | 'findProviders'>;
      whereabouts: (whom: Whom) => Promise<Whereabouts>;
      /** The PeerId of the member with this number. */
      member: (node: number) => string | undefined;
      clock: Clock;
      log: Logger;
    },
  ) {
    this.tunnel = {
      agent: new TunnelAgent(deps, { streamsPerPeerMax: REQUESTS_AT_ONCE }),
      places: new Places({ placesMax: REQUESTS_AT_ONCE, waitingMax: REQUESTS_WAITING_MAX }),
      clock: deps.clock,
    };
  }

  async start(): Promise<void> {
    await serveCalls(this.deps, 'detour', [answer(whereaboutsCall, (whom) => this.deps.whereabouts(whom))]);
  }

  async stop(): Promise<void> {
    this.tunnel.agent.destroy();
  }

  ask(peer: string, whom: Whom, signal: AbortSignal): Promise<Whereabouts> {
    const { host, whereabouts } = this.deps;
    return peer === host.peerId ? whereabouts(whom) : call(host, peer, whereaboutsCall, whom, signal);
  }

  /** The node that made the account, and those that have told the DHT that they are its home. */
  async hints(account: string, signal: AbortSignal): Promise<string[]> {
    const maker = this.deps.member(nodeNumberOf(account));
    const found = maker === undefined ? [] : [maker];
    try {
      for await (const { peer } of this.deps.host.findProviders(accountKey(account), signal)) {
        if (found.push(peer) >= HINTS_MAX) break;
      }
    } catch (error) {
      this.deps.log.debug({ account, err: error }, 'the DHT named no more homes');
    }
    return found;
  }
}
