/**
 * Pings quiet connections, and aborts those that stay silent. It replaces libp2p's connection monitor, which opens a
 * stream on every connection every few seconds, and aborts connections when its own process is late.
 */
import type { Connection } from '@libp2p/interface';
import type { Cancel, Clock } from '../clock.js';

/** Silence is counted in checks, so that a stall of this process is not blamed on its peers. */
const CHECK_EVERY_MS = 5000;
/** Checks without a message before a ping. TCP connections time out after two minutes, and proxies' after one. */
const QUIET_CHECKS = { inUse: 2, idle: 10 };
const UNANSWERED_CHECKS_MAX = 5;

/** The members of a connection's yamux muxer that this module uses. libp2p's public types omit them. */
interface MuxedConnection {
  muxer: { ping(): Promise<number>; maConn: EventTarget };
}

interface Silence {
  checks: number;
  /** Checks since a ping was sent, or undefined if a message has arrived since. */
  unanswered: number | undefined;
}

export interface Libp2pKeepAliveDeps {
  clock: Clock;
  /** Whether a failure of the connection would go unnoticed by users and proxies, so that pings can be rare. */
  isIdle(connection: Connection): boolean;
}

export class Libp2pKeepAlive {
  private readonly silences = new Map<Connection, Silence>();
  private cancelChecks: Cancel | undefined;

  constructor(private readonly deps: Libp2pKeepAliveDeps) {}

  watch(connection: Connection): void {
    const silence: Silence = { checks: 0, unanswered: undefined };
    this.silences.set(connection, silence);
    (connection as unknown as MuxedConnection).muxer.maConn.addEventListener('message', () => {
      silence.checks = 0;
      silence.unanswered = undefined;
    });
    this.cancelChecks ??= this.deps.clock.every(CHECK_EVERY_MS, () => this.check());
  }

  forget(connection: Connection): void {
    this.silences.delete(connection);
  }

  stop(): void {
    this.cancelChecks?.();
  }

  /** Never resolves if the connection breaks. A ping cannot be cancelled, because yamux rejects a late response. */
  async ping(connection: Connection): Promise<void> {
    const silence = this.silences.get(connection);
    if (silence !== undefined) silence.unanswered ??= 0;
    await (connection as unknown as MuxedConnection).muxer.ping();
  }

  private check(): void {
    for (const [connection, silence] of this.silences) {
      silence.checks += 1;
      if (silence.unanswered !== undefined) {
        silence.unanswered += 1;
        if (silence.unanswered >= UNANSWERED_CHECKS_MAX) connection.abort(new Error('the peer did not answer a ping'));
      } else if (silence.checks >= QUIET_CHECKS[this.deps.isIdle(connection) ? 'idle' : 'inUse']) {
        // A ping fails only if the connection is closing anyway.
        this.ping(connection).catch(() => {});
      }
    }
  }
}
