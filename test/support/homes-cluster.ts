/**
 * Runs nodes and a repository in one process, with real stores, logs, blob stores and libp2p hosts. The test acts as
 * the coordinator. A node can be stopped and restarted on its folder.
 */

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { HeldAccountLeases } from '../../node/accounts/held-leases.js';
import { AccountHomeManager } from '../../node/network/homes/homes.js';
import { UnmergedAccountLogEntryTracker } from '../../node/network/homes/unmerged.js';
import { BlobReplicator } from '../../node/network/replication/blob-replicator.js';
import type { ReplicaHolder, ReplicaHolderList } from '../../node/network/replication/holders.js';
import { ReplicationLedger } from '../../node/network/replication/ledger.js';
import { AccountLogReplicator } from '../../node/network/replication/log-replicator.js';
import { ReplicationDurabilityTracker } from '../../node/network/replication/replication.js';
import { ReplicationTransport } from '../../node/peers/replication-channels.js';
import { getHistoryItemNumber } from '../../protocol/account/records.js';
import type { BlobStore } from '../../protocol/blobs/blob.js';
import { openBlobStore } from '../../protocol/blobs/blob-store.js';
import { serveBlobs } from '../../protocol/blobs/serve.js';
import type { AccountLog } from '../../protocol/log/account-log.js';
import { serveAccountLogProtocol } from '../../protocol/log/exchange-server.js';
import { createLogSegmentAuthenticator } from '../../protocol/log/segment-trust.js';
import { openAccountLog } from '../../protocol/log/store-account-log.js';
import { systemClock as clock } from '../../protocol/runtime/clock.js';
import { silentLogger as logger } from '../../protocol/runtime/logging/logger.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import { createLibp2pHost } from '../../protocol/runtime/p2p/libp2p-host.js';
import { systemRandom as random, randomHex } from '../../protocol/runtime/random.js';
import { openStore } from '../../protocol/runtime/store/store.js';
import { allowAllPeersGate } from '../../protocol/trust/gater.js';
import { NodeKey } from '../../protocol/trust/identity.js';
import { issueLease } from '../../protocol/trust/lease.js';
import { isNeverErased, OPEN_BLOB_ACCESS, OPEN_LOG_GUARDS } from './open-guards.js';
import { openBlobGuards, openDurabilityGuards, openPlacementGuards } from './placement-guards.js';

export const HOMES_TEST_ACCOUNT_ID = '00000000000000a1';
export const HOMES_TEST_HISTORY_ID = '00000000000000b1';
const WAIT_MS = 30_000;

/** Waits up to 30 s for a condition, re-checking it whenever a node changes. */
export async function waitForClusterState(
  world: HomesTestCluster,
  what: string,
  test: () => boolean | Promise<boolean>,
): Promise<void> {
  const limit = AbortSignal.timeout(WAIT_MS);
  while (!(await test())) {
    if (limit.aborted) throw new Error(`timed out waiting until ${what}`);
    await world.change();
  }
}

export class HomesTestCluster {
  readonly nodes: TestNode[] = [];
  private folder = '';
  private waiting: (() => void)[] = [];
  coordinator!: NodeKey;
  repository!: TestNode;

  static async create(): Promise<HomesTestCluster> {
    const world = new HomesTestCluster();
    world.folder = await mkdtemp(join(tmpdir(), 'homes-'));
    world.coordinator = await NodeKey.generate();
    world.repository = await world.node('the repository', world.coordinator);
    return world;
  }

  async node(name: string, key?: NodeKey): Promise<TestNode> {
    const node = new TestNode(
      this,
      name,
      key ?? (await NodeKey.generate()),
      join(this.folder, name),
      randomHex(random, 16),
    );
    this.nodes.push(node);
    await node.start();
    return node;
  }

  lease(account: string, epoch: number, node: TestNode): { epoch: number; token: string } {
    return { epoch, token: issueLease(this.coordinator, { account, epoch, node: node.key.peerId }, clock.now()) };
  }

  /** Connects the given running nodes (by default, all) to each other. */
  async meet(...nodes: TestNode[]): Promise<void> {
    const running = (nodes.length > 0 ? nodes : this.nodes).filter((node) => node.isRunning);
    for (const a of running) {
      for (const b of running) {
        if (a !== b && !a.host.isConnected(b.key.peerId)) {
          await a.host.connect(b.key.peerId, b.host.addresses(), AbortSignal.timeout(WAIT_MS));
        }
      }
    }
    this.changed();
  }

  changed(): void {
    for (const wake of this.waiting.splice(0)) wake();
    for (const node of this.nodes) node.holdersChanged();
  }

