/**
 * A relay: joins two peers that are both connected to this host, and forwards their bytes within a bandwidth limit. The
 * peers run Noise through it, so it can neither read nor change their data. A circuit has no limit of time or size, and
 * ends with either peer's connection, which is how a revoked member is cut off.
 */
import { sleep } from '../clock.js';
import { asError } from '../errors.js';
import { runWithTimeout } from '../waiting/deadline.js';
import {
  CIRCUIT_HOP,
  CIRCUIT_OPEN_MS,
  CIRCUIT_STATUS,
  CIRCUIT_STOP,
  CIRCUIT_STREAM_LIMITS,
  CircuitStream,
} from './circuit-messages.js';
import type { CircuitRelayCounters, CircuitRelayPolicy, P2pByteStream, P2pHost } from './host.js';
import { getRouteTo } from './routes.js';

/** Enough for 600 members that can only dial out, with fifty contacts each. */
const CIRCUITS_MAX = 16_384;
/** How far traffic may run ahead of the bandwidth limit. It spares small messages a wait, and absorbs late timers. */
const BURST_MS = 50;

export class CircuitRelay {
  readonly counts: CircuitRelayCounters = { circuits: 0, bytes: 0 };
  /** The monotonic time at which the bytes forwarded so far are paid for. */
  private paidAt = 0;

  constructor(
    private readonly host: Pick<P2pHost, 'clock' | 'handle' | 'openStream' | 'remoteAddress'>,
    private readonly policy: CircuitRelayPolicy,
  ) {}

  serve(): Promise<void> {
    return this.host.handle(CIRCUIT_HOP.protocol, CIRCUIT_STREAM_LIMITS, async (stream, ended) => {
      this.counts.circuits += 1;
      try {
        await this.relay(new CircuitStream(stream, CIRCUIT_HOP), ended);
      } finally {
        this.counts.circuits -= 1;
      }
    });
  }

  private async relay(source: CircuitStream, ended: AbortSignal): Promise<void> {
    const target = await runWithTimeout(this.host.clock, CIRCUIT_OPEN_MS, ended, async (limit) => {
      const [from, to] = [source.stream.remotePeer, await source.readRequest(limit)];
      if (to === undefined) return CIRCUIT_STATUS.unexpectedMessage;
      return this.findRejection(from, to) ?? this.callTarget(from, to, limit);
    });
    if (typeof target === 'number') return source.respond(target);
    try {
      await source.respond(CIRCUIT_STATUS.ok);
      await Promise.all([this.forward(source, target.stream, ended), this.forward(target, source.stream, ended)]);
    } catch (error) {
      target.stream.abort(asError(error));
      throw error;
    }
  }

  private findRejection(from: string, to: string): number | undefined {
    const { host, policy } = this;
    if (from === to || !policy.admits(from) || !policy.admits(to)) return CIRCUIT_STATUS.denied;
    // Circuits do not nest.
    if (getRouteTo(host, from) === 'relay') return CIRCUIT_STATUS.denied;
    if ((getRouteTo(host, to) ?? 'relay') === 'relay') return CIRCUIT_STATUS.notConnected;
    return this.counts.circuits > CIRCUITS_MAX ? CIRCUIT_STATUS.limitExceeded : undefined;
  }

  private async callTarget(from: string, to: string, signal: AbortSignal): Promise<CircuitStream | number> {
    let target: CircuitStream | undefined;
    let status = 0;
    try {
      target = new CircuitStream(await this.host.openStream(to, CIRCUIT_STOP.protocol, signal), CIRCUIT_STOP);
      status = await target.request(from, signal);
      if (status === CIRCUIT_STATUS.ok) return target;
    } catch {
      // The dialler gets the status below.
    }
    target?.stream.abort(new Error(`the circuit was not opened (status ${status})`));
    return CIRCUIT_STATUS.connectionFailed;
  }

  private async forward(from: CircuitStream, to: P2pByteStream, ended: AbortSignal): Promise<void> {
    for await (const bytes of from.data()) {
      const waitMs = this.charge(bytes.length);
      if (waitMs > 0) await sleep(this.host.clock, waitMs, ended);
      await to.write(bytes);
    }
    await to.closeWrite();
  }

  /** Counts bytes against the limit that all circuits share, and returns how long they must wait. */
  private charge(bytes: number): number {
    this.counts.bytes += bytes;
    const perSecond = this.policy.bytesPerSecond();
    if (perSecond === null) return 0;
    const now = this.host.clock.monotonic();
    this.paidAt = Math.max(this.paidAt, now) + (bytes * 1000) / perSecond;
    return this.paidAt - now - BURST_MS;
  }
}
