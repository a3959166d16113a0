/** Builds the repository and the services that read, rebuild and clean it. core.ts calls these functions in order. */

import type { BlobScrubberDeps } from '../../protocol/blobs/scrub.js';
import { BlobScrubber } from '../../protocol/blobs/scrub.js';
import { getSpareBytes } from '../../protocol/blobs/space.js';
import { DAY_MS } from '../../protocol/deletion/decision.js';
import type { BlobDeletionPolicy } from '../../protocol/deletion/deletion.js';
import { BlobGarbageCollector } from '../../protocol/deletion/deletion.js';
import { StoreResidueRemover } from '../../protocol/deletion/store-residue.js';
import { ErasedAccountBlobList } from '../../protocol/erasure/erased-files.js';
import { AccountEraser, type AccountErasureHooks, getUnerasedBackupInfo } from '../../protocol/erasure/eraser.js';
import { BlobUseReader } from '../../protocol/log/blob-uses.js';
import { deriveUsagePseudonymKey } from '../../protocol/ops/usage/rows.js';
import { UsageStatisticsService } from '../../protocol/ops/usage/usage.js';
import { LocalOnlyDataEvictor } from '../../protocol/placement/eviction.js';
import { createLocalOnlyNeedsQuery } from '../../protocol/placement/needs-query.js';
import { JumpResistantClock } from '../../protocol/runtime/cautious-clock.js';
import { COORDINATOR_STORE_NAMESPACES } from '../namespaces.js';
import { NodeAccountLogAndBlobFetcher } from '../peers/sources.js';
import { UnreferencedBlobChecker } from '../repository/deletion-checker.js';
import { AccountDirectoryRecovery } from '../repository/directory-recovery.js';
import { CoordinatorAccountErasureService } from '../repository/erasures.js';
import { AccountLogToHomeForwarder } from '../repository/forwarding.js';
import { RepositoryGapFiller } from '../repository/gap-filler.js';
import { RepositoryGapIndex } from '../repository/gap-index.js';
import { LocalOnlyNeedSurvey } from '../repository/local-needs.js';
import { CoordinatorStorageRebuilder } from '../repository/rebuild.js';
import { NodeToCoordinatorLogWatermarks } from '../repository/reports.js';
import type { CoordinatorDataRepositoryOptions } from '../repository/repository.js';
import { CoordinatorDataRepository } from '../repository/repository.js';
import { formatStandbyName } from '../standby/status.js';
import type { CoordinatorSharedResources } from './base.js';
import type {
  CoordinatorLibp2pHosts,
  HomeAssignmentServices,
  NodeAndAccountRegistries,
  SignInAndInvitationServices,
} from './member-services.js';

/**
 * How long to wait for the standby to confirm that it erased its copy of an account that became local-only. The
 * institution retries after a timeout.
 */
const STANDBY_EVICTION_MS = 10_000;

type MemberServices = NodeAndAccountRegistries &
  HomeAssignmentServices &
  SignInAndInvitationServices &
  CoordinatorLibp2pHosts;
type Storage = ReturnType<typeof createCoordinatorDataStorage>;

/**
 * Creates the repository, and the service that forwards its log entries to home nodes. `later.sources` depends on the
 * repository, so it must not be called during construction.
 */
export function createCoordinatorDataStorage(
  base: CoordinatorSharedResources,
  services: MemberServices,
  later: { sources(): NodeAccountLogAndBlobFetcher },
) {
  const { lifecycle, key, store, openBlobs, bucket, clock, random, log } = base;
  const { members, directory, registry, heads, terms, host, fastLane } = services;
  const forwarding: AccountLogToHomeForwarder = new AccountLogToHomeForwarder({
    store,
    accounts: () => repository.accounts.accounts(),
    homeOf: async (account) => (await directory.byId(account))?.home,
    isReachable: (peer) => registry.get(peer)?.presence === 'alive',
    onPeerChange: (listener) => registry.onChange(({ record }) => listener(record.peerId)),
    offer: async (peer, account, signal) => {
      await base.placement.require(account, peer);
      return later.sources().offer(peer, account, signal);
    },
    clock,
    log,
  });
  const repository: CoordinatorDataRepository = lifecycle.add(
    'repository',
    new CoordinatorDataRepository(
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
        isErased: (account) => base.tombstones.has(account) || base.evicted.has(account),
        blobRules: base.blobRules,
        isStandby: (peer) => peer === base.seat.partner?.peerId,
        openBlobs,
        bucket,
      },
      getCoordinatorStorageOptions(base, () => terms.storeId),
    ),
  );
  return { forwarding, repository };
}

