/** Builds the repository and the services that read, rebuild and clean it. core.ts calls these functions in order. */

import type { ScrubDeps } from '../../protocol/blobs/scrub.js';
import { Scrub } from '../../protocol/blobs/scrub.js';
import type { Judges } from '../../protocol/deletion/deletion.js';
import { Deletion } from '../../protocol/deletion/deletion.js';
import { DAY_MS } from '../../protocol/deletion/verdict.js';
import { ErasedFiles } from '../../protocol/erasure/erased-files.js';
import { Eraser, type ErasureHolder, untouchedCopiesOf } from '../../protocol/erasure/eraser.js';
import { usageKey } from '../../protocol/ops/usage/rows.js';
import { Usage } from '../../protocol/ops/usage/usage.js';
import { Eviction } from '../../protocol/placement/eviction.js';
import { CautiousClock } from '../../protocol/runtime/cautious-clock.js';
import { NAMESPACES } from '../namespaces.js';
import { MemberSources } from '../peers/sources.js';
import { DeletionJudges } from '../repository/deletion-judges.js';
import { Erasures } from '../repository/erasures.js';
import { Forwarding } from '../repository/forwarding.js';
import { Rebuild } from '../repository/rebuild.js';
import { Reminders } from '../repository/reminders.js';
import { Reports } from '../repository/reports.js';
import type { RepositoryOptions } from '../repository/repository.js';
import { Repository } from '../repository/repository.js';
import { standbyName } from '../standby/status.js';
import type { CoreBase } from './base.js';
import type { AccessServices, HomeServices, Hosts, Registers } from './member-services.js';

/** How long to wait for the standby to confirm an eviction. The institution retries after a timeout. */
const STANDBY_EVICTION_MS = 10_000;

type MemberServices = Registers & HomeServices & AccessServices & Hosts;
type Storage = ReturnType<typeof createStorage>;

/**
 * Creates the repository and entry forwarding. `later.sources` depends on the repository, so it must not be called
 * during construction.
 */
export function createStorage(base: CoreBase, services: MemberServices, later: { sources(): MemberSources }) {
  const { lifecycle, key, store, openBlobs, bucket, clock, random, log } = base;
  const { members, directory, registry, heads, terms, host, fastLane } = services;
  const forwarding: Forwarding = new Forwarding({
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
        isErased: (account) => base.tombstones.has(account) || base.evicted.has(account),
        blobRules: base.blobRules,
        isStandby: (peer) => peer === base.seat.partner?.peerId,
        openBlobs,
        bucket,
      },
      repositoryOptions(base, () => terms.storeId),
    ),
  );
  return { forwarding, repository };
}

export function repositoryOptions(
  { options, live, folder, storeFolder }: CoreBase,
  storeId: () => string,
): RepositoryOptions {
  return live.follow(() => ({
    folder: folder.file('blobs'),
    cacheBytes: options['repository.s3.cacheBytes'],
    storeFolder,
    memoryBytes: options['repository.memoryBytes'],
    storeId,
    capacityBytes: options['repository.capacityBytes'],
    minFreeBytes: options['repository.minFreeBytes'],
  }));
}

export function createUsage(base: CoreBase, { members, terms }: MemberServices, { repository }: Storage): Usage {
  const { options, lifecycle, folder, networkKey, store, lineage, clock, random, log } = base;
  return lifecycle.add(
    'usage tables',
    new Usage(
      {
        folder,
        clock,
        random,
        logger: log,
        self: undefined,
        store: { ...lineage.uncounted, iterate: store.iterate },
        log: () => repository.accounts,
        key: () => usageKey(networkKey.hex),
        storeId: () => terms.storeId,
        erasures: () => base.tombstones.size + base.evicted.count,
        nameOf: (peer) => members.get(peer)?.credential.name,
      },
      { keepDays: options['usage.keepDays'], isEager: base.followsUsage ?? false },
    ),
  );
}

