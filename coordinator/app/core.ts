/**
 * The coordinator without its doors: each part is built once, in the order in which it starts. Part of the composition root
 * (coordinator.ts). The hosts are made here, because parts ask members through them; doors.ts starts them.
 */

import type { openBlobStore } from '../../protocol/blobs/blob-store.js';
import { FastLane } from '../../protocol/blobs/fast-lane.js';
import { Scrub } from '../../protocol/blobs/scrub.js';
import { reachCall } from '../../protocol/calls/members.js';
import { Deletion } from '../../protocol/deletion/deletion.js';
import { DAY_MS } from '../../protocol/deletion/verdict.js';
import { backupStatus } from '../../protocol/ops/backup/record.js';
import { usageKey } from '../../protocol/ops/usage/rows.js';
import { Usage } from '../../protocol/ops/usage/usage.js';
import { type Cidr, parseCidr } from '../../protocol/runtime/addresses.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { DataFolder } from '../../protocol/runtime/data-folder.js';
import type { Lifecycle } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { CreateHost } from '../../protocol/runtime/p2p/create-host.js';
import type { Host } from '../../protocol/runtime/p2p/host.js';
import { type Random, randomHex } from '../../protocol/runtime/random.js';
import { Lineage } from '../../protocol/runtime/store/lineage.js';
import type { Store } from '../../protocol/runtime/store/store.js';
import { memberGate, openGate } from '../../protocol/trust/gater.js';
import type { NodeKey } from '../../protocol/trust/identity.js';
import { MemberList } from '../../protocol/trust/members.js';
import { call } from '../../protocol/wire/rpc.js';
import { Counters, givesNumber } from '../directory/counters.js';
import { Directory } from '../directory/directory.js';
import { Invitations } from '../directory/invitations.js';
import { NetworkKey } from '../directory/network-key.js';
import { Sessions } from '../directory/sessions.js';
import { SignIn } from '../directory/sign-in.js';
import { Terms } from '../directory/terms.js';
import { Drains } from '../drains/drains.js';
import { Homes } from '../homes/homes.js';
import { LostHomes } from '../homes/lost-homes.js';
import { type Located, openLocator } from '../members/location.js';
import { Registry } from '../members/registry.js';
import { Witnesses } from '../members/witnesses.js';
import { NAMESPACES } from '../namespaces.js';
import type { CoordinatorOptions, LiveCoordinatorOptions } from '../options.js';
import { NetworkHolders } from '../peers/holders.js';
import { ReachabilityCheck } from '../peers/reachability.js';
import { MemberSources } from '../peers/sources.js';
import { openBucket } from '../repository/bucket.js';
import { DeletionJudges } from '../repository/deletion-judges.js';
import { Forwarding } from '../repository/forwarding.js';
import { Heads } from '../repository/heads.js';
import { logEntries, missingOf } from '../repository/log-gaps.js';
import { Rebuild } from '../repository/rebuild.js';
import { Reminders } from '../repository/reminders.js';
import { Reports } from '../repository/reports.js';
import { Repository } from '../repository/repository.js';
import { settleIdentity } from './identity.js';

export interface CoreDeps {
  live: LiveCoordinatorOptions;
  folder: DataFolder;
  key: NodeKey;
  log: Logger;
  clock: Clock;
  random: Random;
  fetch: typeof fetch;
  createHost: CreateHost;
  openBlobs: typeof openBlobStore;
  /** The caller closes it. */
  opened: Store;
  storeFolder: string;
  /** The parts are added to it. */
  lifecycle: Lifecycle;
  followsUsage?: boolean;
  /** Every node has to be welcomed again. It is not called before the start. */
  onRenewed: () => void;
}

/** All that doors and commands are built on. */
export interface CoordinatorCore extends Pick<CoreDeps, 'folder' | 'key' | 'log' | 'clock' | 'random'> {
  /** The values in force: live ones change in place. */
  options: CoordinatorOptions;
  live: LiveCoordinatorOptions;
  store: Store;
  trustedProxies: Cidr[];
  /** Where a user's IP address is on the map. */
  locationOf: (address: string) => Located['location'];
  /** The same with its reason. */
  locate: (address: string) => Located;
  lineage: Lineage;
  networkKey: NetworkKey;
  counters: Counters;
  members: MemberList;
  directory: Directory;
  registry: Registry;
  heads: Heads;
  witnesses: Witnesses;
  homes: Homes;
  sessions: Sessions;
  signIn: SignIn;
  invitations: Invitations;
  terms: Terms;
  host: Host;
  lobby: Host;
  forwarding: Forwarding;
  repository: Repository;
  /** The usage tables, and the named reports on them. */
  usage: Usage;
  reminders: Reminders;
  rebuild: Rebuild;
  reports: Reports;
  judges: DeletionJudges;
  deletion: Deletion;
  scrub: Scrub;
  reachability: ReachabilityCheck;
  drains: Drains;
}

