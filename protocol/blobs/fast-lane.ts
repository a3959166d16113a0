/**
 * A conversation of `/galaxy/blob/1` on a TLS connection of its own, which costs half the processor time of Noise and yamux.
 * Each side gives the other a key over libp2p. The receiver of the bytes dials; where it cannot, the sender does; where
 * neither can, the caller stays on libp2p. The stream on which they agreed stays open, and its end ends the lane: so
 * whatever cuts a peer off (a revocation, a game day, a dead line) cuts its lanes too.
 */
import type { Clock } from '../runtime/clock.js';
import { asError, isDomainError, printable, reasonText } from '../runtime/errors.js';
import type { Logger } from '../runtime/logging/logger.js';
import type { ByteStream, ExpectedLane, Host, Lane, Lanes } from '../runtime/p2p/host.js';
import { type Random, randomHex } from '../runtime/random.js';
import { Recent } from '../runtime/recent.js';
import { orAborted, waitAtMost, within } from '../runtime/waiting/deadline.js';
import { openChannel, serveChannel } from '../wire/channel.js';
import { LANE_BROKEN_MS, LANE_DIAL_MS, LANE_REST_MS, LIMITS, PEERS_MAX, PROTOCOLS } from '../wire/limits.js';
import { broken } from './frames.js';
import { LANE_ADDRESSES_MAX, LANE_KEY_BYTES, LANE_NAME_BYTES, laneChannel } from './lane-messages.js';

export interface FastLaneDeps {
  /** Without `lanes` (switched off, or a host in memory) there is never a lane. */
  host: Pick<Host, 'openStream' | 'handle' | 'addresses' | 'lanes'>;
  clock: Clock;
  random: Random;
  log: Logger;
}

interface Invitation {
  name: string;
  key: string;
  addresses: string[];
  /** Releases before 0.3.0 ignore and omit it, and use one connection. */
  stripes?: number | undefined;
}

/** The stream on which a lane is agreed, as both sides see it. */
interface Control {
  readonly peer: string;
  send(message: { type: 'dialled'; ok: boolean }): Promise<void>;
  receive(signal?: AbortSignal): Promise<{ type: string; ok?: boolean } | undefined>;
}

interface Meeting {
  lanes: Lanes;
  control: Control;
  expected: ExpectedLane;
  theirs: Invitation;
  receives: boolean;
}

/** The line is to blame for these, and not the caller who gave up. */
const LINE_FAULTS = ['stream/closed', 'wire/truncated', 'blobs/stalled', 'blobs/protocol'];

export function isLineFault(error: unknown): boolean {
  return isDomainError(error) && LINE_FAULTS.includes(error.code);
}

export class FastLane {
  /** Until when a peer is not asked for a lane. */
  private readonly resting = new Recent<string, number>(PEERS_MAX);
  /** Until when a peer is not dialled, and why; it may still dial us. */
  private readonly undialled = new Recent<string, { until: number; reason: string }>(PEERS_MAX);

  constructor(private readonly deps: FastLaneDeps) {}

  /** Whether asking the peer is worth a try. */
  mayOpen(peer: string): boolean {
    return this.deps.host.lanes !== undefined && (this.resting.get(peer) ?? 0) <= this.deps.clock.monotonic();
  }

  /** Undefined when there is no lane to this peer, or the signal has aborted. Never rejects. */
  async open(peer: string, role: 'receiver' | 'sender', signal?: AbortSignal): Promise<ByteStream | undefined> {
    const { host, clock } = this.deps;
    const { lanes } = host;
    if (lanes === undefined || !this.mayOpen(peer)) return undefined;
    try {
      return await within(clock, LIMITS.lane.deadlineMs, signal, (limit) =>
        this.ask(lanes, peer, role === 'receiver', limit),
      );
    } catch (error) {
      if (signal?.aborted) return undefined;
      // A peer that is not there says nothing about lanes, and the caller is about to find that out itself.
      const isAway = isDomainError(error) && error.code.startsWith('host/') && error.code !== 'host/not-supported';
      if (!isAway) this.rest(lanes, peer, error);
      return undefined;
    }
  }

  /** `converse` is what serves a stream of `/galaxy/blob/1`. */
  async serve(converse: (stream: ByteStream) => Promise<void>): Promise<void> {
    const { host, clock } = this.deps;
    const { lanes } = host;
    if (lanes === undefined) return;
    await serveChannel({ host, clock }, laneChannel, async (control) => {
      const lane = await within(clock, LIMITS.lane.deadlineMs, undefined, async (limit) => {
        const theirs = await control.receive(limit);
        if (theirs?.type !== 'ask') throw broken('a lane begins with asking for it');
        return this.invite(lanes, control.peer, theirs.stripes ?? 1, async (ours, expected) => {
          await control.send({ type: 'agree', ...ours });
          return this.meet({ lanes, control, expected, theirs, receives: !theirs.receives }, limit);
        });
      });
      const tied = tie(lane, control);
      try {
        await converse(lane);
        // Who has asked ends the stream, once it has read everything.
        await waitAtMost(clock, LIMITS.lane.deadlineMs, Promise.all([lane.closeWrite(), tied]));
      } finally {
        lane.abort(new Error('the conversation is over'));
      }
    });
  }

