/** The connections of the simulated network, direct and relayed. */
import type { P2pConnection } from '../../protocol/runtime/p2p/host.js';
import type { SimHost, SimNetwork } from './network.js';
import { SimStream, type SimStreamFrame } from './stream.js';

/** A connection between two hosts. One end can be closed without the other knowing. */
export class Link {
  private readonly ends: [LinkEnd, LinkEnd];
  private watching = false;
  /** The relayed connections that run over this one. */
  private readonly circuits = new Set<Link>();

  constructor(
    private readonly network: SimNetwork,
    from: SimHost,
    to: SimHost,
    private readonly onGone: () => void,
    readonly legs?: readonly [LinkEnd, LinkEnd],
  ) {
    this.ends = [new LinkEnd(this, from), new LinkEnd(this, to)];
    for (const { link } of legs ?? []) link.circuits.add(this);
  }

  /** Returns the relay's end of the connection on which it reaches the host of `end`. */
  private legOf(end: LinkEnd): LinkEnd | undefined {
    return this.legs?.[this.ends.indexOf(end)];
  }

  /** Closes the circuits' ends that depend on a closed end of this connection. A relay resets both of its streams. */
  private closeCircuits(closed: LinkEnd): void {
    for (const circuit of [...this.circuits]) {
      for (const end of circuit.ends) {
        const leg = circuit.legOf(end) as LinkEnd;
        const close = () => end.close('the relayed connection was lost');
        if (end.host === closed.host) close();
        else if (leg.host === closed.host) leg.link.send(leg, close);
      }
    }
  }

  get carriesCircuits(): boolean {
    return this.circuits.size > 0;
  }

  open(): void {
    for (const end of this.ends) end.host.connected(end);
  }

  other(end: LinkEnd): LinkEnd {
    return end === this.ends[0] ? this.ends[1] : this.ends[0];
  }

  send(from: LinkEnd, arrive: () => void, bytes = 0): void {
    // A closed or dead end sends nothing.
    if (!from.isClosed) this.put(from, arrive, bytes);
  }

  private put(from: LinkEnd, arrive: () => void, bytes: number): void {
    const { time, options } = this.network;
    const to = this.other(from);
    const [inward, outward] = [this.legOf(from), this.legOf(to)];
    if (inward !== undefined && outward !== undefined) {
      const forward = () => outward.link.send(outward, () => to.isClosed || arrive(), bytes);
      inward.link.send(inward.link.other(inward), () => inward.host.pace(bytes, forward), bytes);
      return;
    }
    const deliver = () => {
      // Round to whole milliseconds. Commands contain the checkout's path, whose length must not change the simulation.
      const sendingMs = Math.floor(bytes / options.bytesPerMs);
      const at = Math.max(time.monotonic() + this.network.delay() + sendingMs, from.lastArrival);
      from.lastArrival = at;
      time.after(at - time.monotonic(), () => {
        if (!to.isClosed) arrive();
      });
    };
    if (this.network.passes(from.host.machine, to.host.machine)) deliver();
    else from.held.push(deliver);
  }

  flush(): void {
    for (const end of this.ends) {
      if (this.network.passes(end.host.machine, this.other(end).host.machine)) {
        for (const deliver of end.held.splice(0)) deliver();
      }
    }
  }

  /** Simulates keep-alive pings: each end closes a broken connection after a timeout. */
  watch(): void {
    // A relayed connection ends with the connections that carry it.
    if (this.watching || this.legs !== undefined || this.works()) return;
    this.watching = true;
    const { time, chance, options } = this.network;
    for (const end of this.ends) {
      time.after(chance.int(options.deafMs.min, options.deafMs.max), () => {
        this.watching = false;
        if (end.isClosed) return;
        if (!this.works()) end.close('the peer is not responding');
      });
    }
  }

  works(): boolean {
    const [{ host: a, isClosed: isAClosed }, { host: b, isClosed: isBClosed }] = this.ends;
    const { network } = this;
    return !isAClosed && !isBClosed && network.passes(a.machine, b.machine) && network.passes(b.machine, a.machine);
  }

  closed(end: LinkEnd, notifiesPeers: boolean): void {
    if (end.host.isAlive) this.closeCircuits(end);
    const other = this.other(end);
    if (other.isClosed) {
      for (const { link } of this.legs ?? []) link.circuits.delete(this);
      this.onGone();
    } else if (notifiesPeers) this.put(end, () => other.close('the peer closed the connection'), 0);
    else this.watch();
  }
}

export class LinkEnd {
  readonly streams = new Map<number, SimStream>();
  /** Number of open outbound streams, by protocol. */
  readonly opened = new Map<string, number>();
  readonly held: (() => void)[] = [];
  readonly connection: P2pConnection = {
    openStream: (peer, protocol, signal) => this.host.openStream(peer, protocol, signal, this),
    isOpen: () => !this.isClosed,
    close: () => this.close('disconnected'),
  };
  lastArrival = 0;
  isClosed = false;

  constructor(
    readonly link: Link,
    readonly host: SimHost,
  ) {}

  get remote(): SimHost {
    return this.link.other(this).host;
  }

  close(reason: string, notifiesPeers = true): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.link.closed(this, notifiesPeers);
    for (const stream of [...this.streams.values()]) stream.fail(new Error(reason));
    this.streams.clear();
    this.host.disconnected(this);
  }

  /** Closes this end because its process exited, without running any local callbacks. */
  die(notifiesPeers: boolean): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.link.closed(this, notifiesPeers);
  }

  stream(id: number, protocol: string, onClosed: () => void): SimStream {
    const send = (frame: SimStreamFrame) => {
      const bytes = typeof frame === 'object' && 'bytes' in frame ? frame.bytes.length : 0;
      this.link.send(this, () => this.link.other(this).streams.get(id)?.hear(frame), bytes);
    };
    const stream = new SimStream(this.remote.peerId, protocol, send, () => {
      this.streams.delete(id);
      onClosed();
    });
    this.streams.set(id, stream);
    return stream;
  }
}
