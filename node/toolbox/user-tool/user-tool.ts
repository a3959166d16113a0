/**
 * This folder implements user-defined tools (`class: GalaxyUserTool`) and their sandboxed JavaScript. This file parses
 * such a tool into the same structure as an XML wrapper. Only the command differs: it embeds JavaScript instead of
 * Cheetah.
 */
import { validateWithSchema } from '../../../protocol/runtime/text/schema-messages.js';
import { invalidWrapperError, unsupportedFeatureError } from '../errors.js';
import type { ToolFormAndCommandDefinition, ToolMetadata, UserDefinedToolCommandTemplate } from '../loaded.js';
import { parseOutputs } from '../outputs/output-xml.js';
import { parseInputs } from '../parameters/parameter-xml.js';
import type { ToolWrapperWarning } from '../problem.js';
import { parseCitations, parseXrefs } from '../wrapper/about-xml.js';
import { parseFailureRules } from '../wrapper/failure-rules.js';
import { resolveToolProfileBehaviour } from '../wrapper/profile.js';
import type { ToolTest } from '../wrapper/test-case.js';
import { isCheetahYamlTool, readCheetahYamlTool } from './cheetah-tool.js';
import { UserToolXmlBuilder } from './elements.js';
import { findToolInputNamesInJs, parseExpressions } from './expression.js';
import { type UserDefinedToolDocument, userDefinedToolSchema } from './schema.js';
import { parseUserDefinedToolTests } from './tests.js';
import { ParsedYamlWithPositions, type YamlPath } from './yaml-source.js';

export interface UserToolParseOptions {
  file: string;
  /** Whether to reject unsupported constructs in labels and output filters at load time. */
  check: boolean;
  /** The id to use if the definition has none. */
  id?: string;
  /** Whether `class: GalaxyTool` is accepted. It may contain Cheetah, which ordinary users must not supply. */
  isFromAdmin?: boolean;
}

/** The default profile. The GalaxyUserTool format is newer than all profile changes up to this version. */
const PROFILE = '24.2';

/** Quickly checks whether YAML text declares a tool, since most YAML files in tool folders do not. */
export function looksLikeUserTool(text: string): boolean {
  return /^["']?class["']?\s*:\s*["']?Galaxy(?:User)?Tool\b/m.test(text);
}

/**
 * Parses a GalaxyUserTool definition.
 * @throws `toolbox/wrapper`, `toolbox/unsupported`
 */
export function readUserTool(
  text: string,
  options: UserToolParseOptions,
): { head: ToolMetadata; body: ToolFormAndCommandDefinition } {
  const source = new ParsedYamlWithPositions(text, options.file);
  if (options.isFromAdmin && isCheetahYamlTool(source.value)) return readCheetahYamlTool(source, options);
  const file = validateDefinition(source, options);
  const notes: ToolWrapperWarning[] = [];
  const writer = new UserToolXmlBuilder(source);
  const root = source.spot([]);
  const id = file.id ?? options.id;
  if (id === undefined) throw invalidWrapperError('the tool has no id', root);
  const profile = resolveToolProfileBehaviour(file.profile ?? PROFILE, undefined, source.spot(['profile']));
  // An empty text parameter stays an empty string, because JavaScript has no None.
  const rules = { ...profile, emptyTextIsNone: false };
  const inputs = parseInputs(writer.inputs(file), { sanitize: true, check: options.check, rules });
  const outputs = parseOutputs(writer.outputs(file), {
    check: options.check,
    python: rules.python,
    trimFromWorkDir: rules.trimFromWorkDir,
    hasPlainLabels: true,
  });
  checkOutputs(file, source);
  const command = commandOf(file, source);
  checkNames(file, command);
  const help = typeof file.help === 'string' ? { format: 'markdown', content: file.help } : file.help;
  const citations = (file.citations ?? []).map(({ type, content }, index) =>
    writer.withText('citation', ['citations', index], { type }, content),
  );
  const xrefs = (file.xrefs ?? []).map(({ type, value }, index) =>
    writer.withText('xref', ['xrefs', index], { type }, value),
  );
  let tests: ToolTest[] | undefined;
  return {
    head: {
      id,
      version: file.version,
      name: file.name,
      description: file.description ?? '',
      profile: rules.profile,
      file: options.file,
      hidden: false,
      requirements: requirementsOf(file),
      help: help?.content ?? '',
      helpFormat: help?.format ?? 'markdown',
      citations: parseCitations(writer.make('citations', ['citations'], {}, citations), notes),
      xrefs: parseXrefs(writer.make('xrefs', ['xrefs'], {}, xrefs)),
      edamOperations: file.edam_operations ?? [],
      edamTopics: file.edam_topics ?? [],
      action: 'command',
      license: file.license ?? undefined,
      creators: [],
      testCount: file.tests?.length ?? 0,
      notes,
    },
    body: {
      inputs,
      outputs,
      providedMetadataFile: 'galaxy.json',
      command: undefined,
      userCommand: command,
      configFiles: [],
      environment: [],
      failureRules: parseFailureRules(undefined, [], rules, notes),
      rules,
      home: 'job',
      versionCommand: undefined,
      templates: {},
      get tests() {
        tests ??= parseUserDefinedToolTests(file.tests ?? [], inputs, source);
        return tests;
      },
    },
  };
}

