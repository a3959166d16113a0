/**
 * Limits concurrent gateway requests per client address. Excess requests are queued, because a class behind one address
 * can send hundreds in a second. `KeyedSemaphore` is not used because its limit cannot change at runtime.
 */
import type { Cancel, Clock } from '../../protocol/runtime/clock.js';
import { gatewayErrors } from '../errors.js';

export const QUEUED_REQUESTS_PER_CLIENT_MAX = 1024;
export const GATEWAY_REQUEST_QUEUE_TIMEOUT_MS = 30_000;

interface Client {
  underWay: number;
  /** Callbacks that each admit one queued request, in order of arrival. */
  line: Set<() => void>;
}

export class PerClientConcurrencyLimiter {
  /** State per client address. Contains only addresses with a request in progress. */
  private readonly clients = new Map<string, Client>();

  constructor(
    private readonly deps: { clock: Pick<Clock, 'after'> },
    private readonly options: { streamsPerClientMax: number },
  ) {}

  /**
   * Waits for a request slot and returns a function that releases it, which must be called once.
   * @throws `gateway/too-many-streams`, or the signal's reason
   */
  async take(address: string, signal?: AbortSignal): Promise<() => void> {
    const client = this.clients.get(address) ?? { underWay: 0, line: new Set() };
    this.clients.set(address, client);
    if (client.line.size === 0 && client.underWay < this.options.streamsPerClientMax) client.underWay++;
    else await this.wait(client, signal);
    return () => {
      client.underWay--;
      for (const admit of client.line) {
        if (client.underWay >= this.options.streamsPerClientMax) break;
        admit();
      }
      if (client.underWay === 0) this.clients.delete(address);
    };
  }

  private wait(client: Client, signal: AbortSignal | undefined): Promise<void> {
    const tooMany = () => gatewayErrors('too-many-streams', { max: this.options.streamsPerClientMax });
    signal?.throwIfAborted();
    if (client.line.size >= QUEUED_REQUESTS_PER_CLIENT_MAX) throw tooMany();
    return new Promise((resolve, reject) => {
      const leaveQueue = () => {
        cancel();
        signal?.removeEventListener('abort', giveUp);
        client.line.delete(admit);
      };
      const admit = () => {
        leaveQueue();
        client.underWay++;
        resolve();
      };
      const giveUp = () => {
        leaveQueue();
        reject(signal?.aborted ? signal.reason : tooMany());
      };
      const cancel: Cancel = this.deps.clock.after(GATEWAY_REQUEST_QUEUE_TIMEOUT_MS, giveUp);
      signal?.addEventListener('abort', giveUp);
      client.line.add(admit);
    });
  }
}
