/**
 * Builds the standby: a repository under the standby's own PeerId, and the services that keep it in sync. It erases,
 * evicts and deletes data like any other holder, and asks the active coordinator what may be deleted.
 */

import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { FastTransferChannel } from '../../protocol/blobs/fast-channel.js';
import { coordinatorAccountErasureCalls } from '../../protocol/calls/erasure.js';
import { standbyErrors } from '../../protocol/calls/standby.js';
import { queryDeletableBlobs } from '../../protocol/deletion/ask.js';
import { DAY_MS } from '../../protocol/deletion/decision.js';
import type { BlobDeletionPolicy } from '../../protocol/deletion/deletion.js';
import { ErasedAccountBlobList } from '../../protocol/erasure/erased-files.js';
import type { AccountErasureHooks } from '../../protocol/erasure/eraser.js';
import { AccountEraser, getUnerasedBackupInfo } from '../../protocol/erasure/eraser.js';
import { readBackupStatus } from '../../protocol/ops/backup/record.js';
import { registerDiskMetrics } from '../../protocol/ops/monitor/disk-metrics.js';
import { type HealthAndMetricsService, MONITOR_PATHS } from '../../protocol/ops/monitor/monitor.js';
import { MetricsHttpServer } from '../../protocol/ops/monitor/monitor-port.js';
import { USAGE_STATS_FOLDER } from '../../protocol/ops/usage/layout.js';
import { LocalOnlyDataEvictor } from '../../protocol/placement/eviction.js';
import { ReleaseCheck } from '../../protocol/releases/check.js';
import { describeError } from '../../protocol/runtime/errors.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import { toHttpListenError } from '../../protocol/runtime/p2p/listen.js';
import { packageVersion } from '../../protocol/runtime/package.js';
import { stripPeerIdsFromAddresses } from '../../protocol/trust/coordinator-list.js';
import { createSinglePeerGate } from '../../protocol/trust/gater.js';
import { callPeer } from '../../protocol/wire/rpc.js';
import { parseAccountDirectoryEntry } from '../directory/account-rows.js';
import { COORDINATOR_STORE_NAMESPACES } from '../namespaces.js';
import type { CoordinatorOptions } from '../options.js';
import { NodeAccountLogAndBlobFetcher } from '../peers/sources.js';
import type { CoordinatorDataRepositoryDeps } from '../repository/repository.js';
import { CoordinatorDataRepository } from '../repository/repository.js';
import { StandbyAccountDirectoryReplica } from '../standby/directory-copy.js';
import { STANDBY_SILENCE_TIMEOUT_MS } from '../standby/feed.js';
import { StandbyReplicationClient } from '../standby/follower.js';
import { StandbyAccountLogAndBlobSync } from '../standby/repository-copy.js';
import type { StandbyStatus } from '../standby/status.js';
import type { CoordinatorCoreDeps, CoordinatorSharedResources } from './base.js';
import { openCoordinatorSharedResources } from './base.js';
import { declareStandbyMetrics } from './metrics.js';
import { createBlobDeletionAndScrub, getCoordinatorStorageOptions } from './repository-services.js';
import type { CoordinatorStatus } from './status.js';

export interface StandbyCoordinatorServices {
  status(): CoordinatorStatus;
  standbyStatus(): StandbyStatus;
  addresses(): { http: string; networkUrl: string; lobby: string[]; network: string[] };
  repository: CoordinatorDataRepository;
}

/** A standby keeps no usage tables. They are built from the logs after a promotion. */
const NO_USAGE = { refresh: async () => {} };

