/** Builds the services that store and maintain users' data. Called by services.ts. */

import type { InFlightBlobReaderCallback } from '../../protocol/blobs/blob.js';
import { BlobScrubber } from '../../protocol/blobs/scrub.js';
import { DAY_MS } from '../../protocol/deletion/decision.js';
import { BlobGarbageCollector } from '../../protocol/deletion/deletion.js';
import { StoreResidueRemover } from '../../protocol/deletion/store-residue.js';
import { JumpResistantClock } from '../../protocol/runtime/cautious-clock.js';
import { Semaphore } from '../../protocol/runtime/waiting/semaphore.js';
import { isRoleGroupQuotaLogId } from '../../protocol/trust/institution.js';
import { getTimeFromId } from '../../protocol/wire/ids.js';
import type { HistoryUse } from '../accounts/cleanup/history-use.js';
import { ShareGrants, type ShareGrantsDeps } from '../accounts/share-grants.js';
import { BulkAccountLogWriteService } from '../data/bulk/changes.js';
import { DatasetCollectionService } from '../data/collections/collections.js';
import type { UnloggedJobStateChangeTracker } from '../data/datasets/activity.js';
import { DatasetChecksumService } from '../data/datasets/checksums.js';
import { Datasets } from '../data/datasets/datasets.js';
import { MetadataRefresher, type MetadataRefresherDeps } from '../data/datasets/metadata-refresher.js';
import { DatasetPeeks } from '../data/datasets/peeks.js';
import { LinkedDatasetFileReader } from '../data/file-sources/linked-files.js';
import { Histories } from '../data/histories/histories.js';
import { ImportedIdResolver } from '../data/imported/id-resolver.js';
import type { MultiAccountLibraryServices } from '../data/libraries/library-finder.js';
import { InstitutionLibraryMirror } from '../data/libraries/library-mirror.js';
import type { UserDataAccessSettings } from '../data/sharing/access.js';
import { refreshCopyControls } from '../data/sharing/copy-control.js';
import { SharedItemOwnerLookup } from '../data/sharing/owners.js';
import { Uploads } from '../data/uploads/uploads.js';
import { createThreadedFileInspector } from '../formats/datatypes/inspection-thread.js';
import type { DeletedOutputsJobCanceller } from '../jobs/dispatch/unwanted.js';
import type { JobManager } from '../jobs/manager.js';
import { keepOnlyCopies } from '../network/away/only-copies.js';
import { NodeBlobDeletionPolicy } from '../network/deletion/deletion-policy.js';
import type { ReplicationLedger } from '../network/replication/ledger.js';
import { findUnsharedPageIds } from '../workflows/invocations/report-ids.js';
import type { NodeCore } from './core.js';
import type { ToolServices } from './tool-services.js';

export type FetchAccountBlob = (
  account: string,
  blob: string,
  signal: AbortSignal,
  onComing?: InFlightBlobReaderCallback,
  size?: number,
) => Promise<void>;

interface MaintenanceDeps {
  ledger: ReplicationLedger;
  jobs: JobManager;
  isDeletionPaused: () => boolean;
}

/** Builds the services that delete unneeded blobs and repair damaged ones. */
export function createBlobMaintenance(core: NodeCore, { ledger, jobs, isDeletionPaused }: MaintenanceDeps) {
  const { options, live, lifecycle, store, log, blobs, neighbours, guests: leases } = core;
  const { clock, logger } = core.runtime;
  const grace = live.follow(() => ({ graceMs: options['storage.graceDays'] * DAY_MS }));
  const isWithdrawn = (account: string) => core.tombstones.has(account) || core.placement.isLocalOnly(account);
  const judges = new NodeBlobDeletionPolicy(
    {
      log,
      leases,
      ledger: keepOnlyCopies({ ledger, holders: neighbours.holders, accountLog: log, blobs, isWithdrawn }),
      jobs,
      clock: new JumpResistantClock(clock),
      isLocalOnly: (account) => core.placement.isLocalHere(account),
      others: (...args) => neighbours.now.mayDelete(...args),
    },
    grace,
  );
  const residue = new StoreResidueRemover({ store, clock });
  const deletion = lifecycle.add(
    'deletion',
    new BlobGarbageCollector({ blobs, judges, residue, clock, log: logger, isPaused: isDeletionPaused }, grace),
  );
  const scrub = lifecycle.add(
    'scrub',
    new BlobScrubber(
      {
        blobs,
        store,
        clock,
        log: logger,
        heal: async (blob, signal) => {
          // A member has no network yet during its start.
          if (neighbours.isAlone && core.membership.record !== undefined) return;
          if (blobs.folders?.isAway(blob) && !blobs.folders.hasRoomToRefetch(blob)) return;
          await neighbours.now.bringBlob(blob, signal);
        },
        isElsewhere: (blob, signal) => neighbours.now.isHeldElsewhere(blob, signal),
        isBusy: () => jobs.jobSide.executor.free() === 0,
      },
      live.follow(() => ({ withinMs: options['storage.scrubDays'] * DAY_MS })),
    ),
  );
  log.needs.onNeeded((named) => blobs.refer(named));
  const releaseNow = async (signal: AbortSignal) => {
    if (!isDeletionPaused()) await judges.releaseUnneeded(signal);
  };
  return { deletion, scrub, judges, residue, releasedAt: () => judges.releasedAt, releaseNow };
}

