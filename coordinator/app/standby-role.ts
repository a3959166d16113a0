/**
 * Builds the standby: a repository under the standby's own PeerId, and the services that keep it in sync. It erases,
 * evicts and deletes data like any other holder, and asks the active coordinator what may be deleted.
 */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { FastLane } from '../../protocol/blobs/fast-lane.js';
import { erasureCalls } from '../../protocol/calls/erasure.js';
import { standbyErrors } from '../../protocol/calls/standby.js';
import { askMayDelete } from '../../protocol/deletion/ask.js';
import type { Judges } from '../../protocol/deletion/deletion.js';
import { DAY_MS } from '../../protocol/deletion/verdict.js';
import { ErasedFiles } from '../../protocol/erasure/erased-files.js';
import type { ErasureHolder } from '../../protocol/erasure/eraser.js';
import { Eraser, untouchedCopiesOf } from '../../protocol/erasure/eraser.js';
import { backupStatus } from '../../protocol/ops/backup/record.js';
import { declareDisk } from '../../protocol/ops/monitor/disk-metrics.js';
import { MONITOR_PATHS, type Monitor } from '../../protocol/ops/monitor/monitor.js';
import { MonitorPort } from '../../protocol/ops/monitor/monitor-port.js';
import { USAGE_FOLDER } from '../../protocol/ops/usage/layout.js';
import { Eviction } from '../../protocol/placement/eviction.js';
import { describeError } from '../../protocol/runtime/errors.js';
import type { Host } from '../../protocol/runtime/p2p/host.js';
import { webListenError } from '../../protocol/runtime/p2p/listen.js';
import { packageVersion } from '../../protocol/runtime/package.js';
import { onlyGate } from '../../protocol/trust/gater.js';
import { rosterAddresses } from '../../protocol/trust/roster.js';
import { call } from '../../protocol/wire/rpc.js';
import { parseAccount } from '../directory/account-rows.js';
import { NAMESPACES } from '../namespaces.js';
import type { CoordinatorOptions } from '../options.js';
import { MemberSources } from '../peers/sources.js';
import type { RepositoryDeps } from '../repository/repository.js';
import { Repository } from '../repository/repository.js';
import { DirectoryCopy } from '../standby/directory-copy.js';
import { PARTNER_SILENT_MS } from '../standby/feed.js';
import { Follower } from '../standby/follower.js';
import { RepositoryCopy } from '../standby/repository-copy.js';
import type { StandbyStatus } from '../standby/status.js';
import type { CoreBase, CoreDeps } from './base.js';
import { openBase } from './base.js';
import { declareStandby } from './metrics.js';
import { createBlobCare, repositoryOptions } from './repository-services.js';
import type { CoordinatorStatus } from './status.js';

export interface StandbyRole {
  status(): CoordinatorStatus;
  standbyStatus(): StandbyStatus;
  addresses(): { http: string; networkUrl: string; lobby: string[]; network: string[] };
  repository: Repository;
}

/** A standby keeps no usage tables. They are built from the logs after a promotion. */
const NO_USAGE = { refresh: async () => {} };

export async function createStandbyRole(
  options: CoordinatorOptions,
  deps: CoreDeps,
  monitor: Monitor,
  servesHttp: boolean,
): Promise<StandbyRole> {
  const base = await openBase(options, deps);
  const { lifecycle, folder, key, seat, clock, random, log } = base;
  await rm(join(folder.path, USAGE_FOLDER), { recursive: true, force: true });
  const host = await base.createHost(
    { key: await seat.key(), gate: onlyGate(key.peerId), log, clock },
    {
      listen: options['network.listen'],
      announce: rosterAddresses(options['network.announce']),
      fastLane: options['network.fastLane'],
      gossip: false,
      dht: false,
    },
  );
  const fastLane = new FastLane({ host, clock, random, log });
  const repository = createRepository(base, host, fastLane);
  const sources = lifecycle.add('sources', new MemberSources({ host, fastLane, repository, clock, log }));
  const { eviction, deletion, scrub } = createCleaners(base, host, repository, sources);
  lifecycle.add('network', host);
  const directory = new DirectoryCopy({ ...base, host });
  const follower = lifecycle.add(
    'follower',
    new Follower({
      ...base,
      host,
      directory,
      repository: new RepositoryCopy({ ...base, host, fastLane, repository, sources, eviction }),
      lobby: () => predictLobbyAddresses(options, host.addresses()),
      untouched: () => untouchedCopiesOf(folder),
    }),
  );
  const standbyStatus = () => getOwnStatus(base, directory, follower);
  if (monitor.metrics) {
    const disk = { folders: { data: folder.path }, blobs: () => repository.blobs, scrub, deletion };
    lifecycle.add('metrics', declareDisk(monitor.metrics, disk));
    declareStandby(monitor.metrics, standbyStatus);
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
      ...backupStatus(folder.path),
      notice: null,
      problems: [],
      standby: standbyStatus(),
    }),
  };
}

