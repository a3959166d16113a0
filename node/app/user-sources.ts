/** Builds the service for users' own file sources. Called by services.ts. */

import { InstitutionKeys } from '../accounts/institution/institution-keys.js';
import { OfferedTemplates } from '../data/file-sources/own/offered-templates.js';
import { UserSources } from '../data/file-sources/own/user-sources.js';
import { endSourceConnections } from '../data/file-sources/source-logins.js';
import { checkFileSource, forgetHostKeys, getFileSourceDeps } from '../data/file-sources/sources.js';
import type { NodeOptions } from '../options.js';
import type { NodeCore } from './core.js';
import { listOwnFolders, registerKnownUsers } from './file-source-catalog.js';

export async function createUserSourceServices(core: NodeCore) {
  const { options, live, key, institutions, keyRing, ids, isOwnUser } = core;
  const { clock, random, logger } = core.runtime;
  const institutionKeys = new InstitutionKeys({ key, institutions, random, clock, logger });
  const userSources = new UserSources({
    accountLog: core.log,
    institutionKeys,
    keyRing,
    isOwnUser,
    personal: core.fileSourceCatalog.deps.personal,
    ownFolders: () => listOwnFolders({ ...options, dataFolder: core.folder.path }),
    checkSource: (source) => checkFileSource(getFileSourceDeps({ clock, options }), source),
    forgetHostKeys: (id, owner) => forgetHostKeys(getFileSourceDeps({ clock, options }), id, owner),
    endConnections: (id, owner) => endSourceConnections(getFileSourceDeps({ clock, options }), owner, id),
    ids,
    clock,
    random,
  });
  const templates = new OfferedTemplates({
    resolver: userSources.resolver,
    catalog: core.fileSourceCatalog,
    adminFiles: core.adminFiles,
    environment: process.env,
    onLoaded: () => {
      // Jobs must not see the templates' folders.
      live.recompute();
      return registerKnownUsers(core);
    },
    logger,
  });
  live.follow(() => {
    templates.refresh();
    return {};
  });
  core.fileSourceCatalog.useProvider(userSources.resolver);
  const prepare = (next: NodeOptions) => templates.prepare(next['uploads.fileSourceTemplates']);
  await (await prepare(options))();
  live.prepare(['uploads.fileSourceTemplates'], prepare);
  return { userSources, institutionKeys };
}