export function getCoordinatorStorageOptions(
  { options, live, folder, storeFolder }: CoordinatorSharedResources,
  storeId: () => string,
): CoordinatorDataRepositoryOptions {
  return live.follow(() => ({
    folder: folder.file('blobs'),
    comparesInBackground: true,
    cacheBytes: options['repository.s3.cacheBytes'],
    storeFolder,
    memoryBytes: options['repository.memoryBytes'],
    storeId,
    capacityBytes: options['repository.capacityBytes'],
    minFreeBytes: options['repository.minFreeBytes'],
  }));
}

export function createCoordinatorUsageStatistics(
  base: CoordinatorSharedResources,
  { members, terms }: MemberServices,
  { repository }: Storage,
): UsageStatisticsService {
  const { options, lifecycle, folder, networkKey, store, lineage, clock, random, log } = base;
  return lifecycle.add(
    'usage tables',
    new UsageStatisticsService(
      {
        folder,
        clock,
        random,
        logger: log,
        runner: base.runDuckDb,
        self: undefined,
        store: { ...lineage.uncounted, getSync: (ns, key) => store.getSync(ns, key), iterate: store.iterate },
        log: () => repository.accounts,
        threadedReader: () => repository.threadedUsageReader,
        key: () => deriveUsagePseudonymKey(networkKey.hex),
        storeId: () => terms.storeId,
        erasures: () => base.tombstones.size + base.evicted.count,
        nameOf: (peer) => members.institutionOf(peer),
      },
      { keepDays: options['usage.keepDays'], isEager: base.followsUsage ?? false },
    ),
  );
}

/** Creates the services that rebuild the repository from the members' copies. */
export function createCoordinatorStorageRecovery(
  base: CoordinatorSharedResources,
  services: MemberServices,
  { forwarding, repository }: Storage,
) {
  const { options, live, lifecycle, key, store, lineage, clock, log } = base;
  const { members, directory, registry, terms, host, fastLane } = services;
  const reminders = new AccountDirectoryRecovery({
    directory,
    terms,
    members,
    registry,
    repository,
    coordinator: key.peerId,
    clock,
  });
  const sources = lifecycle.add(
    'sources',
    new NodeAccountLogAndBlobFetcher({ host, fastLane, repository, clock, log }),
  );
  lifecycle.add('forwarding', forwarding);
  const rebuild = lifecycle.add(
    'rebuild',
    new CoordinatorStorageRebuilder(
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
        onRenewed: base.onRenewed,
        clock,
        log,
      },
      live.follow(() => ({
        startGraceMs: options['liveness.startGraceMs'],
        bytesPerSecond: options['repository.rebuildBytesPerSecond'],
      })),
    ),
  );
  return { reminders, sources, rebuild };
}

/** Creates the services that delete unneeded blobs and repair damaged ones. */
export function createBlobCleanupAndRepair(
  base: CoordinatorSharedResources,
  services: MemberServices,
  { repository }: Storage,
  rebuild: CoordinatorStorageRebuilder,
) {
  const { options, live, clock } = base;
  const { authority, counters, members, registry, terms } = services;
  const reports = new NodeToCoordinatorLogWatermarks({
    registry,
    storeId: () => terms.storeId,
    doubts: {
      isUnheard: () => counters.isUnheard || !authority.isHeld,
      isFromBefore: (peer) => terms.isBeforeRestore(members.get(peer)?.credential.issuedAt ?? 0),
      awaitsLogsOf: (peer) => rebuild.awaitsLogsOf(peer) || services.departures.isAwaited(peer),
    },
  });
  const grace = live.follow(() => ({ graceMs: options['repository.graceDays'] * DAY_MS }));
  const ask = createLocalOnlyNeedsQuery(services.host);
  base.blobRules.use(ask);
  const localNeeds = new LocalOnlyNeedSurvey({
    policy: base.placement,
    members: () => registry.list().map(({ record }) => record),
    ask,
    log: base.log,
  });
  const judges = new UnreferencedBlobChecker(
    { accounts: () => repository.accounts, reports, localNeeds, clock: new JumpResistantClock(clock) },
    grace,
  );
  const maintenance = createBlobDeletionAndScrub(base, repository, judges, {
    heal: (blob, signal) => rebuild.bring(blob, signal),
    isElsewhere: (blob, signal) => rebuild.isElsewhere(blob, signal),
    isBusy: () => rebuild.isBusy,
  });
  return { reports, localNeeds, judges, ...maintenance };
}