/** Creates the services that rebuild the repository from the members' copies. */
export function createRecovery(base: CoreBase, services: MemberServices, { forwarding, repository }: Storage) {
  const { options, live, lifecycle, key, store, lineage, clock, log } = base;
  const { members, directory, registry, terms, host, fastLane } = services;
  const reminders = new Reminders({ directory, terms, members, registry, repository, coordinator: key.peerId, clock });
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
export function createMaintenance(base: CoreBase, services: MemberServices, { repository }: Storage, rebuild: Rebuild) {
  const { options, live, clock } = base;
  const { authority, counters, members, registry, terms } = services;
  const reports = new Reports({
    registry,
    storeId: () => terms.storeId,
    doubts: {
      isUnheard: () => counters.isUnheard || !authority.isHeld,
      isFromBefore: (peer) => terms.isBeforeRestore(members.get(peer)?.credential.issuedAt ?? 0),
      awaitsLogsOf: (peer) => rebuild.awaitsLogsOf(peer),
    },
  });
  const grace = live.follow(() => ({ graceMs: options['repository.graceDays'] * DAY_MS }));
  const judges = new DeletionJudges(
    { accounts: () => repository.accounts, reports, clock: new CautiousClock(clock) },
    grace,
  );
  const maintenance = createBlobCare(base, repository, judges, {
    heal: (blob, signal) => rebuild.bring(blob, signal),
    isElsewhere: (blob, signal) => rebuild.isElsewhere(blob, signal),
    isBusy: () => rebuild.isBusy,
  });
  return { reports, judges, ...maintenance };
}

/** Creates the blob deletion and scrub services, which also run on a standby. */
export function createBlobCare(
  { options, live, lifecycle, lineage, clock, log }: CoreBase,
  repository: Repository,
  judges: Judges,
  repair: Pick<ScrubDeps, 'heal' | 'isElsewhere' | 'isBusy'>,
) {
  const deletion = lifecycle.add(
    'deletion',
    new Deletion(
      {
        blobs: { list: () => repository.blobs.list(), remove: (...which) => repository.blobs.remove(...which) },
        judges,
        clock,
        log,
      },
      live.follow(() => ({ graceMs: options['repository.graceDays'] * DAY_MS })),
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
        ...repair,
      },
      live.follow(() => ({ withinMs: options['repository.scrubDays'] * DAY_MS })),
    ),
  );
  return { deletion, scrub };
}

/** Creates the services that erase accounts, both on the coordinator and throughout the network. */
export function createErasures(
  base: CoreBase,
  { directory, members, registry, demands, authority }: MemberServices,
  { repository, reports, usage }: { repository: Repository; reports: Reports; usage: Usage },
): Erasures {
  const { lifecycle, folder, key, store, tombstones, clock, log: logger } = base;
  const log = () => repository.accounts;
  const files = new ErasedFiles({ store, log });
  const erasures = new Erasures({
    store,
    tombstones,
    files,
    directory,
    members,
    registry,
    repository,
    reports,
    clock,
    signer: key,
    untouched: () => untouchedCopiesOf(folder),
    onProgress: () => eraser.wake(),
    requireAuthority: () => authority.require(),
    standby: () => {
      const { partner } = base.seat;
      return partner?.peerId === undefined
        ? undefined
        : { peerId: partner.peerId, name: `the ${standbyName(partner)}` };
    },
  });
  const holder: ErasureHolder = {
    personalKeys: [NAMESPACES.emails, NAMESPACES.usernames],
    forget: async (account) => {
      await demands.erase(account);
      return directory.erase(account);
    },
    unsharedFiles: (account, after) => erasures.unsharedFiles(account, after),
    isNeeded: async (blob) => (await log().needs.of(blob)).neededBy.size > 0,
  };
  const eraser: Eraser = lifecycle.add(
    'eraser',
    new Eraser({ tombstones, files, store, log, blobs: () => repository.blobs, usage, holder, clock, logger }),
  );
  return erasures;
}

/** Creates the service that erases the repository's copies of accounts that have become local-only. */
export function createEviction(
  { lifecycle, blobRules, evicted, store, seat, feeds }: CoreBase,
  { repository }: Storage,
  usage: Usage,
): Eviction {
  const deps = { blobRules, evicted, store, usage, log: () => repository.accounts, blobs: () => repository.blobs };
  const isErasedAtStandby = async () =>
    seat.partner?.machine === undefined || feeds.repository.isConfirmedWithin(STANDBY_EVICTION_MS);
  return lifecycle.add('eviction', new Eviction({ ...deps, isErasedAtStandby }));
}
