/**
 * Holds back peers' transfers to a starting node until the coordinator has judged its data folder. A copy of a folder
 * has the original's key and store id, so peers would count whatever it confirmed as stored at the original.
 * It also tells when the node may begin to dial its contacts.
 */
import type { Cancel, Clock } from '../../protocol/runtime/clock.js';
import type { LifecycleService } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import { raceWithAbortSignal } from '../../protocol/runtime/waiting/deadline.js';
import { createDeferred } from '../../protocol/runtime/waiting/deferred.js';
import { getLagMs } from '../../protocol/runtime/waiting/loop-lag.js';
import { startSupervisedTimer } from '../../protocol/runtime/waiting/supervised-loop.js';
import { LIBP2P_PROTOCOLS } from '../../protocol/wire/limits.js';
import { BUSY_LAG_MS } from './dial-pace.js';

const HELD_PROTOCOLS: ReadonlySet<string> = new Set([
  LIBP2P_PROTOCOLS.log,
  LIBP2P_PROTOCOLS.blob,
  LIBP2P_PROTOCOLS.lane,
]);
/** Longer than the coordinator's wait for a sign of the original, and shorter than the deadlines of these protocols. */
export const START_VERDICT_WAIT_MS = 5000;
const CALM_CHECK_MS = 1000;
export const CALM_WAIT_MS = 90_000;

export class NodeStartGate implements LifecycleService {
  private readonly verdict = createDeferred();
  private readonly calm = createDeferred();
  private rejection: Error | undefined;
  private isDecided = false;
  private readonly cancelTimers: Cancel[] = [];

  constructor(private readonly deps: { clock: Clock; log: Logger }) {}

  async start(): Promise<void> {
    const { clock, log } = this.deps;
    const timer = { clock, logger: log, intervalMs: CALM_CHECK_MS };
    this.cancelTimers.push(
      clock.after(START_VERDICT_WAIT_MS, () => this.stopWaiting()),
      startSupervisedTimer('wait for a calm start', timer, () => this.settleIfCalm()),
      clock.after(CALM_WAIT_MS, () => this.settle()),
    );
  }

  async stop(): Promise<void> {
    this.endTimers();
  }

  /** Resolves at the verdict, or when the wait for it is given up. A lagging node first waits for `settle`. */
  get settled(): Promise<void> {
    return this.calm.ended;
  }

  /** Ends all waiting, because the registration is complete or has taken too long. */
  settle(): void {
    this.verdict.end();
    this.calm.end();
    this.endTimers();
  }

  /** Lets transfers through, because the coordinator has admitted this start. */
  admit(): void {
    this.rejection = undefined;
    this.stopWaiting();
  }

  /** Ends the waiting transfers and later ones, because the coordinator has rejected the folder as a copy. */
  reject(rejection: Error): void {
    this.rejection = rejection;
    this.stopWaiting();
  }

  /** Gives up on a verdict, because nodes must replicate while the coordinator is down. */
  stopWaiting(): void {
    this.isDecided = true;
    this.verdict.end();
    this.settleIfCalm();
  }

  private endTimers(): void {
    for (const cancel of this.cancelTimers.splice(0)) cancel();
  }

  /** On a busy machine, a failed registration says little about the coordinator, and dials would delay the next. */
  private settleIfCalm(): void {
    if (this.isDecided && getLagMs(this.deps.clock) < BUSY_LAG_MS) this.settle();
  }

  /** Returns a replacement of the host's `handle`, whose handlers of transfers wait for the verdict. */
  guard(host: Pick<P2pHost, 'handle'>): P2pHost['handle'] {
    return (protocol, limits, handler) =>
      host.handle(protocol, limits, async (stream, ended, connection) => {
        if (HELD_PROTOCOLS.has(protocol)) {
          await raceWithAbortSignal(this.verdict.ended, ended);
          if (this.rejection !== undefined) throw this.rejection;
        }
        return handler(stream, ended, connection);
      });
  }
}
