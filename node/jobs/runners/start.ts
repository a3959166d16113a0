/**
 * Builds the command that starts a run's script (directly, isolated, in a sandbox or in a container) after the
 * administrator's set-up code, and writes the required files to the run's folder.
 */
import { existsSync, lstatSync, mkdirSync, readlinkSync, rmSync } from 'node:fs';
import { dirname } from 'node:path';
import { quoteForShell } from '../../../protocol/runtime/text/shell.js';
import { WRAPPER_SCRIPT_HEADER } from '../../toolbox/rendering/script-header.js';
import { hasImageStore } from '../../toolbox/requirements/requirement-engine.js';
import { createPrivateFolders, PRIVATE_FOLDERS } from '../isolation/private-folders.js';
import { BASIC_SETTINGS, expandSystemPaths, SYSTEM_FOLDERS } from '../isolation/system-paths.js';
import type { SystemView } from '../isolation/system-view.js';
import { writeFileWithoutFollowingLink } from '../run-folder/work-files.js';
import type { JobRunSpec, JobRunWorkload, SandboxOrContainer } from '../run-spec.js';
import { getJobRunFolderPaths, isConfinedAsUntrusted, usesEngineCgroups } from '../run-spec.js';
import { buildIsolatedBatchCommand } from './batch-isolation.js';
import { withDefaultSignals } from './bubblewrap.js';
import { buildContainerCommand } from './container.js';
import { buildEnvironmentScript, buildSandboxEntryScript, type SandboxedJobLaunchRequest } from './enclosed.js';
import { buildIsolatedCommand } from './isolated-start.js';
import { type MachineProbe, UNPROBED_MACHINE } from './machine-probe.js';
import { buildContainerOomCheck } from './resource-limits.js';
import { buildSandboxCommand, type SandboxSystemFolder } from './sandbox.js';
import { canDisableUserNamespaces } from './sandbox-program.js';
import { quoteShellArguments } from './supervisor.js';
import { buildByteLocaleChoice, buildWrapperPrelude } from './wrapper-environment.js';

export type ToolCommandWorkload = Extract<JobRunWorkload, { kind: 'command' }>;

export interface JobLaunchCommand {
  argv: string[];
  /** Shell code that runs on a batch job's machine, and sets the positional parameters that follow `argv`. */
  argumentsScript?: string | undefined;
  environment: Record<string, string>;
  /** Command that stops anything that outlives the process, such as a container. */
  end?: string[] | undefined;
}

export interface JobScriptLaunchRequest {
  script: string;
  cwd: string;
  /** The script's environment variables, including PATH. */
  environment: Record<string, string>;
  purpose: SandboxedJobLaunchRequest['purpose'];
  /** What the script's start need not find out about its machine. */
  probe?: MachineProbe;
  /** What the handler knows of the system's part of the sandbox. */
  system?: SystemView;
}

const CAN_SWITCH_TO_BASH = `[ -z "\${BASH_VERSION:-}" ] && command -v bash >/dev/null 2>&1`;
const BASH = `if ${CAN_SWITCH_TO_BASH}; then exec bash "$0"; fi`;

