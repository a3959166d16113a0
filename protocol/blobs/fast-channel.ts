/**
 * The fast transfer channel ("lane") runs `/galaxy/blob/1` over a dedicated TLS connection, which needs half the CPU
 * time of Noise and yamux. The peers exchange keys over libp2p. The receiver dials first, then the sender; if both
 * fail, the transfer stays on libp2p. The channel closes with its libp2p control stream, so anything that disconnects a
 * peer (revocation, a failure drill, a dead link) also closes its channels. HTTP tunnels use the same kind of channel.
 */
import type { Clock } from '../runtime/clock.js';
import { asError, getErrorMessage, isDomainError, sanitiseForDisplay } from '../runtime/errors.js';
import type { Logger } from '../runtime/logging/logger.js';
import { LruCache } from '../runtime/lru-cache.js';
import type {
  AwaitedInboundFastChannel,
  BulkTransferTlsTransport,
  FastChannelStream,
  P2pByteStream,
  P2pHost,
} from '../runtime/p2p/host.js';
import { type Random, randomHex } from '../runtime/random.js';
import { raceWithAbortSignal, runWithTimeout, waitAtMost } from '../runtime/waiting/deadline.js';
import { createDeferred } from '../runtime/waiting/deferred.js';
import { openChannel, serveChannel } from '../wire/channel.js';
import { type FastChannelRequest, FastTunnels } from '../wire/fast-tunnels.js';
import {
  FAST_CHANNEL_BROKEN_BACKOFF_MS,
  FAST_CHANNEL_DIAL_TIMEOUT_MS,
  FAST_CHANNEL_OPEN_FAILED_BACKOFF_MS,
  LIBP2P_PROTOCOL_LIMITS,
  LIBP2P_PROTOCOLS,
  TRACKED_PEERS_MAX,
} from '../wire/limits.js';
import {
  FAST_CHANNEL_ADDRESSES_MAX,
  FAST_CHANNEL_CREDENTIAL_ID_BYTES,
  FAST_CHANNEL_KEY_BYTES,
  fastChannelNegotiation,
  fastTunnelNegotiation,
} from './fast-channel-messages.js';
import { createBlobProtocolError } from './frames.js';

export interface FastTransferChannelDeps {
  /**
   * The peer-to-peer host. If it has no fast channel transport (disabled, or an in-memory host), no fast transfer
   * channel is opened.
   */
  host: Pick<P2pHost, 'openStream' | 'handle' | 'addresses' | 'lanes'>;
  clock: Clock;
  random: Random;
  log: Logger;
}

interface Invitation {
  name: string;
  key: string;
  addresses: string[];
  /** Number of parallel connections. One, if absent. */
  stripes?: number | undefined;
}

/** The libp2p stream on which both peers negotiate a fast channel. */
interface Control {
  readonly peer: string;
  send(message: { type: 'dialled'; ok: boolean }): Promise<void>;
  receive(signal?: AbortSignal): Promise<{ type: string; ok?: boolean } | undefined>;
}

interface Negotiation {
  lanes: BulkTransferTlsTransport;
  control: Control;
  expected: AwaitedInboundFastChannel;
  theirs: Invitation;
  receives: boolean;
}

/** Error codes that indicate a connection failure, as opposed to cancellation by the caller. */
const CONNECTION_ERROR_CODES = ['stream/closed', 'wire/truncated', 'blobs/stalled', 'blobs/protocol'];

export function isTransferConnectionError(error: unknown): boolean {
  return isDomainError(error) && CONNECTION_ERROR_CODES.includes(error.code);
}

/** `lingerMs` is how long the serving side waits for the peer to read the data that is still buffered. */
const CHANNEL_KINDS = {
  blob: { negotiation: fastChannelNegotiation, isStriped: true, lingerMs: LIBP2P_PROTOCOL_LIMITS.lane.deadlineMs },
  // A user may read very slowly. The buffers of several connections would hide that progress from the idle timeouts.
  http: { negotiation: fastTunnelNegotiation, isStriped: false, lingerMs: 30 * 60_000 },
};

export function createFastTunnels(deps: FastTransferChannelDeps): FastTunnels {
  return new FastTunnels({ ...deps, channels: new FastTransferChannel(deps, 'http') });
}

export class FastTransferChannel {
  /** For each peer, the time before which no new fast channel is requested. */
  private readonly backoffUntil = new LruCache<string, number>(TRACKED_PEERS_MAX);
  /** For each peer that could not be dialled, the back-off deadline and reason. The peer may still dial this node. */
  private readonly dialFailures = new LruCache<string, { until: number; reason: string }>(TRACKED_PEERS_MAX);

  constructor(
    private readonly deps: FastTransferChannelDeps,
    /** The protocol that the channels carry. */
    private readonly carries: keyof typeof CHANNEL_KINDS = 'blob',
  ) {}

