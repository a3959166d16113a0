/**
 * This folder is the node's composition root: it builds the services and wires them together for node.ts.
 * This file opens the core: data folder, store, account log, blobs and accounts. Commands for a stopped node (`user
 * create`, `join`) use only the core; a running node builds its other services around it.
 */

import type { BlobStore } from '../../protocol/blobs/blob.js';
import { fitBlobIndexToMemory } from '../../protocol/blobs/blob-index.js';
import { openBlobStore } from '../../protocol/blobs/blob-store.js';
import { prepareBlobFolder } from '../../protocol/blobs/shared-folder.js';
import { AccountTombstoneStore } from '../../protocol/erasure/tombstones.js';
import type { AccountLog } from '../../protocol/log/account-log.js';
import { listStoredImportedServers } from '../../protocol/log/imported-servers.js';
import { bytesToCachedRecordCount, fitAccountCacheToHeap } from '../../protocol/log/memory-bound.js';
import { createLogSegmentAuthenticator } from '../../protocol/log/segment-trust.js';
import { openAccountLog } from '../../protocol/log/store-account-log.js';
import type { HealthAndMetricsService } from '../../protocol/ops/monitor/monitor.js';
import type { DuckDbRunner } from '../../protocol/ops/usage/engine.js';
import { EvictedLocalOnlyAccountLogs } from '../../protocol/placement/eviction.js';
import { DataPlacementPolicy } from '../../protocol/placement/policy.js';
import { SignedDataPlacementRules } from '../../protocol/placement/rules.js';
import { ReleaseGate } from '../../protocol/releases/gate.js';
import { JumpResistantClock } from '../../protocol/runtime/cautious-clock.js';
import { type Clock, systemClock } from '../../protocol/runtime/clock.js';
import type { ConfigSources } from '../../protocol/runtime/config/config.js';
import { EMPTY_CONFIG_SOURCES, ReloadableConfig } from '../../protocol/runtime/config/live-options.js';
import { type DataFolder, type DataFolderIdentity, dataFolderErrors } from '../../protocol/runtime/data-folder.js';
import { DiskReserve, measureFreeBytes } from '../../protocol/runtime/disk-reserve.js';
import { type EventLoopCpuTimeProbeFactory, openEventLoopCpuTimeProbe } from '../../protocol/runtime/event-loop.js';
import { type LifecycleService, ServiceLifecycleManager } from '../../protocol/runtime/lifecycle.js';
import { createLogger, type Logger } from '../../protocol/runtime/logging/logger.js';
import { createDefaultLibp2pHost, type P2pHostFactory } from '../../protocol/runtime/p2p/create-host.js';
import { type Random, randomHex, systemRandom } from '../../protocol/runtime/random.js';
import { DataFolderStartHistory } from '../../protocol/runtime/store/lineage.js';
import { raiseToGatedFormat } from '../../protocol/runtime/store/migrations/gated-format.js';
import { upgradeDataFolder } from '../../protocol/runtime/store/migrations/upgrade.js';
import { noteReleaseStart } from '../../protocol/runtime/store/older-run.js';
import {
  type KeyValueStore,
  type KeyValueStoreFactory,
  levelStoreFactory,
} from '../../protocol/runtime/store/store.js';
import { loadNodeKey, type NodeKey } from '../../protocol/trust/identity.js';
import { KEY_FILES } from '../../protocol/trust/init-folder.js';
import { isRoleGroupQuotaLogId } from '../../protocol/trust/institution.js';
import type { NodeMembershipList } from '../../protocol/trust/members.js';
import { EntityIdGenerator } from '../../protocol/wire/ids.js';
import { Accounts } from '../accounts/accounts.js';
import { createAnonymousRules } from '../accounts/anonymous-rules.js';
import { listAnonymousAccounts } from '../accounts/anonymous-users.js';
import { deriveAuditEvent } from '../accounts/audit-entries.js';
import { AuditLog } from '../accounts/audit-log.js';
import { loadSecretCipher } from '../accounts/auth/api-keys.js';
import { ApiKeyEncryptionKeys } from '../accounts/auth/key-ring.js';
import type { PasswordHasher } from '../accounts/auth/passwords.js';
import type { TrustedSessionTokenIssuers } from '../accounts/auth/session.js';
import { HeldAccountLeases } from '../accounts/held-leases.js';
import { HomeCalls } from '../accounts/home-calls.js';
import { ImportedServerRegistry } from '../accounts/institution/imported-servers.js';
import { InstitutionLogLeaseSource } from '../accounts/institution/institution-lease.js';
import { InstitutionRoleGroupQuotaLogs } from '../accounts/institution/institutions.js';
import { LogBackedRoleGroupQuotaStore } from '../accounts/institution/log-rights.js';
import { StandaloneUserDirectory } from '../accounts/local-directory.js';
import { StandaloneLeases } from '../accounts/local-leases.js';
import { isOwnInstitutionUser } from '../accounts/own-users.js';
import { UrlSecrets } from '../accounts/url-secrets/url-secrets.js';
import type { FileSourceCatalog } from '../data/file-sources/catalog.js';
import { AdminFiles } from '../formats/admin-files.js';
import { importRunErrors } from '../import/errors.js';
import { guardRehearsal } from '../import/rehearsal.js';
import { JobHandlerProcessPool, type JobHandlerProcessPoolOptions } from '../jobs/handler/handler-pool.js';
import type { JobExecutor } from '../jobs/run-spec.js';
import { NODE_DATABASE_NAMESPACES } from '../namespaces.js';
import { DrainIncomingDataGate } from '../network/drain/gate.js';
import { HomeAndTemporaryHomeLeases } from '../network/failover/failover-leases.js';
import { AccountOriginNodeCache } from '../network/homes/origins.js';
import { UnmergedAccountLogEntryTracker } from '../network/homes/unmerged.js';
import { StandaloneOrJoinedNetworkClient } from '../network/network-client.js';
import { type JoinedNetworkRecord, readJoinedNetworkRecord } from '../network/network-record.js';
import { type LiveNodeOptions, NODE_OPTIONS, type NodeOptions } from '../options.js';
import { Reachability } from '../remote/reachability.js';
import type { ReferenceDataFileSystem } from '../toolbox/data-tables/line-files.js';
import { addCopyGuard } from './copy-services.js';
import { createFileSourceCatalog } from './file-source-catalog.js';
import { NODE_DATA_FOLDER_MIGRATIONS } from './migrations.js';

