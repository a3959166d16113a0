/**
 * Publishes DHT provider records for this node's accounts and large blobs. Other nodes hold the records in memory for
 * two days, so they are republished at startup, when a quarter of the peers have connected anew, and twice a day.
 * Small blobs have none, because querying their likely holders is faster.
 * A record costs milliseconds of CPU time, so only the first accounts are published immediately and the rest slowly.
 * That can take hours, so accounts have their own loop. A round is never restarted early, or with frequent
 * reconnections the last accounts would never be published.
 */
import type { BlobStore } from '../../protocol/blobs/blob.js';
import { type Clock, sleep } from '../../protocol/runtime/clock.js';
import { BackgroundTasks, type LifecycleService } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import { runWithTimeout } from '../../protocol/runtime/waiting/deadline.js';
import type { NextPass } from '../../protocol/runtime/waiting/supervised-loop.js';
import { WakeupSignal } from '../../protocol/runtime/waiting/wakeup.js';

const PROVIDE_MS = 20_000;
const LOOKUP_MS = 1000;
const CONCURRENT_PROVIDES_MAX = 4;
const REPUBLISH_MS = 12 * 3600 * 1000;
/** Delay before republishing DHT records, so that peers that connect together trigger it only once. */
const SETTLE_MS = 2000;
/** Each record is stored at up to twenty peers, so it survives the restart of a few. */
const RENEWED_PEERS_SHARE = 0.25;
/** Limit of the wait for postponed dials. A lookup would make them all at once. */
const CONNECTING_MS_MAX = 600_000;
/** Maximum number of new blobs queued for publishing in the DHT. Beyond it, all stored blobs are scanned instead. */
const WAITING_MAX = 10_000;
/** Each new connection causes a scan of the whole index, which must not take a core or hold up a stop or new blobs. */
const SCAN_PACE = { blobs: 5000, pauseMs: 250 };
export const DHT_UNTHROTTLED_ACCOUNT_PUBLISHES_MAX = 100;
/**
 * Pause between publishing accounts to the DHT, after the first `DHT_UNTHROTTLED_ACCOUNT_PUBLISHES_MAX`. Shortened if
 * publishing them all would exceed the republish interval.
 */
export const DHT_ACCOUNT_PUBLISH_PAUSE_MS = 1000;

/** Returns the DHT key under which an account's home node is published. */
export function getAccountDhtKey(account: string): string {
  return `account/${account}`;
}

/** Returns the peers that have announced a large blob, as far as the DHT names them within a second. */
export async function findFileProviders(
  host: Pick<P2pHost, 'findProviders' | 'clock'>,
  blob: string,
  signal: AbortSignal,
): Promise<string[]> {
  const peers: string[] = [];
  // The result is only a hint, so a lookup that fails or times out returns what it has found.
  await runWithTimeout(host.clock, LOOKUP_MS, signal, async (limit) => {
    for await (const { peer } of host.findProviders(blob, limit)) peers.push(peer);
  }).catch(() => {});
  return peers;
}

export interface DhtProviderPublisherDeps {
  host: Pick<P2pHost, 'provide' | 'onPeer'>;
  blobs: Pick<BlobStore, 'list' | 'onAdded'>;
  /** Lists the accounts whose home is this node. */
  homed: () => Iterable<string>;
  /**
   * Whether the connection to a peer is permanent. Short-lived connections do not trigger republishing of DHT records.
   */
  isLasting?: (peer: string) => boolean;
  /** Whether this node is still pacing the dials to its contacts. */
  isConnecting: () => boolean;
  clock: Clock;
  log: Logger;
}

export class DhtProviderPublisher implements LifecycleService {
  private readonly background: BackgroundTasks;
  private readonly wakeup: WakeupSignal;
  private readonly accountsWakeup: WakeupSignal;
  private readonly fresh = new Set<string>();
  private areBlobsDue = true;
  private areAccountsDue = true;
  private connectingSince: number | undefined;
  private readonly releases: (() => void)[] = [];

  constructor(
    private readonly deps: DhtProviderPublisherDeps,
    private readonly options: { bytesMin: number },
  ) {
    this.background = new BackgroundTasks({ log: deps.log });
    this.wakeup = new WakeupSignal(deps.clock);
    this.accountsWakeup = new WakeupSignal(deps.clock);
  }