  /** Whether fast channels are enabled, and the peer is neither connected indirectly nor in a back-off period. */
  mayOpen(peer: string): boolean {
    const { lanes } = this.deps.host;
    if (lanes === undefined || lanes.isIndirect?.(peer)) return false;
    return (this.backoffUntil.get(peer) ?? 0) <= this.deps.clock.monotonic();
  }

  /** Opens a fast channel to a peer. Returns undefined on failure or abort; never rejects. */
  async open(
    peer: string,
    role: 'receiver' | 'sender',
    signal?: AbortSignal,
    tunnel?: string,
  ): Promise<P2pByteStream | undefined> {
    const { host, clock } = this.deps;
    const { lanes } = host;
    if (lanes === undefined || !this.mayOpen(peer)) return undefined;
    try {
      return await runWithTimeout(clock, LIBP2P_PROTOCOL_LIMITS.lane.deadlineMs, signal, (limit) =>
        this.request(lanes, peer, { receives: role === 'receiver', tunnel }, limit),
      );
    } catch (error) {
      if (signal?.aborted || lanes.isIndirect?.(peer)) return undefined;
      // Do not back off if the peer is unreachable altogether: that is not a failure of the fast channel.
      const isUnreachable =
        isDomainError(error) && error.code.startsWith('host/') && error.code !== 'host/not-supported';
      if (!isUnreachable) this.backOff(lanes, peer, error);
      return undefined;
    }
  }

  /** Accepts fast channels and passes each to the given `/galaxy/blob/1` stream handler. */
  serve(handleStream: (stream: P2pByteStream) => Promise<void>): Promise<void> {
    return this.accept(({ opened }) => opened.then((lane) => lane && handleStream(lane)));
  }

  /**
   * Accepts fast channels. `use` is called before the peer gets a response, and rejects the request by throwing. The
   * channel closes after the promise from `use` has settled.
   */
  async accept(use: (request: FastChannelRequest) => Promise<void>): Promise<void> {
    const { host, clock } = this.deps;
    const { lanes } = host;
    const { negotiation, lingerMs } = CHANNEL_KINDS[this.carries];
    if (lanes === undefined) return;
    await serveChannel({ host, clock }, negotiation, async (control) => {
      const negotiated = createDeferred();
      let lane: FastChannelStream | undefined;
      let used: Promise<void> | undefined;
      try {
        lane = await runWithTimeout(clock, LIBP2P_PROTOCOL_LIMITS.lane.deadlineMs, undefined, async (limit) => {
          const theirs = await control.receive(limit);
          if (theirs?.type !== 'ask')
            throw createBlobProtocolError('fast channel negotiation must start with an "ask" message');
          used = use({ peer: control.peer, tunnel: theirs.tunnel, opened: negotiated.ended.then(() => lane) });
          return this.invite(lanes, control.peer, theirs.stripes ?? 1, async (ours, expected) => {
            await control.send({ type: 'agree', ...ours });
            return this.connect({ lanes, control, expected, theirs, receives: !theirs.receives }, limit);
          });
        });
      } finally {
        negotiated.end();
      }
      const tied = bindToControlStream(lane, control);
      try {
        await used;
        // The initiator closes the control stream after it has read all data.
        await waitAtMost(clock, lingerMs, Promise.all([lane.closeWrite(), tied]));
      } finally {
        lane.abort(new Error('the transfer has finished'));
      }
    });
  }

  private async request(
    lanes: BulkTransferTlsTransport,
    peer: string,
    { receives, tunnel }: { receives: boolean; tunnel: string | undefined },
    limit: AbortSignal,
  ): Promise<FastChannelStream> {
    const { host, clock } = this.deps;
    const { negotiation, isStriped } = CHANNEL_KINDS[this.carries];
    const stripes = isStriped ? (lanes.stripesFor?.(peer) ?? 1) : 1;
    const control = await openChannel(host, peer, negotiation, limit, clock);
    try {
      // Opening the stream may have dialled the peer.
      if (lanes.isIndirect?.(peer)) throw new Error('the peer is not connected directly');
      const lane = await this.invite(lanes, peer, stripes, async (ours, expected) => {
        await control.send({ type: 'ask', receives, tunnel, ...ours });
        const theirs = await control.receive(limit);
        if (theirs?.type !== 'agree')
          throw createBlobProtocolError('the fast channel request was neither accepted nor rejected');
        expected.narrow?.(theirs.stripes ?? 1);
        return this.connect({ lanes, control, expected, theirs, receives }, limit);
      });
      void bindToControlStream(lane, control);
      void lane.ended.then((failure) => {
        if (failure === undefined) return control.close().catch((error: unknown) => control.abort(asError(error)));
        if (isTransferConnectionError(failure)) this.backOff(lanes, peer, failure, FAST_CHANNEL_BROKEN_BACKOFF_MS);
        return control.abort(failure);
      });
      return lane;
    } catch (error) {
      control.abort(asError(error));
      throw error;
    }
  }

