/**
 * This folder finds, parses and installs tool wrappers. This file turns a macro-expanded wrapper into a tool.
 * Unsupported features are rejected at load time with their location; features that only Galaxy's own services use are
 * ignored with a warning.
 */

import { invalidWrapperError, unsupportedFeatureError } from '../errors.js';
import type { ToolFormAndCommandDefinition, ToolMetadata } from '../loaded.js';
import { isCollectionOperationId } from '../operation-ids.js';
import { getProvidedMetadataFileName, parseOutputs } from '../outputs/output-xml.js';
import { parseInputs } from '../parameters/parameter-xml.js';
import type { ToolWrapperWarning } from '../problem.js';
import { parseCredentialServices } from '../requirements/credentials.js';
import { parseRequirements } from '../requirements/requirement-xml.js';
import { parseCitations, parseCreators, parseXrefs } from './about-xml.js';
import { parseHooks } from './code-xml.js';
import { DATA_MANAGER_TOOL_TYPE } from './data-manager-conf.js';
import { parseDataSourceToolXml } from './data-source-xml.js';
import { INTERACTIVE_TOOL_TYPE, parseEntryPoints } from './entry-point-xml.js';
import { parseConfigFiles, parseEnvironment } from './environment-xml.js';
import { parseFailureRules } from './failure-rules.js';
import type { MacroExpandedToolXml } from './macros.js';
import { resolveToolProfileBehaviour, type ToolProfileBehaviour } from './profile.js';
import { compileElementTemplate } from './source-template.js';
import type { ToolTest } from './test-case.js';
import { parseTests } from './test-xml.js';
import {
  childElement,
  childElements,
  elementText,
  getTextWithLocation,
  parseXmlBoolean,
  type XmlElement,
} from './wrapper-xml.js';

/** Children of `<tool>` that are supported or do not affect jobs. */
const KNOWN_ELEMENTS = new Set([
  'description',
  'macros',
  'edam_topics',
  'edam_operations',
  'xrefs',
  'creator',
  'requirements',
  'required_files',
  'stdio',
  'version_command',
  'command',
  'code',
  'environment_variables',
  'configfiles',
  'inputs',
  'outputs',
  'tests',
  'help',
  'citations',
  'trackster_conf',
  'parallelism',
  'options',
  'uihints',
  'icon',
  'display',
  'hidden',
]);

/** Unsupported children of `<tool>`: they would run wrapper Python in the server, or need a service that nodes lack. */
const UNSUPPORTED_ELEMENTS = new Set(['action', 'type', 'expression', 'entry_points', 'request_param_translation']);

/** Ids of the tools that the node implements itself. */
const OWN_ACTIONS = new Map<string, ToolMetadata['action']>([
  ['upload1', 'internal'],
  ['__DATA_FETCH__', 'internal'],
  ['export_remote', 'export'],
]);
/** The `tool_type` of tools that import data selected on an external site. */
const DATA_SOURCE = 'data_source';
const EXPRESSION = 'expression';
const TEXT_CHARS_MAX = 255;

export interface WrapperParseOptions {
  file: string;
  /** Whether to compile all templates immediately, so that errors appear at load time rather than on the first run. */
  check: boolean;
}

/** Parses a macro-expanded `<tool>` into its metadata (`head`) and body. */
export function readTool(
  expanded: MacroExpandedToolXml,
  options: WrapperParseOptions,
): { head: ToolMetadata; body: ToolFormAndCommandDefinition } {
  const { root } = expanded;
  const notes: ToolWrapperWarning[] = [];
  const rules = resolveToolProfileBehaviour(root.attributes.profile, root.attributes.python_template_version, root);
  const internal = root.attributes.tool_type === 'node';
  const isSource = root.attributes.tool_type === DATA_SOURCE;
  // Ignore a data source's command: it calls Galaxy's download script, which the node replaces.
  const command = isSource ? undefined : childElement(root, 'command');
  const ownAction = OWN_ACTIONS.get(root.attributes.id ?? '') ?? 'operation';
  const isExpression = root.attributes.tool_type === EXPRESSION;
  const action = isSource ? 'source' : internal ? ownAction : isExpression ? 'expression' : 'command';
  const script = isSource ? childElement(childElement(root, 'configfiles'), 'configfile') : undefined;
  if (script) throw unsupportedFeatureError('a script that processes the download of a data source', script);
  checkElements(expanded, notes);
  const hooks = parseHooks(expanded, notes);
  checkKind(root, internal, rules);
  checkRequiredFiles(childElement(root, 'required_files'));
  if (!command && action === 'command') throw invalidWrapperError('the tool has no <command>', root);
  const body = parseBody(expanded, command, rules, notes, options.check);
  body.hooks = hooks;
  if (isExpression) body.expression = expressionOf(root, body);
  const head = parseMetadata(root, action, rules, notes, options.file);
  if (root.attributes.tool_type === INTERACTIVE_TOOL_TYPE) {
    head.entryPoints = parseEntryPoints(root, { check: options.check, python: rules.python }, notes);
  }
  if (root.attributes.tool_type === DATA_MANAGER_TOOL_TYPE) head.managesData = { file: options.file, line: root.line };
  return { head, body };
}

