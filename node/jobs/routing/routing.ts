/**
 * Where a job goes, by the administrator's job_conf.yml and TPV files (docs/ROUTING.md). The same facts always give the
 * same answer, with the steps that led to it, so nothing but the count of resubmissions is stored with a job.
 * Rejected: running the Python that such files may hold, and passing over it; a job that it would decide waits.
 */
import { counted, inTime } from '../../../protocol/runtime/text/amounts.js';
import type { Destination } from '../destination.js';
import { toolKeys } from './claims.js';
import type { Ended, JobFacts, Resubmitted, Route, RoutingDefaults } from './facts.js';
import type { Plan, Stop } from './plan.js';
import { Halt, placeText, type RoutingProblem, waitsFor } from './problems.js';
import { again, RESUBMITS_MAX } from './resubmit.js';
import { noSuchEnvironment, provisionOf, type Target } from './target.js';
import { chooseByTpv } from './tpv-choice.js';

export type { Ended, JobFacts, Resubmitted, Route, RoutingDefaults } from './facts.js';
export type { RoutingProblem } from './problems.js';

export interface Resubmission {
  resubmitted: Resubmitted;
  reason: string;
  /** How long it is to be left alone first: the `delay` of the entry. */
  delayMs: number;
}

export class Routing {
  /** No files: every job gets the same, whatever its facts. */
  readonly isEmpty: boolean;
  readonly problems: readonly RoutingProblem[];
  /** What every job gets when `isEmpty`. It is one object for all of them. */
  readonly withoutRules: Destination;

