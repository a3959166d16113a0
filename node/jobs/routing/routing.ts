/**
 * This folder decides where a job runs and with which resources, from the administrator's job_conf.yml and TPV files
 * (docs/tools/routing.md).
 *
 * `JobRoutingRules` is deterministic and explains its steps, so only the resubmission state is stored with a job.
 * Unsupported Python in the files is never ignored: a job that depends on it waits.
 */
import { formatDuration, pluralise } from '../../../protocol/runtime/text/amounts.js';
import { BATCH_SYSTEMS } from '../batch-systems.js';
import { formatUnlendableJobMessage, type JobDestination } from '../destination.js';
import { listJobConfToolKeys } from './limits-and-fairness.js';
import type { CompiledJobRouting, LoadedJobConfEnvironment } from './plan.js';
import {
  formatJobRoutingFileLocation,
  JobRoutingAbort,
  type JobRoutingConfigProblem,
  routingBlockedError,
} from './problems.js';
import { evaluateResubmitRules, RESUBMITS_MAX } from './resubmit.js';
import {
  formatUnknownJobEnvironmentMessage,
  type JobConfOrTpvDestination,
  resolveDestinationResources,
} from './target.js';
import { chooseTpvDestination } from './tpv-choice.js';
import type {
  JobFailureReasonAndTiming,
  JobRoutingDefaults,
  JobRoutingInput,
  JobRoutingResult,
  ResubmissionState,
} from './types.js';

export type { JobRoutingConfigProblem } from './problems.js';
export type {
  JobFailureReasonAndTiming,
  JobRoutingDefaults,
  JobRoutingInput,
  JobRoutingResult,
  ResubmissionState,
} from './types.js';

export interface JobResubmission {
  resubmitted: ResubmissionState;
  reason: string;
  /** Delay before the job runs again, from the resubmit entry's `delay`. */
  delayMs: number;
}

/** The tool types that no other node can run. */
const HOME_ONLY_TOOLS: Record<string, string> = {
  user_defined: 'user-defined tools',
  interactive: 'interactive tools',
  manage_data: 'data managers',
  data_source: 'data sources',
};

export class JobRoutingRules {
  /** Whether there are no routing files, so that every job gets the same destination. */
  readonly isEmpty: boolean;
  /** Whether all jobs of a tool get the same destination, unless they are resubmitted. */
  readonly dependsOnlyOnTool: boolean;
  readonly problems: readonly JobRoutingConfigProblem[];
  /** The destination that all jobs share when there are no routing files. */
  readonly withoutRules: JobDestination;

  /** Use `loadRouting` or `none` to create an instance. */
  constructor(
    private readonly plan: CompiledJobRouting | undefined,
    private readonly defaults: JobRoutingDefaults,
  ) {
    this.isEmpty = plan === undefined;
    this.dependsOnlyOnTool = [...(plan?.stops.values() ?? [])].every((all) => all.length === 1 && all[0]?.is !== 'tpv');
    this.problems = plan?.problems ?? [];
    this.withoutRules = {
      environment: 'local',
      runner: 'local',
      cores: defaults.cores,
      memoryMb: defaults.memoryMb,
      gpus: 0,
      walltimeMs: defaults.walltimeMs,
      outputBytesMax: null,
      env: {},
      submitArguments: [],
      claim: { priority: 0, weight: 1, limits: [] },
    };
  }

  static none(defaults: JobRoutingDefaults): JobRoutingRules {
    return new JobRoutingRules(undefined, defaults);
  }

  route(input: JobRoutingInput): JobRoutingResult {
    const { plan } = this;
    if (!plan)
      return {
        is: 'placed',
        destination: withThreads(
          { ...this.withoutRules, cores: input.cores ?? this.withoutRules.cores },
          input.threads,
        ),
        steps: ['No routing rules are configured, so the job runs on this machine.'],
      };
    const steps: string[] = [];
    try {
      const target = this.targetOf(plan, this.resolveUndecided(plan, input), steps);
      return { is: 'placed', destination: this.destinationOf(plan, input, target, steps), steps };
    } catch (error) {
      if (!(error instanceof JobRoutingAbort)) throw error;
      steps.push(`The job ${error.is}: ${error.reason}`);
      return { is: error.is, reason: error.reason, steps };
    }
  }