export async function createStandbyCoordinatorServices(
  options: CoordinatorOptions,
  deps: CoordinatorCoreDeps,
  monitor: HealthAndMetricsService,
  servesHttp: boolean,
): Promise<StandbyCoordinatorServices> {
  const base = await openCoordinatorSharedResources(options, deps);
  const { lifecycle, folder, key, seat, clock, random, log } = base;
  await rm(join(folder.path, USAGE_STATS_FOLDER), { recursive: true, force: true });
  const check = new ReleaseCheck(
    { gate: base.releaseGate, host: (): P2pHost => host, nameOf: () => undefined, clock, log },
    { network: base.network, coordinator: key.peerId },
  );
  const host = await base.createHost(
    { key: await seat.key(), gate: createSinglePeerGate(key.peerId), check, log, clock },
    {
      listen: options['network.listen'],
      announce: stripPeerIdsFromAddresses(options['network.announce']),
      fastLane: options['network.fastLane'],
      gossip: false,
      dht: false,
      keptPorts: undefined,
    },
  );
  const fastLane = new FastTransferChannel({ host, clock, random, log });
  const repository = createRepository(base, host, fastLane);
  const sources = lifecycle.add(
    'sources',
    new NodeAccountLogAndBlobFetcher({ host, fastLane, repository, clock, log }),
  );
  const { eviction, deletion, scrub } = createCleaners(base, host, repository, sources);
  lifecycle.add('release check', check);
  lifecycle.add('network', host);
  const directory = new StandbyAccountDirectoryReplica({ ...base, host });
  const follower = lifecycle.add(
    'follower',
    new StandbyReplicationClient({
      ...base,
      host,
      directory,
      repository: new StandbyAccountLogAndBlobSync({ ...base, host, fastLane, repository, sources, eviction }),
      lobby: () => predictLobbyAddresses(options, host.addresses()),
      untouched: () => getUnerasedBackupInfo(folder),
    }),
  );
  const standbyStatus = () => getOwnStatus(base, directory, follower);
  if (monitor.metrics) {
    const disk = { folders: { data: folder.path }, blobs: () => repository.blobs, scrub, deletion };
    lifecycle.add('metrics', registerDiskMetrics(monitor.metrics, disk));
    declareStandbyMetrics(monitor.metrics, standbyStatus);
  }
  const port = servesHttp ? lifecycle.add('http', createStandbyServer(monitor, options.listen)) : undefined;
  const networkUrl = () => options.publicUrl?.replace(/\/$/, '') ?? port?.url ?? `http://${options.listen}`;
  return {
    repository,
    standbyStatus,
    addresses: () => ({ http: port?.url ?? '', networkUrl: networkUrl(), lobby: [], network: host.addresses() }),
    status: () => ({
      network: options.networkName,
      version: packageVersion(),
      coordinator: key.peerId,
      networkUrl: networkUrl(),
      now: clock.now(),
      nodes: 0,
      serving: 0,
      repository: repository.usage(),
      rebuild: null,
      scrub: scrub.status(),
      deletion: deletion.status(),
      ...readBackupStatus(folder.path),
      notice: null,
      accountRebuilds: repository.accountRebuilds(),
      failingTasks: log.tasks?.listFailing() ?? [],
      problems: [],
      standby: standbyStatus(),
    }),
  };
}

function createRepository(
  base: CoordinatorSharedResources,
  host: P2pHost,
  fastLane: FastTransferChannel,
): CoordinatorDataRepository {
  const { lifecycle, folder, key, store, tombstones, evicted } = base;
  const deps: CoordinatorDataRepositoryDeps = {
    ...base,
    host,
    fastLane,
    signer: key,
    // A standby accepts no incoming requests; it initiates every transfer.
    members: { admits: () => false },
    registry: { get: () => undefined },
    forwarding: undefined,
    heads: undefined,
    directory: {
      homeOf: () => undefined,
      holds: () => false,
      byId: async (account) =>
        parseAccountDirectoryEntry(await store.get(COORDINATOR_STORE_NAMESPACES.accounts, account)),
    },
    isStandby: () => false,
    isErased: (account) => tombstones.has(account) || evicted.has(account),
  };
  return lifecycle.add(
    'repository',
    new CoordinatorDataRepository(
      deps,
      getCoordinatorStorageOptions(base, () => folder.info.storeId),
    ),
  );
}