export function prepareLaunchCommand(
  spec: JobRunSpec,
  work: ToolCommandWorkload,
  start: JobScriptLaunchRequest,
): JobLaunchCommand {
  const paths = getJobRunFolderPaths(spec.folder);
  const { place } = work;
  const { environment, cwd, purpose } = start;
  const preparation = prepareSetUp(spec, work, start);
  if (work.isolation && work.setUp === undefined) {
    // The sandbox's first shell does it all. Set-up code needs a shell of its own, which signals can reach.
    const exec = buildScriptExec(work, start, withDefaultSignals(work.isolation.bubblewrap, []));
    return buildIsolatedCommand(spec.folder, work.isolation, start, [...preparation, exec].join('\n'));
  }
  const script = preparation.length === 0 ? start.script : `${paths.setUp}.first`;
  if (preparation.length > 0)
    writeFileWithoutFollowingLink(script, [...preparation, buildScriptExec(work, start, []), ''].join('\n'));
  if (work.isolation) return buildIsolatedCommand(spec.folder, work.isolation, { ...start, script });
  if (work.batchIsolation)
    return buildIsolatedBatchCommand(
      spec.folder,
      work.batchIsolation,
      { ...start, script },
      work.copiesInputs === true,
    );
  if (place === undefined) return { argv: ['/bin/sh', script], environment };
  rmSync(paths.entered, { force: true });
  const hasOwnCgroup = place.kind === 'container' && hasImageStore(place.engine) && place.limits;
  const onExit = hasOwnCgroup ? buildContainerOomCheck(spec.folder).inside : undefined;
  const usage = purpose === 'tool' && usesEngineCgroups(work) ? paths.containerUsage : undefined;
  const { PATH: ownPath = '' } = environment;
  const { searchPath: PATH = ownPath } = place;
  const setPath = place.kind === 'sandbox' && PATH !== ownPath ? `export PATH=${quoteForShell(ownPath)}\n` : '';
  writeFileWithoutFollowingLink(paths.environment, buildEnvironmentScript(environment) + setPath);
  writeFileWithoutFollowingLink(
    paths.entry,
    buildSandboxEntryScript({ entered: paths.entered, environment: paths.environment, script, onExit, usage }),
  );
  const { sharedHome } = work;
  const writes = isConfinedAsUntrusted(place) || sharedHome === undefined ? [] : [sharedHome];
  for (const folder of writes) mkdirSync(folder, { recursive: true, mode: 0o700 });
  const privateFolders = createPrivateFolders(spec.folder, listPrivateTargets(spec, place, purpose));
  const run: SandboxedJobLaunchRequest = { spec, purpose, cwd, writes, privateFolders, entry: paths.entry };
  const existing: SandboxOrContainer = { ...place, reads: place.reads.filter((path) => existsSync(path)) };
  if (existing.kind === 'sandbox') {
    return {
      argv: buildSandboxCommand(run, existing, listSandboxSystemFolders(), PATH, canDisableUserNamespaces(PATH)),
      environment: { PATH },
    };
  }
  const user = { uid: process.getuid?.() ?? 0, gid: process.getgid?.() ?? 0 };
  const command = buildContainerCommand(run, existing, user);
  return { ...command, environment: { PATH, ...command.environment } };
}

/** Returns the temporary folders for which a sandbox or container gets a new folder of the run. */
function listPrivateTargets(
  { batch }: JobRunSpec,
  place: SandboxOrContainer,
  purpose: JobScriptLaunchRequest['purpose'],
): string[] {
  const words = place.kind === 'container' ? (place.arguments ?? []) : [];
  // An engine rejects a second mount at the same path, and the administrator's own takes precedence.
  const isMounted = (at: string) => place.reads.includes(at) || words.some((word) => word.split(/[:=,]/).includes(at));
  // On a cluster, the run's folder is on a network file system, so the engine's private shared memory is better.
  const hasEngineMemory = batch !== undefined || words.some((word) => /^--(shm-size|ipc)\b/.test(word));
  return PRIVATE_FOLDERS.filter((at) =>
    at === '/tmp' ? purpose !== 'tool' : !isMounted(at) && !(at === '/dev/shm' && hasEngineMemory),
  );
}

/** Returns why the tool never started, or undefined if it did. `lastWords` lazily reads the tail of stderr. */
export function describeLaunchFailure(
  spec: JobRunSpec,
  work: ToolCommandWorkload,
  { exitCode, lastWords }: { exitCode: number | null; lastWords: () => string },
): string | undefined {
  const paths = getJobRunFolderPaths(spec.folder);
  const { place } = work;
  // A marker file shows that the sandbox or container started. Check it only on failure, because a successful tool may
  // have emptied its temporary folder.
  const mark = work.isolation || work.batchIsolation ? paths.shellLog : place && paths.entered;
  if (mark !== undefined && exitCode !== 0 && !existsSync(mark)) {
    const errorLine = lastLine(lastWords());
    const reason = errorLine === '' ? '' : `: ${errorLine.replace(/\.$/, '')}`;
    if (place?.kind !== 'container') return `The sandbox for this tool could not be started${reason}.`;
    const { engine, image } = place;
    const isAbsent = !place.pull && hasImageStore(engine) && /image/i.test(errorLine);
    const hint = isAbsent
      ? ` The image of this tool is not downloaded automatically; ask the administrator to run "${engine} pull ${image}".`
      : '';
    return `The container for this tool (${engine}, ${image}) could not be started${reason}.${hint}`;
  }
  if (work.storageProbes !== undefined && existsSync(paths.storageMissing)) {
    const remedy = "Ask the administrator to mount it at the same path on the cluster's machines.";
    return `The job could not read its inputs: ${lastLine(lastWords())}. ${remedy}`;
  }
  if (work.setUp !== undefined && existsSync(paths.setUpFailed)) {
    const errorLine = lastLine(lastWords());
    return `The programs of this tool could not be set up on this node${errorLine === '' ? '' : `: ${errorLine.replace(/\.$/, '')}`}.`;
  }
  return undefined;
}

