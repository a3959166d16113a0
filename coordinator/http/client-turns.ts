/**
 * How many requests of one client address are under way at the gateway. Those beyond the limit wait their turn, because a class
 * behind one address sends hundreds in the same second. Rejected: `Places`, whose limit cannot change while it is in use.
 */
import type { Cancel, Clock } from '../../protocol/runtime/clock.js';
import { gatewayErrors } from '../errors.js';

export const WAITING_PER_CLIENT_MAX = 1024;
export const TURN_WAIT_MS = 30_000;

interface Client {
  underWay: number;
  /** In order of arrival. Each lets one request in. */
  line: Set<() => void>;
}

export class ClientTurns {
  /** Holds only addresses with a request under way. */
  private readonly clients = new Map<string, Client>();

  constructor(
    private readonly deps: { clock: Pick<Clock, 'after'> },
    private readonly options: { streamsPerClientMax: number },
  ) {}

  /** Resolves with what ends the request, to be called once. Errors: `gateway/too-many-streams`, the signal's reason. */
  async take(address: string, signal?: AbortSignal): Promise<() => void> {
    const client = this.clients.get(address) ?? { underWay: 0, line: new Set() };
    this.clients.set(address, client);
    if (client.line.size === 0 && client.underWay < this.options.streamsPerClientMax) client.underWay++;
    else await this.wait(client, signal);
    return () => {
      client.underWay--;
      for (const letIn of client.line) {
        if (client.underWay >= this.options.streamsPerClientMax) break;
        letIn();
      }
      if (client.underWay === 0) this.clients.delete(address);
    };
  }

  private wait(client: Client, signal: AbortSignal | undefined): Promise<void> {
    const tooMany = () => gatewayErrors('too-many-streams', { max: this.options.streamsPerClientMax });
    signal?.throwIfAborted();
    if (client.line.size >= WAITING_PER_CLIENT_MAX) throw tooMany();
    return new Promise((resolve, reject) => {
      const leaveLine = () => {
        cancel();
        signal?.removeEventListener('abort', giveUp);
        client.line.delete(letIn);
      };
      const letIn = () => {
        leaveLine();
        client.underWay++;
        resolve();
      };
      const giveUp = () => {
        leaveLine();
        reject(signal?.aborted ? signal.reason : tooMany());
      };
      const cancel: Cancel = this.deps.clock.after(TURN_WAIT_MS, giveUp);
      signal?.addEventListener('abort', giveUp);
      client.line.add(letIn);
    });
  }
}
