/** Builds the toolbox and the services that add tools and reference data to it. Called by services.ts. */

import { createDatatypes } from '../formats/datatypes/datatype-registry.js';
import { DataManagers } from '../jobs/data-managers/data-managers.js';
import { ToolAndDataBundleStore } from '../network/bundles/held.js';
import type { NodeToolboxAndDataTables } from '../network/bundles/local-tools.js';
import { ToolAndDataRequirementChecker } from '../toolbox/capabilities.js';
import { PrefetchedTables } from '../toolbox/data-tables/prefetched-tables.js';
import { ReferenceDataDigests } from '../toolbox/data-tables/reference-data.js';
import { AnyProgramFinder } from '../toolbox/requirements/any-program.js';
import { getJobSearchPath } from '../toolbox/requirements/job-path.js';
import { createProgramInstaller, type ProgramRequest } from '../toolbox/requirements/program-installer.js';
import { createRequirementResolver } from '../toolbox/requirements/programs.js';
import { ToolShedInstallService } from '../toolbox/shed/shed-service.js';
import type { Tool } from '../toolbox/tool.js';
import { TOOL_PATHS_IN_DATA_FOLDER } from '../toolbox/tool-folders.js';
import { createToolbox } from '../toolbox/toolbox.js';
import { AdminDynamicToolService } from '../toolbox/user-tool/dynamic-tools.js';
import { UserTools } from '../toolbox/user-tool/user-tools.js';
import type { NodeCore } from './core.js';

export type ToolServices = Awaited<ReturnType<typeof createToolServices>>;

export async function createToolServices(core: NodeCore, { isVolunteer = false } = {}) {
  const { options, live, lifecycle, folder, key, store, ids, log, accounts } = core;
  const { clock, logger } = core.runtime;
  const datatypes = createDatatypes();
  const machine = { path: getJobSearchPath(), environment: process.env, dataFolder: folder.path };
  const { programs, stock } = createRequirementResolver({ clock, log: logger }, options, {
    ...machine,
    acceptsAnyVersion: core.runtime.acceptsAnyVersion,
    mayAskVersions: !isVolunteer,
  });
  lifecycle.add('images and environments', stock);
  const toolbox = await createToolbox(
    {
      datatypes,
      log: logger,
      programs,
      beforeReload: () => stock.look(),
      afterReload: (): void => capabilities.refresh(),
    },
    live.follow(() => ({
      folders: [...options['tools.folders']],
      privateHosts: options['uploads.privateHosts'],
      bundled: core.runtime.bundledTools,
      installed: folder.file(TOOL_PATHS_IN_DATA_FOLDER.installed),
      cache: folder.file(TOOL_PATHS_IN_DATA_FOLDER.cache),
      userTools: options['tools.userTools'] !== 'nobody',
    })),
  );
  const userTools = new UserTools(
    { log, ids, clock, toolbox, roles: accounts.roles },
    live.follow(() => ({ who: options['tools.userTools'] })),
  );
  const dynamicTools = lifecycle.add('added tools', new AdminDynamicToolService({ store, ids, clock, toolbox }));
  const tablesPlace = live.follow(() => ({
    folder: folder.file(TOOL_PATHS_IN_DATA_FOLDER.tables),
    adopted: options['tools.dataTables'],
  }));
  const tables = lifecycle.add('data tables', new PrefetchedTables({ clock, logger }, tablesPlace, folder.path));
  const references = new ReferenceDataDigests(
    { tables, store, disk: core.runtime.referenceDisk, clock, log: logger },
    { peerId: key.peerId },
  );
  const capabilities = lifecycle.add(
    'capabilities',
    new ToolAndDataRequirementChecker({ toolbox, tables, references, clock, log: logger }),
  );
  // The first call may join a listing that began before the change.
  const refreshPrograms = () => stock.look().then(() => stock.look());
  const { installer } = createProgramInstaller(
    { clock, random: core.runtime.random, toolbox, resolver: programs, refresh: refreshPrograms },
    { ...machine, options, peerId: key.peerId },
  );
  const createProgramsOf = async (tools: readonly Tool[], signal: AbortSignal, request?: ProgramRequest) => {
    const outcomes = await installer.install(tools, { signal, say: () => {} }, request);
    capabilities.refresh();
    return outcomes;
  };
  const createEnvironments = async (toolIds: readonly string[], signal: AbortSignal) => {
    // Conda packages run install scripts, so require `tools.sheds`: the operator's consent to install code through the
    // API.
    const tools = toolIds
      .flatMap((id) => toolbox.tool(id) ?? [])
      .filter((tool) => tool.repository || options['tools.sheds'].length > 0);
    return createProgramsOf(tools, signal);
  };
  const sheds = lifecycle.add(
    'tool sheds',
    new ToolShedInstallService(
      { clock, path: machine.path, datatypes, toolbox, log: logger, createPrograms: createEnvironments },
      live.follow(() => ({
        tools: folder.file(TOOL_PATHS_IN_DATA_FOLDER.installed),
        tables: tablesPlace,
        sheds: options['tools.sheds'],
      })),
    ),
  );
  const dataManagers = new DataManagers(
    { tables, isAdmin: (account) => accounts.isAdmin(account), log: logger },
    {
      peerId: key.peerId,
      dataFolder: folder.path,
      sharedFolder: options['storage.sharedFolder'] ?? undefined,
      toolData: tablesPlace.folder,
      folder: options['tools.dataManagerFolder'] ?? folder.file(TOOL_PATHS_IN_DATA_FOLDER.managed),
    },
  );
  const heldBundles = lifecycle.add(
    'bundles',
    new ToolAndDataBundleStore({ store, log: logger }, { dataFolder: folder.path }),
  );
  const localTools: NodeToolboxAndDataTables = {
    datatypes,
    toolbox,
    tables,
    capabilities,
    tablesPlace,
    toolsFolder: folder.file(TOOL_PATHS_IN_DATA_FOLDER.installed),
    toolFolders: () => options['tools.folders'],
    createPrograms: createProgramsOf,
  };
  return {
    heldBundles,
    localTools,
    datatypes,
    toolbox,
    userTools,
    dynamicTools,
    tables,
    capabilities,
    sheds,
    programs,
    dataManagers,
    path: machine.path,
    anyPrograms: new AnyProgramFinder({ clock, listEnvironments: () => stock.listEnvironmentFolders() }, machine),
    refreshPrograms,
  };
}
