/**
 * A routing target (a job_conf environment, or a TPV destination evaluated for one job) and the resources it provides.
 */

import { quoteForShell } from '../../../protocol/runtime/text/shell.js';
import { ANY_BATCH_SYSTEM, BATCH_SYSTEM_IDS, type BatchSystemId } from '../batch-systems.js';
import type { JobDestination } from '../destination.js';
import { parseCoreCount, parseNativeSpecification, parseWalltimeMs } from './native-specification.js';
import type { JobRoutingConfigProblem, JobRoutingFileLocation } from './problems.js';
import type { JobConfEnvItem, JobResubmitRule } from './settings.js';
import { parseSubmitParams, removeAssignedGpus } from './submit-commands.js';
import type { JobRoutingDefaults } from './types.js';

export interface JobConfOrTpvDestination {
  id: string;
  place: JobRoutingFileLocation;
  runner: string | undefined;
  tags: readonly string[];
  cores?: number | undefined;
  memoryGb?: number | undefined;
  gpus?: number | undefined;
  params: ReadonlyMap<string, string>;
  /**
   * Evaluates the parameters that are HTCondor's submit commands. Only its destinations do, so that a fault in one
   * stops no other job.
   * @throws `JobRoutingAbort`
   */
  submitParams?(): ReadonlyMap<string, string>;
  env: readonly JobConfEnvItem[];
  /**
   * Evaluates the target's resubmit rules.
   * @throws `JobRoutingAbort`
   */
  resubmit(): (JobResubmitRule & { place: JobRoutingFileLocation })[];
}

/**
 * Runner kinds by job_conf name. `drmaa` is an unidentified batch system; `other` holds an unsupported `load` value.
 */
export type RunnerKindsByName = ReadonlyMap<string, JobDestination['runner'] | 'drmaa' | { other: string }>;

export type JobDestinationResources = Omit<JobDestination, 'claim' | 'outputBytesMax'>;
export type JobDestinationConfigProblem = Pick<JobRoutingConfigProblem, 'level' | 'message'>;

const invalid = (message: string): JobDestinationConfigProblem => ({ level: 'error', message });

const RUNNER_NAMES = ['local', ...BATCH_SYSTEM_IDS].join(', ');

/** Applies a destination's settings for each batch system. */
const BATCH_SETTINGS: Record<
  BatchSystemId,
  (
    provision: JobDestinationResources,
    target: JobConfOrTpvDestination,
  ) => JobDestinationResources | JobDestinationConfigProblem
> = { slurm: bySlurm, condor: byHtcondor };

export function formatUnknownJobEnvironmentMessage(name: string): string {
  return `There is no environment with the id or tag ${name}. Add it, or use an existing one.`;
}

/** Resolves a runner name. DRMAA counts as Slurm if `specification` has long options, which only Slurm uses. */
export function resolveRunnerKind(
  name: string | undefined,
  specification: string,
  runners: RunnerKindsByName,
): JobDestination['runner'] | JobDestinationConfigProblem {
  if (name === undefined) return invalid(`No runner is specified. Add \`runner\` with one of ${RUNNER_NAMES}.`);
  const kind = runners.get(name);
  if (typeof kind === 'string' && kind !== 'drmaa') return kind;
  if (kind === 'drmaa' && /(^|\s)--[a-z]/.test(specification)) return 'slurm';
  if (kind === undefined) return invalid(`The runner ${name} is not defined in job_conf. Use one of ${RUNNER_NAMES}.`);
  const what = kind === 'drmaa' ? 'DRMAA, and does not appear to use Slurm' : kind.other;
  return {
    level: 'waits',
    message: `The runner ${name} is ${what}. Use a local runner, or one for ${ANY_BATCH_SYSTEM}.`,
  };
}

export function resolveDestinationResources(
  target: JobConfOrTpvDestination,
  runners: RunnerKindsByName,
  defaults: JobRoutingDefaults,
): JobDestinationResources | JobDestinationConfigProblem {
  const specification = target.params.get('native_specification') ?? '';
  const institution = target.params.get('remote_institution');
  if (institution !== undefined) return atInstitution(institution.trim(), target, runners, defaults);
  const runner = resolveRunnerKind(target.runner, specification, runners);
  if (typeof runner !== 'string') return runner;
  const docker = target.params.get('docker_run_extra_arguments') ?? '';
  const singularity = target.params.get('singularity_run_extra_arguments') ?? '';
  const provision: JobDestinationResources = {
    environment: target.id,
    runner,
    cores: target.cores === undefined ? defaults.cores : Math.max(1, Math.ceil(target.cores)),
    memoryMb: target.memoryGb ? Math.ceil(target.memoryGb * 1024) : defaults.memoryMb,
    gpus: Math.ceil(target.gpus ?? 0),
    walltimeMs: defaults.walltimeMs,
    ...variablesOf(target.env),
    submitArguments: [],
    ...((docker || singularity) && { engineArguments: { docker, singularity } }),
  };
  const isolation = target.params.get('job_isolation');
  if (isolation !== undefined) {
    if (!/^(off|false)$/i.test(isolation))
      return invalid(`Invalid job_isolation "${isolation}". Use off, or remove it.`);
    if (runner === 'local')
      return invalid(`job_isolation applies only to ${ANY_BATCH_SYSTEM}. Use the option jobs.isolation instead.`);
    provision.isUnisolated = true;
  }
  return runner === 'local' ? locally(provision, target.params) : BATCH_SETTINGS[runner](provision, target);
}

