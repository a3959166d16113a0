/** Parses the runners, environments and tool mappings of Galaxy's job_conf.yml. See also limits-and-fairness.ts. */
import { z } from 'zod';
import { BATCH_SYSTEM_IDS, BATCH_SYSTEMS } from '../batch-systems.js';
import { describeMisspeltConfigKey } from './keys.js';
import { toJobConfToolKey } from './limits-and-fairness.js';
import type { JobRoutingConfigProblem, JobRoutingFileLocation, JobRoutingProblemCollector } from './problems.js';
import {
  formatIgnoredJobConfKeys,
  jobConfEnvListSchema,
  jobDestinationParamsSchema,
  jobResubmitRuleSchema,
} from './settings.js';
import {
  formatJobRoutingSchemaError,
  getNestedYamlSource,
  getYamlSection,
  getYamlSectionEntries,
  isMapping,
  type JobRoutingYamlSource,
  jobRoutingNameListSchema,
  yamlScalarSchema,
} from './source.js';
import { describePoolSelection } from './submit-commands.js';
import type { JobConfOrTpvDestination, RunnerKindsByName } from './target.js';

export type JobConfEnvironment = { id: string; place: JobRoutingFileLocation; tags: readonly string[] } & (
  | { is: 'plain'; target: JobConfOrTpvDestination }
  /** A TPV dispatcher. `files` holds paths and URLs as written, or rules that are inline in job_conf. */
  | { is: 'tpv'; files: (string | JobRoutingYamlSource)[] }
  | { is: 'held'; problem: JobRoutingConfigProblem }
);

/** A reference to an environment by id or tag, with its source location. */
export interface JobConfEnvironmentReference {
  environment: string;
  place: JobRoutingFileLocation;
}

export interface JobConf {
  runners: RunnerKindsByName;
  environments: JobConfEnvironment[];
  /** The default environment, if the file sets one. */
  fallback: JobConfEnvironmentReference | undefined;
  /**
   * Tool mappings, keyed by `toJobConfToolKey` or by `class NAME`. A problem in place of a mapping makes the tool's
   * jobs wait.
   */
  tools: ReadonlyMap<string, JobConfEnvironmentReference | JobRoutingConfigProblem>;
  /** A configuration error that could affect any tool. */
  broken: JobRoutingConfigProblem | undefined;
}

const SECTIONS = new Set(['runners', 'execution', 'tools', 'limits', 'fairness', 'handling', 'dynamic', 'resources']);
const runnerShape = z.object({ id: yamlScalarSchema, load: z.string(), drmaa_library_path: z.string().nullish() });
const environmentShape = z.object({
  id: yamlScalarSchema,
  runner: yamlScalarSchema.nullish(),
  tags: jobRoutingNameListSchema,
  env: jobConfEnvListSchema.optional(),
  resubmit: z.preprocess((one) => (isMapping(one) ? [one] : one), z.array(jobResubmitRuleSchema).nullish()),
  params: z.record(z.string(), z.unknown()).nullish(),
});
const tpvFiles = z.preprocess(
  (files) => (Array.isArray(files) ? files : [files]),
  z.array(z.union([z.string().min(1), z.record(z.string(), z.unknown())])),
);
const toolShape = z.object({
  id: yamlScalarSchema.nullish(),
  class: yamlScalarSchema.nullish(),
  environment: yamlScalarSchema.nullish(),
  destination: yamlScalarSchema.nullish(),
  params: z.unknown().optional(),
});
const ENVIRONMENT_KEYS = new Set(Object.keys(environmentShape.shape));
const TOOL_KEYS = new Set(Object.keys(toolShape.shape));
const EXECUTION_KEYS = new Set(['default', 'environments']);

/** The supported modules of `galaxy.jobs.runners`. */
const RUNNER_MODULES: RunnerKindsByName = new Map([
  ['local', 'local'],
  ['drmaa', 'drmaa'],
  ...BATCH_SYSTEM_IDS.flatMap((id) => BATCH_SYSTEMS[id].modules.map((name) => [name, id] as const)),
]);

export function readJobConf(source: JobRoutingYamlSource, problems: JobRoutingProblemCollector): JobConf {
  const unused = Object.keys(source.data).filter((key) => !SECTIONS.has(key));
  if (unused.length > 0) problems.add('note', source.place('the file'), formatIgnoredJobConfKeys(unused));
  const execution = getYamlSection(source, 'execution');
  const environments = getYamlSectionEntries(execution, 'environments').map(({ key, value }) =>
    readEnvironment(getNestedYamlSource(execution, isMapping(value) ? value : {}, 'environments', key), key, problems),
  );
  const named = yamlScalarSchema.safeParse(execution.data.default).data;
  const fallback = named ? { environment: named, place: execution.place('the default', 'default') } : undefined;
  const runners = readRunners(source, problems);
  const { tools, broken } = readTools(source, problems);
  const typo =
    describeMisspeltConfigKey(unused, SECTIONS) ??
    describeMisspeltConfigKey(Object.keys(execution.data), EXECUTION_KEYS);
  const misspelt = typo === undefined ? undefined : problems.add('error', source.place('the file'), typo);
  return { runners, environments, fallback, tools, broken: broken ?? misspelt };
}