  /** Resolves at the next change on any node, or after 100 ms to cover changes that emit no event. */
  change(): Promise<void> {
    return new Promise((resolve) => {
      const done = () => {
        cancel();
        resolve();
      };
      const cancel = clock.after(100, done);
      this.waiting.push(done);
    });
  }

  async end(): Promise<void> {
    for (const node of this.nodes) await node.stop();
    await rm(this.folder, { recursive: true, force: true });
  }
}

export class TestNode implements ReplicaHolderList {
  host!: P2pHost;
  log!: AccountLog;
  blobs!: BlobStore;
  leases!: HeldAccountLeases;
  ledger!: ReplicationLedger;
  homes!: AccountHomeManager;
  logReplicator!: AccountLogReplicator;
  blobReplicator!: BlobReplicator;
  lanes!: ReplicationTransport;
  isRunning = false;
  /** The account adoptions and releases reported to this node's listener. */
  readonly told: string[] = [];
  /** Whether the adoption listener throws. */
  followerFails = false;
  private stops: (() => Promise<unknown> | undefined)[] = [];
  private readonly listeners = new Set<() => void>();

  constructor(
    private readonly world: HomesTestCluster,
    readonly name: string,
    readonly key: NodeKey,
    readonly folder: string,
    readonly storeId: string,
  ) {}

  get isRepository(): boolean {
    return this.key === this.world.coordinator;
  }

  async start(): Promise<void> {
    const { key, world } = this;
    const store = await openStore(join(this.folder, 'store'));
    this.leases = new HeldAccountLeases({
      isErased: () => false,
      store,
      own: { current: () => undefined },
      isOwn: () => false,
    });
    await this.leases.start();
    const trust = createLogSegmentAuthenticator({
      signer: key,
      coordinator: () => world.coordinator.peerId,
      origin: undefined,
    });
    const log = await openAccountLog(
      {
        store,
        clock,
        random,
        log: logger,
        leases: this.leases,
        trust,
        secrets: undefined,
        releaseGate: undefined,
        isErased: isNeverErased,
      },
      { folder: '' },
    );
    this.log = log;
    const blobs = await openBlobStore(
      { store, clock, log: logger, random },
      { folder: join(this.folder, 'blobs'), minFreeBytes: 0, capacityBytes: 2 ** 30 },
    );
    this.blobs = blobs;
    const host = await createLibp2pHost(
      { key, gate: allowAllPeersGate, check: undefined, log: logger, clock },
      { listen: ['/ip4/127.0.0.1/tcp/0'], announce: [], keptPorts: undefined, gossip: false, dht: false },
    );
    this.host = host;
    const { storeId } = this;
    const policy = { ...OPEN_LOG_GUARDS, mayRead: () => undefined, mayPush: () => undefined };
    await serveAccountLogProtocol({ host, log, store, clock, logger, storeId, policy });
    const access = OPEN_BLOB_ACCESS;
    await serveBlobs({ host, blobs, access, clock, log: logger }, { storeId });
    const guards = await openPlacementGuards(store, key.peerId);
    this.lanes = new ReplicationTransport({
      placement: () => ({ ...guards, exchange: { tell: async () => {} } }),
      mayStore: async () => undefined,
      host,
      accountLog: log,
      blobs,
      likelyHolders: () => this.list().flatMap(({ peer, connected }) => (connected ? [{ peer }] : [])),
      repository: 'absent repository',
      isLarge: () => false,
      clock,
      log: logger,
    });
    this.ledger = new ReplicationLedger({ store, clock, logger });
    const { ledger, lanes, leases } = this;
    const replication = new ReplicationDurabilityTracker(
      {
        ...(await openDurabilityGuards()),
        log,
        ledger,
        holders: this,
        blobs,
        clock,
        logger,
        paused: () => false,
        foreignAtRisk: () => 0,
        isForeignSafe: () => true,
      },
      { copies: 2 },
    );
    const placement = { domain: this.name, maySendTo: null };
    const deps = { ledger, holders: this, clock, random, logger };
    const separate = guards.createSeparateLogs({ ...deps, log, leases, lane: lanes });
    this.logReplicator = new AccountLogReplicator(
      { ...deps, separate, log, leases, lane: lanes },
      { ...placement, peerId: key.peerId, partners: 2, paused: false },
    );
    this.blobReplicator = new BlobReplicator(
      { ...(await openBlobGuards()), ...deps, blobs, lane: lanes },
      { ...placement, copies: 2, pushDeadlineMs: WAIT_MS, paused: false },
    );
    this.homes = new AccountHomeManager({
      unmerged: new UnmergedAccountLogEntryTracker({ store, leases }),
      changes: { whenWritten: () => undefined },
      fetchRightsOf: async () => {},
      self: key.peerId,
      isOwnClaim: () => false,
      log,
      leases,
      courier: lanes,
      holders: this,
      followers: [
        {
          adopted: async (account, _, from) => {
            if (this.followerFails) throw new Error('a follower fails');
            this.told.push(from === undefined ? `adopted ${account}` : `adopted ${account} from another`);
          },
          answerFor: async (_, blobs) => {
            for await (const fresh of replication.adopt(blobs)) this.blobReplicator.survey(fresh);
          },
          released: async (account) => {
            this.told.push(`released ${account}`);
          },
        },
      ],
      flushLog: (signal) => this.logReplicator.flushed(signal),
      clock,
      logger,
    });
    host.onPeer(() => world.changed());
    log.onApplied(() => world.changed());
    await this.ledger.start();
    ledger.onChange(() => world.changed());
    await host.start();
    this.stops = [() => store.close(), () => log.stop?.(), () => blobs.stop?.(), () => host.stop(), () => lanes.stop()];
    if (!this.isRepository) {
      await replication.start();
      await this.homes.start();
      // Skip the wait for the coordinator's confirmation, because the test acts as the coordinator.
      this.homes.endCheck();
      await this.logReplicator.start();
      await this.blobReplicator.start();
      this.stops.push(
        () => replication.stop(),
        () => this.homes.stop(),
        () => this.logReplicator.stop(),
        () => this.blobReplicator.stop(),
      );
    }
    this.isRunning = true;
  }

