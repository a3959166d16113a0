/** Combines all routing files into one plan, and validates it as far as possible without a job. */

import { redactRoutingUrl } from './download.js';
import type { JobConf, JobConfEnvironment, JobConfEnvironmentReference } from './job-conf.js';
import { JobLimitAndFairnessRules } from './limits-and-fairness.js';
import { hasTwoPartTime, TWO_PART_TIME_NOTE } from './native-specification.js';
import type { JobRoutingConfigProblem, JobRoutingFileLocation, JobRoutingProblemCollector } from './problems.js';
import { validateResubmitRule } from './resubmit.js';
import type { JobRoutingYamlSource } from './source.js';
import { checkPlainSubmitParams, checkTpvSubmitParams } from './submit-checks.js';
import {
  checkRemoteDestination,
  formatUnknownJobEnvironmentMessage,
  resolveDestinationResources,
  resolveRunnerKind,
} from './target.js';
import { TpvRules } from './tpv-rules.js';
import type { JobRoutingDefaults } from './types.js';

/** A job_conf environment with its TPV files loaded. */
export type LoadedJobConfEnvironment =
  | Exclude<JobConfEnvironment, { is: 'tpv' }>
  | (Pick<JobConfEnvironment, 'id' | 'place' | 'tags'> & { is: 'tpv'; rules: TpvRules });

export interface CompiledJobRouting extends Pick<JobConf, 'runners' | 'tools' | 'broken'> {
  /** The job_conf environments, by id and by tag. */
  stops: ReadonlyMap<string, readonly LoadedJobConfEnvironment[]>;
  fallback: JobConfEnvironmentReference | JobRoutingConfigProblem;
  claims: JobLimitAndFairnessRules;
  problems: readonly JobRoutingConfigProblem[];
}

export interface JobRoutingConfigFiles {
  source: JobRoutingYamlSource;
  conf: JobConf;
  /** The files of each TPV dispatcher, unless one of them could not be downloaded. */
  dispatchers: ReadonlyMap<JobConfEnvironment, readonly JobRoutingYamlSource[]>;
  /** The TPV files from the option `jobs.tpv`. */
  tpv: readonly JobRoutingYamlSource[];
}

/** Id of the environment that is created for `jobs.tpv` if job_conf has no TPV dispatcher. */
const OWN_DISPATCHER = 'tpv_dispatcher';
const REMOTE_ENV_NOTE = "env is not sent to another institution, whose own rules set up the job's environment.";

export function compileJobRouting(
  { source, conf, dispatchers, tpv }: JobRoutingConfigFiles,
  defaults: JobRoutingDefaults,
  problems: JobRoutingProblemCollector,
): CompiledJobRouting {
  const all = conf.environments.map((one): LoadedJobConfEnvironment => {
    if (one.is !== 'tpv') return one;
    const address = one.files.find(isUrlString);
    if (address && !dispatchers.has(one))
      return { ...one, is: 'held', problem: notFetched(address, one.place, problems) };
    return { ...one, rules: new TpvRules(one.place, [...(dispatchers.get(one) ?? []), ...tpv], problems) };
  });
  let fallback: CompiledJobRouting['fallback'] | undefined = conf.fallback;
  const [first] = tpv;
  if (first && !conf.environments.some(({ is }) => is === 'tpv')) {
    const place = first.place('the option jobs.tpv');
    all.push({ id: OWN_DISPATCHER, place, tags: [], is: 'tpv', rules: new TpvRules(place, tpv, problems) });
    if (conf.fallback)
      problems.add('note', conf.fallback.place, 'This default is overridden by the files in jobs.tpv.');
    fallback = { environment: OWN_DISPATCHER, place };
  }
  const place = source.place('execution', 'execution');
  if (all.length === 0) {
    const about = { id: 'local', place, tags: [] };
    all.push({
      ...about,
      is: 'plain',
      target: { ...about, runner: 'local', params: new Map(), env: [], resubmit: () => [] },
    });
  }
  fallback ??=
    all.length === 1 && all[0]
      ? { environment: all[0].id, place }
      : problems.add('error', place, 'There are several environments but no default. Add `default`.');

  const stops = new Map<string, LoadedJobConfEnvironment[]>();
  for (const loaded of all) {
    for (const tag of loaded.tags) stops.set(tag, [...(stops.get(tag) ?? []), loaded]);
  }
  for (const loaded of all) stops.set(loaded.id, [loaded]);
  const claims = new JobLimitAndFairnessRules(source, problems);
  const plan = { ...conf, stops, fallback, claims, broken: conf.broken ?? claims.broken };
  check(plan, all, defaults, problems);
  return { ...plan, problems: problems.list() };
}

