/** Derives from a node's options which paths its jobs may read and write. Called by job-services.ts. */
import { homedir } from 'node:os';
import { isAbsolute, join, resolve } from 'node:path';
import { prepareFallbackSocketFolder } from '../../protocol/runtime/control.js';
import { packageRoot } from '../../protocol/runtime/package.js';
import { SOCKETS_HIDDEN_IN_REHEARSAL } from '../import/rehearsal.js';
import type { JobIsolationOptions } from '../jobs/isolation/job-isolation.js';
import { listSystemPathsHiddenFromJobs } from '../jobs/isolation/machine-paths.js';
import { PACKAGE_PARTS } from '../jobs/isolation/program-paths.js';
import { getJobSearchPath } from '../toolbox/requirements/job-path.js';
import { TOOL_PATHS_IN_DATA_FOLDER } from '../toolbox/tool-folders.js';
import { findRealPath } from '../volunteer/visible-paths.js';
import type { NodeCore } from './core.js';

interface IsolationSources {
  options: NodeCore['options'];
  folder: Pick<NodeCore['folder'], 'path' | 'file'>;
  runtime: Pick<NodeCore['runtime'], 'sources'>;
  /** Absent in a command that runs jobs without opening the node's database. */
  fileSourceCatalog?: Pick<NodeCore['fileSourceCatalog'], 'exposedFolders'>;
}

export function getJobIsolationOptions(sources: IsolationSources): JobIsolationOptions {
  const { options, folder, runtime, fileSourceCatalog: catalog } = sources;
  const managedFolder = options['tools.dataManagerFolder'] ?? folder.file(TOOL_PATHS_IN_DATA_FOLDER.managed);
  // Besides these, a job sees only the system, the programs that it may call, and its own files.
  const read = [
    process.execPath,
    folder.file(TOOL_PATHS_IN_DATA_FOLDER.installed),
    folder.file(TOOL_PATHS_IN_DATA_FOLDER.tables),
    managedFolder,
    options['tools.folders'],
    options['tools.dataTables'],
    options['tools.conda'] ?? folder.file(TOOL_PATHS_IN_DATA_FOLDER.conda),
    options['tools.condaReadOnly'],
    options['tools.container']?.folder,
    options['tools.container']?.readable,
  ];
  const hidden = [
    options['storage.sharedFolder'],
    prepareFallbackSocketFolder(folder.path),
    runtime.sources.file,
    findSecretFiles(options),
    listSystemPathsHiddenFromJobs(process.env),
    options.rehearsal ? SOCKETS_HIDDEN_IN_REHEARSAL : [],
  ];
  return {
    mode: options['jobs.isolation'],
    ...(options.rehearsal && { mode: 'required', isOffline: true }),
    dataFolder: folder.path,
    managedFolder,
    fileSources:
      catalog?.exposedFolders ??
      options['uploads.fileSources'].flatMap((source) => ('folder' in source ? source.folder : [])),
    searchFolders: getJobSearchPath()
      .split(':')
      .filter(isAbsolute)
      .map((path) => resolve(path)),
    // A user without a home folder has `/` as HOME.
    homes: [homedir(), findRealPath(homedir()) ?? '/'].filter((path) => path !== '/'),
    ownFolders: [packageRoot(), options['client.folder'], options['tours.folder']].flatMap((path) => path ?? []),
    packageParts: PACKAGE_PARTS.map((part) => join(packageRoot(), part)),
    defaults: {
      read: read.flatMap((paths) => paths ?? []),
      write: [],
      hidden: hidden.flatMap((paths) => paths ?? []),
    },
    added: { read: options['jobs.readable'], write: options['jobs.writable'], hidden: options['jobs.hidden'] },
  };
}

/**
 * Returns the paths in all options and nested keys whose name ends in "File". They are treated as secrets, so a new
 * option is hidden from jobs automatically.
 */
function findSecretFiles(value: unknown): string[] {
  if (typeof value !== 'object' || value === null) return [];
  return Object.entries(value).flatMap(([name, inner]) =>
    typeof inner === 'string' && name.endsWith('File') ? [inner] : findSecretFiles(inner),
  );
}