  private async ask(lanes: Lanes, peer: string, receives: boolean, limit: AbortSignal): Promise<Lane> {
    const { host, clock } = this.deps;
    const control = await openChannel(host, peer, laneChannel, limit, clock);
    try {
      const lane = await this.invite(lanes, peer, lanes.stripesFor?.(peer) ?? 1, async (ours, expected) => {
        await control.send({ type: 'ask', receives, ...ours });
        const theirs = await control.receive(limit);
        if (theirs?.type !== 'agree') throw broken('a lane was neither agreed to nor refused');
        expected.narrow?.(theirs.stripes ?? 1);
        return this.meet({ lanes, control, expected, theirs, receives }, limit);
      });
      void tie(lane, control);
      void lane.ended.then((failure) => {
        if (failure === undefined) return control.close().catch((error: unknown) => control.abort(asError(error)));
        if (isLineFault(failure)) this.rest(lanes, peer, failure, LANE_BROKEN_MS);
        return control.abort(failure);
      });
      return lane;
    } catch (error) {
      control.abort(asError(error));
      throw error;
    }
  }

  /** Our key is good while `agree` runs. A lane that came in by it stays only if it is the one agreed on. */
  private async invite(
    lanes: Lanes,
    peer: string,
    stripes: number,
    agree: (ours: Invitation, expected: ExpectedLane) => Promise<{ lane: Lane; hasComeIn: boolean }>,
  ): Promise<Lane> {
    const { host, random } = this.deps;
    const ours = {
      name: randomHex(random, LANE_NAME_BYTES),
      key: randomHex(random, LANE_KEY_BYTES),
      addresses: host.addresses().slice(0, LANE_ADDRESSES_MAX),
      ...(stripes > 1 && { stripes }),
    };
    const expected = lanes.expect(peer, PROTOCOLS.blob, passOf(ours));
    let isTaken = false;
    try {
      const { lane, hasComeIn } = await agree(ours, expected);
      isTaken = hasComeIn;
      return lane;
    } finally {
      if (!isTaken) expected.withdraw();
    }
  }

  /** Only the word of who has dialled counts, so that both agree when a handshake ends just as its time is up. */
  private async meet(meeting: Meeting, limit: AbortSignal): Promise<{ lane: Lane; hasComeIn: boolean }> {
    const { control, expected, receives } = meeting;
    for (const isOurTurn of [receives, !receives]) {
      if (isOurTurn) {
        const lane = await this.dial(meeting, limit);
        await control.send({ type: 'dialled', ok: lane !== undefined }).catch((error: unknown) => {
          lane?.abort(asError(error));
          throw error;
        });
        if (lane !== undefined) return { lane, hasComeIn: false };
      } else {
        const word = await control.receive(limit);
        if (word?.type !== 'dialled') throw broken('it does not say whether it has dialled');
        if (word.ok) return { lane: await orAborted(expected.arrived, limit), hasComeIn: true };
      }
    }
    throw new Error(`neither side reaches the other; from here: ${this.undialled.get(control.peer)?.reason}`);
  }

  private async dial({ lanes, control: { peer }, theirs }: Meeting, signal: AbortSignal): Promise<Lane | undefined> {
    const { clock } = this.deps;
    if ((this.undialled.get(peer)?.until ?? 0) > clock.monotonic()) return undefined;
    try {
      return await within(clock, LANE_DIAL_MS, signal, (limit) =>
        lanes.dial(peer, PROTOCOLS.blob, { ...passOf(theirs), addresses: theirs.addresses }, limit),
      );
    } catch (error) {
      signal.throwIfAborted();
      this.undialled.set(peer, { until: clock.monotonic() + LANE_REST_MS, reason: reasonText(error) });
      return undefined;
    }
  }

  private rest(lanes: Lanes, peer: string, error: unknown, ms = LANE_REST_MS): void {
    const { clock, log } = this.deps;
    lanes.counts.missed += 1;
    if (this.mayOpen(peer)) {
      const data = { peer, reason: printable(reasonText(error)), minutes: ms / 60_000 };
      log.info(data, 'no fast lane to this peer; large files go through libp2p for a while');
    }
    this.resting.set(peer, clock.monotonic() + ms);
  }
}

/** Whatever happens next on the control stream ends the lane, its proper end too: else a peer could untie it. */
function tie(lane: Lane, control: Control): Promise<void> {
  return control.receive().then(
    () => lane.abort(broken('the stream that the lane belongs to has ended')),
    (error: unknown) => lane.abort(asError(error)),
  );
}

function passOf({ name, key, stripes }: Invitation) {
  return { name, key: Buffer.from(key, 'hex'), stripes };
}
