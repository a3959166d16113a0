/**
 * Checks the release at the other end of each new connection, before anything else passes. One check on the connection
 * covers every protocol, and uses no stored version, so a peer is admitted as soon as it returns upgraded.
 */
import { exchangeReleasesCall, type ReleaseStatement } from '../calls/release.js';
import type { Clock } from '../runtime/clock.js';
import { type DomainError, describeError, isDomainError } from '../runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../runtime/lifecycle.js';
import type { Logger } from '../runtime/logging/logger.js';
import type { P2pByteStream, P2pConnection, P2pHost, PeerConnectionCheck } from '../runtime/p2p/host.js';
import { verifyGateToken } from '../trust/gate-token.js';
import { writeFrame } from '../wire/bulk.js';
import { LIBP2P_PROTOCOLS } from '../wire/limits.js';
import { callPeer, defineRpcHandler, encodeJsonMessage, serveCalls } from '../wire/rpc.js';
import { compareVersions } from '../wire/versions.js';
import { releaseErrors } from './errors.js';
import type { GatedConnections, ReleaseGate } from './gate.js';
import { type PeerRole, probeVersion } from './previous-release.js';
import { findReleaseRefusal } from './refusal.js';

export interface ReleaseCheckDeps {
  gate: ReleaseGate;
  /** Returns the host, which is created with this check. */
  host: () => Pick<P2pHost, 'peerId' | 'clock' | 'handle' | 'openStream' | 'connectedPeers' | 'disconnect'>;
  /** Returns a member's name, or undefined for the coordinator and its standby. */
  nameOf: (peer: string) => string | undefined;
  clock: Clock;
  log: Logger;
}

/** The protocols without a frame for errors. */
const RAW_PROTOCOLS: ReadonlySet<string> = new Set([LIBP2P_PROTOCOLS.blob, LIBP2P_PROTOCOLS.http]);

/** Start it before its host. */
export class ReleaseCheck implements PeerConnectionCheck, GatedConnections, LifecycleService {
  readonly protocol = LIBP2P_PROTOCOLS.release;
  /** Each peer's latest check. Only members and coordinators get as far as a check, which limits the size. */
  private readonly checked = new Map<string, { version: string; refusal: DomainError | undefined }>();
  private readonly background: BackgroundTasks;
  /** The last logged reason, since every connection repeats the attempt. */
  private storeFailure: string | undefined;
  private unguard: (() => void) | undefined;

  constructor(
    private readonly deps: ReleaseCheckDeps,
    private readonly options: { network: string; coordinator: string },
  ) {
    this.background = new BackgroundTasks({ log: deps.log });
  }

  async start(): Promise<void> {
    const { gate, clock, log } = this.deps;
    const exchange = defineRpcHandler(exchangeReleasesCall, async (statement) => {
      await this.storeToken(statement);
      return gate.statement;
    });
    await serveCalls({ host: this.deps.host(), clock, log }, 'release', [exchange]);
    this.unguard = gate.guard(this);
  }

  async stop(): Promise<void> {
    this.unguard?.();
    await this.background.stop();
  }

  /** Returns a peer's version and refusal as of its latest connection to this process. */
  get(peer: string): { version: string; refusal: DomainError | undefined } | undefined {
    return this.checked.get(peer);
  }

  async run(peer: string, connection: P2pConnection): Promise<DomainError | undefined> {
    const { gate, log } = this.deps;
    const host = this.deps.host();
    const name = this.describe(peer);
    const other = await this.readStatement(peer, { ...connection, clock: host.clock });
    if (other === undefined) return releaseErrors('unstated', { name });
    const refusal = findReleaseRefusal({ ...gate.statement, name: this.describe(host.peerId) }, { ...other, name });
    if (refusal !== undefined && refusal.message !== this.checked.get(peer)?.refusal?.message) {
      log.warn({ peer, reason: describeError(refusal) }, 'refusing a peer because of its version');
    }
    this.checked.set(peer, { version: other.version, refusal });
    return refusal;
  }

  async explain(stream: P2pByteStream, refusal: DomainError): Promise<void> {
    if (RAW_PROTOCOLS.has(stream.protocol) || !stream.protocol.startsWith('/galaxy/')) throw refusal;
    const error = { code: refusal.code, data: refusal.data, message: describeError(refusal) };
    const frame = stream.protocol === LIBP2P_PROTOCOLS.register ? { kind: 'refused', ...error } : { error };
    await writeFrame(stream, encodeJsonMessage(frame));
  }

  async dropOlderPeers(): Promise<void> {
    for (const [peer, { version }] of this.checked) {
      if (compareVersions(version, this.deps.gate.oldest) < 0) await this.deps.host().disconnect(peer);
    }
  }

  async spreadToken(): Promise<void> {
    const { gate, log } = this.deps;
    const host = this.deps.host();
    const spread = async (peer: string) => {
      try {
        const response = await callPeer(host, peer, exchangeReleasesCall, gate.statement, this.background.signal);
        if (response.gate !== undefined) return;
      } catch (error) {
        log.debug({ peer, reason: describeError(error) }, 'a peer did not confirm the opening of the release gate');
      }
      // Its next connection brings it the token.
      await host.disconnect(peer);
    };
    await Promise.allSettled(host.connectedPeers().map(spread));
  }

  private async readStatement(peer: string, connection: Pick<P2pHost, 'openStream' | 'clock'>) {
    const { gate } = this.deps;
    const { signal } = this.background;
    try {
      for (;;) {
        const sent = gate.statement;
        const response = await callPeer(connection, peer, exchangeReleasesCall, sent, signal);
        await this.storeToken(response);
        // If the gate has opened meanwhile, this connection was left out when the token was spread.
        if (response.gate !== undefined || gate.statement.gate === sent.gate) return response;
      }
    } catch (error) {
      if (!isDomainError(error, 'host/not-supported')) throw error;
    }
    const { network } = this.options;
    const version = await probeVersion(connection, { peer, role: this.roleOf(peer), network }, signal);
    return version === undefined ? undefined : { version };
  }

  private async storeToken({ gate }: ReleaseStatement): Promise<void> {
    const token = gate?.token;
    if (token === undefined || token === this.deps.gate.statement.gate?.token) return;
    const release = verifyGateToken(token, this.options);
    try {
      await this.deps.gate.store({ release, token });
    } catch (cause) {
      const reason = describeError(cause);
      if (reason !== this.storeFailure)
        this.deps.log.error({ reason }, 'failed to store the opening of the release gate');
      this.storeFailure = reason;
      throw releaseErrors('not-stored', { name: this.describe(this.deps.host().peerId), reason }, { cause });
    }
  }

  private roleOf(peer: string): PeerRole {
    if (peer === this.options.coordinator) return 'coordinator';
    return this.deps.nameOf(peer) === undefined ? 'standby' : 'member';
  }

  private describe(peer: string): string {
    return this.deps.nameOf(peer) ?? `The ${this.roleOf(peer)}`;
  }
}