/** The clock, randomness, logger and machine interfaces of a node. Tests pass their own. */
export interface NodeSystemInterfaces {
  /** File system access to the reference data that data table rows name. Defaults to the real file system. */
  referenceDisk?: ReferenceDataFileSystem;
  clock: Clock;
  random: Random;
  logger: Logger;
  /** The configuration sources that the options were loaded from. A reload reads them again. */
  sources?: ConfigSources;
  createHost?: P2pHostFactory;
  stores?: KeyValueStoreFactory;
  openBlobs?: typeof openBlobStore;
  /** Whether to load the bundled tools. If false, the node has only installed tools and those in `tools.folders`. */
  bundledTools?: boolean;
  /** Whether tools may use any version of a program. For a temporary node whose caller has decided on that. */
  acceptsAnyVersion?: boolean;
  /** Completes the commands in a text, so that they work on this machine as printed. */
  formatCommands?: (text: string) => string;
  /** Replaces the global `fetch` in the check of the network's address. */
  fetch?: typeof fetch;
  /** Whether the node downloads and offers visualisations. */
  visualizations?: boolean;
  /** Whether the usage tables are updated from the account log from startup, instead of from the first query. */
  followsUsage?: boolean;
  /** Whether the node sets disk space aside, with which it can start and free space on a full disk. */
  keepsReserve?: boolean;
  /** Executes DuckDB requests for the usage tables. Defaults to child processes. */
  runDuckDb?: DuckDbRunner;
  /** Opens the event loop monitor. If absent, the event loop is not monitored. */
  eventLoop?: EventLoopCpuTimeProbeFactory | undefined;
  /** Hashes and verifies passwords. */
  hasher?: PasswordHasher | undefined;
  /** Creates the executor that runs jobs. Defaults to a pool of handler processes. */
  createExecutor?: (
    deps: { clock: Clock; log: Logger },
    options: JobHandlerProcessPoolOptions,
  ) => JobExecutor & LifecycleService;
}

const DEFAULT_RUNTIME = {
  sources: EMPTY_CONFIG_SOURCES,
  createHost: createDefaultLibp2pHost,
  stores: levelStoreFactory,
  openBlobs: openBlobStore,
  bundledTools: true,
  acceptsAnyVersion: false,
  visualizations: true,
  followsUsage: false,
  keepsReserve: false,
  formatCommands: (text) => text,
  createExecutor: (...given) => new JobHandlerProcessPool(...given),
} satisfies Partial<NodeSystemInterfaces>;