  /** Stops the node without a handover or notice to peers, as an in-process approximation of a crash. */
  async stop(): Promise<void> {
    if (!this.isRunning) return;
    this.isRunning = false;
    for (const stop of this.stops.reverse()) await stop();
  }

  async restart(): Promise<void> {
    await this.stop();
    await this.start();
  }

  list(): ReplicaHolder[] {
    return this.world.nodes
      .filter((node) => node !== this)
      .map((node) => ({
        peer: node.key.peerId,
        domain: node.name,
        kind: node.isRepository ? 'repository' : 'node',
        capacityBytes: 2 ** 40,
        freeBytes: 2 ** 30,
        serving: true,
        connected: this.host.isConnected(node.key.peerId),
      }));
  }

  onChange(listener: () => void): () => void {
    this.listeners.add(listener);
    return () => this.listeners.delete(listener);
  }

  holdersChanged(): void {
    for (const listener of [...this.listeners]) listener();
  }

  /** Adds a dataset as an upload does: stores the blob, then appends the entry. */
  async addDataset(id: string, text: string): Promise<{ blob: string; hid: number }> {
    const { blob, size } = await this.blobs.put(
      (async function* () {
        yield Buffer.from(text);
      })(),
    );
    const summary = { peek: '', blurb: '', info: '', metadata: {} };
    const files = [{ role: 'primary' as const, path: 'data', blob, size }];
    const content = { state: 'ok' as const, extension: 'txt', files, size, ...summary };
    let hid = 0;
    await this.log.append(HOMES_TEST_ACCOUNT_ID, (view) => {
      hid = view.nextHid(HOMES_TEST_HISTORY_ID);
      const payload = {
        id,
        history: HOMES_TEST_HISTORY_ID,
        hid,
        uuid: id,
        createdAt: clock.now(),
        name: text,
        extension: 'txt',
        content,
      };
      return [{ type: 'dataset.created', payload }];
    });
    return { blob, hid };
  }

  async createAccount(epoch: number): Promise<void> {
    const { epoch: granted, token } = this.world.lease(HOMES_TEST_ACCOUNT_ID, epoch, this);
    await this.leases.grant(HOMES_TEST_ACCOUNT_ID, granted, token);
    await this.log.append(HOMES_TEST_ACCOUNT_ID, () => [
      { type: 'history.created', payload: { id: HOMES_TEST_HISTORY_ID, name: 'a history', createdAt: 1 } },
    ]);
  }

  async hids(): Promise<Record<string, number>> {
    const view = await this.log.view(HOMES_TEST_ACCOUNT_ID);
    return Object.fromEntries(
      view.items(HOMES_TEST_HISTORY_ID).datasets.map((item) => [item.name, getHistoryItemNumber(item)]),
    );
  }

  /** Returns the last sequence number of each segment of the test account. */
  async seqs(): Promise<Record<string, number>> {
    return Object.fromEntries(
      Object.entries(await this.log.vector(HOMES_TEST_ACCOUNT_ID)).map(([name, { seq }]) => [name, seq]),
    );
  }

  safeBlobs(): number {
    const names = new Map(this.list().map(({ peer, domain }) => [peer, domain]));
    return this.ledger.count(2, (peer) => names.get(peer)).safe.blobs;
  }
}
