/** Derives from a node's options which paths its jobs may read and write. Called by job-services.ts. */
import { basename, isAbsolute, join } from 'node:path';
import { prepareFallbackSocketFolder } from '../../protocol/runtime/control.js';
import { packageRoot } from '../../protocol/runtime/package.js';
import { SOCKETS_HIDDEN_IN_REHEARSAL } from '../import/rehearsal.js';
import type { JobIsolationOptions } from '../jobs/isolation/job-isolation.js';
import { listSystemPathsHiddenFromJobs } from '../jobs/isolation/machine-paths.js';
import { getJobSearchPath } from '../toolbox/requirements/job-path.js';
import { TOOL_PATHS_IN_DATA_FOLDER } from '../toolbox/tool-folders.js';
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
  const programFolders = getJobSearchPath().split(':').filter(isAbsolute);
  // Paths that jobs are explicitly allowed to read. Most paths are readable anyway, but these may be inside a folder
  // that is hidden from jobs or writable by them.
  const read = [
    packageRoot(),
    process.execPath,
    programFolders,
    folder.file(TOOL_PATHS_IN_DATA_FOLDER.installed),
    folder.file(TOOL_PATHS_IN_DATA_FOLDER.tables),
    managedFolder,
    options['tools.folders'],
    options['tools.dataTables'],
    options['tools.conda'] ?? folder.file(TOOL_PATHS_IN_DATA_FOLDER.conda),
    options['tools.condaReadOnly'],
    options['tools.container']?.folder,
    options['tools.container']?.readable,
    options['client.folder'],
    options['tours.folder'],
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
    libraryFolders: programFolders.flatMap(getSiblingLibraryFolders),
    defaults: {
      read: read.flatMap((paths) => paths ?? []),
      write: [],
      hidden: hidden.flatMap((paths) => paths ?? []),
    },
    added: { read: options['jobs.readable'], write: options['jobs.writable'], hidden: options['jobs.hidden'] },
  };
}

function getSiblingLibraryFolders(programFolder: string): string[] {
  if (basename(programFolder) !== 'bin') return [];
  return ['lib', 'lib64', 'libexec', 'share'].map((name) => join(programFolder, '..', name));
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