export interface NodeCore {
  /** `storage.sharedFolder`, or null if the node's part of it belongs to another data folder. */
  sharedFolder: string | null;
  /** The current option values. Live options are updated in place. */
  options: NodeOptions;
  live: LiveNodeOptions;
  adminFiles: AdminFiles;
  runtime: Omit<Required<NodeSystemInterfaces>, 'hasher' | 'eventLoop' | 'referenceDisk' | 'fetch' | 'runDuckDb'> &
    Pick<NodeSystemInterfaces, 'hasher' | 'referenceDisk' | 'fetch' | 'runDuckDb'>;
  folder: DataFolder;
  reserve: DiskReserve | undefined;
  info: DataFolderIdentity;
  key: NodeKey;
  store: KeyValueStore;
  lineage: DataFolderStartHistory;
  /** Changes whenever an older release has run on the data folder; see `noteReleaseStart`. */
  olderRun: number;
  tombstones: AccountTombstoneStore;
  ids: EntityIdGenerator;
  log: AccountLog;
  blobs: BlobStore;
  leases: HeldAccountLeases;
  /**
   * All leases under which this node may write: those of its own accounts, and of accounts for which it is a temporary
   * home.
   */
  guests: HomeAndTemporaryHomeLeases;
  unmerged: UnmergedAccountLogEntryTracker;
  origins: AccountOriginNodeCache;
  institutions: InstitutionRoleGroupQuotaLogs;
  importedServers: ImportedServerRegistry;
  /** The placement rules that decide which nodes may hold each account's log and files, and run its jobs. */
  placement: DataPlacementPolicy;
  evicted: EvictedLocalOnlyAccountLogs;
  neighbours: StandaloneOrJoinedNetworkClient;
  localDirectory: StandaloneUserDirectory;
  keyRing: ApiKeyEncryptionKeys;
  secrets: UrlSecrets;
  accounts: Accounts;
  homeCalls: HomeCalls;
  audit: AuditLog;
  fileSourceCatalog: FileSourceCatalog;
  /** The issuers whose sessions this node accepts. */
  sessionTrust: () => TrustedSessionTokenIssuers;
  membership: OwnNetworkJoinState;
  /** Whether people at other machines can reach this node. */
  reachability: Reachability;
  /** Guards everything that the previous release would misread. */
  releaseGate: ReleaseGate;
  /** Whether the user signed up at this node's institution, regardless of the account's current home node. */
  isOwnUser: (account: string) => boolean;
  gate: DrainIncomingDataGate;
  /** The health and metrics monitor. Undefined when a command opens the data folder of a stopped node. */
  monitor: HealthAndMetricsService | undefined;
  /** Starts services in order and stops them in reverse. The composition root adds its adapters here too. */
  lifecycle: ServiceLifecycleManager;
}

/** Tracks whether this node belongs to a network, and holds the network record once it has joined. */
export class OwnNetworkJoinState {
  /** The network's member list, once the network client exists. */
  members: NodeMembershipList | undefined;
  private isListed: (peer: string) => boolean = () => false;

  constructor(private current: JoinedNetworkRecord | undefined) {}

  get record(): JoinedNetworkRecord | undefined {
    return this.current;
  }

  join(record: JoinedNetworkRecord): void {
    this.current = record;
  }

  /** Whether the network's member list has the peer. */
  admits(peer: string): boolean {
    return this.isListed(peer);
  }

  useMembers(isListed: (peer: string) => boolean): void {
    this.isListed = isListed;
  }
}

export function systemRuntime(options: NodeOptions): NodeSystemInterfaces {
  return {
    clock: systemClock,
    eventLoop: openEventLoopCpuTimeProbe,
    followsUsage: true,
    keepsReserve: true,
    random: systemRandom,
    logger: createLogger({ level: options.logLevel, name: 'galaxy-node' }),
  };
}

