/**
 * Child process that acts as sender or receiver, with a node's libp2p host and blob store. Executes its parent's IPC
 * calls one at a time.
 */

import { createReadStream } from 'node:fs';
import { open, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { disableV8Pretenuring, setV8HeapGrowth } from '../../../bin/cli/garbage.js';
import { BLOB_BYTES_PER_PUSH, BLOBS_PER_PUSH } from '../../../node/network/replication/pushes.js';
import type { BlobReadHandle, BlobRef, BlobStore } from '../../../protocol/blobs/blob.js';
import { openBlobStore } from '../../../protocol/blobs/blob-store.js';
import { ChunkPacker } from '../../../protocol/blobs/chunk-packer.js';
import { FastTransferChannel } from '../../../protocol/blobs/fast-channel.js';
import { BlobFetcher, type BlobSourcePeer } from '../../../protocol/blobs/fetch.js';
import { pushBlobs } from '../../../protocol/blobs/push.js';
import { serveBlobs } from '../../../protocol/blobs/serve.js';
import { systemClock as clock, createTimeoutSignal } from '../../../protocol/runtime/clock.js';
import { silentLogger as log } from '../../../protocol/runtime/logging/logger.js';
import type { P2pHost } from '../../../protocol/runtime/p2p/host.js';
import { createLibp2pHost } from '../../../protocol/runtime/p2p/libp2p-host.js';
import { systemRandom as random } from '../../../protocol/runtime/random.js';
import { type KeyValueStore, openStore } from '../../../protocol/runtime/store/store.js';
import { ThroughputLimiter } from '../../../protocol/runtime/waiting/throttle.js';
import { NodeKey } from '../../../protocol/trust/identity.js';
import { OPEN_BLOB_ACCESS } from '../../support/open-guards.js';
import { readPeakMemoryBytes } from './programs.js';

export interface TransferEndpointApi {
  /** Opens the host and the store, and returns the peer id and addresses. */
  open(folder: string): Promise<{ peer: string; addresses: string[] }>;
  /** Imports all files of a folder into the store, and returns their blob ids. */
  take(folder: string): Promise<string[]>;
  /** Limits the rate at which this process serves blobs. */
  limit(bytesPerSecond: number): Promise<void>;
  connect(peer: string, addresses: string[]): Promise<void>;
  /** Pushes all stored blobs to a peer. Resolves when the peer has fsynced and recorded them. */
  push(peer: string): Promise<{ ms: number }>;
  fetch(blob: string, sources: BlobSourcePeer[]): Promise<{ ms: number }>;
  cpuSeconds(): Promise<number>;
  peakBytes(): Promise<number>;
  close(): Promise<void>;
}

export type TransferEndpointRequest = {
  [Name in keyof TransferEndpointApi]: { method: Name; args: Parameters<TransferEndpointApi[Name]> };
}[keyof TransferEndpointApi];
export type TransferEndpointResponse = { result: unknown } | { error: string };

const CONNECT_MS = 15_000;
const IMPORT_BATCH_SIZE = 64;

class TransferEndpoint implements TransferEndpointApi {
  private opened: { host: P2pHost; fastLane: FastTransferChannel; store: KeyValueStore; blobs: BlobStore } | undefined;
  private throttle: ThroughputLimiter | undefined;

  async open(folder: string) {
    // A node collects garbage with these settings, which matter in a large transfer.
    disableV8Pretenuring();
    setV8HeapGrowth();
    const key = await NodeKey.generate();
    const gate = { admits: () => true };
    const host = await createLibp2pHost(
      { key, gate, check: undefined, log, clock },
      {
        listen: ['/ip4/127.0.0.1/tcp/0'],
        announce: [],
        fastLane: true,
        keptPorts: undefined,
        gossip: false,
        dht: false,
      },
    );
    await host.start();
    const store = await openStore(join(folder, 'store'));
    const blobs = await openBlobStore(
      { store, clock, random, log },
      { folder: join(folder, 'blobs'), minFreeBytes: 0, capacityBytes: null },
    );
    const access = OPEN_BLOB_ACCESS;
    const fastLane = new FastTransferChannel({ host, clock, random, log });
    await serveBlobs({ host, fastLane, blobs: this.limited(blobs), access, clock, log }, { storeId: key.peerId });
    this.opened = { host, fastLane, store, blobs };
    return { peer: host.peerId, addresses: host.addresses() };
  }

  async take(folder: string): Promise<string[]> {
    const { blobs } = this.parts();
    const files = await readdir(folder);
    const ids: string[] = [];
    for (let start = 0; start < files.length; start += IMPORT_BATCH_SIZE) {
      const some = files.slice(start, start + IMPORT_BATCH_SIZE);
      const taken = await Promise.all(some.map((name) => blobs.put(createReadStream(join(folder, name)))));
      ids.push(...taken.map(({ blob }) => blob));
    }
    return ids;
  }

  async limit(bytesPerSecond: number): Promise<void> {
    this.throttle = new ThroughputLimiter(clock, bytesPerSecond);
  }

  async connect(peer: string, addresses: string[]): Promise<void> {
    await this.parts().host.connect(peer, addresses, createTimeoutSignal(CONNECT_MS));
  }

  async push(peer: string): Promise<{ ms: number }> {
    const { host, fastLane, blobs } = this.parts();
    const refs: BlobRef[] = [];
    for await (const ref of blobs.list()) refs.push(ref);
    const startedAt = clock.monotonic();
    const packer = new ChunkPacker({ host, clock });
    let held = 0;
    for (const ids of splitIntoBatches(refs)) {
      await pushBlobs(
        { host, fastLane, blobs, clock, log },
        {
          peer,
          ids,
          packer,
          onOutcome: (outcome) => {
            if (!outcome.held) throw new Error(`${outcome.id} was rejected: ${outcome.reason}`);
            held += 1;
          },
        },
      );
    }
    const ms = clock.monotonic() - startedAt;
    if (held !== refs.length) throw new Error(`${held} of ${refs.length} blobs were confirmed`);
    return { ms };
  }

  async fetch(blob: string, sources: BlobSourcePeer[]): Promise<{ ms: number }> {
    const fetcher = new BlobFetcher({ ...this.parts(), clock, log });
    const startedAt = clock.monotonic();
    await fetcher.fetch({ id: blob, sources });
    const ms = clock.monotonic() - startedAt;
    await fetcher.stop();
    return { ms };
  }

  async cpuSeconds(): Promise<number> {
    const { user, system } = process.cpuUsage();
    return (user + system) / 1e6;
  }

  async peakBytes(): Promise<number> {
    return readPeakMemoryBytes('self') || process.resourceUsage().maxRSS * 1024;
  }

  async close(): Promise<void> {
    if (this.opened === undefined) return;
    const { host, blobs, store } = this.opened;
    this.opened = undefined;
    await host.stop();
    await blobs.stop?.();
    await store.close();
  }

  /** Wraps the blob store so that file reads are throttled. */
  private limited(blobs: BlobStore) {
    const openFile = async (id: string): Promise<BlobReadHandle> => {
      const file: BlobReadHandle = await (blobs.open?.(id) ?? open(blobs.path(id), 'r'));
      return {
        close: () => file.close(),
        read: async (buffer, offset, length, position) => {
          await this.throttle?.take(length);
          return file.read(buffer, offset, length, position);
        },
      };
    };
    return new Proxy(blobs, {
      get: (_, name) => {
        const member: unknown = name === 'open' ? openFile : Reflect.get(blobs, name);
        return typeof member === 'function' ? member.bind(blobs) : member;
      },
    });
  }

  private parts() {
    if (this.opened === undefined) throw new Error('the endpoint is not open');
    return this.opened;
  }
}

/** Splits blobs into batches of the size that a node pushes to one holder. */
function* splitIntoBatches(refs: readonly BlobRef[]): Generator<string[]> {
  let ids: string[] = [];
  let bytes = 0;
  for (const { blob, size } of refs) {
    if (ids.length >= BLOBS_PER_PUSH || (bytes > 0 && bytes + size > BLOB_BYTES_PER_PUSH)) {
      yield ids;
      ids = [];
      bytes = 0;
    }
    ids.push(blob);
    bytes += size;
  }
  if (ids.length > 0) yield ids;
}

async function handleCall(
  end: TransferEndpoint,
  { method, args }: TransferEndpointRequest,
): Promise<TransferEndpointResponse> {
  try {
    const call = end[method] as (...given: unknown[]) => Promise<unknown>;
    return { result: await call.apply(end, args) };
  } catch (error) {
    return { error: error instanceof Error ? (error.stack ?? error.message) : String(error) };
  }
}

const end = new TransferEndpoint();
process.on('message', (call: TransferEndpointRequest) => {
  void handleCall(end, call).then((reply) => process.send?.(reply));
});
// Shut down when the parent process disconnects.
process.on('disconnect', () => void end.close().catch(() => {}));