/** Validates the YAML against the schema, after converting `inputs` and `outputs` from mappings to lists. */
function validateDefinition(
  source: ParsedYamlWithPositions,
  { isFromAdmin }: UserToolParseOptions,
): UserDefinedToolDocument {
  const { value } = source;
  const isMap = typeof value === 'object' && value !== null && !Array.isArray(value);
  if (!isMap) throw invalidWrapperError('the top level is not a YAML mapping', source.spot([]));
  const fields: Record<string, unknown> = { ...value };
  if (isFromAdmin && fields.class === 'GalaxyTool') fields.class = 'GalaxyUserTool';
  for (const name of ['inputs', 'outputs']) fields[name] = asList(fields[name]);
  const { data, problem } = validateWithSchema(userDefinedToolSchema, fields);
  if (problem === undefined) return data;
  const path: YamlPath = problem.keys;
  const unknown = /unknown fields? [“"']?([\w$-]+)/.exec(problem.reason)?.[1];
  const spot = unknown === undefined ? source.spot(path) : source.keySpot(path, unknown);
  throw invalidWrapperError(`${problem.path || 'the tool'} ${problem.reason}`, spot);
}

function asList(value: unknown): unknown {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return value;
  return Object.entries(value).map(([name, one]) => (typeof one === 'object' ? { name, ...one } : one));
}

/** Returns the tool's container images as requirements. */
function requirementsOf({ container, requirements }: UserDefinedToolDocument): ToolMetadata['requirements'] {
  const images: { type: string; name: string }[] = container ? [{ type: 'docker', name: container }] : [];
  for (const one of requirements ?? []) {
    if (one.type === 'container') images.push({ type: one.container.type, name: one.container.container_id });
  }
  return images.map(({ type, name }) => ({ name, version: undefined, type }));
}

function commandOf(file: UserDefinedToolDocument, source: ParsedYamlWithPositions): UserDefinedToolCommandTemplate {
  const parts = (path: YamlPath, text: string) => {
    const { spot, isBlock } = source.textSpot(path);
    return parseExpressions(text, spot, isBlock);
  };
  const configFiles = (file.configfiles ?? []).map(({ content, name, filename }, index) => {
    const path = ['configfiles', index];
    if (filename && !/^\w[\w.-]*$/.test(filename)) {
      throw invalidWrapperError(`"${filename}" is not a valid config file name`, source.spot([...path, 'filename']));
    }
    const known = filename ?? name;
    if (!known) throw invalidWrapperError('a config file has no name or filename', source.spot(path));
    return { name: name ?? known, filename: filename ?? undefined, parts: parts([...path, 'content'], content) };
  });
  const libraries = (file.requirements ?? []).flatMap((one, index) =>
    one.type !== 'javascript'
      ? []
      : (one.expression_lib ?? []).map((code, at) => {
          const { spot } = source.textSpot(['requirements', index, 'expression_lib', at]);
          return { code, file: spot.file, line: spot.line };
        }),
  );
  return { parts: parts(['shell_command'], file.shell_command), configFiles, libraries };
}

/** Checks each output's sources, and that it collects some file; otherwise results would be lost silently. */
function checkOutputs(file: UserDefinedToolDocument, source: ParsedYamlWithPositions): void {
  const inputs = new Map((file.inputs ?? []).map((input) => [input.name, input]));
  for (const [index, output] of (file.outputs ?? []).entries()) {
    const spot = source.spot(['outputs', index]);
    const discovers = (output.discover_datasets?.length ?? 0) > 0;
    if (output.type === 'data' && !output.from_work_dir && !discovers) {
      throw invalidWrapperError(`the output ${output.name} has neither from_work_dir nor discover_datasets`, spot);
    }
    if (output.type === 'collection' && !discovers) {
      throw invalidWrapperError(`the output ${output.name} has no discover_datasets`, spot);
    }
    for (const field of ['format_source', 'metadata_source'] as const) {
      const name = output[field];
      if (!name) continue;
      const type = inputs.get(name.split(/[|.]/)[0] ?? '')?.type;
      if (type === undefined) throw invalidWrapperError(`${field} refers to the unknown input "${name}"`, spot);
      if (type === 'text' || type === 'select' || type === 'boolean' || type === 'integer' || type === 'float') {
        throw invalidWrapperError(`${field} refers to "${name}", which is not a dataset input`, spot);
      }
    }
  }
}

function checkNames(file: UserDefinedToolDocument, command: UserDefinedToolCommandTemplate): void {
  const known = new Set((file.inputs ?? []).map(({ name }) => name));
  for (const part of [command.parts, ...command.configFiles.map(({ parts }) => parts)].flat()) {
    if (!('expression' in part)) continue;
    const { code, spot } = part.expression;
    const missing = findToolInputNamesInJs(code).find((name) => !known.has(name));
    if (missing !== undefined)
      throw invalidWrapperError(`an expression uses inputs.${missing}, but there is no such input`, spot);
    if (/(?<![\w$.])outputs\./.test(code)) throw unsupportedFeatureError('outputs in an expression', spot);
  }
}
