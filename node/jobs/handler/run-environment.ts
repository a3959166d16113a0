/** Creates the environment variables and the folder of a run. */
import { existsSync, mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join, resolve, sep } from 'node:path';
import { extraFilesFolder } from '../outputs/collect.js';
import { getJobRunStateFolder, WANTED_RUN_FILE, writeJobRunMarkerFile } from '../run-folder/run-state.js';
import { linkSharedRun } from '../run-folder/shared-run.js';
import {
  getJobRunFolderPaths,
  isConfinedAsUntrusted,
  JOB_PROCESS_MARKER_ENV_VARIABLE,
  type JobRunSpec,
} from '../run-spec.js';
import { UNPROBED_MACHINE } from '../runners/machine-probe.js';
import { addProgramChecks } from '../runners/program-checks.js';
import type { ToolCommandWorkload } from '../runners/start.js';
import { buildAliasScript, WRAPPER_JOB_VARIABLES } from '../runners/wrapper-environment.js';

/** Builds a tool's environment. Only PATH is taken from the node's environment, which may contain secrets. */
export function buildToolEnvVarsWithSearchPath(
  spec: JobRunSpec,
  path: string,
  own: Record<string, string> = {},
): Record<string, string> {
  const { folder, work } = spec;
  const { home, temporary } = getJobRunFolderPaths(folder);
  return {
    PATH: path,
    ...(work.kind === 'command' && work.hasWrapperEnvironment ? WRAPPER_JOB_VARIABLES : { LC_ALL: 'C' }),
    HOME: sharedHomeOf(spec) ?? home,
    _GALAXY_JOB_HOME_DIR: home,
    _GALAXY_JOB_TMP_DIR: temporary,
    TMPDIR: temporary,
    TMP: temporary,
    TEMP: temporary,
    GALAXY_SLOTS: String(spec.cores),
    GALAXY_MEMORY_MB: String(spec.memoryMb),
    GALAXY_MEMORY_MB_PER_SLOT: String(Math.floor(spec.memoryMb / spec.cores)),
    ...(work.kind === 'command' ? work.environment : {}),
    ...own,
    [JOB_PROCESS_MARKER_ENV_VARIABLE]: folder,
  };
}

/** Returns the shared HOME folder if the tool uses it. Confined tools never do, because other users' jobs share it. */
function sharedHomeOf({ work }: JobRunSpec): string | undefined {
  if (work.kind !== 'command' || work.command.home !== 'shared') return undefined;
  return isConfinedAsUntrusted(work.place) ? undefined : work.sharedHome;
}

/** Creates a run's folder. Synchronous on purpose: awaiting each small call would delay the start of the job. */
export function createJobRunFolder({ folder }: JobRunSpec): void {
  const paths = getJobRunFolderPaths(folder);
  createEmptyFolder(folder);
  for (const one of [paths.working, paths.outputs, paths.temporary, paths.home]) mkdirSync(one, { mode: 0o700 });
}

/** Whether the run's folder does not exist yet. */
export function isJobRunFolderMissing({ folder }: JobRunSpec): boolean {
  return !existsSync(folder);
}

/**
 * Creates a tool run's folder with its script, config files and input links, and the run's state folder. With
 * `hasEmptyFolders`, only the files are missing.
 */
export function createToolRunFolder(
  spec: JobRunSpec,
  work: ToolCommandWorkload,
  probe = UNPROBED_MACHINE,
  hasEmptyFolders = false,
): void {
  const { outputs, links = [] } = work;
  const { folder, localPath } = spec;
  const paths = getJobRunFolderPaths(folder);
  // An interactive tool is stopped by a signal to its programs, which is no crash.
  const command = work.command.entryPoints ? work.command : addProgramChecks(work.command, paths.programFaults);
  if (localPath !== undefined) {
    // Create the link first, because removing the run finds the shared part through it.
    linkSharedRun(localPath, folder);
    createEmptyFolder(getJobRunStateFolder(localPath));
  }
  if (!hasEmptyFolders) {
    createJobRunFolder(spec);
    createEmptyFolder(getJobRunStateFolder(folder));
  }
  if (localPath !== undefined) writeJobRunMarkerFile(folder, WANTED_RUN_FILE);
  for (const { path, target } of links) symlinkSync(target, insideFolder(folder, path));
  for (const { file, precreateFolder } of outputs)
    if (precreateFolder) mkdirSync(extraFilesFolder(file), { mode: 0o700 });
  writeFileSync(paths.script, command.script, { mode: 0o600 });
  if (work.hasWrapperEnvironment && (!probe.hasPython || work.renamedPrograms)) {
    mkdirSync(paths.commands, { mode: 0o700 });
    for (const [name, program] of Object.entries({ python: 'python3', ...work.renamedPrograms }))
      writeFileSync(insideFolder(folder, join(paths.commands, name)), buildAliasScript(program), { mode: 0o700 });
  }
  for (const file of command.configFiles) {
    writeFileSync(insideFolder(folder, resolve(paths.working, file.path)), file.text, { mode: 0o600 });
  }
}

/** Creates an empty folder. Tries `mkdir` first, which is cheaper because the folder rarely exists. */
function createEmptyFolder(folder: string): void {
  try {
    mkdirSync(folder, { mode: 0o700 });
  } catch {
    rmSync(folder, { recursive: true, force: true });
    mkdirSync(folder, { recursive: true, mode: 0o700 });
  }
}

function insideFolder(folder: string, file: string): string {
  if (!file.startsWith(folder + sep))
    throw new Error(`the wrapper's configuration file ${file} is outside the job's folder`);
  mkdirSync(join(file, '..'), { recursive: true });
  return file;
}
