/** Builds the import's commands, for a running node and for the data folder of a stopped standalone one. */
import { PasswordHashingService } from '../accounts/auth/passwords.js';
import { GalaxyImportCommands } from '../commands/import.js';
import { NO_LIVE_JOB_STATES } from '../data/datasets/item-info.js';
import { Histories } from '../data/histories/histories.js';
import { createDatatypes } from '../formats/datatypes/datatype-registry.js';
import type { Datatypes } from '../formats/datatypes/datatypes.js';
import type { Toolbox } from '../toolbox/tool.js';
import type { NodeCore } from './core.js';
import { createLibraryHost, createShareableItemDeps } from './data-services.js';

interface ImportServices {
  histories: Histories;
  toolbox: Toolbox;
  datatypes: Datatypes;
}

export function createGalaxyImportCommands(core: NodeCore, running?: ImportServices): GalaxyImportCommands {
  const { options, store, log, blobs, accounts, placement, neighbours, institutions, importedServers } = core;
  const { clock, random, hasher } = core.runtime;
  const common = { store, placement, clock, signer: core.key, dataFolder: core.folder.path };
  return new GalaxyImportCommands({
    ...common,
    async openRunDeps() {
      const { histories, toolbox, datatypes } = running ?? (await openStoppedNodeServices(core));
      return {
        ...{ ...common, log, blobs, accounts, institutions, importedServers, random, histories, toolbox, datatypes },
        config: core.live,
        libraryHost: createLibraryHost(core),
        directory: neighbours.directory,
        network: () => neighbours.now,
        sealer: core.keyRing,
        passwords: new PasswordHashingService(options.passwordHashing, hasher),
        providers: options['openid.providers'],
        sharedFolder: options['storage.sharedFolder'],
        storageFolders: blobs.folders?.paths ?? [],
        isInNetwork: core.membership.record !== undefined,
        isErased: core.tombstones.has,
        isOwnUser: core.isOwnUser,
        isLocalOnly: (account) => placement.isLocalOnly(account),
      };
    },
  });
}

async function openStoppedNodeServices(core: NodeCore): Promise<ImportServices> {
  const { openToolbox } = await import('../commands/tool-admin/toolbox-offline.js');
  const { toolbox } = await openToolbox(core.options, core.folder.path, core.runtime.logger);
  const histories = new Histories({ ...createShareableItemDeps(core), activity: NO_LIVE_JOB_STATES });
  return { histories, toolbox, datatypes: createDatatypes() };
}
