/**
 * Runs the host's `PeerConnectionCheck` on each connection, and tracks the connections that have passed it. Without a
 * check, a connection passes when it opens.
 */
import type { Connection, Libp2p, StreamMiddleware } from '@libp2p/interface';
import { asError, type DomainError } from '../errors.js';
import { Listeners } from '../waiting/listeners.js';
import type { PeerConnectionGate } from './host.js';
import type { Libp2pServices } from './libp2p-node.js';

/** The protocols that libp2p opens and serves by itself. Ping is not among them, since it carries no data. */
const HELD_PROTOCOLS = /^\/(ipfs\/id|meshsub|galaxy\/kad)\//;

export interface Libp2pAdmissionDeps {
  node: Libp2p<Libp2pServices>;
  gate: PeerConnectionGate;
  check: ((connection: Connection) => Promise<DomainError | undefined>) | undefined;
}

export class Libp2pAdmission {
  readonly passed = new Listeners<Connection>();
  readonly refused = new Listeners<Connection>();
  readonly peerChanges = new Listeners<{ peer: string; connected: boolean }>();
  private readonly verdicts = new WeakMap<Connection, Promise<DomainError | undefined>>();
  private readonly admitted = new WeakSet<Connection>();
  private readonly connectionCounts = new Map<string, number>();

  constructor(private readonly deps: Libp2pAdmissionDeps) {
    const { node } = deps;
    node.addEventListener('connection:open', ({ detail }) => {
      if (deps.check === undefined) this.admit(detail);
      else this.findRefusal(detail).catch((error) => detail.abort(asError(error)));
    });
    node.addEventListener('connection:close', ({ detail }) => this.forget(detail));
    const hold: StreamMiddleware = async (stream, connection, next) => {
      const refusal = await this.findRefusal(connection);
      if (refusal !== undefined) throw refusal;
      next(stream, connection);
    };
    // libp2p appends each inbound stream's handler to the list that it gets, so a list registered with `use` would run
    // the handlers of all earlier streams again.
    if (deps.check !== undefined)
      node.services.internals.registrar.getMiddleware = (protocol) => (HELD_PROTOCOLS.test(protocol) ? [hold] : []);
  }

  has(connection: Connection): boolean {
    return this.admitted.has(connection);
  }

  peers(): string[] {
    return [...this.connectionCounts.keys()];
  }

  /** Waits for the connection's check, and returns why the peer is refused, if it is. Rejects if the check failed. */
  findRefusal(connection: Connection): Promise<DomainError | undefined> {
    const verdict = this.verdicts.get(connection) ?? this.runCheck(connection);
    this.verdicts.set(connection, verdict);
    return verdict;
  }

  private async runCheck(connection: Connection): Promise<DomainError | undefined> {
    const { check, gate } = this.deps;
    if (check === undefined) return undefined;
    const refusal = await check(connection);
    if (connection.status !== 'open') throw refusal ?? new Error('the peer closed the connection');
    if (refusal !== undefined) this.refused.tell(connection);
    // The gate's answer can have changed during the check, which nobody who lists the connected peers could notice.
    else if (!gate.admits(connection.remotePeer.toString())) throw new Error('the peer is no longer admitted');
    else this.admit(connection);
    return refusal;
  }

  private admit(connection: Connection): void {
    const peer = connection.remotePeer.toString();
    const count = (this.connectionCounts.get(peer) ?? 0) + 1;
    this.admitted.add(connection);
    this.connectionCounts.set(peer, count);
    this.passed.tell(connection);
    if (count === 1) this.peerChanges.tell({ peer, connected: true });
  }

  private forget(connection: Connection): void {
    if (!this.admitted.delete(connection)) return;
    const peer = connection.remotePeer.toString();
    const count = (this.connectionCounts.get(peer) ?? 1) - 1;
    if (count > 0) return void this.connectionCounts.set(peer, count);
    this.connectionCounts.delete(peer);
    this.peerChanges.tell({ peer, connected: false });
  }
}
