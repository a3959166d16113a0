/**
 * Which connections a web door keeps when more come than it has room for. Pure but for its own memory.
 *
 * A connection is idle while it has no request under way, also when it has not yet sent a whole one. Only idle ones are
 * closed for a newcomer, the longest idle first: their clients open another without anybody noticing. The last quarter of the
 * room is for clients that have less than their share, so one client alone never shuts the others out. The rest is anybody's,
 * because a whole institute may stand behind one address.
 */

export interface RoomLimits {
  connectionsMax: number;
  /** The share of one client. It holds only while room is scarce. */
  perClientMax: number;
}

const SCARCE_FROM = 3 / 4;

interface Client<T> {
  name: string;
  count: number;
  idle: Set<T>;
}

export class ConnectionRoom<T> {
  private readonly seats = new Map<T, { client: Client<T> | undefined; requests: number }>();
  /** Holds only clients with a connection. */
  private readonly clients = new Map<string, Client<T>>();
  /** The longest idle first. */
  private readonly idle = new Set<T>();

  constructor(private readonly limits: RoomLimits) {}

  /** Whether each client is held to its share. */
  get isScarce(): boolean {
    return this.seats.size >= this.limits.connectionsMax * SCARCE_FROM;
  }

  has(connection: T): boolean {
    return this.seats.has(connection);
  }

  /**
   * Returns the connection that must be closed, if any: an idle one, or the newcomer itself. A connection without the `name`
   * of a client is bound by no share.
   */
  enter(connection: T, name: string | undefined): T | undefined {
    const candidates = this.whoMakesRoom(name);
    const [leaving] = candidates ?? [];
    if (leaving !== undefined) this.leave(leaving);
    else if (candidates !== undefined) return connection;
    const client = name === undefined ? undefined : (this.clients.get(name) ?? { name, count: 0, idle: new Set<T>() });
    if (client !== undefined) {
      this.clients.set(client.name, client);
      client.count++;
    }
    this.seats.set(connection, { client, requests: 0 });
    this.count(connection, 0);
    return leaving;
  }

  leave(connection: T): void {
    const client = this.seats.get(connection)?.client;
    this.seats.delete(connection);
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

  /** Undefined while there is room. */
  private whoMakesRoom(name: string | undefined): ReadonlySet<T> | undefined {
    const { connectionsMax, perClientMax } = this.limits;
    if (!this.isScarce) return undefined;
    const client = name === undefined ? undefined : this.clients.get(name);
    if (client !== undefined && client.count >= perClientMax) return client.idle;
    return this.seats.size < connectionsMax ? undefined : this.idle;
  }

  private count(connection: T, change: number): void {
    const seat = this.seats.get(connection);
    if (seat === undefined) return;
    seat.requests += change;
    if (seat.requests === 0) {
      this.idle.add(connection);
      seat.client?.idle.add(connection);
    } else {
      this.idle.delete(connection);
      seat.client?.idle.delete(connection);
    }
  }
}
