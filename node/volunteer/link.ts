/** A volunteer's connection to its sponsor, which is its only peer. */
import type { z } from 'zod';
import type { BlobStore } from '../../protocol/blobs/blob.js';
import { BlobFetcher } from '../../protocol/blobs/fetch.js';
import { serveWholeFiles } from '../../protocol/blobs/whole-files.js';
import { VOLUNTEER_SOCKET_PATH } from '../../protocol/calls/volunteer.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { LifecycleService } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import { toWebSocketAddress } from '../../protocol/runtime/p2p/web-socket-address.js';
import { runWithTimeout } from '../../protocol/runtime/waiting/deadline.js';
import { Listeners } from '../../protocol/runtime/waiting/listeners.js';
import { callPeer, type RpcHandler, type RpcMethodDefinition, serveCalls } from '../../protocol/wire/rpc.js';

/** How long a call or fetch waits for a lost connection to return. */
const RECONNECT_WAIT_MS = 60_000;

export interface SponsorLinkDeps {
  host: P2pHost;
  blobs: Pick<BlobStore, 'read' | 'size' | 'partial'>;
  clock: Clock;
  log: Logger;
}

export class SponsorLink implements LifecycleService {
  /** The bytes of the inputs that were fetched since the start. */
  fetchedBytes = 0;
  private readonly fetcher: BlobFetcher;
  private readonly connections = new Listeners();

  constructor(
    private readonly deps: SponsorLinkDeps,
    private readonly options: { sponsor: string; url: string },
  ) {
    const { blobs } = deps;
    const partial: BlobStore['partial'] = (id, manifest) => blobs.partial(id, manifest, { isOwn: true });
    this.fetcher = new BlobFetcher({ ...deps, blobs: { size: (id) => blobs.size(id), partial } });
  }

  async start(): Promise<void> {
    await this.deps.host.start();
    await serveWholeFiles(this.deps);
  }

  async stop(): Promise<void> {
    await this.fetcher.stop();
    await this.deps.host.stop();
  }

  serve(calls: readonly RpcHandler[]): Promise<void> {
    return serveCalls(this.deps, 'volunteer', calls, (peer) => peer === this.options.sponsor);
  }

  get isConnected(): boolean {
    return this.deps.host.isConnected(this.options.sponsor);
  }

  onDisconnect(listener: () => void): () => void {
    return this.deps.host.onPeer(({ connected }) => (connected ? undefined : listener()));
  }

  async connect(signal: AbortSignal): Promise<void> {
    const { sponsor, url } = this.options;
    await this.deps.host.connect(sponsor, [toWebSocketAddress(url.replace(/\/$/, '') + VOLUNTEER_SOCKET_PATH)], signal);
    this.connections.tell();
  }

  disconnect(): Promise<void> {
    return this.deps.host.disconnect(this.options.sponsor);
  }

  /** Waits for the connection, without dialling. */
  async untilConnected(signal: AbortSignal): Promise<void> {
    if (this.isConnected) return;
    await runWithTimeout(this.deps.clock, RECONNECT_WAIT_MS, signal, (limit) => this.connections.next(limit));
  }

  call<Req extends z.ZodType, Res extends z.ZodType>(
    method: RpcMethodDefinition<Req, Res>,
    request: z.input<Req>,
    signal?: AbortSignal,
  ): Promise<z.output<Res>> {
    return callPeer(this.deps.host, this.options.sponsor, method, request, signal);
  }

  /** Continues as soon as a broken connection is back, because the caller's pause would double with each break. */
  async fetchInput(id: string, size: number | undefined, signal: AbortSignal): Promise<void> {
    const request = { id, sources: [{ peer: this.options.sponsor }], ...(size !== undefined && { size }) };
    while (this.deps.blobs.size(id) === undefined) {
      await this.untilConnected(signal);
      let hasBroken = false;
      const release = this.onDisconnect(() => {
        hasBroken = true;
      });
      try {
        const fetched = await this.fetcher.fetch(request, signal);
        this.fetchedBytes += fetched.size;
      } catch (error) {
        if (signal.aborted || (this.isConnected && !hasBroken)) throw error;
      } finally {
        release();
      }
    }
  }
}