  /**
   * Creates a one-time TLS key for a fast transfer channel, valid while the negotiation `agree` runs. An inbound
   * connection that used the key is closed unless the negotiation selects it.
   */
  private async invite(
    lanes: BulkTransferTlsTransport,
    peer: string,
    stripes: number,
    agree: (
      ours: Invitation,
      expected: AwaitedInboundFastChannel,
    ) => Promise<{ lane: FastChannelStream; hasComeIn: boolean }>,
  ): Promise<FastChannelStream> {
    const { host, random } = this.deps;
    const ours = {
      name: randomHex(random, FAST_CHANNEL_CREDENTIAL_ID_BYTES),
      key: randomHex(random, FAST_CHANNEL_KEY_BYTES),
      addresses: host.addresses().slice(0, FAST_CHANNEL_ADDRESSES_MAX),
      ...(stripes > 1 && { stripes }),
    };
    const expected = lanes.expect(peer, LIBP2P_PROTOCOLS[this.carries], toCredentials(ours));
    let isTaken = false;
    try {
      const { lane, hasComeIn } = await agree(ours, expected);
      isTaken = hasComeIn;
      return lane;
    } finally {
      if (!isTaken) expected.withdraw();
    }
  }

  /**
   * Lets each side dial in turn. Only the dialler's report counts, so both sides agree even if a handshake completes at
   * the deadline.
   */
  private async connect(
    negotiation: Negotiation,
    limit: AbortSignal,
  ): Promise<{ lane: FastChannelStream; hasComeIn: boolean }> {
    const { control, expected, receives } = negotiation;
    for (const isOurTurn of [receives, !receives]) {
      if (isOurTurn) {
        const lane = await this.dial(negotiation, limit);
        await control.send({ type: 'dialled', ok: lane !== undefined }).catch((error: unknown) => {
          lane?.abort(asError(error));
          throw error;
        });
        if (lane !== undefined) return { lane, hasComeIn: false };
      } else {
        const report = await control.receive(limit);
        if (report?.type !== 'dialled') throw createBlobProtocolError('the peer did not report its dial result');
        if (report.ok) return { lane: await raceWithAbortSignal(expected.arrived, limit), hasComeIn: true };
      }
    }
    throw new Error(
      `neither peer can reach the other; local dial error: ${this.dialFailures.get(control.peer)?.reason}`,
    );
  }

  private async dial(
    { lanes, control: { peer }, theirs }: Negotiation,
    signal: AbortSignal,
  ): Promise<FastChannelStream | undefined> {
    const { clock } = this.deps;
    if ((this.dialFailures.get(peer)?.until ?? 0) > clock.monotonic()) return undefined;
    try {
      return await runWithTimeout(clock, FAST_CHANNEL_DIAL_TIMEOUT_MS, signal, (limit) =>
        lanes.dial(
          peer,
          LIBP2P_PROTOCOLS[this.carries],
          { ...toCredentials(theirs), addresses: theirs.addresses },
          limit,
        ),
      );
    } catch (error) {
      signal.throwIfAborted();
      this.dialFailures.set(peer, {
        until: clock.monotonic() + FAST_CHANNEL_OPEN_FAILED_BACKOFF_MS,
        reason: getErrorMessage(error),
      });
      return undefined;
    }
  }

  private backOff(
    lanes: BulkTransferTlsTransport,
    peer: string,
    error: unknown,
    ms = FAST_CHANNEL_OPEN_FAILED_BACKOFF_MS,
  ): void {
    const { clock, log } = this.deps;
    lanes.counts.missed += 1;
    if (this.mayOpen(peer)) {
      const data = { peer, reason: sanitiseForDisplay(getErrorMessage(error)), minutes: ms / 60_000 };
      log.info(data, 'fast transfer channel unavailable for this peer; using libp2p for large files temporarily');
    }
    this.backoffUntil.set(peer, clock.monotonic() + ms);
  }
}

/**
 * Aborts the fast channel on any further control stream event, even a clean close, so that it cannot outlive that
 * stream.
 */
function bindToControlStream(lane: FastChannelStream, control: Control): Promise<void> {
  return control.receive().then(
    () => lane.abort(createBlobProtocolError('the control stream of the fast channel was closed')),
    (error: unknown) => lane.abort(asError(error)),
  );
}

function toCredentials({ name, key, stripes }: Invitation) {
  return { name, key: Buffer.from(key, 'hex'), stripes };
}