export async function createCore(options: CoordinatorOptions, deps: CoreDeps): Promise<CoordinatorCore> {
  const { folder, key, log, clock, random, fetch: fetcher, createHost, openBlobs } = deps;
  const { opened, storeFolder, lifecycle, live } = deps;
  const network = options.networkName;

  const lineage = lifecycle.add('lineage', await Lineage.open(opened, clock, randomHex(random, 16), givesNumber));
  const { store } = lineage;
  const isFromKey = folder.info.fromKey ?? false;
  const knownKey = await settleIdentity(store, random, { network, peerId: key.peerId }, isFromKey);
  const networkKey = new NetworkKey({ signer: key, random }, knownKey);
  const bucket = await openBucket(options, { clock, environment: process.env });
  let locate = await openLocator(options);
  live.prepare(['locations', 'geo.database'], async (next) => {
    const locator = await openLocator(next);
    return () => {
      locate = locator;
    };
  });
  const trustedProxies = options.trustedProxies.map(parseCidr);
  // The doors hold this very list.
  live.onChange(['trustedProxies'], () => trustedProxies.splice(0, Infinity, ...options.trustedProxies.map(parseCidr)));

  const counters = lifecycle.add('counters', new Counters({ store }, { isFromKey }));
  const members = lifecycle.add(
    'members',
    new MemberList(
      { store, log },
      { network, coordinator: key.peerId, namespace: NAMESPACES.members, membersMax: options.peersMax * 2 },
    ),
  );
  const directory = lifecycle.add(
    'directory',
    new Directory({
      store,
      clock,
      signer: key,
      counters,
      withNewLease: (account) => forwarding.mark(account, 'lease'),
    }),
  );
  const registry = lifecycle.add(
    'registry',
    new Registry(
      { store, uncounted: lineage.uncounted, clock, log, members },
      live.follow(() => ({
        silentMs: options['liveness.silentMs'],
        deadMs: options['liveness.deadMs'],
        redialMs: options['liveness.redialMs'],
        peersMax: options.peersMax,
      })),
    ),
  );
  const heads = new Heads();
  const witnesses = lifecycle.add(
    'witnesses',
    new Witnesses({
      ask: async (witness, peer, signal) => (await call(host, witness, reachCall, { peer }, signal)).reached,
      registry,
      clock,
      log,
    }),
  );
  const homes = new Homes(
    {
      directory,
      registry,
      witnesses,
      missing: (account) => missingOf({ heads, registry, repository }, account),
      logEntries: (account) => logEntries({ repository }, account),
      clock,
      log,
    },
    live.follow(() => ({
      wellMs: options['liveness.wellMs'],
      thresholds: {
        deadMs: options['liveness.deadMs'],
        massWindowMs: options['liveness.massWindowMs'],
        massHoldMs: options['liveness.massHoldMs'],
        loopLateMs: options['liveness.loopLateMs'],
        startGraceMs: options['liveness.startGraceMs'],
      },
    })),
  );
  const sessions = lifecycle.add('sessions', new Sessions({ store, clock, random, signer: key, directory }, options));
  const signIn = new SignIn({ directory, clock });
  const invitations = lifecycle.add(
    'invitations',
    new Invitations(
      { store, clock, random, signer: key, counters, members, memberOps: (member) => registry.memberOps(member) },
      { network },
    ),
  );

  const terms = lifecycle.add(
    'terms',
    new Terms(
      { store, lineage, counters, invitations, networkKey, signer: key, clock, log },
      { network, storeId: folder.info.storeId, isRestored: backupStatus(folder.path).restoredFrom !== null },
    ),
  );
  // Hosts: one for members, one for strangers.
  const hostDeps = { key, log, clock };
  const host = await createHost(
    { ...hostDeps, gate: memberGate({ members, clock }) },
    {
      listen: options['network.listen'],
      announce: options['network.announce'],
      fastLane: options['network.fastLane'],
      gossip: true,
      dht: true,
      peersMax: options.peersMax,
    },
  );
  const fastLane = new FastLane({ host, clock, random, log });
  const lobby = await createHost(
    { ...hostDeps, gate: openGate },
    { listen: options['lobby.listen'], announce: options['lobby.announce'], gossip: false, dht: false },
  );

  const forwarding: Forwarding = new Forwarding({
    store,
    accounts: () => repository.accounts.accounts(),
    homeOf: async (account) => (await directory.byId(account))?.home,
    isReachable: (peer) => registry.get(peer)?.presence === 'alive',
    onPeerChange: (listener) => registry.onChange(({ record }) => listener(record.peerId)),
    offer: (...what) => sources.offer(...what),
    clock,
    log,
  });
  const repository: Repository = lifecycle.add(
    'repository',
    new Repository(
      {
        store,
        clock,
        random,
        log,
        signer: key,
        host,
        fastLane,
        members,
        directory,
        registry,
        forwarding,
        heads,
        openBlobs,
        bucket,
      },
      live.follow(() => ({
        folder: folder.file('blobs'),
        cacheBytes: options['repository.s3.cacheBytes'],
        storeFolder,
        memoryBytes: options['repository.memoryBytes'],
        storeId: () => terms.storeId,
        capacityBytes: options['repository.capacityBytes'],
        minFreeBytes: options['repository.minFreeBytes'],
      })),
    ),
  );

  const usage = lifecycle.add(
    'usage tables',
    new Usage(
      {
        ...{ folder, clock, random, logger: log, self: undefined },
        store: { ...lineage.uncounted, iterate: store.iterate },
        log: () => repository.accounts,
        key: () => usageKey(networkKey.hex),
        storeId: () => terms.storeId,
        nameOf: (peer) => members.get(peer)?.credential.name,
      },
      { keepDays: options['usage.keepDays'], isEager: deps.followsUsage ?? false },
    ),
  );

  const reminders = new Reminders({ directory, terms, members, registry, repository, coordinator: key.peerId });
  const sources = lifecycle.add('sources', new MemberSources({ host, fastLane, repository, clock, log }));
  lifecycle.add('forwarding', forwarding);
  const rebuild = lifecycle.add(
    'rebuild',
    new Rebuild(
      {
        store: {
          get: (...key) => store.get(...key),
          iterate: (...range) => store.iterate(...range),
          commit: (ops) => lineage.uncounted.commit(ops),
        },
        repository,
        terms,
        directory,
        registry,
        reminders,
        sources,
        onRenewed: deps.onRenewed,
        clock,
        log,
      },
      live.follow(() => ({
        startGraceMs: options['liveness.startGraceMs'],
        bytesPerSecond: options['repository.rebuildBytesPerSecond'],
      })),
    ),
  );

  const reports = new Reports({
    registry,
    storeId: () => terms.storeId,
    doubts: {
      isUnheard: () => counters.isUnheard,
      isFromBefore: (peer) => terms.isBeforeRestore(members.get(peer)?.credential.issuedAt ?? 0),
      awaitsLogsOf: (peer) => rebuild.awaitsLogsOf(peer),
    },
  });
  const grace = live.follow(() => ({ graceMs: options['repository.graceDays'] * DAY_MS }));
  const judges = new DeletionJudges({ accounts: () => repository.accounts, reports, clock }, grace);
  const deletion = lifecycle.add(
    'deletion',
    new Deletion(
      {
        blobs: { list: () => repository.blobs.list(), remove: (...which) => repository.blobs.remove(...which) },
        judges,
        clock,
        log,
      },
      grace,
    ),
  );

  const scrub = lifecycle.add(
    'scrub',
    new Scrub(
      {
        get blobs() {
          return repository.blobs;
        },
        store: lineage.uncounted,
        clock,
        log,
        heal: (blob, signal) => rebuild.bring(blob, signal),
        isElsewhere: (blob, signal) => rebuild.isElsewhere(blob, signal),
        isBusy: () => rebuild.isBusy,
      },
      live.follow(() => ({ withinMs: options['repository.scrubDays'] * DAY_MS })),
    ),
  );

  lifecycle.add(
    'lost homes',
    new LostHomes(
      { directory, registry, homes, witnesses, clock, log },
      live.follow(() => ({ graceMs: options['liveness.graceMinutes'] * 60_000 })),
    ),
  );

  const reachability = new ReachabilityCheck({ clock, random, fetch: fetcher }, options);
  const drains = lifecycle.add(
    'drains',
    new Drains(
      {
        registry,
        directory,
        counters,
        store,
        queries: new NetworkHolders({ host, repository, clock }),
        signer: key,
        clock,
        random,
        log,
      },
      live.follow(() => ({ network, copies: options.copies, startGraceMs: options['liveness.startGraceMs'] })),
    ),
  );

  return {
    ...{ options, folder, key, log, clock, random, store, lineage, networkKey, counters, terms, trustedProxies },
    ...{ members, invitations, registry, witnesses, reachability, drains, host, lobby },
    ...{ directory, homes, sessions, signIn, heads, forwarding, reminders },
    ...{ repository, rebuild, reports, judges, deletion, scrub },
    usage,
    live,
    locationOf: (address) => locate(address).location,
    locate: (address) => locate(address),
  };
}