/** Builds the dependencies common to all shareable items: histories, pages, workflows, libraries and visualisations. */
export function createShareableItemDeps(core: NodeCore, use?: Pick<HistoryUse, 'noteRead' | 'restore'>) {
  const { options, live, ids, log, accounts, neighbours } = core;
  const { clock, random } = core.runtime;
  const community = live.follow(
    (): UserDataAccessSettings => ({
      rolesOf: (account, owner) => ({
        has: (role) =>
          accounts.roles.has(account, role, owner) ||
          accounts.courseRoles.grants(account, role, owner) ||
          (owner !== undefined && core.importedServers.isUserOf(role, account, owner)),
      }),
      isInstitutionRole: (role) => core.importedServers.has(role),
      isUnconfirmed: (role, owner) => core.institutions.isUnconfirmed(core.institutions.idDefining(role, owner)),
      admitsVisitors: options['sharing.visitors'],
      isLocalOnly: (account) => core.placement.isLocalOnly(account),
      isForeign: (account) => !core.isOwnUser(account),
      isReadById: (owner) => options['sharing.readById'] && core.isOwnUser(owner),
      findUnsharedPageIds,
      onRead(read) {
        void core.audit.record({ type: 'read', ...read });
        use?.noteRead(read);
      },
    }),
  );
  return {
    log,
    ids,
    clock,
    random,
    community,
    libraryHost: createLibraryHost(core),
    named: (username: string) => accounts.named(username),
    async refreshRights(owner: string) {
      await core.institutions.refresh(owner);
      await refreshCopyControls(await log.view(owner, { inPassing: true }));
    },
    otherHomes: () => neighbours.now.otherHomes,
    elsewhere: () => neighbours.now.accountCalls,
    restoreExpired: use?.restore.bind(use),
  };
}

export function createImportedIdResolver(core: NodeCore): ImportedIdResolver {
  const { ids, neighbours, institutions, accounts } = core;
  const { clock } = core.runtime;
  return new ImportedIdResolver({
    ...createShareableItemDeps(core),
    servers: core.importedServers,
    isStandalone: () => neighbours.isAlone,
    looksIssued: (id) =>
      getTimeFromId(id) < clock.now() + DAY_MS &&
      (ids.isOwn(id) || institutions.affiliations.creatorOf(id) !== undefined),
    hasAccount: async (account) => (await accounts.people.addressOf(account)) !== undefined,
  });
}

const CONCURRENT_LOG_FETCHES_MAX = 16;

export function createLibraryHost({
  institutions,
  neighbours,
  accounts,
  placement,
}: NodeCore): MultiAccountLibraryServices {
  const refresh = async (id: string, maxAgeMs?: number) => {
    if (!isRoleGroupQuotaLogId(id)) await neighbours.now.otherHomes.refresh(id, maxAgeMs);
    await institutions.refresh(id, isRoleGroupQuotaLogId(id) ? maxAgeMs : undefined);
  };
  return {
    ownInstitution: () => institutions.id,
    institutionOf: (account) => institutions.idOf(account),
    isLocalOnly: (account) => placement.isLocalOnly(account),
    isUnconfirmed: (institution) => institutions.isUnconfirmed(institution),
    isHome: (account) => accounts.isHome(account),
    linkedLogs: async (libraries, maxAgeMs) => neighbours.now.libraryLinks?.of(libraries, maxAgeMs) ?? [],
    async refresh(logs, maxAgeMs) {
      const limit = new Semaphore(CONCURRENT_LOG_FETCHES_MAX);
      await Promise.all(logs.map((id) => limit.run(() => refresh(id, maxAgeMs))));
    },
  };
}

