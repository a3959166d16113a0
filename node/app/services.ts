/**
 * The services between a node's core and its adapters: tools, jobs, workflows and users' data. Part of the composition
 * root (node.ts). The services get `core.guests` as their leases, so that failed-over accounts work like any other.
 */

import type { ToolOrDataRequirement } from '../../protocol/account/needs.js';
import { DATASET_COPY_AFTER_PURGE_MS_MAX } from '../../protocol/deletion/decision.js';
import { SignInTimes } from '../accounts/administration/sign-in-times.js';
import { Impersonations } from '../accounts/auth/impersonations.js';
import { SignInTicketRedeemer } from '../accounts/auth/tickets.js';
import type { Courses } from '../accounts/courses/courses.js';
import { createCopyCommands } from '../commands/copies.js';
import { UserDataPlacementService } from '../commands/user-placement.js';
import type { BulkAccountLogWriter } from '../data/bulk/changes.js';
import { CustomGenomeBuilds } from '../data/datasets/genome-builds.js';
import { DataLibraryService } from '../data/libraries/libraries.js';
import { GalaxyPageService } from '../data/pages/pages.js';
import { MissedRoleRepair } from '../data/sharing/role-repair.js';
import { Tours } from '../data/tours/tours.js';
import { SavedVisualizations } from '../data/visualizations/saved.js';
import { getVisualizationFolders, VisualizationPlugins } from '../data/visualizations/visualizations.js';
import type { JobManager } from '../jobs/manager.js';
import type { JobEmailNotifier } from '../jobs/notices.js';
import { ToolRunRequestService } from '../jobs/submit/tool-requests.js';
import type { ReplicationLedger } from '../network/replication/ledger.js';
import { Invocations } from '../workflows/invocations/invocations.js';
import { BlockageNotifier } from '../workflows/samples/blockage-notifier.js';
import { StorageCleaner } from '../workflows/storage/storage-cleaner.js';
import { loadWorkflowDefinition } from '../workflows/versions.js';
import { Workflows } from '../workflows/workflows.js';
import { createSignInAndNotifyServices } from './account-services.js';
import { createCleanupServices, createHistoryUse } from './cleanup-services.js';
import { createOriginalLookup } from './copy-services.js';
import type { NodeCore } from './core.js';
import { createCourseServices } from './course-services.js';
import {
  createBlobMaintenance,
  createHistoryServices,
  createInstitutionLibraryMirror,
  createMetadataRefresher,
  createShareableItemDeps,
  createShareGrants,
  type FetchAccountBlob,
} from './data-services.js';
import { createArchiveExports, createExportTransfers } from './export-services.js';
import { createHistoryImporter } from './history-importer.js';
import { createGalaxyImportCommands } from './import.js';
import { createIntermediateServices } from './intermediate-services.js';
import { createJobManager, createJobServices, createStoredFileIndexer } from './job-services.js';
import { registerOptionChangeHandlers } from './live-options.js';
import { createExplainedFetch, createMissingFileTracker } from './missing-files.js';
import { createReclaimServices } from './reclaim-services.js';
import { createPublishedResultSource } from './reuse-services.js';
import { followSiteDatatypes } from './site-datatypes.js';
import { addFileMoving } from './storage.js';
import { createToolServices } from './tool-services.js';
import { createNodeUsageStatisticsService } from './usage.js';
import { createUserSourceServices } from './user-sources.js';
import { createVolunteerServices } from './volunteer-services.js';

export interface NodeFeatureServicesDeps {
  core: NodeCore;
  ledger: ReplicationLedger;
  /** Returns the URL at which browsers reach this Galaxy. */
  siteUrl: () => string;
  /** Whether the deletion of blobs is paused. */
  isDeletionPaused: () => boolean;
}

export type NodeFeatureServices = Awaited<ReturnType<typeof createNodeFeatureServices>>;