  async start(): Promise<void> {
    const { host, blobs, clock } = this.deps;
    const allBlobs = () => {
      this.areBlobsDue = true;
      this.wakeup.wake();
    };
    const all = () => {
      this.areAccountsDue = true;
      this.accountsWakeup.wake();
      allBlobs();
    };
    const peers = new Set<string>();
    let renewed = 0;
    this.releases.push(
      host.onPeer(({ peer, connected }) => {
        if (!connected) peers.delete(peer);
        if (!connected || this.deps.isLasting?.(peer) === false) return;
        peers.add(peer);
        renewed += 1;
        if (renewed < RENEWED_PEERS_SHARE * peers.size) return;
        renewed = 0;
        all();
      }),
      blobs.onAdded(({ blob, size }) => {
        if (size < this.options.bytesMin) return;
        this.fresh.add(blob);
        if (this.fresh.size <= WAITING_MAX) return this.wakeup.wake();
        this.fresh.clear();
        allBlobs();
      }),
      clock.every(REPUBLISH_MS, all),
    );
    this.background.repeat('provide accounts', {
      clock,
      wakeup: this.accountsWakeup,
      pass: (signal, { failures }) => this.provideAccounts(signal, failures > 0),
    });
    this.background.repeat('provide large blobs', {
      clock,
      wakeup: this.wakeup,
      pass: (signal, { failures }) => this.provideBlobs(signal, failures > 0),
    });
  }

  async stop(): Promise<void> {
    for (const release of this.releases.splice(0)) release();
    await this.background.stop();
  }

  private async provideAccounts(signal: AbortSignal, isRetry: boolean): Promise<NextPass> {
    if (!this.areAccountsDue && !isRetry) return 'idle';
    this.areAccountsDue = true;
    if (!(await this.settle(signal))) return 'again';
    this.areAccountsDue = false;
    await this.round(this.pacedAccounts(signal), signal);
    return 'again';
  }

  private async provideBlobs(signal: AbortSignal, isRetry: boolean): Promise<NextPass> {
    for (const blob of [...this.fresh]) {
      this.fresh.delete(blob);
      await this.provide(blob, signal);
    }
    if (!this.areBlobsDue && !isRetry) return 'idle';
    this.areBlobsDue = true;
    if (!(await this.settle(signal))) return 'again';
    this.areBlobsDue = false;
    await this.round(this.largeBlobs(signal), signal);
    return 'again';
  }

  /** Pauses briefly, and returns whether a round may begin. */
  private async settle(signal: AbortSignal): Promise<boolean> {
    const { clock } = this.deps;
    await sleep(clock, SETTLE_MS, signal);
    const now = clock.monotonic();
    this.connectingSince = this.deps.isConnecting() ? (this.connectingSince ?? now) : undefined;
    return this.connectingSince === undefined || now - this.connectingSince >= CONNECTING_MS_MAX;
  }

  private async round(keys: AsyncIterable<string>, signal: AbortSignal): Promise<void> {
    const running = new Set<Promise<void>>();
    for await (const key of keys) {
      if (signal.aborted) break;
      const one: Promise<void> = this.provide(key, signal).finally(() => running.delete(one));
      running.add(one);
      if (running.size >= CONCURRENT_PROVIDES_MAX) await Promise.race(running);
    }
    await Promise.all(running);
  }

  private async *pacedAccounts(signal: AbortSignal): AsyncIterable<string> {
    const accounts = [...this.deps.homed()];
    const pauseMs = Math.min(DHT_ACCOUNT_PUBLISH_PAUSE_MS, REPUBLISH_MS / accounts.length);
    for (const [index, account] of accounts.entries()) {
      if (index >= DHT_UNTHROTTLED_ACCOUNT_PUBLISHES_MAX) await sleep(this.deps.clock, pauseMs, signal).catch(() => {});
      yield getAccountDhtKey(account);
    }
  }

  private async *largeBlobs(signal: AbortSignal): AsyncIterable<string> {
    let scanned = 0;
    for await (const { blob, size } of this.deps.blobs.list()) {
      if (size >= this.options.bytesMin) yield blob;
      scanned += 1;
      if (scanned % SCAN_PACE.blobs !== 0) continue;
      await sleep(this.deps.clock, SCAN_PACE.pauseMs, signal).catch(() => {});
      if (signal.aborted) return;
      const added = [...this.fresh];
      this.fresh.clear();
      yield* added;
    }
  }

  private async provide(key: string, signal: AbortSignal): Promise<void> {
    const { clock, host } = this.deps;
    try {
      await runWithTimeout(clock, PROVIDE_MS, signal, (limit) => host.provide(key, limit));
    } catch (error) {
      if (!signal.aborted) this.deps.log.debug({ key, err: error }, 'failed to publish a DHT provider record');
    }
  }
}