function createRepository(base: CoreBase, host: Host, fastLane: FastLane): Repository {
  const { lifecycle, folder, key, store, tombstones, evicted } = base;
  const deps: RepositoryDeps = {
    ...base,
    host,
    fastLane,
    signer: key,
    // A standby accepts no incoming requests; it initiates every transfer.
    members: { admits: () => false },
    registry: { get: () => undefined },
    directory: {
      homeOf: () => undefined,
      holds: () => false,
      byId: async (account) => parseAccount(await store.get(NAMESPACES.accounts, account)),
    },
    isErased: (account) => tombstones.has(account) || evicted.has(account),
  };
  return lifecycle.add(
    'repository',
    new Repository(
      deps,
      repositoryOptions(base, () => folder.info.storeId),
    ),
  );
}

function createCleaners(base: CoreBase, host: Host, repository: Repository, sources: MemberSources) {
  const { options, live, lifecycle, store, tombstones, blobRules, evicted, clock, log: logger } = base;
  const coordinator = base.key.peerId;
  const held = { store, usage: NO_USAGE, log: () => repository.accounts, blobs: () => repository.blobs };
  const isNeeded = async (blob: string) => (await repository.accounts.needs.of(blob)).neededBy.size > 0;
  const holder: ErasureHolder = {
    personalKeys: [NAMESPACES.emails, NAMESPACES.usernames],
    // Directory replication deletes the rows. Wait for that, because the store must be compacted afterwards.
    forget: async (account) => {
      if (await store.get(NAMESPACES.accounts, account))
        throw new Error('the account has not been removed from the directory yet');
    },
    unsharedFiles: async (account, after, signal) => {
      // A former coordinator's log may reference files that are unknown to the active repository.
      for await (const blobs of after === undefined ? files.pages(account) : []) {
        await call(host, coordinator, erasureCalls.addFiles, { account, blobs }, signal);
      }
      return (await call(host, coordinator, erasureCalls.files, { account, after }, signal)).blobs;
    },
    isNeeded,
  };
  const files = new ErasedFiles(held);
  lifecycle.add('eraser', new Eraser({ ...held, tombstones, files, holder, clock, logger }));
  const grace = live.follow(() => ({ graceMs: options['repository.graceDays'] * DAY_MS, busySince: undefined }));
  const judges: Judges = {
    judge: (blobs, signal) => askMayDelete({ host, coordinator }, blobs, grace, signal),
    mayGo: async ({ blob }) => !(await isNeeded(blob)),
  };
  return {
    eviction: lifecycle.add('eviction', new Eviction({ ...held, blobRules, evicted })),
    ...createBlobCare(base, repository, judges, {
      heal: (blob, signal) => sources.fetch(blob, [coordinator], signal),
      isElsewhere: async (blob, signal) => (await sources.held(coordinator, [blob], signal)).has(blob),
      isBusy: () => false,
    }),
  };
}

/** Predicts the lobby addresses that this standby will have after promotion, from its options and host addresses. */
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
function createStandbyServer(monitor: Monitor, listen: string): MonitorPort {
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
  return new MonitorPort(
    async (path, request) => (MONITOR_PATHS.includes(path) ? monitor.answer(path, request) : rejection),
    listen,
    webListenError,
  );
}

function getOwnStatus(
  { seat, election, clock }: CoreBase,
  { heard, caughtUpAtMs }: DirectoryCopy,
  { problem }: Follower,
): StandbyStatus {
  const now = clock.monotonic();
  const isConnected = heard !== undefined && now - heard.atMs < PARTNER_SILENT_MS;
  // The active coordinator sends changes immediately, so a replica that caught up recently has no lag.
  const sinceMs = Math.round(now - (caughtUpAtMs ?? now));
  const lagMs = sinceMs < PARTNER_SILENT_MS ? 0 : sinceMs;
  return {
    role: 'standby',
    term: seat.term,
    institution: seat.roster?.seats.find((one) => one.seat === seat.number)?.institution ?? null,
    isConnected,
    directoryLagMs: caughtUpAtMs === undefined ? null : lagMs,
    repositoryLagMs: heard?.repositoryLag ? heard.repositoryLag.ms + lagMs : null,
    hasAuthority: isConnected && heard.hasAuthority,
    etcd: election?.status() ?? null,
    olderMembers: [],
    withheldBy: [],
    problem,
  };
}