function createCleaners(
  base: CoordinatorSharedResources,
  host: P2pHost,
  repository: CoordinatorDataRepository,
  sources: NodeAccountLogAndBlobFetcher,
) {
  const { options, live, lifecycle, store, tombstones, blobRules, evicted, clock, log: logger } = base;
  const coordinator = base.key.peerId;
  const held = { store, usage: NO_USAGE, log: () => repository.accounts, blobs: () => repository.blobs };
  const isNeeded = async (blob: string) => (await repository.accounts.needs.of(blob)).neededBy.size > 0;
  const holder: AccountErasureHooks = {
    personalKeys: [COORDINATOR_STORE_NAMESPACES.emails, COORDINATOR_STORE_NAMESPACES.usernames],
    // The erased account's rows are deleted when the standby replicates the directory. Fail until then, because the
    // store must be compacted after that deletion.
    forget: async (account) => {
      if (await store.get(COORDINATOR_STORE_NAMESPACES.accounts, account)) throw standbyErrors('erasure-pending');
    },
    unsharedFiles: async (account, after, signal) => {
      // Report the erased account's files to the active coordinator first. If this standby was once active, its copy of
      // the log may reference files that the active coordinator does not know.
      for await (const blobs of after === undefined ? files.pages(account) : []) {
        await callPeer(host, coordinator, coordinatorAccountErasureCalls.addFiles, { account, blobs }, signal);
      }
      return (await callPeer(host, coordinator, coordinatorAccountErasureCalls.files, { account, after }, signal))
        .blobs;
    },
    isNeeded,
    busySince: undefined,
  };
  const files = new ErasedAccountBlobList(held);
  lifecycle.add('eraser', new AccountEraser({ ...held, tombstones, files, holder, clock, logger }));
  const grace = live.follow(() => ({ graceMs: options['repository.graceDays'] * DAY_MS, busySince: undefined }));
  const judges: BlobDeletionPolicy = {
    judge: (blobs, signal) => queryDeletableBlobs({ host, coordinator }, blobs, grace, signal),
    mayGo: async ({ blob }) => !(await isNeeded(blob)),
  };
  return {
    eviction: lifecycle.add(
      'eviction',
      new LocalOnlyDataEvictor({ ...held, blobRules, evicted, isErasedAtStandby: undefined, node: undefined }),
    ),
    ...createBlobDeletionAndScrub(base, repository, judges, {
      heal: (blob, signal) => sources.fetch(blob, [coordinator], signal),
      isElsewhere: async (blob, signal) => (await sources.held(coordinator, [blob], signal)).has(blob),
      isBusy: () => false,
    }),
  };
}

/**
 * Predicts the addresses on which this standby will accept joining nodes after promotion, from its options and host
 * addresses.
 */
function predictLobbyAddresses(options: CoordinatorOptions, hostAddresses: readonly string[]): string[] {
  if (options['lobby.announce'].length > 0) return options['lobby.announce'];
  return options['lobby.listen'].flatMap((address) => {
    const [ipPrefix, port] = address.split('/tcp/');
    const isWildcard = ipPrefix === '/ip4/0.0.0.0' || ipPrefix === '/ip6/::';
    return isWildcard ? hostAddresses.map((own) => `${own.split('/tcp/')[0]}/tcp/${port}`) : [address];
  });
}

/**
 * Creates an HTTP server that answers health checks, so that a load balancer finds the active machine, and rejects all
 * other requests.
 */
function createStandbyServer(monitor: HealthAndMetricsService, listen: string): MetricsHttpServer {
  const headers = {
    'content-type': 'application/json; charset=utf-8',
    'retry-after': '5',
    'cache-control': 'no-store',
  };
  const rejection = {
    status: 503,
    headers,
    body: JSON.stringify({ err_msg: describeError(standbyErrors('passive')), err_code: 503000 }),
  };
  return new MetricsHttpServer(
    async (path, request) => (MONITOR_PATHS.includes(path) ? monitor.answer(path, request) : rejection),
    listen,
    toHttpListenError,
  );
}

function getOwnStatus(
  { seat, election, clock }: CoordinatorSharedResources,
  { heard, caughtUpAtMs }: StandbyAccountDirectoryReplica,
  { problem }: StandbyReplicationClient,
): StandbyStatus {
  const now = clock.monotonic();
  const isConnected = heard !== undefined && now - heard.atMs < STANDBY_SILENCE_TIMEOUT_MS;
  // The active coordinator sends changes immediately, so a replica that caught up recently has no lag.
  const sinceMs = Math.round(now - (caughtUpAtMs ?? now));
  const lagMs = sinceMs < STANDBY_SILENCE_TIMEOUT_MS ? 0 : sinceMs;
  return {
    role: 'standby',
    term: seat.term,
    institution: seat.roster?.seats.find((one) => one.seat === seat.number)?.institution ?? null,
    isConnected,
    directoryLagMs: caughtUpAtMs === undefined ? null : lagMs,
    repositoryLagMs: heard?.repositoryLag ? heard.repositoryLag.ms + lagMs : null,
    hasAuthority: isConnected && heard.hasAuthority,
    etcd: election?.status() ?? null,
    withheldBy: [],
    problem,
  };
}
