/** Real hosts on loopback, each with a blob store and behind a test firewall that can block or corrupt TLS. */
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import type { CorruptBlobFromPeerReport } from '../../../../protocol/blobs/access.js';
import { FastTransferChannel } from '../../../../protocol/blobs/fast-channel.js';
import { BlobFetcher } from '../../../../protocol/blobs/fetch.js';
import { type BlobPushDeps, type BlobPushOutcome, pushBlobs } from '../../../../protocol/blobs/push.js';
import { serveBlobs } from '../../../../protocol/blobs/serve.js';
import { silentLogger as log } from '../../../../protocol/runtime/logging/logger.js';
import { createLibp2pHost } from '../../../../protocol/runtime/p2p/libp2p-host.js';
import { systemRandom as random } from '../../../../protocol/runtime/random.js';
import { allowAllPeersGate } from '../../../../protocol/trust/gater.js';
import { NodeKey } from '../../../../protocol/trust/identity.js';
import { BlobFixture } from '../../../fixtures/protocol/blobs/fixture.js';
import { ManualClock } from '../../../support/manual-clock.js';

/** A TCP proxy in front of a host's port that can interfere with TLS connections. libp2p traffic always passes. */
export class Firewall {
  tls: 'passes' | 'is refused' | 'is swallowed' = 'passes';
  /** Number of TLS connection attempts received. */
  tries = 0;
  /**
   * Hook called with TLS data in either direction and the byte count so far. It may modify the data, or return false to
   * cut the connection.
   */
  onTls: (bytes: Buffer, passed: number) => boolean = () => true;
  target = 0;
  private readonly sockets = new Set<Socket>();
  private readonly server = createServer({ allowHalfOpen: true }, (outer) => {
    this.track(outer).once('data', (first: Buffer) => this.pass(outer, first));
  });

  async listen(): Promise<number> {
    await new Promise<void>((resolve) => this.server.listen(0, '127.0.0.1', resolve));
    return (this.server.address() as AddressInfo).port;
  }

  close(): void {
    this.server.close();
    for (const socket of this.sockets) socket.destroy();
  }

  private pass(outer: Socket, first: Buffer): void {
    const isTls = first[0] === 0x16;
    if (isTls) this.tries += 1;
    if (isTls && this.tls === 'is refused') outer.destroy();
    if (isTls && this.tls !== 'passes') return;
    const inner = this.track(connect({ port: this.target, host: '127.0.0.1', allowHalfOpen: true }));
    const cut = () => [inner, outer].map((socket) => socket.destroy());
    let passed = 0;
    inner.write(first);
    for (const [from, to] of [[outer, inner] as const, [inner, outer] as const]) {
      from.on('data', (bytes: Buffer) => {
        passed += bytes.length;
        if (isTls && !this.onTls(bytes, passed)) cut();
      });
      from.setNoDelay(true).on('error', cut).pipe(to);
    }
  }

  private track(socket: Socket): Socket {
    this.sockets.add(socket);
    return socket.on('error', () => {});
  }
}

export type FastChannelTestNode = Awaited<ReturnType<FastChannelFixture['node']>>;

export class FastChannelFixture {
  readonly clock = new ManualClock();
  private readonly cleanups: (() => Promise<void>)[] = [];

  /** Starts a node. With `hasLane: false` it behaves like version 0.1.0, which has no fast transfer channel. */
  async node({ hasLane = true } = {}) {
    const { clock } = this;
    const firewall = new Firewall();
    const port = await firewall.listen();
    // Pick a free port up front for the firewall's target: a host with an announce address does not report its listen
    // address.
    const probe = new Firewall();
    firewall.target = await probe.listen();
    const listen = [`/ip4/127.0.0.1/tcp/${firewall.target}`];
    const host = await createLibp2pHost(
      { key: await NodeKey.generate(), gate: allowAllPeersGate, check: undefined, log, clock },
      {
        listen,
        announce: [`/ip4/127.0.0.1/tcp/${port}`],
        keptPorts: undefined,
        gossip: false,
        dht: false,
        fastLane: hasLane,
      },
    );
    probe.close();
    await host.start();
    const fixture = await BlobFixture.create();
    const blobs = await fixture.open();
    const fastLane = new FastTransferChannel({ host, clock, random, log });
    const wrong: CorruptBlobFromPeerReport[] = [];
    const deps = {
      host,
      fastLane,
      blobs,
      clock,
      log,
      onWrongBytes: (report: CorruptBlobFromPeerReport) => void wrong.push(report),
    };
    const allowed = () => ({ allowed: true }) as const;
    await serveBlobs(
      { ...deps, access: { mayServe: allowed, mayHold: allowed, whyNotGiven: async () => undefined } },
      { storeId: 'store' },
    );
    const fetcher = new BlobFetcher(deps);
    this.cleanups.push(async () => {
      await fetcher.stop();
      await host.stop();
      firewall.close();
      await fixture.remove();
    });
    const push = async (peer: string, id: string, pace?: BlobPushDeps['pace']) => {
      const outcomes: BlobPushOutcome[] = [];
      await pushBlobs({ ...deps, pace }, { peer, ids: [id], onOutcome: (outcome) => void outcomes.push(outcome) });
      return outcomes[0];
    };
    const lanes = () => host.figures?.()?.lanes;
    return { peer: host.peerId, host, firewall, fixture, blobs, fastLane, fetcher, wrong, push, lanes };
  }

  async remove(): Promise<void> {
    await Promise.all(this.cleanups.map((end) => end()));
  }
}
