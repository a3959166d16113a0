/** Copies the templates of users' own file sources into one file, because their includes lie in the old server's code. */
import { join } from 'node:path';
import { expandTemplateIncludes } from '../../data/file-sources/own/template-file.js';
import { ConfigProblemCollector, formatConfigProblem } from '../../formats/config-problems.js';
import { stringifyYamlWithJsonFallback } from '../../formats/yaml.js';
import { planFile, planOption } from './changes.js';
import { readConfigYaml, readEachFile, resolveServerPath } from './config-files.js';
import { proposeSourceOptions } from './file-sources.js';
import type { GalaxySetupContext } from './setup-context.js';

const SETTING = 'file_source_templates_config_file';

export async function planSourceTemplates(context: GalaxySetupContext): Promise<void> {
  const { settings, dataFolder, config } = context;
  const inline = settings.written.file_source_templates;
  const [found] = Array.isArray(inline)
    ? [{ file: 'galaxy.yml', document: inline }]
    : await readEachFile(context, SETTING, async (file) => ({ file, document: await readConfigYaml(file) }));
  if (found === undefined) return;
  const problems = new ConfigProblemCollector();
  const locate = (path: string) => resolveServerPath(settings, path);
  const entries = await expandTemplateIncludes([found.document ?? []].flat(), found.file, { locate, problems });
  for (const problem of problems.list()) context.report('setup-unreadable', SETTING, formatConfigProblem(problem));
  if (entries.length === 0) return;
  const path = join('imported-setup', `${context.label}-file_source_templates.yml`);
  // Templates may contain passwords.
  const change = await planFile(
    dataFolder,
    path,
    stringifyYamlWithJsonFallback(entries.map(({ entry }) => entry)),
    0o600,
  );
  const option = planOption(config, 'uploads.fileSourceTemplates', join(dataFolder, path));
  // A running node reads a changed copy at its next reload or start.
  context.propose({ ...change, apply: () => change.apply().then(() => option.current === option.wanted) });
  proposeSourceOptions(context, SETTING, [option]);
}