/** Locks the data folder, then opens and starts the core services. The caller closes them with `lifecycle.stop()`. */
export async function openNodeCore(
  options: NodeOptions,
  folder: DataFolder,
  given: NodeSystemInterfaces = systemRuntime(options),
  monitor?: HealthAndMetricsService,
): Promise<NodeCore> {
  const runtime = { ...DEFAULT_RUNTIME, ...given };
  const { clock, logger } = runtime;
  const live = new ReloadableConfig({ log: logger, clock }, NODE_OPTIONS, options, runtime.sources);
  guardRehearsal(live, options);
  const key = await loadNodeKey(folder.file(KEY_FILES.node));
  if (key.peerId !== folder.info.peerId) {
    throw dataFolderErrors('other-owner', { folder: folder.path, found: folder.info.peerId, peer: key.peerId });
  }
  const reserve = runtime.keepsReserve ? new DiskReserve({ log: logger, measureFreeBytes }, folder.path) : undefined;
  reserve?.releaseIfFull();
  folder.lock(new Date(clock.now()).toISOString());
  const lifecycle = new ServiceLifecycleManager({ log: logger });
  lifecycle.add('folder', { stop: async () => folder.unlock() });
  // Opening a large folder takes a while, so the monitor reports that the node is starting.
  if (monitor) lifecycle.add('monitor', monitor);
  try {
    // Each service starts as soon as it is registered, and a failed start stops the earlier services.
    await lifecycle.start();
    const base = { options, live, runtime, folder, key, monitor, lifecycle };
    const storage = await openStorage(base);
    await lifecycle.start();

    const { store, lineage, info, olderRun, sharedFolder } = storage;
    const { unclaimed, ...ownership } = await openOwnership(base, storage);
    if (options.rehearsal && ownership.membership.record)
      throw importRunErrors('rehearsal', { action: 'be a member of a network' });
    const releaseGate = new ReleaseGate({
      stored: folder.info.releaseGate,
      persist: (gate) => raiseToGatedFormat({ folder, clock, logger }, gate),
      isStandalone: () => ownership.membership.record === undefined,
    });
    const data = await openData(base, storage, { ...ownership, unclaimed }, releaseGate);
    const isOwn = (account: string) =>
      isOwnInstitutionUser(account, {
        self: ownership.membership.record,
        isFromBeforeJoining: unclaimed.has(account),
        origin: data.origins.of(account),
        members: ownership.membership.members,
      });
    const accounts = createAccounts(base, storage, { ...ownership, unclaimed }, data, isOwn);
    await lifecycle.start();
    const core = {
      ...base,
      reserve,
      store,
      lineage,
      olderRun,
      info,
      sharedFolder,
      ...ownership,
      ...data,
      ...accounts,
      releaseGate,
      isOwnUser: isOwn,
      adminFiles: new AdminFiles(),
    };
    const whole = { ...core, fileSourceCatalog: createFileSourceCatalog(core) };
    addCopyGuard(whole);
    await lifecycle.start();
    return whole;
  } catch (error) {
    await lifecycle.stop();
    throw error;
  }
}

type CoreBase = Pick<NodeCore, 'options' | 'live' | 'runtime' | 'folder' | 'key' | 'monitor' | 'lifecycle'>;
type Storage = Awaited<ReturnType<typeof openStorage>>;
type Ownership = Awaited<ReturnType<typeof openOwnership>>;

/** Upgrades and checks the data folder, then opens its store. */
async function openStorage({ options, runtime, folder, key, monitor, lifecycle }: CoreBase) {
  const { clock, random, logger, stores } = runtime;
  await upgradeDataFolder({ folder, migrations: NODE_DATA_FOLDER_MIGRATIONS, stores, clock, log: logger });
  const storeFolder = folder.file('store');
  // Checks that can reject the start run before the folder is changed.
  stores.refuseDamaged(storeFolder, { mustExist: folder.info.boot > 0, tables: false });
  const sealer = await loadSecretCipher(folder.file('sealing.key'), { random });
  const places = { dataFolder: folder.path, sharedFolder: options['storage.sharedFolder'], peerId: key.peerId };
  const blobFolder = await prepareBlobFolder({ log: logger, random, clock }, places);
  const sharedFolder = blobFolder === folder.file('blobs') ? null : places.sharedFolder;
  const opened = await stores.open(storeFolder, clock);
  lifecycle.add('store', { stop: () => opened.close() });
  monitor?.watchStore(opened, storeFolder);
  const olderRun = await noteReleaseStart(opened, folder.info.boot);
  const lineage = lifecycle.add('lineage', await DataFolderStartHistory.open(opened, clock, randomHex(random, 16)));
  const { store } = lineage;
  const info = folder.countStart();
  return { store, lineage, info, olderRun, sealer, storeFolder, sharedFolder, blobFolder };
}