/** Builds the node's domain services, and adds them to the core's lifecycle in start order. */
export async function createNodeFeatureServices({ core, ledger, siteUrl, isDeletionPaused }: NodeFeatureServicesDeps) {
  const { ids, log, blobs, accounts, lifecycle, neighbours } = core;
  const { clock, logger } = core.runtime;
  const missingFiles = createMissingFileTracker(core, ledger);
  const fetchBlob = createExplainedFetch(core, missingFiles);
  const bringBlob: FetchAccountBlob = (_account, blob, signal, onComing, size) =>
    fetchBlob(blob, signal, onComing, undefined, size);

  // The usage tables stop after the jobs, so that they read the jobs' last entries.
  const usage = lifecycle.add('usage tables', createNodeUsageStatisticsService(core));
  const tools = await createToolServices(core);
  await followSiteDatatypes(core, tools.datatypes.site);
  const { datatypes, toolbox, userTools, dynamicTools, tables, sheds } = tools;
  const indexPrograms = createStoredFileIndexer(core, tools, (): JobManager => jobs);
  const refresher = createMetadataRefresher(core, { datatypes, bringBlob, indexPrograms });
  const exportTransfers = createExportTransfers(core);
  const reuse = createPublishedResultSource(core, (): Courses => courseServices.courses, toolbox);
  // The history services are built later, because they need the job manager.
  const changes: Pick<BulkAccountLogWriter, 'write'> = {
    write: (...change) => historyServices.changes.write(...change),
  };
  const jobs = await createJobManager(core, tools, fetchBlob, refresher, {
    exportTransfers,
    historyImporter: createHistoryImporter(core, { datatypes, changes, fetchBlob }),
    reuse,
    confinement: undefined,
  });
  const courseServices = createCourseServices(core, { jobs, toolbox, siteUrl });
  const notices = (): JobEmailNotifier => accountServices.notices;
  const { interactive, scheduler, unwanted, activity, workflowNeeds } = createJobServices(core, tools, {
    jobs,
    bringBlob,
    missingFiles,
    notices,
  });
  const { openId, ...accountServices } = await createSignInAndNotifyServices(core, siteUrl);
  const { mail, notifications } = accountServices;
  lifecycle.add(
    'notices of blocked runs',
    new BlockageNotifier({ log, leases: core.leases, jobs, scheduler, notifications, siteUrl, clock, logger }),
  );
  const volunteerServices = await createVolunteerServices(core, tools, jobs, notifications);
  const maintenance = createBlobMaintenance(core, { ledger, jobs, isDeletionPaused });
  addFileMoving(core, jobs);
  const { use, mailer } = createHistoryUse(core, { mail, siteUrl });
  const sharing = createShareableItemDeps(core, use);
  const historyServices = createHistoryServices(core, {
    ...{ sharing, datatypes, activity, unwanted, bringBlob, refresher },
    findHeldElsewhere: (some) => missingFiles.findHeld(some),
  });
  const imports = createGalaxyImportCommands(core, { histories: historyServices.histories, toolbox, datatypes });
  const reclaim = createReclaimServices(core, {
    deletion: maintenance.deletion,
    residue: maintenance.residue,
    isPaused: isDeletionPaused,
    isImporting: () => imports.isRunning,
    busySince: () => jobs.busySince(),
    whenChangesWritten: () => historyServices.changes.whenAllWritten(),
    release: (blobs) => maintenance.judges.release(blobs),
  });
  const intermediates = createIntermediateServices(core, {
    ...{ maintenance, missingFiles, jobs },
    // An import stores a history's files long before it logs them.
    isDeletionPaused: () => isDeletionPaused() || imports.isRunning,
    // An hour after its delivery, the home's report covers an outcome.
    busySince: () => jobs.busySince(DATASET_COPY_AFTER_PURGE_MS_MAX),
  });
  lifecycle.add('libraries', createInstitutionLibraryMirror(core, sharing.libraryHost, isDeletionPaused));
  const { leases, store, runtime } = core;
  lifecycle.add('missed roles', new MissedRoleRepair({ ...sharing, leases, store, logger: runtime.logger }));
  const invocations = new Invocations({
    log,
    changes: historyServices.changes,
    ids,
    clock,
    definition: loadWorkflowDefinition,
  });
  const exported = { ...historyServices, invocations, jobs, toolbox, datatypes, siteUrl };
  const archiveExports = createArchiveExports(core, exportTransfers, exported);
  const site = await createSiteServices(core);
  registerOptionChangeHandlers(core, { jobs, mail, openId, tables, toolbox, tours: site.tours });

  return {
    usage,
    datatypes,
    toolbox,
    userTools,
    dynamicTools,
    tables,
    capabilities: tools.capabilities,
    sheds,
    heldBundles: tools.heldBundles,
    localTools: tools.localTools,
    jobs,
    interactive,
    scheduler,
    workflowNeeds,
    activity,
    missingFiles,
    ...accountServices,
    ...volunteerServices,
    ...maintenance,
    reclaim,
    intermediates,
    copyCommands: createCopyCommands({ ...core, viewWith: createOriginalLookup(core) }),
    ...historyServices,
    ...site,
    ...(await createUserSourceServices(core)),
    ...courseServices,
    publishedResults: reuse.results,
    ...createCleanupServices(core, {
      use,
      mailer,
      mail,
      changes: historyServices.changes,
      isPaused: isDeletionPaused,
    }),
    audit: core.audit,
    releaseGate: core.releaseGate,
    fileSourceCatalog: core.fileSourceCatalog,
    imports,
    homes: neighbours.homes,
    seekTools: (account: string, needs: readonly ToolOrDataRequirement[]) => neighbours.now.seekTools(account, needs),
    namesOfNodesWith: (needs: readonly ToolOrDataRequirement[], signal: AbortSignal) =>
      neighbours.now.namesOfNodesWith(needs, signal),
    toolRequests: new ToolRunRequestService({ log, ids, clock }),
    invocations,
    archiveExports,
    impersonations: new Impersonations({ accounts, accountLog: log, notifications, ids, clock, log: logger }),
    userPlacement: new UserDataPlacementService({
      policy: core.placement,
      signer: core.key,
      accounts,
      log,
      isOwnUser: core.isOwnUser,
      notifications,
      neighbours,
      clock,
    }),
    genomeBuilds: new CustomGenomeBuilds({ log, ids, clock, blobs, datasets: historyServices.datasets }),
    signInTimes: new SignInTimes(core),
    shareGrants: createShareGrants(core, sharing, notifications),
    storageCleaner: new StorageCleaner({ ...historyServices, log, toolbox, releaseGate: core.releaseGate }),
    pages: new GalaxyPageService(sharing),
    workflows: new Workflows(sharing),
    libraryHost: sharing.libraryHost,
    libraries: new DataLibraryService(sharing),
    savedVisualizations: new SavedVisualizations(sharing),
  };
}

/** Builds the web site's services: sign-in tickets, visualisation plugins and tours. */
async function createSiteServices(core: NodeCore) {
  const { options, live, lifecycle, key, store, membership } = core;
  const { clock, logger } = core.runtime;
  const tickets = lifecycle.add(
    'tickets',
    new SignInTicketRedeemer({ store, clock, peerId: key.peerId, coordinator: () => membership.record?.coordinator }),
  );
  const visualizations = lifecycle.add(
    'visualisations',
    new VisualizationPlugins(
      { clock, log: logger },
      { folders: getVisualizationFolders(options.dataFolder), ...(core.runtime.visualizations ? {} : { pins: [] }) },
    ),
  );
  const tours = new Tours(
    { log: logger },
    live.follow(() => ({ folder: options['tours.folder'] })),
  );
  await tours.load();
  return { tickets, visualizations, tours };
}
