/** Builds the service for users' own file sources, and keeps its templates current. Called by services.ts. */
import { InstitutionKeys } from '../accounts/institution/institution-keys.js';
import type { FileSourceTemplate } from '../data/file-sources/own/template.js';
import { UserSources } from '../data/file-sources/own/user-sources.js';
import { checkFileSource, forgetHostKeys, getFileSourceDeps } from '../data/file-sources/sources.js';
import type { AdminFiles } from '../formats/admin-files.js';
import { logConfigProblems } from '../formats/config-problems.js';
import type { NodeOptions } from '../options.js';
import type { NodeCore } from './core.js';
import { listOwnFolders, registerKnownUsers } from './file-source-catalog.js';

/** Returns undefined if no file is configured. */
async function loadSourceTemplates(options: NodeOptions, adminFiles: AdminFiles) {
  const file = options['uploads.fileSourceTemplates'];
  if (file === null) return undefined;
  const { readTemplateFile } = await import('../data/file-sources/own/template-file.js');
  return readTemplateFile(file, process.env, adminFiles);
}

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
    ids,
    clock,
    random,
  });
  let fromFile: FileSourceTemplate[] = [];
  const offerTemplates = () => {
    userSources.resolver.templates = [...fromFile, ...core.fileSourceCatalog.conf.templates];
    return {};
  };
  live.follow(offerTemplates);
  core.fileSourceCatalog.useProvider(userSources.resolver);
  const prepare = (next: NodeOptions) =>
    core.adminFiles.prepareChange(async (adminFiles) => {
      const loaded = await loadSourceTemplates(next, adminFiles);
      return () => {
        logConfigProblems(logger, loaded?.problems ?? []);
        fromFile = loaded?.templates ?? [];
        offerTemplates();
        // Jobs must not see the templates' folders.
        live.recompute();
        return registerKnownUsers(core);
      };
    });
  await (await prepare(options))();
  live.prepare(['uploads.fileSourceTemplates'], prepare);
  return { userSources, institutionKeys };
}