/** Loads which network this node belongs to, and which accounts it may write. */
async function openOwnership({ options, runtime, key, lifecycle }: CoreBase, { store, lineage, sealer }: Storage) {
  const { clock, random, logger } = runtime;
  const membership = new OwnNetworkJoinState(await readJoinedNetworkRecord(store));
  const reachability = await Reachability.open(
    { store: lineage.uncounted, isMember: () => membership.record !== undefined, logger },
    options,
  );
  const ids = lifecycle.add(
    'ids',
    new EntityIdGenerator(
      // Id ranges are reserved periodically even on an idle node, so these writes must not advance the counter that
      // detects a restore from backup.
      { clock: new JumpResistantClock(clock), random, store: lineage.uncounted, log: logger },
      { namespace: NODE_DATABASE_NAMESPACES.ids, nodeNumber: membership.record?.nodeNumber },
    ),
  );
  const tombstones = await AccountTombstoneStore.open(store);
  const unclaimed = new Set<string>();
  const localDirectory = new StandaloneUserDirectory({
    store,
    peerId: key.peerId,
    onClaimed: (account) => unclaimed.add(account),
  });
  const leases = lifecycle.add(
    'leases',
    new HeldAccountLeases({
      store,
      isErased: tombstones.has,
      own: new StandaloneLeases({ signer: key, clock }),
      isOwn: (account) =>
        !isRoleGroupQuotaLogId(account) && (membership.record === undefined || unclaimed.has(account)),
    }),
  );
  const guests = lifecycle.add(
    'temporary home leases',
    new HomeAndTemporaryHomeLeases({ store, held: leases, isErased: tombstones.has }),
  );
  for await (const account of localDirectory.accounts()) unclaimed.add(account);
  // Anonymous accounts are not in the directory, and stay on this node when it joins a network.
  for await (const account of listAnonymousAccounts(store)) unclaimed.add(account);
  const neighbours = new StandaloneOrJoinedNetworkClient({ leases, directory: localDirectory });
  membership.useMembers((peer) => neighbours.now.admits(peer));
  const keyRing = new ApiKeyEncryptionKeys(sealer, { random });
  if (membership.record) keyRing.use(membership.record.networkKey);
  const secrets = new UrlSecrets({ own: sealer, keyRing, random });
  return {
    membership,
    reachability,
    ids,
    tombstones,
    unclaimed,
    localDirectory,
    leases,
    guests,
    neighbours,
    keyRing,
    secrets,
  };
}

/** Opens the account log and the blob store. */
async function openData(
  { options, live, runtime, folder, key, lifecycle }: CoreBase,
  { store, info, storeFolder, sharedFolder, blobFolder }: Storage,
  { membership, leases, guests, tombstones, unclaimed, secrets, neighbours }: Ownership,
  releaseGate: ReleaseGate,
) {
  const { clock, random, logger } = runtime;
  const coordinator = () => membership.record?.coordinator;
  const origins = new AccountOriginNodeCache({ leases, coordinator });
  const trust = createLogSegmentAuthenticator({ signer: key, coordinator, origin: (account) => origins.of(account) });
  const unmerged = new UnmergedAccountLogEntryTracker({ store, leases });
  const gate = new DrainIncomingDataGate();
  const lease = new InstitutionLogLeaseSource({ signer: key, clock, membership, isFrozen: () => gate.frozen });
  const originOf = (account: string) => (unclaimed.has(account) ? key.peerId : origins.of(account));
  const placement = new DataPlacementPolicy({
    self: key.peerId,
    rules: await SignedDataPlacementRules.open(store),
    store,
    isErased: tombstones.has,
    originOf,
  });
  const evicted = await EvictedLocalOnlyAccountLogs.open(store, placement);
  const cacheBytes = fitAccountCacheToHeap(options['storage.memoryBytes'], logger);
  const log = lifecycle.add(
    'account log',
    await openAccountLog(
      {
        store,
        clock,
        random,
        log: logger,
        leases: { current: (account) => (isRoleGroupQuotaLogId(account) ? lease : guests).current(account) },
        trust,
        secrets,
        releaseGate,
        isErased: (account) => tombstones.has(account) || lease.isRetired(account) || evicted.has(account),
        withReceived: (segment, _node, entries) => unmerged.note(segment, entries),
      },
      {
        folder: storeFolder,
        viewRecordsMax: bytesToCachedRecordCount(cacheBytes),
      },
    ),
  );
  log.onApplied(({ entries, own }) => {
    if (!own) unmerged.noteStored(entries);
  });
  const blobs = lifecycle.add(
    'blobs',
    await runtime.openBlobs(
      { store, clock, log: logger, random },
      live.follow(() => ({
        folder: blobFolder,
        start: info,
        comparesInBackground: true,
        indexLimits: fitBlobIndexToMemory(cacheBytes),
        owner: { dataFolder: folder.path, peerId: key.peerId },
        shared: sharedFolder === null ? undefined : { workFolder: folder.path },
        minFreeBytes: options['storage.minFreeBytes'],
        capacityBytes: options['storage.capacityBytes'],
      })),
    ),
  );

  const institutions = lifecycle.add(
    'institutions',
    new InstitutionRoleGroupQuotaLogs({ self: key.peerId, store, log, lease, membership, originOf, clock, logger }),
  );
  const findLogs = async () => [
    ...(await listStoredImportedServers(store)).map((server) => server.log),
    ...((await neighbours.now.findImportLogs?.()) ?? []),
  ];
  const importedServers = new ImportedServerRegistry({ institutions, findLogs, store, clock });
  await importedServers.load();
  return { origins, unmerged, log, blobs, institutions, importedServers, placement, evicted, gate };
}

