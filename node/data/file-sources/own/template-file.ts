/** Reads Galaxy's file_source_templates.yml. A template that a node cannot offer is reported, and the others work. */
import { existsSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { z } from 'zod';
import { describeError, isDomainError } from '../../../../protocol/runtime/errors.js';
import { validateWithSchema } from '../../../../protocol/runtime/text/schema-messages.js';
import { AdminFiles, parseAdminYaml } from '../../../formats/admin-files.js';
import {
  type ConfigFilePlace,
  type ConfigFileProblem,
  ConfigProblemCollector,
} from '../../../formats/config-problems.js';
import { badTemplateError, userSourceErrors } from './errors.js';
import { SETTING_ROLES } from './source-settings.js';
import {
  FileSourceTemplate,
  requireSourceType,
  TEMPLATE_DELIMITER_KEYS,
  templateDefinitionSchema,
} from './template.js';

const TEMPLATE_BYTES_MAX = 2 ** 20;

const FILES_MAX = 500;
const TEMPLATES_MAX = 1000;

type Entry = Record<string, unknown>;
type ProcessEnvironment = Readonly<Record<string, string | undefined>>;

const environmentSchema = z.array(
  z.discriminatedUnion('type', [
    z.object({ type: z.literal('variable'), name: z.string(), variable: z.string(), default: z.string().nullish() }),
    z.object({ type: z.literal('secret'), name: z.string(), vault_key: z.string(), default: z.string().nullish() }),
  ]),
);

const isEntry = (value: unknown): value is Entry =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

/**
 * Reads the templates of a file and of those that it includes.
 * @throws `user-sources/bad-file`
 */
export async function readTemplateFile(
  file: string,
  variables: ProcessEnvironment,
  adminFiles = new AdminFiles(),
): Promise<{ templates: FileSourceTemplate[]; problems: ConfigFileProblem[] }> {
  const problems = new ConfigProblemCollector();
  const templates = new Map<string, FileSourceTemplate>();
  // Galaxy runs in its root folder, which is usually the parent of the file's own.
  const locate = (path: string, from: string) =>
    [resolve(dirname(from), path), resolve(dirname(file), '..', path)].find(existsSync) ?? resolve(dirname(from), path);
  const entries = await readEntries(file, adminFiles);
  for (const { entry, from } of await expandTemplateIncludes(entries, file, { locate, problems }, adminFiles)) {
    const place = { file: from, entity: `template "${String(entry.id)}", version ${String(entry.version ?? 0)}` };
    try {
      if (templates.has(place.entity)) throw badTemplateError('an earlier template has the same id and version');
      if (templates.size >= TEMPLATES_MAX) throw badTemplateError(`a node offers at most ${TEMPLATES_MAX} templates`);
      templates.set(place.entity, toTemplate(entry, variables, place, problems));
    } catch (error) {
      if (!isDomainError(error)) throw error;
      problems.add('note', place, describeError(error));
    }
  }
  return { templates: [...templates.values()], problems: problems.list() };
}

/** Replaces each `include` with the entries of its file, which `locate` finds. An unreadable one is a problem. */
export async function expandTemplateIncludes(
  entries: readonly unknown[],
  file: string,
  { locate, problems }: { locate(path: string, from: string): string; problems: ConfigProblemCollector },
  adminFiles = new AdminFiles(),
): Promise<{ entry: Entry; from: string }[]> {
  const found: { entry: Entry; from: string }[] = [];
  const seen = new Set([resolve(file)]);
  const visit = async (list: readonly unknown[], from: string): Promise<void> => {
    for (const [index, entry] of list.entries()) {
      if (!isEntry(entry)) problems.add('note', { file: from, entity: `entry ${index + 1}` }, 'It is not a template.');
      else if (typeof entry.include !== 'string') found.push({ entry, from });
      else {
        const included = locate(entry.include, from);
        const skip = (reason: string) =>
          problems.add('note', { file: from, entity: `include "${entry.include}"` }, reason);
        if (seen.has(included)) skip('The file is already included.');
        else if (seen.add(included).size > FILES_MAX) skip(`A node reads at most ${FILES_MAX} files of templates.`);
        else
          await readEntries(included, adminFiles).then(
            (inner) => visit(inner, included),
            (error) => skip(describeError(error)),
          );
      }
    }
  };
  await visit(entries, file);
  return found;
}

async function readEntries(file: string, adminFiles: AdminFiles): Promise<unknown[]> {
  try {
    const text = await adminFiles.readText(file, TEMPLATE_BYTES_MAX);
    const document = parseAdminYaml(text, 'json', (reason) => new Error(reason)).data ?? [];
    if (typeof document !== 'object') throw new Error('it must contain a list of templates');
    return [document].flat();
  } catch (cause) {
    throw userSourceErrors('bad-file', { file, reason: describeError(cause).replace(/\.$/, '') }, { cause });
  }
}

function toTemplate(
  { environment, ...entry }: Entry,
  variables: ProcessEnvironment,
  place: ConfigFilePlace,
  problems: ConfigProblemCollector,
): FileSourceTemplate {
  const type = requireSourceType(isEntry(entry.configuration) ? entry.configuration.type : undefined);
  const written = { ...entry, variables: toNamedList(entry.variables), secrets: toNamedList(entry.secrets) };
  const definition = parseSection(templateDefinitionSchema, written);
  const values = new Map<string, string>();
  for (const one of parseSection(environmentSchema, toNamedList(environment), 'environment')) {
    const value = (one.type === 'variable' ? variables[one.variable] : undefined) ?? one.default;
    const noVault = `a node has no vault, so give "${one.name}" the type "variable" and set that environment variable`;
    if (value == null)
      throw badTemplateError(one.type === 'secret' ? noVault : `the environment variable ${one.variable} is not set`);
    if (one.type === 'secret') problems.add('note', place, `The default is used instead of vault_key: ${noVault}.`);
    values.set(one.name, value);
  }
  const template = new FileSourceTemplate(definition, values);
  const settings = ['type', ...TEMPLATE_DELIMITER_KEYS, ...Object.keys(SETTING_ROLES[type])];
  const ignoredSettings = Object.keys(definition.configuration).filter((key) => !settings.includes(key));
  problems.addIgnoredKeys(place, [
    ...listDroppedKeys(written, definition),
    ...ignoredSettings.map((key) => `configuration.${key}`),
  ]);
  return template;
}

/** Galaxy accepts fields as a list, or as a mapping from their names. */
function toNamedList(fields: unknown): unknown {
  if (!isEntry(fields)) return fields ?? [];
  return Object.entries(fields).map(([name, field]) => ({ ...(isEntry(field) ? field : {}), name }));
}

function parseSection<S extends z.ZodType>(schema: S, value: unknown, section?: string): z.output<S> {
  const { data, problem } = validateWithSchema(schema, value);
  if (problem === undefined) return data;
  throw badTemplateError(`${[section ?? [], problem.path].flat().join('.')} is missing or not valid`);
}

function listDroppedKeys(written: unknown, kept: unknown, prefix = ''): string[] {
  if (typeof written !== 'object' || written === null || typeof kept !== 'object' || kept === null) return [];
  return Object.entries(written).flatMap(([key, value]) => {
    const name = prefix + (Array.isArray(written) && isEntry(value) ? (value.name ?? key) : key);
    return Object.hasOwn(kept, key) ? listDroppedKeys(value, (kept as Entry)[key], `${name}.`) : [name];
  });
}