  /** By `loadRouting`, or `none`. */
  constructor(
    private readonly plan: Plan | undefined,
    private readonly defaults: RoutingDefaults,
  ) {
    this.isEmpty = plan === undefined;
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

  static none(defaults: RoutingDefaults): Routing {
    return new Routing(undefined, defaults);
  }

  route(facts: JobFacts): Route {
    const { plan } = this;
    if (!plan)
      return { is: 'placed', destination: this.withoutRules, steps: ['There are no rules: it runs on this machine.'] };
    const steps: string[] = [];
    try {
      const target = this.targetOf(plan, this.decided(plan, facts), steps);
      return { is: 'placed', destination: this.destinationOf(plan, facts, target, steps), steps };
    } catch (error) {
      if (!(error instanceof Halt)) throw error;
      steps.push(`It ${error.is}: ${error.reason}`);
      return { is: error.is, reason: error.reason, steps };
    }
  }

  /** `facts`: those by which the run that has ended was routed. Undefined: the job has failed for good. */
  resubmit(facts: JobFacts, ended: Ended): Resubmission | undefined {
    const { plan } = this;
    const { count = 0 } = facts.resubmitted ?? {};
    if (!plan || count >= RESUBMITS_MAX) return undefined;
    let ran = facts;
    try {
      ran = this.decided(plan, facts);
      return next(ran, this.targetOf(plan, ran, []), ended);
    } catch (error) {
      if (!(error instanceof Halt)) throw error;
      if (error.is === 'fails') return undefined;
      const resubmitted = { ...ran.resubmitted, count: count + 1, undecided: ended };
      return { resubmitted, reason: `Whether it runs again cannot be decided. ${error.reason}`, delayMs: 0 };
    }
  }

  /** Makes up for a decision about resubmitting that could not be made when the run ended. Throws Halt. */
  private decided(plan: Plan, facts: JobFacts): JobFacts {
    if (!facts.resubmitted?.undecided) return facts;
    const { undecided, count, ...rest } = facts.resubmitted;
    const before = { ...facts, resubmitted: { ...rest, count: count - 1 } };
    const found = next(before, this.targetOf(plan, before, []), undecided);
    if (!found) throw new Halt('fails', `Its run ended with ${undecided.failure}, and no rule has it run again.`);
    return { ...facts, resubmitted: found.resubmitted };
  }

  /** Throws Halt. */
  private targetOf(plan: Plan, facts: JobFacts, steps: string[]): Target {
    if (plan.broken) throw waitsFor(plan.broken, plan.broken.message);
    const { count = 0, environment } = facts.resubmitted ?? {};
    if (count > 0) steps.push(`This is attempt ${count + 1}${environment ? `, resubmitted to ${environment}` : ''}.`);
    const stop = (environment && stopOf(plan, environment, facts)) || firstStop(plan, facts, steps);
    if (stop.is === 'held') throw waitsFor(stop.problem, stop.problem.message);
    // A resubmission may also name a destination of the dispatcher that the job came through.
    const only = environment && !plan.stops.has(environment) ? environment : undefined;
    if (only && !(stop.is === 'tpv' && stop.rules.destinations.some(({ id }) => id === only))) {
      throw new Halt('waits', `It was resubmitted to ${only}. ${noSuchEnvironment(only)}`);
    }
    if (stop.is === 'tpv') return chooseByTpv(stop.rules, facts, this.defaults.cores, steps, only);
    steps.push(`It goes to ${placeText(stop.place)}.`);
    return stop.target;
  }

  private destinationOf(plan: Plan, facts: JobFacts, target: Target, steps: string[]): Destination {
    const provision = provisionOf(target, plan.runners, this.defaults);
    if ('level' in provision) throw waitsFor(target.place, provision.message);
    const { claims } = plan;
    const times = [provision.walltimeMs, claims.walltimeMs].filter((ms) => ms !== null);
    const walltimeMs = times.length > 0 ? Math.min(...times) : null;
    const claim = claims.claimOf(facts, [target.id, ...target.tags]);
    const { cores, memoryMb, gpus, runner } = provision;
    const gets = [counted(cores, 'core'), memoryMb && `${memoryMb} MB`, gpus && counted(gpus, 'GPU')];
    const group = claim.group ? ` in the group ${claim.group.name}, whose weight is ${claim.group.weight}` : '';
    steps.push(
      `It runs ${runner === 'local' ? 'on this machine' : 'by Slurm'} with ${gets.filter(Boolean).join(', ')}${walltimeMs ? `, for at most ${inTime(walltimeMs)}` : ''}.`,
      `Its priority is ${claim.priority}, and its owner has the weight ${claim.weight}${group}.`,
      ...claim.limits.map(({ say }) => `A limit holds for it: ${say}.`),
    );
    return { ...provision, walltimeMs, outputBytesMax: claims.outputBytesMax, claim };
  }
}

/** Without an environment of its own, an entry leaves the job on the way that it took last. Throws Halt. */
function next(facts: JobFacts, target: Target, ended: Ended): Resubmission | undefined {
  const count = (facts.resubmitted?.count ?? 0) + 1;
  const found = again(target, ended, count);
  if (!found) return undefined;
  const environment = found.environment || facts.resubmitted?.environment;
  return { resubmitted: { count, ...(environment && { environment }) }, reason: found.reason, delayMs: found.delayMs };
}

/** Throws Halt. */
function firstStop(plan: Plan, facts: JobFacts, steps: string[]): Stop {
  const keys = [...toolKeys(facts.tool), ...classesOf(facts.tool).map((name) => `class ${name}`)];
  const sending = keys.map((key) => plan.tools.get(key)).find((one) => one !== undefined) ?? plan.fallback;
  if ('level' in sending) throw waitsFor(sending, sending.message);
  const stop = stopOf(plan, sending.environment, facts);
  if (!stop) throw waitsFor(sending.place, noSuchEnvironment(sending.environment));
  steps.push(`It is sent to ${sending.environment} by ${placeText(sending.place)}.`);
  return stop;
}

/** Galaxy draws lots among the environments of a tag. Here the job's id is the lot, so that the answer stays the same. */
function stopOf(plan: Plan, name: string, { job }: JobFacts): Stop | undefined {
  const stops = plan.stops.get(name) ?? [];
  if (stops.length < 2) return stops[0];
  let hash = 0x811c9dc5;
  for (let at = 0; at < job.length; at++) hash = Math.imul(hash ^ job.charCodeAt(at), 0x01000193);
  return stops[(hash >>> 8) % stops.length];
}

/** Galaxy's classes: `local` is for tools that need the server itself, as uploads and its own `__…__` tools do. */
function classesOf({ id, classes = [] }: JobFacts['tool']): readonly string[] {
  return id === 'upload1' || /^__\w+__$/.test(id) ? [...classes, 'local', 'requires_galaxy'] : classes;
}