function readRunners(source: JobRoutingYamlSource, problems: JobRoutingProblemCollector): RunnerKindsByName {
  const runners = new Map(RUNNER_MODULES);
  for (const { key, value } of getYamlSectionEntries(source, 'runners')) {
    const place = source.place(`runner ${key}`, 'runners', key);
    const parsed = runnerShape.safeParse(value);
    if (!parsed.success) {
      problems.add('error', place, formatJobRoutingSchemaError(parsed.error));
      runners.set(String(key), { other: 'invalid' });
      continue;
    }
    const { id, load, drmaa_library_path: library } = parsed.data;
    const kind = RUNNER_MODULES.get(/^(?:galaxy\.jobs\.runners\.)?(\w+)(?::\w+)?$/.exec(load)?.[1] ?? '');
    const selection = kind === 'condor' && isMapping(value) && describePoolSelection(Object.keys(value));
    if (selection) {
      runners.set(id, { other: 'bound to a pool of its own' });
      problems.add('note', place, `${selection} Until then, jobs that are sent to this runner will wait.`);
    } else if (kind === 'drmaa' && /slurm/i.test(library ?? '')) runners.set(id, 'slurm');
    else if (kind !== undefined) runners.set(id, kind);
    else {
      runners.set(id, { other: load });
      const remedy = /pulsar/i.test(load)
        ? ' To run them at a member of the network, set remote_institution in their environments.'
        : '';
      problems.add('note', place, `The runner ${load} is not supported. Jobs that are sent to it will wait.${remedy}`);
    }
  }
  return runners;
}

function readEnvironment(
  source: JobRoutingYamlSource,
  key: string | number,
  problems: JobRoutingProblemCollector,
): JobConfEnvironment {
  const id = yamlScalarSchema.safeParse(source.data.id).data ?? String(key);
  const place = source.place(`environment ${id}`);
  const about = { id, place, tags: jobRoutingNameListSchema.safeParse(source.data.tags).data ?? [] };
  const blocked = (level: 'error' | 'waits', message: string): JobConfEnvironment => ({
    ...about,
    is: 'held',
    problem: problems.add(level, place, message),
  });
  const parsed = environmentShape.safeParse(source.data);
  if (!parsed.success) return blocked('error', formatJobRoutingSchemaError(parsed.error));
  const typo = describeMisspeltConfigKey(Object.keys(source.data), ENVIRONMENT_KEYS);
  if (typo) return blocked('error', typo);
  const { runner, env, resubmit, params } = parsed.data;
  const others = Object.entries(source.data).filter(([name]) => !Object.hasOwn(environmentShape.shape, name));
  const all = { ...Object.fromEntries(others), ...params };

  if (runner === 'dynamic' || runner === 'dynamic_tpv') {
    const listed = all.tpv_config_files === undefined ? 'tpv_configs' : 'tpv_config_files';
    if (runner === 'dynamic' && all.function !== 'map_tool_to_destination') {
      const rule = yamlScalarSchema.safeParse(all.function ?? all.type).data ?? '(unnamed)';
      return blocked(
        'waits',
        `The dynamic rule ${rule} is a Python function, which is not supported. Rewrite it as TPV rules.`,
      );
    }
    const files = tpvFiles.safeParse(all[listed]);
    if (!files.success) return blocked('error', `${listed} must be a list of paths.`);
    const parts = files.data.map((one, index) =>
      typeof one === 'string' ? one : getNestedYamlSource(source, one, listed, index),
    );
    return { ...about, is: 'tpv', files: parts };
  }
  const read = jobDestinationParamsSchema.safeParse(all);
  if (!read.success) return blocked('error', formatJobRoutingSchemaError(read.error));
  if (read.data.unused.length > 0) problems.add('note', place, formatIgnoredJobConfKeys(read.data.unused));
  const items = (resubmit ?? []).map((item, index) => ({
    ...item,
    place: source.place(place.entity, 'resubmit', index),
  }));
  const target = {
    ...about,
    runner: runner ?? undefined,
    params: read.data.used,
    submitParams: () => read.data.submit,
    env: env ?? [],
    resubmit: () => items,
  };
  return { ...about, is: 'plain', target };
}

function readTools(
  source: JobRoutingYamlSource,
  problems: JobRoutingProblemCollector,
): Pick<JobConf, 'tools' | 'broken'> {
  const tools = new Map<string, JobConfEnvironmentReference | JobRoutingConfigProblem>();
  let broken: JobRoutingConfigProblem | undefined;
  for (const { key, value } of getYamlSectionEntries(source, 'tools')) {
    const { id, class: kind } = toolShape.pick({ id: true, class: true }).safeParse(value).data ?? {};
    const name = id ? toJobConfToolKey(id) : kind && `class ${kind}`;
    const place = source.place(id ? `tool ${id}` : name || 'an entry of tools', 'tools', key);
    const parsed = toolShape.safeParse(value);
    const typo = isMapping(value) && describeMisspeltConfigKey(Object.keys(value), TOOL_KEYS);
    if (!name) broken = problems.add('error', place, 'The entry has neither an id nor a class. Add one of them.');
    else if (!parsed.success) tools.set(name, problems.add('error', place, formatJobRoutingSchemaError(parsed.error)));
    else if (typo) tools.set(name, problems.add('error', place, typo));
    else if (parsed.data.params)
      problems.add('note', place, 'This entry is ignored, because matching on params is not supported.');
    else {
      // An entry may specify only a handler, and no environment.
      const environment = parsed.data.environment ?? parsed.data.destination;
      if (environment && !tools.has(name)) tools.set(name, { environment, place });
    }
  }
  return { tools, broken };
}
