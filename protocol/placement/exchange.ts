/**
 * Distributes placement rules: each process sends all its rules to a peer that connects, and new rules to all connected
 * peers. A restored coordinator thus recovers them from any member. If there are no rules, nothing is sent.
 */
import { DATA_PLACEMENT_RULES_PAGE_MAX, dataPlacementCalls } from '../calls/placement.js';
import type { Clock } from '../runtime/clock.js';
import { describeError, isDomainError, isExpectedFailure } from '../runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../runtime/lifecycle.js';
import type { Logger } from '../runtime/logging/logger.js';
import type { P2pHost } from '../runtime/p2p/host.js';
import { getExponentialDelayMs } from '../runtime/waiting/backoff.js';
import { raceWithAbortSignal } from '../runtime/waiting/deadline.js';
import { KeyedMutex } from '../runtime/waiting/keyed-mutex.js';
import { LIBP2P_PROTOCOL_LIMITS } from '../wire/limits.js';
import { callPeer, defineRpcHandler, serveCalls } from '../wire/rpc.js';
import type { SignedDataPlacementRules } from './rules.js';

const RETRY = { firstMs: 250, mostMs: 30_000 };

export interface DataPlacementRuleExchangeDeps {
  host: Pick<P2pHost, 'handle' | 'openStream' | 'onPeer' | 'connectedPeers' | 'isConnected'>;
  rules: SignedDataPlacementRules;
  /** Handlers for the placement protocol's calls other than `rules`. */
  answers: Parameters<typeof serveCalls>[2];
  clock: Clock;
  log: Logger;
}

export class DataPlacementRuleExchange implements LifecycleService {
  /** The revision of the placement rules that each peer has received on its current connection. */
  private readonly sent = new Map<string, number>();
  private readonly updating = new Set<string>();
  private readonly locks = new KeyedMutex();
  private readonly background: BackgroundTasks;
  private readonly releases: (() => void)[] = [];

  constructor(private readonly deps: DataPlacementRuleExchangeDeps) {
    this.background = new BackgroundTasks(deps);
  }

  async start(): Promise<void> {
    const { host, rules, answers } = this.deps;
    const take = defineRpcHandler(dataPlacementCalls.rules, async ({ tokens }) => {
      await rules.merge(tokens);
      return { digest: rules.digest };
    });
    await serveCalls(this.deps, 'placement', [take, ...answers]);
    this.releases.push(
      rules.onChange(() => {
        for (const peer of host.connectedPeers()) this.update(peer);
      }),
      host.onPeer(({ peer, connected }) => {
        this.sent.delete(peer);
        if (connected) this.update(peer);
      }),
    );
  }

  async stop(): Promise<void> {
    for (const release of this.releases.splice(0)) release();
    await this.background.stop();
  }

  /**
   * Sends all placement rules again, to a peer that may have restarted with another version or an older store without a
   * visible disconnect.
   */
  resend(peer: string): void {
    this.sent.delete(peer);
    this.update(peer);
  }

  /**
   * Like `resend`, but waits. What a peer answered before may have come from the program that joined it, which knows no
   * rules.
   */
  tellAgain(peer: string, signal: AbortSignal): Promise<void> {
    const sendAll = () => {
      this.sent.delete(peer);
      return this.send(peer, signal);
    };
    return raceWithAbortSignal(this.locks.take(peer, sendAll), signal);
  }

  /**
   * Resolves when the peer has stored the placement rules, or runs a version without them. Senders call it so that
   * rules arrive before data.
   */
  async tell(peer: string, signal: AbortSignal): Promise<void> {
    if (!this.isCurrent(peer))
      await raceWithAbortSignal(
        this.locks.take(peer, () => this.send(peer, signal)),
        signal,
      );
  }

  private isCurrent(peer: string): boolean {
    return (this.sent.get(peer) ?? 0) === this.deps.rules.revision;
  }

  private update(peer: string): void {
    const { host, clock, log } = this.deps;
    if (this.isCurrent(peer) || this.updating.has(peer)) return;
    this.updating.add(peer);
    let attempts = 0;
    this.background.repeat('send placement rules', {
      clock,
      details: { peer },
      pass: async (signal) => {
        if (!host.isConnected(peer) || this.isCurrent(peer)) {
          this.updating.delete(peer);
          return 'done';
        }
        try {
          await this.tell(peer, signal);
          return 'again';
        } catch (error) {
          if (!isExpectedFailure(error)) throw error;
          log.debug({ peer, reason: describeError(error) }, 'failed to send placement rules; will retry');
          return getExponentialDelayMs(attempts++, RETRY);
        }
      },
    });
  }

  private async send(peer: string, signal: AbortSignal): Promise<void> {
    if (this.isCurrent(peer)) return;
    const { host, rules } = this.deps;
    const { revision, digest } = rules;
    const since = this.sent.get(peer);
    const pages = pagesOf(rules.tokensSince(since ?? 0));
    try {
      // Start with an empty page to compare digests, since a connecting peer usually has all placement rules already.
      for (const tokens of since === undefined && pages.length > 1 ? [[], ...pages] : pages) {
        if ((await callPeer(host, peer, dataPlacementCalls.rules, { tokens }, signal)).digest === digest) break;
      }
    } catch (error) {
      if (!isDomainError(error, 'host/not-supported')) throw error;
    }
    if (this.sent.get(peer) === since) this.sent.set(peer, revision);
  }
}

function pagesOf(tokens: readonly string[]): string[][] {
  const pages: string[][] = [];
  let chars = Number.POSITIVE_INFINITY;
  for (const token of tokens) {
    if (
      chars > LIBP2P_PROTOCOL_LIMITS.placement.messageBytesMax / 8 ||
      pages.at(-1)?.length === DATA_PLACEMENT_RULES_PAGE_MAX
    ) {
      pages.push([]);
      chars = 0;
    }
    pages.at(-1)?.push(token);
    chars += token.length;
  }
  return pages;
}
