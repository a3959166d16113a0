/**
 * Spreads the marks of suspect datasets. Every member sends all shared marks to every other, so a mark outlives its
 * first node, and no response shows who has a copy. A network without marks sends nothing.
 */
import { SUSPECT_MARKS_PER_CALL_MAX, suspectMarksCall } from '../../protocol/calls/account.js';
import type { PeerStatus } from '../../protocol/calls/register.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { BackgroundTasks, type LifecycleService } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import { getExponentialDelayMs } from '../../protocol/runtime/waiting/backoff.js';
import { callPeer, defineRpcHandler } from '../../protocol/wire/rpc.js';
import type { SuspectMarks } from '../jobs/volunteers/suspects/marks.js';

/** The pause between calls to one peer, which leaves most of the protocol's rate limit to sign-ins. */
const PAUSE_MS = 1000;
/** For a peer that cannot be reached, or that runs a release without this call. */
const RETRY_BACKOFF = { firstMs: 5000, mostMs: 600_000 };

export interface SuspectMarkExchangeDeps {
  marks: SuspectMarks;
  host: Pick<P2pHost, 'openStream' | 'peerId'>;
  peers: { statuses(): PeerStatus[]; onChange(listener: () => void): () => void };
  clock: Clock;
  logger: Logger;
}

interface PeerProgress {
  /** Changes when the peer restarts, perhaps from a backup or with a newer release. */
  process: string;
  sent: number;
  failures: number;
  dueAt: number;
}

export class SuspectMarkExchange implements LifecycleService {
  readonly handler = defineRpcHandler(suspectMarksCall, async ({ marks }) => {
    await this.deps.marks.receive(marks);
    return {};
  });
  private readonly progress = new Map<string, PeerProgress>();
  private readonly background: BackgroundTasks;

  constructor(private readonly deps: SuspectMarkExchangeDeps) {
    this.background = new BackgroundTasks({ log: deps.logger });
  }

  async start(): Promise<void> {
    const { marks, peers, host, clock } = this.deps;
    this.background.repeat('sending the marks of suspect results', {
      clock,
      wakeOn: [(wake) => marks.changes.add(wake), (wake) => peers.onChange(() => marks.shared.length > 0 && wake())],
      pass: async (signal) => {
        if (marks.shared.length === 0) return 'idle';
        const others = peers
          .statuses()
          .filter(({ peerId, state }) => peerId !== host.peerId && state !== 'drained' && state !== 'revoked');
        const dueTimes = await Promise.all(others.map((peer) => this.sendNext(peer, signal)));
        return Math.min(RETRY_BACKOFF.mostMs, Math.max(PAUSE_MS, Math.min(...dueTimes) - clock.monotonic()));
      },
    });
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  /** Returns when the next call to the peer is due, on the monotonic clock. */
  private async sendNext({ peerId, boot, storeId }: PeerStatus, signal: AbortSignal): Promise<number> {
    const { marks, host, clock, logger } = this.deps;
    const known = this.progress.get(peerId);
    const process = `${storeId}/${boot}`;
    const progress = known?.process === process ? known : { process, sent: 0, failures: 0, dueAt: 0 };
    this.progress.set(peerId, progress);
    if (progress.sent < marks.shared.length && progress.dueAt <= clock.monotonic()) {
      const batch = marks.shared.slice(progress.sent, progress.sent + SUSPECT_MARKS_PER_CALL_MAX);
      try {
        await callPeer(host, peerId, suspectMarksCall, { marks: batch }, signal);
        progress.sent += batch.length;
        progress.failures = 0;
        progress.dueAt = clock.monotonic() + PAUSE_MS;
      } catch (err) {
        logger.debug({ peer: peerId, err }, 'failed to send the marks of suspect results, will retry');
        progress.dueAt = clock.monotonic() + getExponentialDelayMs(progress.failures++, RETRY_BACKOFF);
      }
    }
    return progress.sent < marks.shared.length ? progress.dueAt : Number.POSITIVE_INFINITY;
  }
}
