/**
 * A real in-process coordinator with fake nodes, which exist only as member records and load digests. The dashboard
 * shows them like real nodes, and a thousand of them are cheap.
 */

import { join } from 'node:path';
import { type CoordinatorServers, createCoordinatorServers } from '../../coordinator/app/adapters.js';
import { type CoordinatorCore, createCoordinatorCore } from '../../coordinator/app/core.js';
import { CoordinatorRoleAndListTracker } from '../../coordinator/directory/seat.js';
import type { PeerLoad } from '../../coordinator/members/peer.js';
import { COORDINATOR_OPTIONS, type CoordinatorOptions } from '../../coordinator/options.js';
import { StandbyChangeFeeds } from '../../coordinator/standby/feed.js';
import { openBlobStore } from '../../protocol/blobs/blob-store.js';
import type { UsageReportRunner } from '../../protocol/ops/usage/report.js';
import { type Clock, systemClock } from '../../protocol/runtime/clock.js';
import { loadConfig } from '../../protocol/runtime/config/config.js';
import { ReloadableConfig } from '../../protocol/runtime/config/live-options.js';
import { DataFolder } from '../../protocol/runtime/data-folder.js';
import { ServiceLifecycleManager } from '../../protocol/runtime/lifecycle.js';
import { silentLogger as log } from '../../protocol/runtime/logging/logger.js';
import { createDefaultLibp2pHost } from '../../protocol/runtime/p2p/create-host.js';
import { packageVersion } from '../../protocol/runtime/package.js';
import { systemRandom as random } from '../../protocol/runtime/random.js';
import { levelStoreFactory } from '../../protocol/runtime/store/store.js';
import { issueMemberCredential } from '../../protocol/trust/credential.js';
import { NodeKey } from '../../protocol/trust/identity.js';
import { createUnstoredGate } from './open-guards.js';
import { scratchFolder } from './processes.js';

const LOOPBACK = ['/ip4/127.0.0.1/tcp/0'];
const STORE_ID = 'cd'.repeat(16);

export class SimulatedNetwork {
  private sequence = 0;
  private members = 0;

  private constructor(
    readonly core: CoordinatorCore,
    readonly doors: CoordinatorServers,
    readonly stop: () => Promise<void>,
  ) {}

  static async start(
    given: { options?: Partial<CoordinatorOptions>; reports?: UsageReportRunner; clock?: Clock } = {},
  ) {
    const scratch = scratchFolder('galaxy-simulated-');
    const options: CoordinatorOptions = {
      ...loadConfig(COORDINATOR_OPTIONS, { environment: {}, environmentPrefix: 'NOTHING_', flags: {} }),
      ...{ networkName: 'galaxy-test', listen: '127.0.0.1:0', 'lobby.listen': LOOPBACK, 'network.listen': LOOPBACK },
      // Use a long silence timeout, so that a fake node fails only when `lose` is called.
      ...{ 'liveness.silentMs': 86_400_000, 'liveness.deadMs': 10, 'repository.minFreeBytes': 0 },
      ...given.options,
    };
    const key = await NodeKey.generate();
    const about = {
      kind: 'coordinator',
      peerId: key.peerId,
      storeId: STORE_ID,
      createdAt: '2026-01-01T00:00:00Z',
    } as const;
    const folder = DataFolder.create(join(scratch.path, 'coordinator'), about);
    const storeFolder = folder.file('store');
    const opened = await levelStoreFactory.open(storeFolder);
    const lifecycle = new ServiceLifecycleManager({ log });
    lifecycle.add('store', { stop: () => opened.close() });
    const { clock = systemClock } = given;
    const core = await createCoordinatorCore(options, {
      ...{ folder, key, log, clock, random, fetch, opened, storeFolder, lifecycle },
      ...{ createHost: createDefaultLibp2pHost, openBlobs: openBlobStore, onRenewed: () => {} },
      seat: await CoordinatorRoleAndListTracker.open({ store: opened, signer: key, clock, random }, folder.info),
      releaseGate: createUnstoredGate(),
      feeds: new StandbyChangeFeeds({ clock, random }),
      live: new ReloadableConfig({ log, clock: systemClock }, COORDINATOR_OPTIONS, options),
    });
    const adapters = createCoordinatorServers({ core, lifecycle, reports: given.reports });
    await lifecycle.start();
    return new SimulatedNetwork(core, adapters, () => lifecycle.stop().then(scratch.remove));
  }

  /** Adds fake nodes as registered, serving members. Resolves with their PeerIds. */
  async add(nodes: readonly { name: string; lat: number; lon: number }[]): Promise<string[]> {
    const { key, clock, members, registry, options } = this.core;
    const peers: string[] = [];
    const tokens: string[] = [];
    for (const { name, ...location } of nodes) {
      const { peerId } = await NodeKey.generate();
      const member = { network: options.networkName, peerId, name, nodeNumber: ++this.members, location };
      tokens.push(issueMemberCredential(key, member, clock.now()).token);
      peers.push(peerId);
    }
    await members.merge(tokens);
    const hello = {
      boot: 1,
      bootNonce: 'ab'.repeat(8),
      storeId: STORE_ID,
      version: packageVersion(),
      capacityBytes: 1e13,
    };
    await Promise.all(
      peers.map((peer) => registry.admitted(peer, { ...hello, publicUrl: null, addresses: [] }, false)),
    );
    for (const peer of peers) this.digest(peer);
    return peers;
  }

  digest(peer: string, load: Partial<PeerLoad> = {}): void {
    const idle = { state: 'serving', slots: 64, queued: 0, running: 0, freeBytes: 4e12, atRiskBytes: 0 } as const;
    this.core.registry.heard(
      peer,
      { ...idle, ...load, sequence: ++this.sequence },
      { publicUrl: null, logPartners: [] },
    );
  }

  /** Marks a node as unreachable until its next digest. */
  lose(peer: string): void {
    this.core.registry.closed(peer);
    this.core.registry.redialed(peer, 'refused');
  }
}