export function isUrlString(file: string | JobRoutingYamlSource): file is string {
  return typeof file === 'string' && /^[a-z][a-z0-9+.-]*:\/\//i.test(file);
}

function notFetched(
  address: string,
  place: JobRoutingFileLocation,
  problems: JobRoutingProblemCollector,
): JobRoutingConfigProblem {
  return problems.add(
    'waits',
    place,
    `Rules cannot be loaded from a URL. Download ${redactRoutingUrl(address)}, and replace the URL with the local path, or run \`galaxy-node config validate\` for the cause.`,
  );
}

function check(
  plan: Omit<CompiledJobRouting, 'problems'>,
  all: readonly LoadedJobConfEnvironment[],
  defaults: JobRoutingDefaults,
  problems: JobRoutingProblemCollector,
): void {
  const expect = (name: string | undefined, place: JobRoutingFileLocation, among?: TpvRules) => {
    if (!name || plan.stops.has(name) || among?.destinations.some(({ id }) => id === name)) return;
    problems.add('error', place, formatUnknownJobEnvironmentMessage(name));
  };
  for (const one of [plan.fallback, ...plan.tools.values()]) {
    if ('environment' in one) expect(one.environment, one.place);
  }
  const known = new Set(plan.stops.keys());
  for (const loaded of all) {
    if (loaded.is === 'plain') {
      const provision = resolveDestinationResources(loaded.target, plan.runners, defaults);
      if ('level' in provision) problems.add(provision.level, loaded.place, provision.message);
      if (loaded.target.params.has('remote_institution') && loaded.target.env.length > 0)
        problems.add('note', loaded.place, REMOTE_ENV_NOTE);
      if (hasTwoPartTime(loaded.target.params.get('native_specification')))
        problems.add('note', loaded.place, TWO_PART_TIME_NOTE);
      checkPlainSubmitParams(loaded.target, plan.runners, problems);
      for (const item of loaded.target.resubmit()) {
        validateResubmitRule(item, item.place, problems);
        expect(item.environment, item.place);
      }
    }
    if (loaded.is !== 'tpv') continue;
    checkTpvSubmitParams(loaded.rules, plan.runners, problems);
    for (const { params } of loaded.rules.reachable) {
      const code = params.get('native_specification');
      if (code && hasTwoPartTime(code.source)) problems.add('note', code.place, TWO_PART_TIME_NOTE);
    }
    for (const { id, place, broken, runner, params, env, limitTags } of loaded.rules.destinations) {
      for (const name of [id, ...(limitTags ?? [])]) known.add(name);
      const isRemote = params.has('remote_institution');
      if (isRemote && env.size > 0) problems.add('note', place, REMOTE_ENV_NOTE);
      const kind = isRemote
        ? checkRemoteDestination(runner, plan.runners, defaults)
        : resolveRunnerKind(runner, params.get('native_specification')?.source ?? '', plan.runners);
      if (!broken && typeof kind === 'object') problems.add(kind.level, place, kind.message);
    }
    for (const item of new Set(loaded.rules.reachable.flatMap(({ resubmit }) => [...resubmit.values()]))) {
      // Skip f-strings, which can only be evaluated for a job.
      const [condition, environment, delay] = [item.condition, item.environment, item.delay].map((code) =>
        code?.source.includes('{') ? undefined : code?.source,
      );
      validateResubmitRule({ condition, environment, delay }, item.place, problems);
      expect(environment, item.place, loaded.rules);
    }
  }
  for (const [name, place] of plan.claims.environments) {
    if (!known.has(name)) problems.add('note', place, `No environment or destination has the id or tag ${name}.`);
  }
}
