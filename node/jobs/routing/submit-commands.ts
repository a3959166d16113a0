/**
 * Reads the parameters of an HTCondor destination. Galaxy writes every parameter into the submit description, where
 * HTCondor ignores those that it does not know. The node passes on only the commands that work, so that it can name
 * the others.
 */
import { parseMegabytes, parseWalltimeMs } from './native-specification.js';

/** The parameters that become the destination's resources, or that decide whether it can be used. */
const READ = ['request_walltime', 'universe', 'htcondor_collector', 'htcondor_schedd', 'htcondor_config'];
/**
 * The commands that are passed on, besides `request_…` and attributes. Those for the job's files, and for restarting or
 * releasing it, are missing: the node sets them, or starts a new run instead.
 */
const PASSED = `accounting_group accounting_group_user allowed_execute_duration allowed_job_duration batch_name
  concurrency_limits concurrency_limits_expr coresize cuda_version deferral_prep_time deferral_time deferral_window
  description email_attributes environment gpus_maximum_capability gpus_minimum_capability gpus_minimum_memory
  gpus_minimum_runtime image_size job_lease_duration job_machine_attrs job_machine_attrs_history_length
  job_max_vacate_time keep_claim_idle max_job_retirement_time nice_user notification notify_user on_exit_hold
  on_exit_hold_reason on_exit_hold_subcode periodic_hold periodic_hold_reason periodic_hold_subcode periodic_remove
  periodic_vacate priority rank require_gpus requirements run_as_owner stack_size submit_event_notes
  use_oauth_services use_scitokens scitokens_file use_x509userproxy want_graceful_removal x509userproxy`.split(/\s+/);
const COMMANDS: ReadonlySet<string> = new Set([...READ, ...PASSED]);
const ATTRIBUTE = /^(?:\+|my\.)([a-z_]\w*)$/i;
/** Tells a ClassAd expression or a macro from a mistyped amount, which HTCondor would accept and never match. */
const EXPRESSION = /[(*+/?]/;
const CONTAINER_UNIVERSE = /^\s*(docker|container)\s*$/i;
/** A container engine's argument that passes on HTCondor's GPUs, which needs a shell. The node does that itself. */
const ASSIGNED_GPUS = /(?:^|\s)(?:--env|-e)[= ](?:CUDA|NVIDIA)_VISIBLE_DEVICES=\$_CONDOR_AssignedGPUs\b/g;

export interface HtcondorSubmitSettings {
  cores?: number;
  memoryMb?: number;
  gpus?: number;
  walltimeMs?: number;
  /** The remaining commands, as `name=value`. */
  commands: string[];
}

export interface SubmitCommandProblem {
  level: 'error' | 'waits';
  message: string;
}

/** Returns the submit command that a parameter stands for, if it has an effect. HTCondor ignores the case of names. */
export function toSubmitCommand(key: string): string | undefined {
  const attribute = ATTRIBUTE.exec(key)?.[1];
  if (attribute !== undefined) return `MY.${attribute}`;
  const name = key.toLowerCase().replace(/^request(?=cpus$|memory$|gpus$|disk$)/, 'request_');
  return COMMANDS.has(name) || /^request_\w+$/.test(name) ? name : undefined;
}

/** Describes the setting, if any, by which Galaxy's newer runner selects a pool. Its jobs must not run in another. */
export function describePoolSelection(keys: Iterable<string>): string | undefined {
  const key = [...keys].find((one) => /^htcondor_(collector|schedd|config)$/i.test(one));
  return key && `${key} is not supported. Remove it, and select the pool with CONDOR_CONFIG in the node's environment.`;
}

export function removeAssignedGpus(engineArguments: string): string {
  return engineArguments.replace(ASSIGNED_GPUS, '');
}

/** Describes a parameter that HTCondor accepts, but that works differently than in Galaxy or looks like a mistake. */
export function describeSubmitParam(key: string, value: string): string | undefined {
  if (key.endsWith('_run_extra_arguments') && removeAssignedGpus(value) !== value)
    return `$_CONDOR_AssignedGPUs in ${key} has no effect. Containers get HTCondor's CUDA_VISIBLE_DEVICES.`;
  const name = toSubmitCommand(key) ?? '';
  if (name === 'universe' && CONTAINER_UNIVERSE.test(value))
    return `The universe ${value} has no effect. Jobs run in the vanilla universe, in containers if tools.container is set.`;
  if (!/^request_(?!(cpus|memory|gpus|disk|walltime)$)/.test(name)) return undefined;
  return `${key} requests a custom resource. Jobs wait unless a machine offers it.`;
}

export function parseSubmitParams(params: ReadonlyMap<string, string>): HtcondorSubmitSettings | SubmitCommandProblem {
  const selection = describePoolSelection(params.keys());
  if (selection) return { level: 'waits', message: selection };
  const settings: HtcondorSubmitSettings = { commands: [] };
  for (const [key, written] of params) {
    const name = toSubmitCommand(key);
    // An expression may take several lines in YAML, but a command has only one.
    const value = written.replace(/\s*[\r\n\0]\s*/g, ' ').trim();
    if (name === undefined || value === '') continue;
    if (name === 'universe') {
      if (/^vanilla$/i.test(value) || CONTAINER_UNIVERSE.test(value)) continue;
      return { level: 'waits', message: `The universe ${value} is not supported. Use vanilla.` };
    }
    const resource = RESOURCES.get(name);
    const amount = resource?.parse(value);
    if (resource && amount !== undefined) settings[resource.field] = amount;
    else if (!resource || (name !== 'request_walltime' && EXPRESSION.test(value)))
      settings.commands.push(`${name}=${value}`);
    else return { level: 'error', message: `Invalid ${key} "${value}". Use ${resource.expected}.` };
  }
  return settings;
}

function parseCount(text: string): number | undefined {
  return /^\d{1,9}(\.\d+)?$/.test(text) ? Math.ceil(Number(text)) : undefined;
}

interface Resource {
  field: Exclude<keyof HtcondorSubmitSettings, 'commands'>;
  parse(text: string): number | undefined;
  expected: string;
}

const RESOURCES = new Map<string, Resource>([
  ['request_cpus', { field: 'cores', parse: (text) => parseCount(text) || undefined, expected: 'a number above 0' }],
  ['request_gpus', { field: 'gpus', parse: parseCount, expected: 'a number' }],
  [
    'request_memory',
    {
      field: 'memoryMb',
      parse: (text) => parseMegabytes(text.replace(/ +(?=[a-z]+$)/i, '')) || undefined,
      expected: 'megabytes, or an amount such as 8G',
    },
  ],
  [
    'request_walltime',
    {
      field: 'walltimeMs',
      parse: (text) => (parseCount(text) ?? 0) * 1000 || parseWalltimeMs(text) || undefined,
      expected: 'seconds or HH:MM:SS',
    },
  ],
]);