  /**
   * Decides whether to resubmit a failed run, given the input that it was routed with. Undefined if the failure is
   * final.
   */
  resubmit(input: JobRoutingInput, ended: JobFailureReasonAndTiming): JobResubmission | undefined {
    const { plan } = this;
    const { count = 0 } = input.resubmitted ?? {};
    if (!plan || count >= RESUBMITS_MAX) return undefined;
    let ran = input;
    try {
      ran = this.resolveUndecided(plan, input);
      return nextResubmission(ran, this.targetOf(plan, ran, []), ended);
    } catch (error) {
      if (!(error instanceof JobRoutingAbort)) throw error;
      if (error.is === 'fails') return undefined;
      const resubmitted = { ...ran.resubmitted, count: count + 1, undecided: ended };
      return { resubmitted, reason: `Cannot decide whether to resubmit the job. ${error.reason}`, delayMs: 0 };
    }
  }

  /**
   * Retries a resubmission decision that could not be made when the run failed.
   * @throws `JobRoutingAbort`
   */
  private resolveUndecided(plan: CompiledJobRouting, input: JobRoutingInput): JobRoutingInput {
    if (!input.resubmitted?.undecided) return input;
    const { undecided, count, ...rest } = input.resubmitted;
    const before = { ...input, resubmitted: { ...rest, count: count - 1 } };
    const found = nextResubmission(before, this.targetOf(plan, before, []), undecided);
    if (!found)
      throw new JobRoutingAbort('fails', `The job failed with ${undecided.failure}, and no rule resubmits it.`);
    return { ...input, resubmitted: found.resubmitted };
  }

  /**
   * Selects the job's environment or TPV destination, and explains the choice in `steps`.
   * @throws `JobRoutingAbort`
   */
  private targetOf(plan: CompiledJobRouting, input: JobRoutingInput, steps: string[]): JobConfOrTpvDestination {
    if (plan.broken) throw routingBlockedError(plan.broken, plan.broken.message);
    const { count = 0, environment } = input.resubmitted ?? {};
    if (count > 0) steps.push(`This is attempt ${count + 1}${environment ? `, resubmitted to ${environment}` : ''}.`);
    const selected =
      (environment && pickEnvironment(plan, environment, input)) || mappedEnvironment(plan, input, steps);
    if (selected.is === 'held') throw routingBlockedError(selected.problem, selected.problem.message);
    // Instead of a job_conf environment, a resubmission may name a destination of the TPV dispatcher that routed the
    // job.
    const only = environment && !plan.stops.has(environment) ? environment : undefined;
    if (only && !(selected.is === 'tpv' && selected.rules.destinations.some(({ id }) => id === only))) {
      throw new JobRoutingAbort(
        'waits',
        `The job was resubmitted to ${only}. ${formatUnknownJobEnvironmentMessage(only)}`,
      );
    }
    if (selected.is === 'tpv') return chooseTpvDestination(selected.rules, input, this.defaults.cores, steps, only);
    steps.push(`The job is routed to ${formatJobRoutingFileLocation(selected.place)}.`);
    return input.cores === undefined ? selected.target : { ...selected.target, cores: input.cores };
  }

