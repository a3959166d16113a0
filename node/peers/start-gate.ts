/**
 * Holds back peers' transfers to a starting node until the coordinator has judged its data folder. A copy of a folder
 * has the original's key and store id, so peers would count whatever it confirmed as stored at the original.
 */
import type { Cancel, Clock } from '../../protocol/runtime/clock.js';
import type { LifecycleService } from '../../protocol/runtime/lifecycle.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import { raceWithAbortSignal } from '../../protocol/runtime/waiting/deadline.js';
import { createDeferred } from '../../protocol/runtime/waiting/deferred.js';
import { LIBP2P_PROTOCOLS } from '../../protocol/wire/limits.js';

const HELD_PROTOCOLS: ReadonlySet<string> = new Set([
  LIBP2P_PROTOCOLS.log,
  LIBP2P_PROTOCOLS.blob,
  LIBP2P_PROTOCOLS.lane,
]);
/** Longer than the coordinator's wait for a sign of the original, and shorter than the deadlines of these protocols. */
export const START_VERDICT_WAIT_MS = 5000;

export class NodeStartGate implements LifecycleService {
  private readonly verdict = createDeferred();
  private rejection: Error | undefined;
  private cancelWait: Cancel | undefined;

  constructor(private readonly deps: { clock: Pick<Clock, 'after'> }) {}

  async start(): Promise<void> {
    this.cancelWait = this.deps.clock.after(START_VERDICT_WAIT_MS, () => this.stopWaiting());
  }

  async stop(): Promise<void> {
    this.cancelWait?.();
  }

  /** Resolves at the verdict, or when the wait for it is given up. */
  get decided(): Promise<void> {
    return this.verdict.ended;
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
    this.verdict.end();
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