/** Returns why a destination with this runner cannot name an institution at present, if so. */
export function checkRemoteDestination(
  runner: string | undefined,
  runners: RunnerKindsByName,
  { isOffloadOff }: JobRoutingDefaults,
): JobDestinationConfigProblem | undefined {
  if (runner !== undefined && typeof runners.get(runner) === 'string')
    return invalid(`remote_institution conflicts with the runner ${runner}. Remove one of them.`);
  if (!isOffloadOff) return undefined;
  return { level: 'waits', message: 'remote_institution needs the option jobs.offload. Turn it on.' };
}

/** Only the resources are read. Everything else describes a machine, and is up to the other institution's rules. */
function atInstitution(
  institution: string,
  target: JobConfOrTpvDestination,
  runners: RunnerKindsByName,
  defaults: JobRoutingDefaults,
): JobDestinationResources | JobDestinationConfigProblem {
  if (institution === '') return invalid('remote_institution is empty. Name a member of the network.');
  const problem = checkRemoteDestination(target.runner, runners, defaults);
  if (problem) return problem;
  const params = new Map([...target.params].filter(([key]) => !['remote_institution', 'job_isolation'].includes(key)));
  const runner = params.has('native_specification') ? 'slurm' : 'local';
  const kinds: RunnerKindsByName = new Map([[runner, runner]]);
  const found = resolveDestinationResources({ ...target, runner, params }, kinds, {
    cores: 1,
    memoryMb: null,
    walltimeMs: null,
  });
  if ('level' in found) return found;
  const { environment, cores, memoryMb, gpus, walltimeMs } = found;
  return { environment, runner: 'local', institution, cores, memoryMb, gpus, walltimeMs, env: {}, submitArguments: [] };
}

function locally(
  provision: JobDestinationResources,
  params: JobConfOrTpvDestination['params'],
): JobDestinationResources | JobDestinationConfigProblem {
  const [slots, mem, walltime] = [params.get('local_slots'), params.get('mem'), params.get('walltime')];
  const cores = slots === undefined ? provision.cores : parseCoreCount(slots);
  if (cores === undefined) return invalid(`Invalid local_slots "${slots}". Use a whole number of at least 1.`);
  if (mem !== undefined && !(Number(mem) > 0 && Number(mem) < 2 ** 31)) {
    return invalid(`Invalid mem "${mem}". Use a number of gigabytes.`);
  }
  const walltimeMs = walltime === undefined ? provision.walltimeMs : parseWalltimeMs(walltime);
  if (walltimeMs === undefined) return invalid(`Invalid walltime "${walltime}". Use the format HH:MM:SS.`);
  const memoryMb = mem === undefined ? provision.memoryMb : Math.ceil(Number(mem) * 1024);
  return { ...provision, cores, memoryMb, walltimeMs: walltimeMs || null };
}

function bySlurm(
  provision: JobDestinationResources,
  { params }: JobConfOrTpvDestination,
): JobDestinationResources | JobDestinationConfigProblem {
  const specification = params.get('native_specification') ?? '';
  if (specification.trim() === '') {
    return { ...provision, submitArguments: provision.gpus > 0 ? [`--gres=gpu:${provision.gpus}`] : [] };
  }
  const parsed = parseNativeSpecification(specification);
  if (typeof parsed === 'string') return invalid(`The native_specification ${parsed}.`);
  const cores = parsed.cores ?? provision.cores;
  const otherwiseMb = parsed.memoryPerCoreMb === undefined ? provision.memoryMb : parsed.memoryPerCoreMb * cores;
  return {
    ...provision,
    cores,
    memoryMb: parsed.memoryMb === undefined ? otherwiseMb : parsed.memoryMb,
    walltimeMs: parsed.walltimeMs === undefined ? provision.walltimeMs : parsed.walltimeMs,
    gpus: parsed.gpus ?? provision.gpus,
    submitArguments: parsed.rest,
  };
}

function byHtcondor(
  provision: JobDestinationResources,
  target: JobConfOrTpvDestination,
): JobDestinationResources | JobDestinationConfigProblem {
  const parsed = parseSubmitParams(target.submitParams?.() ?? new Map());
  if ('level' in parsed) return parsed;
  const { commands, ...resources } = parsed;
  const { engineArguments: written } = provision;
  const engineArguments = written && {
    docker: removeAssignedGpus(written.docker),
    singularity: removeAssignedGpus(written.singularity),
  };
  return { ...provision, ...resources, ...(engineArguments && { engineArguments }), submitArguments: commands };
}

/**
 * Splits `env` items into plain variables and shell code. Galaxy writes each item as a script line in double quotes, so
 * a value that needs expansion becomes shell code, and so do all later items, to preserve their order.
 */
function variablesOf(items: readonly JobConfEnvItem[]): Pick<JobDestination, 'env' | 'setUp'> {
  const plain = new Map<string, string>();
  const lines: string[] = [];
  for (const item of items) {
    if (item.kind !== 'variable') lines.push(item.kind === 'file' ? `. "${item.text}"` : item.text);
    else if (item.raw) lines.push(`export ${item.name}=${item.text}`);
    else if (/[$`]/.test(item.text)) lines.push(`export ${item.name}="${item.text}"`);
    else {
      plain.set(item.name, item.text);
      if (lines.length > 0) lines.push(`export ${item.name}=${quoteForShell(item.text)}`);
    }
  }
  return { env: Object.fromEntries(plain), ...(lines.length > 0 && { setUp: lines.join('\n') }) };
}
