/** What an ordinary run and one with `--missed` share: the context of the conversion, and the import of the setup. */
import { createImportedRoles } from './accounts/roles.js';
import type { GalaxyImportContext, ImportFinding } from './context.js';
import { createDatasetFileSource, type GalaxyFileSource } from './files/file-source.js';
import { readObjectStoreConfig } from './files/store-config.js';
import { listNodeFolders } from './link-folders.js';
import type { PreparedImport } from './preparation.js';
import type { ImportProgressReporter } from './progress.js';
import type { GalaxyImportDeps, ImportRequest } from './request.js';
import {
  applyGalaxySetup,
  type GalaxySetupPlan,
  type GalaxySetupReport,
  planGalaxySetup,
} from './setup/galaxy-setup.js';

export interface StartedImport extends PreparedImport {
  request: ImportRequest;
  progress: ImportProgressReporter;
  signal: AbortSignal;
}

/** The problems of the setup that the administrator can solve before the next run. */
const TEMPORARY_SETUP_RULES = ['setup-failed', 'shed-conf-missing'];

/** @throws `import-files/bad-config`, `import-files/no-store` */
export function createImportContext(
  { clock, blobs, store, ...deps }: GalaxyImportDeps,
  { request, ids, settings, environment, database, state, linkFolders, progress, signal }: StartedImport,
  accountOf: GalaxyImportContext['accountOf'],
): { context: GalaxyImportContext; files: GalaxyFileSource } {
  const files = createDatasetFileSource(
    { clock, blobs, store, settings, environment, database, signal, onProgress: progress.addBytes },
    {
      ...{ server: ids.server, isDryRun: request.mode !== 'import', isInPlace: request.inPlace },
      nodeFolders: listNodeFolders(deps),
      links: linkFolders,
    },
  );
  const base = { ...ids, settings, database, accountOf, signal };
  const context = {
    ...base,
    quotaSources: readObjectStoreConfig(settings, environment).quotaSources,
    ...{ roles: createImportedRoles(base), files, node: deps.signer.peerId, now: clock.now() },
    ...{ run: state.runs, isFinal: request.finish || request.missed },
  };
  return { context, files };
}

/** Applies the old server's setup. A dry run only plans it, and returns that plan too. */
export async function bringSetup(
  { dataFolder, config, toolbox, datatypes }: GalaxyImportDeps,
  { request, settings, database, open }: StartedImport,
  { server, now, signal }: GalaxyImportContext,
  report: (finding: ImportFinding) => void,
): Promise<{ setup: Omit<GalaxySetupReport, 'findings'>; setupPlan: GalaxySetupPlan | undefined }> {
  const isSeparate = settings.installDatabaseUrl !== settings.databaseUrl;
  const installDatabase = isSeparate ? await open(settings.installDatabaseUrl) : database;
  const deps = { dataFolder, config, toolbox, datatypes };
  const source = { server, settings, database, installDatabase, now, signal, isLimitedToTools: request.missed };
  let setupPlan: GalaxySetupPlan | undefined;
  const { findings, ...setup } = await (request.mode === 'import'
    ? applyGalaxySetup(deps, source)
    : planGalaxySetup(deps, source, (plan) => {
        setupPlan = plan;
      }));
  for (const finding of findings)
    report(TEMPORARY_SETUP_RULES.includes(finding.rule) ? { ...finding, isTemporary: true } : finding);
  return { setup, setupPlan };
}
