/** Lets the node use the old server's conda environments and container images, where they are. */
import { existsSync } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { pluralise } from '../../../protocol/runtime/text/amounts.js';
import { isMapping } from '../../jobs/routing/source.js';
import { childElements } from '../../toolbox/wrapper/wrapper-xml.js';
import { isTrue } from '../source/server-settings.js';
import { planOption, readOption } from './changes.js';
import { readConfigXml, readConfigYaml, readEachFile, resolveServerPath } from './config-files.js';
import type { GalaxySetupContext } from './setup-context.js';

type Mapping = Record<string, unknown>;

/** Returns the number of environments. */
export async function planConda(context: GalaxySetupContext): Promise<number> {
  const { settings, config } = context;
  const resolvers = await readResolvers(context, 'dependency_resolvers');
  const usual = settings.paths('tool_dependency_dir').map((folder) => join(folder, '_conda'));
  const [main = usual[0]] = settings.paths('conda_prefix');
  const prefixes = resolvers.flatMap(({ type, prefix }) =>
    type === 'conda' && typeof prefix === 'string' ? resolveServerPath(settings, prefix) : [],
  );
  for (const type of new Set(resolvers.map((one) => String(one.type)))) {
    if (!/modules|lmod/.test(type)) continue;
    const detail = `The resolver ${type} is not imported. Load modules with the option tools.environment.`;
    context.report('tool-needs-galaxy', 'dependency_resolvers', detail);
  }
  await reportManualPackages(context);
  const used: string[] = [];
  let total = 0;
  const count = async (prefix: string) => {
    const { length } = (await readdir(join(prefix, 'envs'))).filter((name) => /^(?:__|mulled-v1-)/.test(name));
    total += length;
    if (length === 0) return;
    if (prefix !== readOption(config, 'tools.conda')) used.push(prefix);
    context.report('data-in-place', 'conda_prefix', `${prefix} has ${pluralise(length, 'conda environment')}.`);
  };
  const candidates = [...new Set([...prefixes, ...(main === undefined ? [] : [main])])];
  await readEachFile(context, 'conda_prefix', (prefix) => count(prefix).catch(ignoreEmpty(prefix)), candidates);
  if (used.length > 0) context.propose(planOption(config, 'tools.condaReadOnly', used));
  return total;
}

/** Galaxy prefers these to conda, so a tool would run with another build here. */
async function reportManualPackages({ settings, report }: GalaxySetupContext): Promise<void> {
  const list = async (folder: string) =>
    (await readdir(folder).catch(() => [])).flatMap((name) => (name.startsWith('_') ? [] : join(folder, name)));
  for (const folder of settings.paths('tool_dependency_dir')) {
    for (const versions of await list(folder)) {
      for (const one of await list(versions)) {
        if (existsSync(join(one, 'env.sh')) || existsSync(join(one, 'bin')))
          report('tool-needs-galaxy', 'tool_dependency_dir', `The package in ${one} is not used.`);
      }
    }
  }
}

/** An installation without environments has no folder for them. */
const ignoreEmpty = (prefix: string) => async (error: NodeJS.ErrnoException) => {
  if (error.code !== 'ENOENT') throw error;
  await readdir(prefix);
};

/** Chooses the engine that most of the job environments enable, if any does. */
export async function planContainers(context: GalaxySetupContext, environments: readonly Mapping[]): Promise<void> {
  const { settings } = context;
  const [singularity = [], docker = []] = ['singularity', 'docker'].map((name) =>
    environments.filter((params) => isTrue(params[`${name}_enabled`])),
  );
  if (singularity.length + docker.length === 0) return;
  const engine = singularity.length >= docker.length ? 'singularity' : 'docker';
  const own = environments.flatMap(({ container_resolvers: list }) =>
    Array.isArray(list) ? list.filter(isMapping) : [],
  );
  const folders = [...own, ...(await readResolvers(context, 'container_resolvers'))].flatMap(
    ({ type, cache_directory: folder }) =>
      /mulled_singularity/.test(String(type)) && typeof folder === 'string' ? resolveServerPath(settings, folder) : [],
  );
  const usual = settings.paths('data_dir').map((folder) => join(folder, 'container_cache/singularity/mulled'));
  const [folder] = engine === 'docker' ? [] : await listFilled([...folders, ...usual]);
  if (folder) context.report('data-in-place', 'container_resolvers', `${folder} has container images.`);
  const readable = await listFilled([
    ...new Set([...settings.paths('tool_data_path'), ...settings.paths('galaxy_data_manager_data_path'), '/cvmfs']),
  ]);
  const container = { engine, images: {}, ...(folder && { folder }), readable, network: false, limits: true } as const;
  context.propose(planOption(context.config, 'tools.container', container));
  const detail = `tools.container uses ${engine} for all environments. Its containers have no network, and read only the folders in its list \`readable\`.`;
  context.report('job-setting-ignored', 'job_config_file', detail);
}

async function listFilled(folders: readonly string[]): Promise<string[]> {
  const sizes = await Promise.all(folders.map(async (one) => (await readdir(one).catch(() => [])).length));
  return folders.filter((_, index) => sizes[index] !== 0);
}

/** Reads a list of resolvers from the setting `name`, or else from its file, in XML or YAML. */
async function readResolvers(context: GalaxySetupContext, name: string): Promise<Mapping[]> {
  const inline = context.settings.written[name];
  const lists = Array.isArray(inline)
    ? [inline]
    : await readEachFile(context, `${name}_config_file`, async (file): Promise<unknown> => {
        if (!file.endsWith('.xml')) return readConfigYaml(file);
        return childElements(await readConfigXml(file)).map((one) => ({ ...one.attributes, type: one.name }));
      });
  return lists.flat().filter(isMapping);
}