function parseMetadata(
  root: XmlElement,
  action: ToolMetadata['action'],
  rules: ToolProfileBehaviour,
  notes: ToolWrapperWarning[],
  file: string,
): ToolMetadata {
  const { id = '', name, version } = root.attributes;
  const help = childElement(root, 'help');
  const icon = childElement(root, 'icon')?.attributes.src;
  const credentials = parseCredentialServices(childElement(root, 'requirements'), notes);
  return {
    id,
    version: version ?? '1.0.0',
    name: name ?? id,
    description: elementText(childElement(root, 'description')).trim(),
    profile: rules.profile,
    file,
    hidden: parseXmlBoolean(root.attributes.hidden ?? elementText(childElement(root, 'hidden')), false),
    requirements: parseRequirements(childElement(root, 'requirements'), notes),
    ...(credentials.length > 0 ? { credentials } : {}),
    help: elementText(help),
    helpFormat: help?.attributes.format ?? 'restructuredtext',
    citations: parseCitations(childElement(root, 'citations'), notes),
    xrefs: parseXrefs(childElement(root, 'xrefs')),
    edamOperations: texts(childElement(root, 'edam_operations'), 'edam_operation'),
    edamTopics: texts(childElement(root, 'edam_topics'), 'edam_topic'),
    action,
    ...(action === 'source' ? { dataSource: parseDataSourceToolXml(root) } : {}),
    ...(icon ? { icon } : {}),
    testCount: childElements(root, 'tests').flatMap((tests) => childElements(tests, 'test')).length,
    license: root.attributes.license,
    creators: parseCreators(childElement(root, 'creator')),
    notes,
  };
}

function listFilterTexts(outputs: XmlElement | undefined): string[] {
  return childElements(outputs).flatMap((child) =>
    child.name === 'filter' ? elementText(child) : listFilterTexts(child),
  );
}

function parseBody(
  { root, templates }: MacroExpandedToolXml,
  command: XmlElement | undefined,
  rules: ToolProfileBehaviour,
  notes: ToolWrapperWarning[],
  check: boolean,
): ToolFormAndCommandDefinition {
  const rendering = { check, python: rules.python };
  const options = childElement(root, 'options');
  const sharedHome = command?.attributes.use_shared_home;
  let tests: ToolTest[] | undefined;
  return {
    inputs: parseInputs(childElement(root, 'inputs'), {
      sanitize: parseXmlBoolean(options?.attributes.sanitize, true),
      leavesBooleansUnset: root.attributes.tool_type === EXPRESSION,
      takesFailed: root.attributes.tool_type === 'node',
      filterWords: new Set(listFilterTexts(childElement(root, 'outputs')).join(' ').match(/\w+/g)),
      check,
      rules,
    }),
    outputs: parseOutputs(childElement(root, 'outputs'), {
      ...rendering,
      trimFromWorkDir: rules.trimFromWorkDir,
      oldCommand: rules.findsPrimaryFiles ? elementText(command) : undefined,
      notes,
      takesValues: root.attributes.tool_type === EXPRESSION,
    }),
    providedMetadataFile: getProvidedMetadataFileName(childElement(root, 'outputs')),
    command: command && {
      template: compileElementTemplate(command, rendering),
      interpreter: interpreterOf(command, rules, notes),
      strict: parseXmlBoolean(command.attributes.strict, rules.strictShell),
      spot: { file: command.file, line: command.line },
    },
    configFiles: parseConfigFiles(childElement(root, 'configfiles'), rendering),
    environment: parseEnvironment(childElement(root, 'environment_variables'), rendering, root.attributes.tool_type),
    failureRules: parseFailureRules(command, childElements(root, 'stdio'), rules, notes),
    rules,
    home: (sharedHome === undefined ? rules.jobHome : !parseXmlBoolean(sharedHome, false)) ? 'job' : 'shared',
    versionCommand: versionCommandOf(childElement(root, 'version_command')),
    templates: Object.fromEntries(templates),
    get templateText() {
      const others = ['configfiles', 'environment_variables'].flatMap((name) =>
        childElements(childElement(root, name)),
      );
      return [...[command, ...others].map((one) => elementText(one)), ...templates.values()].join('\n');
    },
    // Parse tests lazily: only the test runner needs them, and they never affect whether the tool loads.
    get tests() {
      tests ??= parseTests(childElements(root, 'tests'));
      return tests;
    },
  };
}