  private destinationOf(
    plan: CompiledJobRouting,
    input: JobRoutingInput,
    target: JobConfOrTpvDestination,
    steps: string[],
  ): JobDestination {
    const resolved = resolveDestinationResources(target, plan.runners, this.defaults);
    if ('level' in resolved) throw routingBlockedError(target.place, resolved.message);
    const isLocal = resolved.runner === 'local' && resolved.institution === undefined;
    const hasCores = (target.cores ?? input.cores) !== input.cores || target.params.has('local_slots');
    const provision = isLocal && !hasCores ? withThreads(resolved, input.threads) : resolved;
    const { institution } = provision;
    const homeTool = HOME_ONLY_TOOLS[input.tool.type ?? ''];
    if (institution !== undefined && homeTool !== undefined)
      throw new JobRoutingAbort(
        'fails',
        formatUnlendableJobMessage(institution, `${homeTool} run only on their owner's home node`),
      );
    const { claims } = plan;
    const times = [provision.walltimeMs, claims.walltimeMs].filter((ms) => ms !== null);
    const walltimeMs = times.length > 0 ? Math.min(...times) : null;
    const claim = claims.claimOf(input, [target.id, ...target.tags]);
    const { cores, memoryMb, gpus, runner } = provision;
    const gets = [pluralise(cores, 'core'), memoryMb && `${memoryMb} MB`, gpus && pluralise(gpus, 'GPU')];
    const where = institution
      ? `at ${institution}`
      : runner === 'local'
        ? 'on this machine'
        : `in ${BATCH_SYSTEMS[runner].name}`;
    const group = claim.group ? ` in the group ${claim.group.name}, whose weight is ${claim.group.weight}` : '';
    steps.push(
      `The job runs ${where} with ${gets.filter(Boolean).join(', ')}${walltimeMs ? `, for at most ${formatDuration(walltimeMs)}` : ''}.`,
      `The job's priority is ${claim.priority}, and its owner's weight is ${claim.weight}${group}.`,
      ...claim.limits.map(({ say }) => `A limit applies: ${say}.`),
    );
    return { ...provision, walltimeMs, outputBytesMax: claims.outputBytesMax, claim };
  }
}

function withThreads<T extends Pick<JobDestination, 'cores'>>(destination: T, threads = 1): T {
  return threads > 1 ? { ...destination, cores: threads, sharedCores: threads } : destination;
}

/**
 * Computes the next resubmission. An entry without an environment reuses the job's previous one.
 * @throws `JobRoutingAbort`
 */
function nextResubmission(
  input: JobRoutingInput,
  target: JobConfOrTpvDestination,
  ended: JobFailureReasonAndTiming,
): JobResubmission | undefined {
  const count = (input.resubmitted?.count ?? 0) + 1;
  const found = evaluateResubmitRules(target, ended, count);
  if (!found) return undefined;
  const environment = found.environment || input.resubmitted?.environment;
  return { resubmitted: { count, ...(environment && { environment }) }, reason: found.reason, delayMs: found.delayMs };
}

/**
 * Returns the environment that job_conf maps the tool to, or the default.
 * @throws `JobRoutingAbort`
 */
function mappedEnvironment(
  plan: CompiledJobRouting,
  input: JobRoutingInput,
  steps: string[],
): LoadedJobConfEnvironment {
  const keys = [...listJobConfToolKeys(input.tool), ...classesOf(input.tool).map((name) => `class ${name}`)];
  const mapping = keys.map((key) => plan.tools.get(key)).find((one) => one !== undefined) ?? plan.fallback;
  if ('level' in mapping) throw routingBlockedError(mapping, mapping.message);
  const selected = pickEnvironment(plan, mapping.environment, input);
  if (!selected) throw routingBlockedError(mapping.place, formatUnknownJobEnvironmentMessage(mapping.environment));
  steps.push(`The job is mapped to ${mapping.environment} by ${formatJobRoutingFileLocation(mapping.place)}.`);
  return selected;
}

/**
 * Picks an environment by id or tag. Galaxy picks at random within a tag; hashing the job id keeps the choice stable.
 */
function pickEnvironment(
  plan: CompiledJobRouting,
  name: string,
  { job }: JobRoutingInput,
): LoadedJobConfEnvironment | undefined {
  const stops = plan.stops.get(name) ?? [];
  if (stops.length < 2) return stops[0];
  let hash = 0x811c9dc5;
  for (let at = 0; at < job.length; at++) hash = Math.imul(hash ^ job.charCodeAt(at), 0x01000193);
  return stops[(hash >>> 8) % stops.length];
}

/** Returns a tool's job_conf classes. `local` covers tools that need the server: uploads and Galaxy's `__…__` tools. */
function classesOf({ id, type, classes = [] }: JobRoutingInput['tool']): readonly string[] {
  if (type === 'user_defined') return [...classes, type];
  return id === 'upload1' || /^__\w+__$/.test(id) ? [...classes, 'local', 'requires_galaxy'] : classes;
}
