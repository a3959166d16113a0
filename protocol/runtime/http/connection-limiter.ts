/**
 * Decides which connections an HTTP server closes when it is at capacity, without I/O.
 * A connection is idle if it has no complete request in progress. Only idle connections are closed for a new one,
 * longest idle first, since their clients reconnect transparently. The last quarter of the capacity is reserved for
 * clients below their share, so one client cannot lock out others. The rest has no per-client limit, because a whole
 * institute may share one address.
 */

export interface HttpConnectionLimits {
  connectionsMax: number;
  /** Maximum connections per client. Enforced only when the server is near capacity. */
  perClientMax: number;
}

const SCARCE_FROM = 3 / 4;

interface Client<T> {
  name: string;
  count: number;
  idle: Set<T>;
}

export class HttpConnectionLimiter<T> {
  private readonly connections = new Map<T, { client: Client<T> | undefined; requests: number }>();
  /** The clients that have at least one open connection. */
  private readonly clients = new Map<string, Client<T>>();
  /** Idle connections, longest idle first. */
  private readonly idle = new Set<T>();

  constructor(private readonly limits: HttpConnectionLimits) {}

  /** Whether the server is near capacity, so that per-client limits apply. */
  get isScarce(): boolean {
    return this.connections.size >= this.limits.connectionsMax * SCARCE_FROM;
  }

  has(connection: T): boolean {
    return this.connections.has(connection);
  }

  /**
   * Admits a connection. Returns the one to close, if any: an idle connection or the new one. Without a client `name`,
   * no per-client limit applies.
   */
  enter(connection: T, name: string | undefined): T | undefined {
    const candidates = this.getEvictionCandidates(name);
    const [evicted] = candidates ?? [];
    if (evicted !== undefined) this.leave(evicted);
    else if (candidates !== undefined) return connection;
    const client = name === undefined ? undefined : (this.clients.get(name) ?? { name, count: 0, idle: new Set<T>() });
    if (client !== undefined) {
      this.clients.set(client.name, client);
      client.count++;
    }
    this.connections.set(connection, { client, requests: 0 });
    this.count(connection, 0);
    return evicted;
  }

  leave(connection: T): void {
    const client = this.connections.get(connection)?.client;
    this.connections.delete(connection);
    this.idle.delete(connection);
    if (client === undefined) return;
    client.idle.delete(connection);
    if (--client.count === 0) this.clients.delete(client.name);
  }

  requestBegan(connection: T): void {
    this.count(connection, 1);
  }

  requestEnded(connection: T): void {
    this.count(connection, -1);
  }

  /** Returns the idle connections of which one must be closed, or undefined if there is spare capacity. */
  private getEvictionCandidates(name: string | undefined): ReadonlySet<T> | undefined {
    const { connectionsMax, perClientMax } = this.limits;
    if (!this.isScarce) return undefined;
    const client = name === undefined ? undefined : this.clients.get(name);
    if (client !== undefined && client.count >= perClientMax) return client.idle;
    return this.connections.size < connectionsMax ? undefined : this.idle;
  }

  private count(connection: T, change: number): void {
    const state = this.connections.get(connection);
    if (state === undefined) return;
    state.requests += change;
    if (state.requests === 0) {
      this.idle.add(connection);
      state.client?.idle.add(connection);
    } else {
      this.idle.delete(connection);
      state.client?.idle.delete(connection);
    }
  }
}