export function createInstitutionLibraryMirror(
  core: NodeCore,
  libraryHost: MultiAccountLibraryServices,
  isPaused: () => boolean,
): InstitutionLibraryMirror {
  const { log, neighbours } = core;
  const { clock, logger } = core.runtime;
  return new InstitutionLibraryMirror({
    log,
    libraryHost,
    isStandalone: () => neighbours.isAlone,
    isPaused,
    clock,
    logger,
  });
}

interface HistoryServicesDeps {
  refresher: MetadataRefresher | undefined;
  sharing: ReturnType<typeof createShareableItemDeps>;
  datatypes: ToolServices['datatypes'];
  activity: UnloggedJobStateChangeTracker;
  unwanted: DeletedOutputsJobCanceller;
  bringBlob: FetchAccountBlob;
  findHeldElsewhere: (blobs: readonly string[]) => Promise<ReadonlySet<string>>;
}

export function createLinkedFileReader({ live, key, fileSourceCatalog }: NodeCore): LinkedDatasetFileReader {
  return new LinkedDatasetFileReader(
    live.follow(() => ({ node: key.peerId, sources: fileSourceCatalog.linkedFolders })),
  );
}

export function createMetadataRefresher(
  core: NodeCore,
  deps: Pick<HistoryServicesDeps, 'datatypes' | 'bringBlob'> & Pick<MetadataRefresherDeps, 'indexPrograms'>,
) {
  const { log, blobs, lifecycle } = core;
  const { clock, logger } = core.runtime;
  const datatypes = createThreadedFileInspector({ datatypes: deps.datatypes, clock });
  const links = createLinkedFileReader(core);
  return lifecycle.add('metadata', new MetadataRefresher({ ...deps, log, blobs, datatypes, links, clock, logger }));
}

/** Builds the services for histories, datasets, collections and uploads. */
export function createHistoryServices(core: NodeCore, deps: HistoryServicesDeps) {
  const { options, live, lifecycle, folder, store, ids, log, blobs, neighbours, guests: leases } = core;
  const { clock, random, logger } = core.runtime;
  const { sharing, datatypes, activity, unwanted, bringBlob } = deps;
  const whenHere = (account: string) => neighbours.homes.whenHere(account);
  const changes = lifecycle.add(
    'large changes',
    new BulkAccountLogWriteService({ log, store, secrets: core.secrets, leases, whenHere, ids, clock, logger }),
  );
  const histories = new Histories({ ...sharing, activity, changes });
  const links = createLinkedFileReader(core);
  const peeks = new DatasetPeeks({ blobs, links, datatypes, findRemote: () => neighbours.now.remotePeeks, clock });
  log.onApplied(({ entries }) => peeks.forgetPurged(entries));
  const datasets = new Datasets({
    log,
    changes,
    ids,
    clock,
    activity,
    unwanted,
    blobs,
    links,
    peeks,
    datatypes: createThreadedFileInspector({ datatypes, clock }),
    bringBlob,
    findHeldElsewhere: deps.findHeldElsewhere,
    refresher: deps.refresher,
  });
  const collections = new DatasetCollectionService({ log, changes, ids, clock, activity, unwanted });
  const checksums = lifecycle.add('checksums', new DatasetChecksumService({ log, datasets, clock, logger }));
  const uploads = lifecycle.add(
    'uploads',
    new Uploads(
      {
        clock,
        expiryClock: new JumpResistantClock(clock),
        random,
        log: logger,
        carrying: {
          log,
          blobs,
          bringBlob,
          whenHere,
        },
      },
      live.follow(() => ({
        folder: folder.file('uploads'),
        sizeMaxBytes: options['uploads.sizeMaxBytes'],
        minFreeBytes: options['storage.minFreeBytes'],
      })),
    ),
  );
  // Accept uploads again for an account that was handed over and has returned to this node.
  core.leases.onChange((account) => {
    if (core.leases.current(account) !== undefined) uploads.stay(account);
  });
  return { changes, histories, datasets, collections, checksums, uploads };
}

export function createShareGrants(
  { homeCalls, runtime }: NodeCore,
  sharing: ReturnType<typeof createShareableItemDeps>,
  notifications: ShareGrantsDeps['notifications'],
): ShareGrants {
  const owners = new SharedItemOwnerLookup(sharing);
  const fetchOwner = (account: string) => owners.viewOf(account);
  return new ShareGrants({ ...sharing, homeCalls, notifications, fetchOwner, logger: runtime.logger });
}