function createAccounts(
  { options, live, runtime, key, lifecycle }: CoreBase,
  { store, lineage }: Storage,
  { membership, reachability, ids, unclaimed, guests, neighbours, tombstones, keyRing, secrets }: Ownership,
  { log, institutions, importedServers }: Pick<NodeCore, 'log' | 'institutions' | 'importedServers'>,
  isOwnUser: NodeCore['isOwnUser'],
) {
  const { clock, random, logger } = runtime;
  const sessionTrust = (): TrustedSessionTokenIssuers => {
    const coordinator = membership.record?.coordinator;
    return {
      issuers: coordinator ? [coordinator, key.peerId] : [key.peerId],
      coordinator,
      admits: (peer) => membership.admits(peer),
      takesDetours: neighbours.now.takesDetours,
    };
  };
  // Audit events are never sent to peers, so their writes do not advance the counter that detects a restore from
  // backup.
  const auditStore = { iterate: store.iterate, commit: lineage.uncounted.commit };
  const audit = lifecycle.add(
    'audit log',
    new AuditLog({ store: auditStore, clock, log: logger }, { eventsMax: options['audit.eventsMax'] }),
  );
  log.onApplied(({ entries, own }) => {
    // An institution also audits what its clean-up rules have done at other homes.
    const audited = own ? entries : entries.filter((one) => one.type === 'cleanup.applied' && isOwnUser(one.account));
    for (const event of audited.map(deriveAuditEvent)) if (event !== undefined) void audit.record(event);
  });
  const accounts = lifecycle.add(
    'accounts',
    new Accounts(
      {
        store,
        accountLog: log,
        leases: guests,
        directory: neighbours.directory,
        ids,
        clock,
        random,
        signer: key,
        sealer: keyRing,
        secrets,
        log: logger,
        hasher: runtime.hasher,
        visitors: {
          ...createAnonymousRules(options, reachability, () => membership.record === undefined),
          onCome: (account) => unclaimed.add(account),
          elsewhere: () => neighbours.now.accountCalls,
        },
        trust: sessionTrust,
        userHomes: () => neighbours.now.userHomes,
        signInSites: () => neighbours.now.listSignInSites?.() ?? [],
        audit,
        isOwnUser,
        reachability,
        findOwnerElsewhere: (id) => neighbours.now.otherHomes.ownerOf(id),
        hostedQuota: (account) => (isOwnUser(account) ? null : options['hosting.quotaBytes']),
        institutions,
        rights: new LogBackedRoleGroupQuotaStore({ self: key.peerId, store, institutions }),
        isErased: tombstones.has,
        isOutdated: (account) => neighbours.now.isOutdated(account),
        hasImports: () => importedServers.isInUse,
      },
      live.follow(() => ({
        passwordHashing: options.passwordHashing,
        sessionHours: options.sessionHours,
        rules: options,
      })),
    ),
  );
  const homeCalls = new HomeCalls({
    isHome: (account) => accounts.isHome(account),
    elsewhere: () => neighbours.now.accountCalls,
  });
  return { sessionTrust, accounts, audit, homeCalls };
}