/**
 * Whether the reason from `describeLaunchFailure` is a path that was removed between the planning of the mounts and the
 * start.
 */
export function isVanishedMountError(reason: string): boolean {
  return /bwrap: Can't .*: (No such file or directory|Read-only file system)/.test(reason);
}

/**
 * Returns the lines of shell code that prepare the script's environment, and writes the administrator's set-up code,
 * which they source in bash if available, like tools.
 */
function prepareSetUp(
  spec: JobRunSpec,
  work: ToolCommandWorkload,
  { purpose, probe = UNPROBED_MACHINE }: JobScriptLaunchRequest,
): string[] {
  const paths = getJobRunFolderPaths(spec.folder);
  const lines: string[] = [];
  // A missing input must not go unnoticed, as it would in the first command of a pipeline.
  for (const input of purpose === 'tool' ? (work.storageProbes ?? []) : []) {
    const problem = quoteForShell(`the storage folder ${dirname(dirname(dirname(input)))} is missing on `);
    const fail = `echo ${problem}"$(uname -n)" >&2; : >${quoteForShell(paths.storageMissing)}; exit 1`;
    lines.push(`[ -f ${quoteForShell(input)} ] || { ${fail}; }`);
  }
  if (work.setUp !== undefined) {
    writeFileWithoutFollowingLink(paths.setUp, work.setUp);
    const failed = quoteForShell(paths.setUpFailed);
    lines.push(BASH, `trap ': >${failed}' EXIT`, `_GALAXY_JOB_DIR=${quoteForShell(spec.folder)} _galaxy_start=$PWD`);
    // As in Galaxy, the set-up code can change the directory without moving the tool.
    lines.push(`. ${quoteForShell(paths.setUp)} && cd "$_galaxy_start" || exit 1`, 'trap - EXIT');
  }
  if (work.hasWrapperEnvironment && purpose !== 'index')
    lines.push(buildWrapperPrelude(paths.commands, work.renamedPrograms !== undefined, probe.hasUtf8Locale));
  if (work.textInputs && purpose === 'tool') lines.push(buildByteLocaleChoice(paths.byteLocale));
  return lines;
}

/** Builds the shell code that executes the script, without the `sh` that a wrapper's header would only replace. */
function buildScriptExec(
  { command }: ToolCommandWorkload,
  { script, purpose }: JobScriptLaunchRequest,
  prefix: readonly string[],
): string {
  const execWith = (shell: string) => `exec ${quoteShellArguments([...prefix, shell, script])}`;
  if (purpose !== 'tool' || !command.script.startsWith(WRAPPER_SCRIPT_HEADER)) return execWith('/bin/sh');
  return `if ${CAN_SWITCH_TO_BASH}; then ${execWith('bash')}; fi\n${execWith('/bin/sh')}`;
}

function lastLine(text: string): string {
  return text.trim().split('\n').at(-1)?.trim().slice(0, 500) ?? '';
}

/** Lists the system folders to mount. /bin and similar are folders on some systems, and links into /usr on others. */
export function listSandboxSystemFolders(): SandboxSystemFolder[] {
  const folders: SandboxSystemFolder[] = [];
  for (const path of SYSTEM_FOLDERS) {
    const stat = lstatSync(path, { throwIfNoEntry: false });
    if (stat?.isSymbolicLink()) folders.push({ path, link: readlinkSync(path) });
    else if (stat?.isDirectory()) folders.push({ path });
  }
  const settings = expandSystemPaths(BASIC_SETTINGS).filter((path) => existsSync(path));
  return [...folders, ...settings.map((path) => ({ path }))];
}
