/**
 * Copies the job configuration, as YAML and with its TPV files, because a node does not start if these files disappear.
 * If it is unusable, the copy makes jobs wait: they may be meant for a cluster.
 */
import { basename, dirname, join, relative } from 'node:path';
import { describeError } from '../../../protocol/runtime/errors.js';
import { loadRouting, parseJobConf, readRoutingFileText } from '../../jobs/routing/load.js';
import { isUrlString } from '../../jobs/routing/plan.js';
import { formatJobRoutingConfigProblem, JobRoutingProblemCollector } from '../../jobs/routing/problems.js';
import { isMapping, parseJobRoutingYaml, stringifyJobRoutingYaml } from '../../jobs/routing/source.js';
import { digestOf, formatConfigCommand, planFile, planOption, readOption, readPathsOption } from './changes.js';
import { isWritten, mayExist, resolveServerPath } from './config-files.js';
import type { GalaxySetupContext } from './setup-context.js';

type Mapping = Record<string, unknown>;

export interface PlannedJobRules {
  /** The parameters of the default environment and of TPV's destinations, which get most jobs. */
  environments: Mapping[];
}

const SETTING = 'job_config_file';
const COPY_NAME = 'job_conf.yml';
const PROBLEMS_MAX = 100;
const WAITING_RULES = {
  runners: { unknown: { load: 'the unusable job configuration of the old Galaxy' } },
  execution: { default: 'waiting', environments: { waiting: { runner: 'unknown' }, uploads: { runner: 'local' } } },
  tools: [{ class: 'local', environment: 'uploads' }],
};

export async function planJobRules(context: GalaxySetupContext): Promise<PlannedJobRules | undefined> {
  const { dataFolder, config } = context;
  const folder = join(dataFolder, 'routing', context.label);
  const file = join(folder, COPY_NAME);
  const collected = new JobRoutingProblemCollector();
  const texts = new Map<string, string>();
  const check = () =>
    loadRouting({ jobConf: file, tpv: [] }, { cores: 1, memoryMb: null, walltimeMs: null }, undefined, async (path) => {
      return texts.get(path) ?? readRoutingFileText(path);
    });
  let environments: Mapping[] = [];
  try {
    const data = await readOldRules(context, collected);
    if (data === undefined) return undefined;
    const all = listEnvironments(isMapping(data.execution) ? data.execution.environments : undefined);
    for (const [, params] of all) await copyTpvFiles(context, params, folder, texts);
    const usual = isMapping(data.execution) ? data.execution.default : undefined;
    const ofTpv = [...texts].flatMap(([path, text]) =>
      listEnvironments(parseJobRoutingYaml(path, text).data.destinations),
    );
    environments = [...all.filter(([id]) => id === (usual ?? id)), ...ofTpv].map(([, params]) => params);
    texts.set(file, stringifyJobRoutingYaml(data));
    // The node itself downloads the rules that a URL names.
    const found = (await check()).problems.filter(
      ({ message }) => !message.startsWith('Rules cannot be loaded from a URL'),
    );
    const problems = [
      ...found.filter(({ level }) => level !== 'note'),
      ...collected.list(),
      ...found.filter(({ level }) => level === 'note'),
    ];
    for (const problem of problems.slice(0, PROBLEMS_MAX)) {
      const rule = problem.level === 'note' ? 'job-setting-ignored' : 'jobs-wait';
      context.report(rule, SETTING, formatJobRoutingConfigProblem(problem));
    }
    if (problems.length > PROBLEMS_MAX) {
      const detail = `\`galaxy-node config validate\` lists ${problems.length - PROBLEMS_MAX} more problems.`;
      context.report(problems[PROBLEMS_MAX]?.level === 'note' ? 'job-setting-ignored' : 'jobs-wait', SETTING, detail);
    }
  } catch (error) {
    context.report('jobs-wait', SETTING, `All jobs but uploads wait. ${describeError(error)}`);
    texts.clear();
    texts.set(file, stringifyJobRoutingYaml(WAITING_RULES));
  }
  const isInUse = readOption(config, 'jobs.conf') === file;
  for (const [path, text] of texts) {
    // Rules may contain passwords.
    const change = await planFile(dataFolder, relative(dataFolder, path), text, 0o600);
    context.propose({ ...change, apply: () => change.apply().then(() => isInUse) });
  }
  if (readPathsOption(config, 'jobs.tpv').length === 0 || isInUse)
    context.propose(planOption(config, 'jobs.conf', file));
  else
    context.report(
      'setup-kept',
      SETTING,
      `jobs.tpv is set. To add the rules: ${formatConfigCommand('jobs.conf', file)}`,
    );
  return { environments };
}

async function readOldRules(
  { settings }: GalaxySetupContext,
  problems: JobRoutingProblemCollector,
): Promise<Mapping | undefined> {
  const [named] = settings.paths(SETTING);
  const usual = named === undefined ? [] : ['job_conf.yml', 'job_conf.xml'].map((name) => join(dirname(named), name));
  const separate = isWritten(settings, SETTING) ? named : usual.find(mayExist);
  const file = isMapping(settings.written.job_config) ? settings.file : separate;
  if (file === undefined) return undefined;
  // The environment of the old server's process is unknown.
  const variables = { environ: {}, config: settings.written };
  return (await parseJobConf(file, await readRoutingFileText(file), variables, problems)).data;
}

/** Returns each environment's id with the mapping that holds its parameters, which may be the environment itself. */
function listEnvironments(listed: unknown): [id: unknown, params: Mapping][] {
  return Object.entries(isMapping(listed) || Array.isArray(listed) ? listed : {}).flatMap(([key, one]) =>
    isMapping(one) ? [[one.id ?? key, isMapping(one.params) ? one.params : one]] : [],
  );
}

/** Adds an environment's TPV files to `texts`, and makes `params` name the copies. */
async function copyTpvFiles(
  { settings }: GalaxySetupContext,
  params: Mapping,
  folder: string,
  texts: Map<string, string>,
): Promise<void> {
  for (const key of ['tpv_config_files', 'tpv_configs']) {
    if (params[key] === undefined) continue;
    const copies: unknown[] = [];
    for (const entry of [params[key]].flat()) {
      if (typeof entry !== 'string' || isUrlString(entry) || texts.has(join(folder, entry))) copies.push(entry);
      else {
        const name = `${digestOf(entry).slice(0, 6)}-${basename(entry)}`;
        texts.set(join(folder, name), await readRoutingFileText(resolveServerPath(settings, entry)));
        copies.push(name);
      }
    }
    params[key] = copies;
  }
}
