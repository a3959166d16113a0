/** A libp2p peer outside any network, with which the demo checks that non-members are rejected. */

import { joinCall } from '../../protocol/calls/join.js';
import { systemClock as clock, createTimeoutSignal } from '../../protocol/runtime/clock.js';
import { silentLogger as log } from '../../protocol/runtime/logging/logger.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import { createLibp2pHost } from '../../protocol/runtime/p2p/libp2p-host.js';
import { packageVersion } from '../../protocol/runtime/package.js';
import { allowAllPeersGate } from '../../protocol/trust/gater.js';
import { NodeKey } from '../../protocol/trust/identity.js';
import { callPeer } from '../../protocol/wire/rpc.js';

const WAIT_MS = 20_000;

export class DemoNonMemberPeer {
  private constructor(private readonly host: P2pHost) {}

  static async at(address: string): Promise<DemoNonMemberPeer> {
    const host = await createLibp2pHost(
      { key: await NodeKey.generate(), gate: allowAllPeersGate, check: undefined, log, clock },
      { listen: [`/ip4/${address}/tcp/0`], announce: [], keptPorts: undefined, gossip: false, dht: false },
    );
    await host.start();
    return new DemoNonMemberPeer(host);
  }

  /** Connects to a peer. Rejects if the peer closes the connection instead of admitting this one. */
  dial(peer: string, addresses: readonly string[]): Promise<void> {
    return this.host.connect(peer, addresses, createTimeoutSignal(WAIT_MS));
  }

  /**
   * Sends an invitation secret to the coordinator's join addresses (`lobby`), bypassing the checks that a joining node
   * runs locally.
   */
  async present(coordinator: string, lobby: readonly string[], network: string, secret: string): Promise<unknown> {
    await this.host.connect(coordinator, lobby, createTimeoutSignal(WAIT_MS));
    try {
      const request = { network, secret, version: packageVersion(), addresses: [], publicUrl: null };
      return await callPeer(this.host, coordinator, joinCall, request, createTimeoutSignal(WAIT_MS));
    } finally {
      await this.host.disconnect(coordinator);
    }
  }

  stop(): Promise<void> {
    return this.host.stop();
  }
}
