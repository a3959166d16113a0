/** Loads the routing files. */

import { existsSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { getErrorMessage } from '../../../protocol/runtime/errors.js';
import { AdminFiles } from '../../formats/admin-files.js';
import { downloadRoutingFile, type RoutingDownloadSettings } from './download.js';
import { type JobConfEnvironment, readJobConf } from './job-conf.js';
import { type JobConfXmlVariables, readJobConfXml } from './job-conf-xml.js';
import { compileJobRouting, isUrlString } from './plan.js';
import { JobRoutingProblemCollector, jobRoutingErrors } from './problems.js';
import { JobRoutingRules } from './routing.js';
import { getYamlSection, isMapping, type JobRoutingYamlSource, parseJobRoutingYaml } from './source.js';
import type { JobRoutingDefaults } from './types.js';

/** Loads job_conf and the TPV files. Throws if a file is unusable, and reports all other errors in `problems`. */
export async function loadRouting(
  options: { jobConf: string | null; tpv: readonly string[]; adminFiles?: AdminFiles },
  defaults: JobRoutingDefaults,
  downloads?: RoutingDownloadSettings,
  readText = (file: string) => readRoutingFileText(file, options.adminFiles),
): Promise<JobRoutingRules> {
  if (options.jobConf === null && options.tpv.length === 0) return JobRoutingRules.none(defaults);
  const problems = new JobRoutingProblemCollector();
  const read = async (file: string) => parseJobRoutingYaml(file, await readText(file));
  const source =
    options.jobConf === null
      ? parseJobRoutingYaml('jobs.conf', '')
      : await parseJobConf(
          options.jobConf,
          await readText(options.jobConf),
          { environ: process.env, config: {} },
          problems,
          options.adminFiles,
        );
  const conf = readJobConf(source, problems);
  const dispatchers = new Map<JobConfEnvironment, JobRoutingYamlSource[]>();
  for (const environment of conf.environments) {
    if (environment.is !== 'tpv') continue;
    const sources: (JobRoutingYamlSource | undefined)[] = [];
    for (const file of environment.files) {
      const isRemote: boolean = isUrlString(file);
      if (typeof file !== 'string') sources.push(file);
      else if (isRemote) sources.push(downloads && (await downloadRoutingFile(file, downloads, problems)));
      else sources.push(await read(resolveConfigPath(source.file, file)));
    }
    if (sources.every((one) => one !== undefined)) dispatchers.set(environment, sources);
  }
  const tpv: JobRoutingYamlSource[] = [];
  for (const file of options.tpv) tpv.push(await read(file));
  return new JobRoutingRules(compileJobRouting({ source, conf, dispatchers, tpv }, defaults, problems), defaults);
}

/**
 * Parses a job configuration, which is XML, YAML, or embedded in a galaxy.yml.
 * @throws `routing/malformed`
 */
export async function parseJobConf(
  file: string,
  text: string,
  variables: JobConfXmlVariables,
  problems: JobRoutingProblemCollector,
  adminFiles = new AdminFiles(),
): Promise<JobRoutingYamlSource> {
  if (text.trimStart().startsWith('<')) return readJobConfXml(file, text, variables, problems, adminFiles);
  const source = parseJobRoutingYaml(file, text);
  if (!isMapping(source.data.galaxy)) return source;
  if (isMapping(source.data.galaxy.job_config)) return getYamlSection(getYamlSection(source, 'galaxy'), 'job_config');
  throw jobRoutingErrors('malformed', { file: source.file, reason: 'it is a galaxy.yml without job_config' });
}

/** Resolves a path relative to job_conf's folder or else its parent, which is usually Galaxy's root folder. */
function resolveConfigPath(jobConf: string, file: string): string {
  const [near, above] = [resolve(dirname(jobConf), file), resolve(dirname(jobConf), '..', file)];
  return !existsSync(near) && existsSync(above) ? above : near;
}

/** @throws `routing/unreadable` */
export async function readRoutingFileText(file: string, adminFiles = new AdminFiles()): Promise<string> {
  const refuse = (reason: string, cause?: unknown) => jobRoutingErrors('unreadable', { file, reason }, { cause });
  if (isUrlString(file)) throw refuse('only tpv_config_files in job_conf may contain URLs');
  return adminFiles.readText(file).catch((cause: unknown) => {
    throw refuse(getErrorMessage(cause), cause);
  });
}