function checkElements({ root }: MacroExpandedToolXml, notes: ToolWrapperWarning[]): void {
  for (const child of childElements(root)) {
    if (child.name === 'request_param_translation' && root.attributes.tool_type === DATA_SOURCE) continue;
    if (child.name === 'entry_points' && root.attributes.tool_type === INTERACTIVE_TOOL_TYPE) continue;
    if (child.name === EXPRESSION && root.attributes.tool_type === EXPRESSION) continue;
    if (UNSUPPORTED_ELEMENTS.has(child.name)) throw unsupportedFeatureError(`<${child.name}>`, child);
    if (KNOWN_ELEMENTS.has(child.name)) continue;
    const { file, line } = child;
    notes.push({ file, line, message: `unknown element <${child.name}> in <tool> is ignored` });
  }
}

function checkKind(root: XmlElement, internal: boolean, rules: ToolProfileBehaviour): void {
  const { id, name, version, tool_type: toolType } = root.attributes;
  if (!id) throw invalidWrapperError('the tool has no id', root);
  if (!version?.trim() && !rules.versionOptional) {
    throw invalidWrapperError(`the tool has no version, which profile ${rules.profile} requires`, root);
  }
  for (const text of [id, version, name]) {
    if ((text?.length ?? 0) > TEXT_CHARS_MAX) {
      throw invalidWrapperError(`the id, the name or the version is longer than ${TEXT_CHARS_MAX} characters`, root);
    }
  }
  if (internal && !OWN_ACTIONS.has(id) && !isCollectionOperationId(id))
    throw unsupportedFeatureError('tool_type="node" for a tool that is not built in', root);
  if (
    toolType !== undefined &&
    !['default', DATA_SOURCE, INTERACTIVE_TOOL_TYPE, DATA_MANAGER_TOOL_TYPE, EXPRESSION].includes(toolType) &&
    !internal
  ) {
    throw unsupportedFeatureError(`tool_type="${toolType}"`, root);
  }
}

function expressionOf(
  root: XmlElement,
  { outputs }: ToolFormAndCommandDefinition,
): NonNullable<ToolFormAndCommandDefinition['expression']> {
  const given = childElement(root, EXPRESSION);
  if (given === undefined) throw invalidWrapperError('the expression tool has no <expression>', root);
  if (given.attributes.type !== 'ecma5.1')
    throw unsupportedFeatureError(`<expression type="${given.attributes.type ?? ''}">`, given);
  if (outputs.some(({ kind }) => kind === 'collection'))
    throw unsupportedFeatureError('a collection as the output of an expression', given);
  const { text, place } = getTextWithLocation(given);
  return { code: text, spot: place };
}

function interpreterOf(
  command: XmlElement,
  rules: ToolProfileBehaviour,
  notes: ToolWrapperWarning[],
): string | undefined {
  const { interpreter } = command.attributes;
  if (!interpreter || rules.interpreter) return interpreter || undefined;
  const { file, line } = command;
  notes.push({ file, line, message: `interpreter="${interpreter}" is ignored in profile ${rules.profile}` });
  return undefined;
}

function versionCommandOf(given: XmlElement | undefined): ToolFormAndCommandDefinition['versionCommand'] {
  if (!given || elementText(given).trim() === '') return undefined;
  const { text, place } = getTextWithLocation(given);
  return { text: text.trim(), interpreter: given.attributes.interpreter, spot: place };
}

/**
 * Only validates `<required_files>`. Galaxy uses it to stage files remotely, but our jobs see the tool's whole folder.
 */
function checkRequiredFiles(given: XmlElement | undefined): void {
  for (const child of childElements(given)) {
    if (child.name !== 'include' && child.name !== 'exclude') continue;
    if (!child.attributes.path) throw invalidWrapperError(`an <${child.name}> in <required_files> has no path`, child);
  }
}

function texts(parent: XmlElement | undefined, name: string): string[] {
  return childElements(parent, name).flatMap((child) => elementText(child).trim() || []);
}
