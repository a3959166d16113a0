/**
 * A member that serves corrupt data, used only by the demo. It joins with a real invitation and speaks the real
 * protocols, but flips one bit in every large write.
 */

import { createReadStream, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { readJoinedNetworkRecord } from '../../node/network/network-record.js';
import { joinNetwork } from '../../node/peers/join.js';
import { openBlobStore } from '../../protocol/blobs/blob-store.js';
import { serveBlobs } from '../../protocol/blobs/serve.js';
import { systemClock as clock, createTimeoutSignal } from '../../protocol/runtime/clock.js';
import { silentLogger as log } from '../../protocol/runtime/logging/logger.js';
import type { P2pByteStream, P2pHost } from '../../protocol/runtime/p2p/host.js';
import { createLibp2pHost } from '../../protocol/runtime/p2p/libp2p-host.js';
import { systemRandom as random } from '../../protocol/runtime/random.js';
import { openStore } from '../../protocol/runtime/store/store.js';
import { allowAllPeersGate } from '../../protocol/trust/gater.js';
import { loadOrCreateNodeKey } from '../../protocol/trust/identity.js';
import { OLDEST_SUPPORTED_PEER_VERSION } from '../../protocol/wire/versions.js';
import { echoReleases } from './stated-release.js';
import { pause } from './waits.js';

/** Writes of at least this size are treated as chunk data rather than protocol messages. */
const PIECE_BYTES_MIN = 16 * 1024;
const WAIT_MS = 20_000;

export class CorruptDataDemoPeer {
  /** Number of writes that were sent with a flipped bit. */
  lies = 0;

  private constructor(
    readonly peerId: string,
    private readonly host: P2pHost,
    private readonly blob: string,
    private readonly close: () => Promise<void>,
  ) {}

  static async join(folder: string, address: string, invitation: string, file: string): Promise<CorruptDataDemoPeer> {
    mkdirSync(folder, { recursive: true });
    const store = await openStore(join(folder, 'store'));
    const key = await loadOrCreateNodeKey(join(folder, 'node.key'));
    const listen = [`/ip4/${address}/tcp/0`];
    await joinNetwork(
      { key, store, clock, log },
      invitation,
      { listen, announce: [], publicUrl: null, oldest: OLDEST_SUPPORTED_PEER_VERSION },
      () => {},
    );
    const record = await readJoinedNetworkRecord(store);
    if (record === undefined) throw new Error('no network record was stored after joining');
    const blobs = await openBlobStore(
      { store, clock, log, random },
      { folder: join(folder, 'blobs'), minFreeBytes: 0, capacityBytes: null },
    );
    const { blob } = await blobs.put(createReadStream(file));
    const host = await createLibp2pHost(
      { key, gate: allowAllPeersGate, check: undefined, log, clock },
      { listen, announce: [], keptPorts: undefined, gossip: false, dht: true },
    );
    const member = new CorruptDataDemoPeer(key.peerId, host, blob, async () => {
      await host.stop();
      await blobs.stop?.();
      await store.close();
    });
    const corruptingHost: Pick<P2pHost, 'handle'> = {
      handle: (protocol, limits, handler) =>
        host.handle(protocol, limits, (stream, ended) => handler(member.corruptStream(stream), ended)),
    };
    const access = {
      mayServe: () => ({ allowed: true as const }),
      mayHold: () => ({ allowed: true as const }),
      whyNotGiven: async () => undefined,
    };
    await serveBlobs({ host: corruptingHost, blobs, access, clock, log }, { storeId: '0'.repeat(32) });
    await echoReleases(host);
    await host.start();
    await host.connect(record.coordinator, record.addresses, createTimeoutSignal(WAIT_MS));
    await host.provide(blob, createTimeoutSignal(WAIT_MS));
    return member;
  }

  /** Connects to a peer and announces the file in the DHT again, so that this peer stores the record itself. */
  async offerTo(peer: string, addresses: readonly string[]): Promise<void> {
    await this.connect(peer, addresses);
    await this.host.provide(this.blob, createTimeoutSignal(WAIT_MS));
  }

  /** Connects to a peer, retrying because the peer may not have learnt of this member yet. */
  async connect(peer: string, addresses: readonly string[]): Promise<void> {
    const limit = createTimeoutSignal(WAIT_MS);
    for (;;) {
      try {
        await this.host.connect(peer, addresses, limit);
        return;
      } catch (error) {
        if (limit.aborted) throw error;
        await pause(250);
      }
    }
  }

  stop(): Promise<void> {
    return this.close();
  }

  private corruptStream(stream: P2pByteStream): P2pByteStream {
    const member = this;
    return {
      remotePeer: stream.remotePeer,
      protocol: stream.protocol,
      source: () => stream.source(),
      write(bytes) {
        if (bytes.byteLength < PIECE_BYTES_MIN) return stream.write(bytes);
        const corrupted = Uint8Array.from(bytes);
        corrupted[corrupted.length >> 1] = (corrupted[corrupted.length >> 1] ?? 0) ^ 1;
        member.lies += 1;
        return stream.write(corrupted);
      },
      closeWrite: () => stream.closeWrite(),
      abort: (error) => stream.abort(error),
      get closed() {
        return stream.closed;
      },
    };
  }
}