/** Creates the services that count and fetch the files which the repository lacks. */
export function createGapFiller(
  base: CoordinatorSharedResources,
  { directory, registry, terms }: MemberServices,
  {
    repository,
    rebuild,
    reports,
  }: Storage & { rebuild: CoordinatorStorageRebuilder; reports: NodeToCoordinatorLogWatermarks },
): RepositoryGapFiller {
  const { options, live, lifecycle, store, placement, tombstones, clock, log } = base;
  let ruleChanges = 0;
  placement.rules.onChange(() => {
    ruleChanges += 1;
  });
  const gapIndex = lifecycle.add(
    'gap index',
    new RepositoryGapIndex({
      repository,
      uses: new BlobUseReader(store),
      isStored: (account) => !tombstones.has(account) && !placement.isLocalOnly(account),
      generation: () => `${terms.storeId}/${ruleChanges}`,
      clock,
      log,
    }),
  );
  return lifecycle.add(
    'gap filler',
    new RepositoryGapFiller(
      {
        gapIndex,
        repository,
        spareBytes: () => getSpareBytes(repository.usage(), base.bucket !== undefined),
        reports,
        directory,
        registry,
        memberFiles: rebuild.memberFiles,
        isRebuilding: () => rebuild.isRecoveringLogs,
        clock,
        log,
      },
      live.follow(() => ({ startGraceMs: options['liveness.startGraceMs'] })),
    ),
  );
}

/** Creates the blob deletion and scrub services, which also run on a standby. */
export function createBlobDeletionAndScrub(
  { options, live, lifecycle, lineage, clock, log }: CoordinatorSharedResources,
  repository: CoordinatorDataRepository,
  judges: BlobDeletionPolicy,
  repair: Pick<BlobScrubberDeps, 'heal' | 'isElsewhere' | 'isBusy'>,
) {
  const deletion = lifecycle.add(
    'deletion',
    new BlobGarbageCollector(
      {
        get blobs() {
          return repository.blobs;
        },
        judges,
        clock,
        log,
        isPaused: undefined,
        residue: new StoreResidueRemover({ store: lineage.store, clock }),
      },
      live.follow(() => ({ graceMs: options['repository.graceDays'] * DAY_MS })),
    ),
  );

  const scrub = lifecycle.add(
    'scrub',
    new BlobScrubber(
      {
        get blobs() {
          return repository.blobs;
        },
        store: lineage.uncounted,
        clock,
        log,
        ...repair,
      },
      live.follow(() => ({ withinMs: options['repository.scrubDays'] * DAY_MS })),
    ),
  );
  return { deletion, scrub };
}

/** Creates the services that erase accounts, both on the coordinator and throughout the network. */
export function createAccountErasureServices(
  base: CoordinatorSharedResources,
  { directory, members, registry, demands, authority }: MemberServices,
  {
    repository,
    reports,
    localNeeds,
    usage,
  }: {
    repository: CoordinatorDataRepository;
    reports: NodeToCoordinatorLogWatermarks;
    localNeeds: LocalOnlyNeedSurvey;
    usage: UsageStatisticsService;
  },
): CoordinatorAccountErasureService {
  const { lifecycle, folder, key, store, tombstones, clock, log: logger } = base;
  const log = () => repository.accounts;
  const files = new ErasedAccountBlobList({ store, log });
  const erasures = new CoordinatorAccountErasureService({
    store,
    tombstones,
    files,
    directory,
    members,
    registry,
    repository,
    reports,
    localNeeds,
    clock,
    signer: key,
    untouched: () => getUnerasedBackupInfo(folder),
    onProgress: () => eraser.wake(),
    requireAuthority: () => authority.require(),
    standby: () => {
      const { partner } = base.seat;
      return partner?.peerId === undefined
        ? undefined
        : { peerId: partner.peerId, name: `the ${formatStandbyName(partner)}` };
    },
  });
  const holder: AccountErasureHooks = {
    personalKeys: [COORDINATOR_STORE_NAMESPACES.emails, COORDINATOR_STORE_NAMESPACES.usernames],
    forget: async (account) => {
      await demands.erase(account);
      return directory.erase(account);
    },
    unsharedFiles: (account, after) => erasures.unsharedFiles(account, after),
    isNeeded: async (blob) => (await log().needs.of(blob)).neededBy.size > 0,
    busySince: undefined,
  };
  const eraser: AccountEraser = lifecycle.add(
    'eraser',
    new AccountEraser({ tombstones, files, store, log, blobs: () => repository.blobs, usage, holder, clock, logger }),
  );
  return erasures;
}

/** Creates the service that erases the repository's copies of accounts that have become local-only. */
export function createLocalOnlyAccountEviction(
  { lifecycle, blobRules, evicted, store, seat, feeds }: CoordinatorSharedResources,
  { repository }: Storage,
  usage: UsageStatisticsService,
): LocalOnlyDataEvictor {
  const deps = { blobRules, evicted, store, usage, log: () => repository.accounts, blobs: () => repository.blobs };
  const isErasedAtStandby = async () =>
    seat.partner?.machine === undefined || feeds.repository.isConfirmedWithin(STANDBY_EVICTION_MS);
  return lifecycle.add('eviction', new LocalOnlyDataEvictor({ ...deps, isErasedAtStandby, node: undefined }));
}
