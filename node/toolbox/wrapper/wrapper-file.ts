/**
 * Loads a file as a tool, a problem or "not a wrapper". The raw wrapper and macro files stay in memory, and the tool
 * body is parsed on demand into an LRU cache. Retaining the bodies of thousands of tools would take most of a gigabyte.
 */
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import type { LoadedTool, ToolFormAndCommandDefinition, ToolMetadata } from '../loaded.js';
import { type ToolLoadProblem, toToolLoadProblem } from '../problem.js';
import { looksLikeUserTool, readUserTool } from '../user-tool/user-tool.js';
import { expandMacros, type MacroExpandedToolXml } from './macros.js';
import {
  createImportResolver,
  getMacroImportKey,
  readToolMacroImports,
  type ToolWrapperSourceFiles,
  type ToolXmlFileReadCache,
  type WrapperSourceFile,
} from './sources.js';
import { readTool } from './wrapper.js';
import { parseXml, type XmlElement } from './wrapper-xml.js';
import { decodeWrapperXmlBytes } from './xml-bytes.js';

export type WrapperLoadResult =
  | { kind: 'tool'; head: ToolMetadata }
  | { kind: 'problem'; problem: ToolLoadProblem; code: string }
  /** A file that is not a wrapper, such as macros, data tables or test data. */
  | { kind: 'other' };

export interface LoadedWrapperFile {
  sources: ToolWrapperSourceFiles;
  verdict: WrapperLoadResult;
}

/** Maximum number of parsed tool bodies in memory. */
const BODIES_MAX = 256;
const HEAD_BYTES = 64 * 1024;

/** Loads an uncached wrapper and compiles all its templates. Invalid content is returned as a problem, not thrown. */
export async function readWrapper(
  wrapper: WrapperSourceFile,
  boundary: string,
  library: ToolXmlFileReadCache,
): Promise<LoadedWrapperFile> {
  const sources: ToolWrapperSourceFiles = { wrapper, imports: new Map(), absent: [] };
  try {
    if (hasYamlExtension(wrapper.path)) return { sources, verdict: loadYamlTool(wrapper) };
    const name = rootName(wrapper);
    if (name !== undefined && name !== 'tool') return { sources, verdict: { kind: 'other' } };
    const root = parseXml(wrapper.bytes, wrapper.path);
    if (root.name !== 'tool') return { sources, verdict: { kind: 'other' } };
    await readToolMacroImports(root, sources, boundary, library);
    const expanded = expandedFrom(root, sources);
    const { head } = readTool(expanded, { file: wrapper.path, check: true });
    // Deep-copy the metadata: string slices would retain the wrapper's entire decoded text in memory.
    return { sources, verdict: { kind: 'tool', head: JSON.parse(JSON.stringify(head)) as ToolMetadata } };
  } catch (error) {
    const code = isDomainError(error) ? error.code : 'internal';
    return { sources, verdict: { kind: 'problem', problem: toToolLoadProblem(wrapper.path, error), code } };
  }
}

/** Loads a YAML file as a GalaxyUserTool or GalaxyTool. Any other YAML is not a wrapper. */
function loadYamlTool({ path, bytes }: WrapperSourceFile): WrapperLoadResult {
  const text = decodeWrapperXmlBytes(bytes, path);
  if (!looksLikeUserTool(text)) return { kind: 'other' };
  const { head } = readUserTool(text, { file: path, check: true, isFromAdmin: true });
  return { kind: 'tool', head: JSON.parse(JSON.stringify(head)) as ToolMetadata };
}

export function hasYamlExtension(path: string): boolean {
  return /\.ya?ml$/.test(path);
}

