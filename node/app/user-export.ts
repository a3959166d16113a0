/** Builds `galaxy-node export`, for a running node and for the data folder of a stopped one. */
import { recordBackupTarget } from '../../protocol/ops/backup/record.js';
import type { ControlCommandHandler } from '../../protocol/runtime/control.js';
import { streamExportArchive } from '../api/histories/store-download.js';
import { createWorkflowExportDeps } from '../api/workflows/workflows.js';
import { userExportErrors } from '../commands/export/errors.js';
import { type UserExportDeps, userExportRequestSchema } from '../commands/export/request.js';
import { nodeCliCommandErrors, parseControlCommandArguments } from '../commands/users.js';
import { Datasets } from '../data/datasets/datasets.js';
import { NO_LIVE_JOB_STATES } from '../data/datasets/item-info.js';
import { DataLibraryFinder } from '../data/libraries/library-finder.js';
import { GalaxyPageService } from '../data/pages/pages.js';
import { createDatatypes } from '../formats/datatypes/datatype-registry.js';
import { AdminDynamicToolService } from '../toolbox/user-tool/dynamic-tools.js';
import { UserTools } from '../toolbox/user-tool/user-tools.js';
import { Workflows } from '../workflows/workflows.js';
import type { NodeCore } from './core.js';
import { createLinkedFileReader, createShareableItemDeps } from './data-services.js';
import { followFileSourceConf } from './file-source-catalog.js';
import { openOfflineUserHomes } from './offline-user-homes.js';
import type { NodeFeatureServices } from './services.js';

type ExportServices = Pick<NodeFeatureServices, 'datasets' | 'workflows' | 'pages' | 'libraryHost'> &
  Parameters<typeof createWorkflowExportDeps>[0];

const STOPPED_MEMBER =
  'accounts and files may be at other nodes (--include-unconfirmed exports what this data folder has instead)';

export function createUserExportCommand(core: NodeCore, running?: ExportServices): ControlCommandHandler {
  let isRunning = false;
  return async (args, progress, signal) => {
    const request = parseControlCommandArguments(userExportRequestSchema, args);
    const { userHomes } = core.neighbours.now;
    const stoppedMember = userHomes ? undefined : core.membership.record;
    if (stoppedMember && !request.includeUnconfirmed)
      throw nodeCliCommandErrors('needs-running', { reason: STOPPED_MEMBER });
    if (isRunning) throw userExportErrors('busy');
    isRunning = true;
    try {
      const { runUserExport } = await import('../commands/export/run.js');
      const homes = stoppedMember ? await openOfflineUserHomes(core, stoppedMember) : userHomes;
      const deps = createExportDeps(core, running ?? (await openStoppedNodeServices(core)), homes);
      return await runUserExport(deps, request, progress, signal);
    } finally {
      isRunning = false;
    }
  };
}

function createExportDeps(
  core: NodeCore,
  services: ExportServices,
  userHomes: UserExportDeps['userHomes'],
): UserExportDeps {
  const { options, folder, log, blobs, accounts, audit, placement } = core;
  const { datasets, workflows, pages, libraryHost, toolbox } = services;
  return {
    ...{
      accounts,
      audit,
      datasets,
      workflows,
      pages,
      toolbox,
      userHomes,
      node: core.key.peerId,
      clock: core.runtime.clock,
    },
    reservedFolders: [
      folder.path,
      options['storage.sharedFolder'] ?? [],
      blobs.folders?.paths ?? [],
      core.fileSourceCatalog.exposedFolders,
    ].flat(),
    // Jobs run as the node's user, so modes alone would not keep them out.
    hideFromJobs: (path) => recordBackupTarget(folder.path, path),
    isErased: core.tombstones.has,
    ownerOf: (dataset) => log.ownerOf(dataset),
    areRolesUnconfirmed: () => libraryHost.isUnconfirmed(libraryHost.ownInstitution()),
    async placementOf(account) {
      await placement.learn(account);
      return placement.factsOf(account);
    },
    async listOwnLibraries() {
      const all = await new DataLibraryFinder({ log, libraryHost }).all(0);
      const own = all.filter(({ institution }) => !userHomes || institution === libraryHost.ownInstitution());
      // A library is listed once for each log that has a copy.
      return [...new Map(own.map((view) => [view.library, view])).values()];
    },
    toolsOf: (view) => createWorkflowExportDeps(services, { view }),
    streamArchive: (view, members, signal) =>
      streamExportArchive({ datasets }, view, { name: '', format: 'tar.gz', members }, signal),
  };
}

async function openStoppedNodeServices(core: NodeCore): Promise<ExportServices> {
  const { options, store, log, ids, blobs } = core;
  const { clock, logger } = core.runtime;
  const { openToolbox } = await import('../commands/tool-admin/toolbox-offline.js');
  const { toolbox } = await openToolbox(options, core.folder.path, logger);
  await followFileSourceConf(core);
  const sharing = createShareableItemDeps(core);
  const dynamicTools = new AdminDynamicToolService({ store, ids, clock, toolbox });
  await dynamicTools.start();
  return {
    ...{ toolbox, dynamicTools, libraryHost: sharing.libraryHost },
    userTools: new UserTools(
      { log, ids, clock, toolbox, roles: core.accounts.roles },
      { who: options['tools.userTools'] },
    ),
    workflows: new Workflows(sharing),
    pages: new GalaxyPageService(sharing),
    datasets: new Datasets({
      findHeldElsewhere: undefined,
      ...{ log, ids, clock, blobs, activity: NO_LIVE_JOB_STATES, refresher: undefined, peeks: undefined },
      unwanted: { deleted: () => {} },
      links: createLinkedFileReader(core),
      datatypes: createDatatypes(),
    }),
  };
}