/** Parses a wrapper and expands its macros. Unlike `readWrapper`, throws on errors. */
export async function expandWrapper(
  wrapper: WrapperSourceFile,
  boundary: string,
  library: ToolXmlFileReadCache,
): Promise<MacroExpandedToolXml & { sources: ToolWrapperSourceFiles }> {
  const sources: ToolWrapperSourceFiles = { wrapper, imports: new Map(), absent: [] };
  const root = parseXml(wrapper.bytes, wrapper.path);
  // Do not expand a macro file on its own: it depends on definitions from the wrapper that imports it.
  if (root.name !== 'tool') return { root, templates: new Map(), sources };
  await readToolMacroImports(root, sources, boundary, library);
  return { ...expandedFrom(root, sources), sources };
}

function expandedFrom(root: XmlElement, sources: ToolWrapperSourceFiles): MacroExpandedToolXml {
  return {
    ...expandMacros(root, createImportResolver(sources)),
    codeText: (code) =>
      sources.imports.get(getMacroImportKey(code.file, code.attributes.file?.trim() ?? ''))?.bytes.toString('utf8'),
  };
}

/** Detects the root element's name without a full parse, since most XML files in tool folders are not wrappers. */
function rootName({ bytes }: WrapperSourceFile): string | undefined {
  let text = bytes.subarray(0, HEAD_BYTES).toString('latin1');
  for (;;) {
    text = text.replace(/^[\s\u00ef\u00bb\u00bf]+/, '');
    const skipped = /^<\?[\s\S]*?\?>|^<!--[\s\S]*?-->/.exec(text)?.[0];
    if (skipped === undefined) return /^<([A-Za-z_][\w:.-]*)[\s/>]/.exec(text)?.[1];
    text = text.slice(skipped.length);
  }
}

/** LRU cache of parsed tool bodies. */
export class ToolBodyCache extends LruCache<object, ToolFormAndCommandDefinition> {
  constructor() {
    super(BODIES_MAX);
  }
}

/** Creates a tool whose body is parsed on first access. */
export function createLazyTool(head: ToolMetadata, sources: ToolWrapperSourceFiles, bodies: ToolBodyCache): LoadedTool {
  return Object.assign(new LazyBody(sources, bodies), head, { section: { id: '', name: '' } });
}

class LazyBody implements ToolFormAndCommandDefinition {
  readonly #sources: ToolWrapperSourceFiles;
  readonly #bodies: ToolBodyCache;

  constructor(sources: ToolWrapperSourceFiles, bodies: ToolBodyCache) {
    this.#sources = sources;
    this.#bodies = bodies;
  }

  get source() {
    const { bytes, path } = this.#sources.wrapper;
    return decodeWrapperXmlBytes(bytes, path);
  }

  get inputs() {
    return this.#body.inputs;
  }

  get outputs() {
    return this.#body.outputs;
  }

  get providedMetadataFile() {
    return this.#body.providedMetadataFile;
  }

  get command() {
    return this.#body.command;
  }

  get userCommand() {
    return this.#body.userCommand;
  }

  get expression() {
    return this.#body.expression;
  }

  get hooks() {
    return this.#body.hooks;
  }

  get configFiles() {
    return this.#body.configFiles;
  }

  get environment() {
    return this.#body.environment;
  }

  get failureRules() {
    return this.#body.failureRules;
  }

  get rules() {
    return this.#body.rules;
  }

  get home() {
    return this.#body.home;
  }

  get versionCommand() {
    return this.#body.versionCommand;
  }

  get templateText() {
    return this.#body.templateText;
  }

  get templates() {
    return this.#body.templates;
  }

  get tests() {
    return this.#body.tests;
  }

  get #body(): ToolFormAndCommandDefinition {
    return this.#bodies.getOrMake(this, () => parseBody(this.#sources));
  }
}

function parseBody(sources: ToolWrapperSourceFiles): ToolFormAndCommandDefinition {
  const { path, bytes } = sources.wrapper;
  if (hasYamlExtension(path))
    return readUserTool(decodeWrapperXmlBytes(bytes, path), { file: path, check: false, isFromAdmin: true }).body;
  const expanded = expandedFrom(parseXml(bytes, path), sources);
  return readTool(expanded, { file: path, check: false }).body;
}
